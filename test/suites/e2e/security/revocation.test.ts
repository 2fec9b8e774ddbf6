// Three real agents that learn of revoked certificates from their ca.pem.

import { copyFileSync, readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { cairn, start } from "../program.ts";
import { useThreeAgents } from "../three-agents.ts";

const { folder, certs, died, cluster, addresses } = await useThreeAgents();
const PATIENT = { timeout: 60_000 };

const certsCommand = (...args: string[]) => cairn(["certs", ...args, "--dir", certs]);
const logOf = (name: string) => readFileSync(path.join(folder, `${name}.log`), "utf8");
const caFile = path.join(certs, "ca.pem");
const as = (base: string, names = cluster.names) => [
  ...["--addr", addresses(names).join(","), "--tls-ca-file", caFile],
  ...["--tls-cert-file", `${base}.pem`, "--tls-key-file", `${base}-key.pem`],
];
const root = path.join(certs, "root-client");

test("a revoked client is cut off and refused, and its renewed certificate works", async () => {
  const stolen = path.join(folder, "stolen");
  for (const end of [".pem", "-key.pem"]) copyFileSync(root + end, stolen + end);
  expect(await certsCommand("client", "root", "--renew")).toMatchObject({ code: 0 });
  const thief = start(["consume", "--follow", "--from", "0", ...as(stolen, ["n1"])]);
  const owner = start(["consume", "--follow", "--from", "0", ...as(root, ["n1"])]);
  await cairn(["produce", ...as(root)], { input: "before\n" });
  await Promise.all([thief.says(/before/), owner.says(/before/)]);

  expect(await certsCommand("revoke", "root")).toMatchObject({
    code: 64,
    stderr: expect.stringContaining("root has several certificates"),
  });
  expect(await certsCommand("revoke", "root", "--replaced")).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(`Copy ${caFile}`),
  });
  const listed = readFileSync(caFile, "utf8");
  expect(await certsCommand("revoke", `${stolen}.pem`)).toMatchObject({ code: 0 });
  expect(readFileSync(caFile, "utf8")).toBe(listed);

  for (const name of cluster.names)
    await expect.poll(() => logOf(name), PATIENT).toMatch(/server-certificates-reloaded/);
  expect(await cairn(["produce", ...as(root)], { input: "secret\n" })).toMatchObject({ code: 0 });
  await owner.says(/secret/);
  await expect
    .poll(() => cluster.names.map(logOf).join(""), PATIENT)
    .toContain("TLS handshake failed: its certificate is revoked: root");
  expect(cluster.names.map(logOf).join("")).toContain('"why":"its certificate is revoked: root');
  expect(thief.output).not.toContain("secret");
  for (const { child } of [thief, owner]) child.kill("SIGKILL");
}, 180_000);

test("a revoked member is refused by its peers and by clients until it is renewed", async () => {
  expect(await certsCommand("revoke", "n3")).toMatchObject({ code: 0 });
  expect((await certsCommand("show")).stdout).toMatch(/n3\.pem .*: revoked\n/);
  // Its open links end, and new ones are refused in both directions.
  for (const line of [
    /"why":"its certificate is revoked: n3.*"peer-refused"/,
    /"why":"its certificate is revoked: n3.*"peer-connection-refused"/,
    /"why":"127[\d.:]+ its certificate is revoked: n3.*"peer-refused"/,
  ])
    await expect.poll(() => logOf("n1") + logOf("n2"), PATIENT).toMatch(line);
  const two = await cairn(["produce", ...as(root, ["n1", "n2"])], { input: "by two\n" });
  expect(two).toMatchObject({ code: 0 });
  const { code, stderr } = await cairn(["consume", ...as(root, ["n3"])]);
  expect(code).not.toBe(0);
  expect(stderr).toContain("its certificate is revoked in our ca.pem");

  expect(await certsCommand("node", "n3", "--renew")).toMatchObject({ code: 0 });
  // A repeated command does not take the renewed certificate.
  expect(await certsCommand("revoke", "n3")).toMatchObject({ code: 64 });
  await cluster.end("n1", "SIGKILL");
  const back = await cairn(["produce", ...as(root, ["n2", "n3"])], { input: "with n3\n" });
  expect(back).toMatchObject({ code: 0 });
  expect(died).toEqual([]);
}, 180_000);

test("the command refuses what it cannot revoke", async () => {
  for (const [name, why] of [
    ["ca", "an authority cannot be revoked"],
    ["unknown", "found no certificate"],
  ] as const) {
    const stderr = expect.stringContaining(why);
    expect(await certsCommand("revoke", name)).toMatchObject({ code: 64, stderr });
  }
});
