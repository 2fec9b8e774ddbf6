// The commands of docs/operate/one-node.md, with a stand-in for Docker.

import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { quoted } from "../../../src/core/base/encoding/shell-word.ts";
import { repository, useProgram } from "../e2e/program.ts";
import { type Machine, Network, whyNoMachines } from "./machines.ts";
import { serveBucketOn, type } from "./operator.ts";
import { blocksOf } from "./page.ts";

useProgram();
const stepsOf = (heading: string) => blocksOf(heading, "docs/operate/one-node.md");
const programOf = (name: string) => `node ${path.join(repository, "test/suites/deploy", name)}`;
const [cairnFunction = "", addUser = ""] = stepsOf("Add a topic and a user");
const PRELUDE = `mkdir -p /srv/cairn; cd /srv/cairn
docker() { ${programOf("docker-stand-in.mjs")} "$@"; }
${cairnFunction}`;

const on = (machine: Machine, ...blocks: string[]) => type(machine, PRELUDE, ...blocks);

/** `script` gives the question a terminal. */
function answeringYes(machine: Machine, block: string): Promise<string> {
  const commands = quoted(`set -e\n${PRELUDE}\n${block}`);
  return type(machine, `echo yes | SHELL=/bin/bash script -qec ${commands} /dev/null`);
}

function copy(from: Machine, file: string, to: Machine): void {
  const content = from.run(`gzip < /srv/cairn/${file} | base64 -w0`);
  to.run(
    `mkdir -p ${path.dirname(`/srv/cairn/${file}`)}; echo ${content} | base64 -d | gunzip > /srv/cairn/${file}`,
  );
}

test("one node survives damage and the loss of its disk, and grows to three under Kafka's clients", {
  timeout: 1_800_000,
}, async ({ skip }) => {
  if (whyNoMachines !== null) skip(whyNoMachines);
  const network = new Network();
  onTestFinished(() => network.close());
  await network.open();
  const other = await network.add("other", "10.0.0.9");
  await serveBucketOn(other);
  const add = (n: number) => network.add(`host${n}`, `10.0.0.${n}`);
  const [n1, n2, n3] = [await add(1), await add(2), await add(3)];
  const says = (line: string, text: string) =>
    expect
      .poll(() => on(n1, `${line} || true`), { timeout: 150_000, interval: 3000 })
      .toContain(text);
  const backupIsStored = () => says("docker compose logs", '"backup-stored"');
  const produce = (value: string) => on(n1, `echo ${value} | cairn produce --topic orders`);
  const records = () => on(n1, "cairn consume --topic orders | sort");

  onTestFinished(({ task }) => {
    if (task.result?.state === "fail")
      console.log(n1.run("grep -v admin-act container.log | tail -n 40"));
  });
  await on(n1, ...stepsOf("Set up"), addUser);
  await produce("saved");
  await backupIsStored();
  expect(await on(n1, ...stepsOf("Check it"))).toMatch(/every record was read.*no faults/s);

  // The scheduled backup may be older than the record.
  await on(n1, "cairn backup --config-file cairn.yaml");
  await produce("damaged");
  await produce("intact");
  await on(
    n1,
    "docker compose stop; sed -i 's/saved/SAVED/; s/damaged/DAMAGED/' data/cairn/*.store",
  );
  await on(n1, "docker compose up --detach --wait || true");
  await says("docker compose logs", "cairn recover /data/cairn --in-place");
  expect(await on(n1, "docker compose logs")).not.toContain("other members");
  const [recover = "", deleteOld = ""] = stepsOf("Files are damaged");
  expect(await answeringYes(n1, recover)).toMatch(
    /What may be lost:\s+orders, partition \d: offset \d\s+Records/,
  );
  const startNewLog = () => on(n1, `{ ${stepsOf("Start the new log")} } 2>&1`);
  expect(await startNewLog()).not.toContain("access resume");
  expect(await records()).toBe("intact\nsaved\n");
  expect(await answeringYes(n1, deleteOld)).toContain("Deleted");
  await backupIsStored();
  await says("cairn doctor", "no faults");

  await produce("late");
  await on(n1, "kill -KILL $(< /root/container.pid); rm -r data");
  await on(n1, ...stepsOf("The disk is lost"));
  expect(await startNewLog()).toContain("access resume");
  await on(n1, "cairn access resume");
  expect(await records()).toBe("intact\nsaved\n");

  copy(n1, "certs/ca.pem", other);
  const password = n1.run("cat /srv/cairn/shop.password").trim();
  const clients = other.start(
    `${programOf("steady-clients.mjs")} /srv/cairn/certs/ca.pem ${password}`,
  );
  await clients.says(/running/);
  const [pack = "", start = "", join = ""] = stepsOf("Grow to three");
  await on(n1, pack);
  for (const [name, machine] of Object.entries({ n2, n3 })) {
    copy(n1, `${name}.tar`, machine);
    await on(machine, start);
  }
  // A node that waits to be added must not advise a restore.
  const logOfN2 = () => on(n2, "docker compose logs");
  await expect.poll(logOfN2, { timeout: 150_000, interval: 3000 }).toContain("not-a-member");
  await on(n1, join);
  expect(await logOfN2()).not.toContain("no member of it answers");
  await says("cairn doctor", "no faults");
  other.run("kill $(< clients.pid)");
  await clients.says(/all were consumed/);
});
