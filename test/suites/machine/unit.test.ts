// The machine's steps of docs/operate/production.md under systemd, for a single node: it has no peer that
// would hide a lost disk.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { blocksOf } from "../deploy/page.ts";
import { useGuest } from "./guest.ts";

const guest = useGuest();
const [install = "", mount = "", ...start] = blocksOf(
  "On each machine",
  "docs/operate/production.md",
);
const [, settings] =
  /```yaml\n(node-name[^`]*)/.exec(readFileSync("docs/operate/deploy.md", "utf8")) ?? [];
const AS_ROOT = "--addr 127.0.0.1:8400 --certs-dir certs";
const read = () =>
  guest.run(`systemctl start cairn; cairn consume --topic orders ${AS_ROOT} 2> /dev/null`);
const property = (name: string) => guest.run(`systemctl show cairn --value -p ${name}`);
const restartWith = (line: string) =>
  guest.run(`(cat cairn.yaml; echo '${line}') > /etc/cairn/cairn.yaml; systemctl restart cairn`);

test("the page's steps start a node, and systemd has no complaint", async () => {
  await guest.boot(["data"]);
  // The setup has run the page's `npm install`.
  await guest.run(`ln -s /job/prefix/lib/node_modules/cairnlog /usr/local/lib/node_modules/
    ln -s /job/prefix/bin/cairn /usr/local/bin/
    umask 077
    mkfs.ext4 -q -L cairn /dev/disk/by-id/virtio-data
    cairn certs cluster n1=127.0.0.1
    echo '${settings?.replace("10.0.0.1", "127.0.0.1")}' > cairn.yaml
    tar -cf n1.tar --transform 's,^,cairn/,' --group cairn:0 --mode g+r cairn.yaml certs/ca.pem certs/n1*
    install -d -m 755 /etc/cairn /etc/cairn/certs
    ${install.replace(/^npm install.*/m, "")}${mount}${start.join("")}`);
  expect(await guest.run("journalctl --sync; journalctl -u cairn -o cat")).toContain(
    '"msg":"serving"',
  );
  await guest.run(
    `cairn topics create orders ${AS_ROOT}; echo kept | cairn produce --topic orders ${AS_ROOT}`,
  );
  expect(await guest.run("journalctl -q -u cairn -p warning")).toBe("");
});

test("systemd rates the unit as well protected", async () => {
  // The scale ends at 100, for a service without any protection.
  expect(await guest.run("systemd-analyze security --threshold=15 cairn | tail -1")).toContain(
    "OK",
  );
});

test("a killed agent is started again", async () => {
  await guest.run(`systemctl kill --signal KILL cairn
    until [ "$(systemctl show cairn --value -p NRestarts)" = 1 ]; do sleep 1; done`);
  expect(await read()).toBe("kept");
});

test("a reboot keeps the records", async () => {
  await guest.shutDown();
  await guest.boot(["data"]);
  await guest.run("systemctl is-system-running --wait || true");
  expect(await property("ActiveState")).toBe("active");
  expect(await read()).toBe("kept");
});

test("the unit waits for a late disk, and starts no empty cluster meanwhile", async () => {
  const [options = "none"] = /defaults\S+/.exec(mount) ?? [];
  expect(readFileSync("deploy/terraform/cloud-init.yaml", "utf8")).toContain(options);
  // Without its label, the disk is not there for /etc/fstab.
  await guest.run(`systemctl stop var-lib-cairn.mount; e2label /dev/disk/by-id/virtio-data away
    echo DefaultDeviceTimeoutSec=3 >> /etc/systemd/system.conf`);
  await guest.shutDown();
  await guest.boot(["data"]);
  expect(await guest.run("sleep 10; ls -A /var/lib/cairn")).toBe("");
  await guest.run("e2label /dev/disk/by-id/virtio-data cairn; udevadm trigger --settle -s block");
  await guest.run("systemctl is-system-running --wait || true");
  expect(await property("ActiveState")).toBe("active");
  expect(await read()).toBe("kept");
});

test("a wrong setting fails the start, and is not tried again", async () => {
  await expect(restartWith("mistyped: 1")).rejects.toThrow("cairn.service failed");
  expect([await property("ActiveState"), await property("ExecMainStatus")]).toEqual([
    "failed",
    "64",
  ]);
});

test("an offload folder that the sandbox makes read-only stops no start", async () => {
  await guest.run("install -d -o cairn /srv/old");
  await restartWith("offload-to: /srv/old");
  expect(await read()).toBe("kept");
  await guest.run(`mkdir -p /run/systemd/system/cairn.service.d
    printf '[Service]\\nReadWritePaths=-/srv/old\\n' > /run/systemd/system/cairn.service.d/folder.conf
    systemctl daemon-reload; systemctl restart cairn`);
  expect(await guest.run("ls -A /srv/old")).toContain(".incoming");
});

test("the memory limit of a parent cgroup is seen, and the journal has that as a warning", async () => {
  await guest.run(`mkdir -p /run/systemd/system/cairn.service.d
    printf '[Slice]\\nMemoryMax=200M\\n' > /run/systemd/system/tight.slice
    printf '[Service]\\nSlice=tight.slice\\n' > /run/systemd/system/cairn.service.d/slice.conf
    systemctl stop cairn; systemctl daemon-reload; systemctl start cairn`);
  expect(await guest.run("journalctl -b -u cairn -p warning -o cat")).toMatch(
    /^\{.*200 MiB.*limits-exceed-memory/m,
  );
});
