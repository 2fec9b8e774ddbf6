// One boot of the test of power cuts, with a node on each file system. It checks the rounds of earlier
// boots, and then appends until the victim's node is writing an archive file. Arguments: the acknowledged
// rounds as JSON, and the victim, if there is to be another cut.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { existsSync, watch } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { say, startNode } from "./node.mjs";
import { appendRound, checkRounds, createTopics } from "./rounds.mjs";

const [earlier, victim] = [JSON.parse(process.argv[2]), process.argv[3]];
const ROUNDS_OF_A_BOOT = 100_000;
const nodes = {};
for (const [type, ranges] of Object.entries(earlier)) {
  execSync(`mount --mkdir /dev/disk/by-id/virtio-${type} /mnt/${type}`);
  const port = 8500 + Object.keys(nodes).length;
  nodes[type] = await startNode({ dataDir: `/mnt/${type}/data`, port, segmentBytes: 131_072 });
  const { client, events } = nodes[type];
  if (ranges.length === 0) await createTopics(client);
  // A transaction that the cut left open would hide later ones.
  for (const { id } of await client.listTransactions()) await client.abortTransaction(id);
  const rounds = ranges.flatMap(([first, last]) =>
    Array.from({ length: last - first + 1 }, (_, at) => first + at),
  );
  await checkRounds(client, rounds);
  assert.deepEqual(
    events.filter(({ level, msg }) => level === "error" || msg === "data-dir-copied"),
    [],
  );
  say(`${type} has all ${rounds.length} rounds`);
}
if (victim === undefined) process.exit(0);

const first = earlier[victim].length * ROUNDS_OF_A_BOOT + 1;
const acked = Object.fromEntries(Object.keys(nodes).map((type) => [type, [first, first - 1]]));
const watcher = watch(`/mnt/${victim}/data`, (event, file) => {
  if (event !== "change" || !file.endsWith(".archive")) return;
  // The agent stands still until the cut. A finished file has a table.
  const { agent } = nodes[victim];
  agent.kill("SIGSTOP");
  if (existsSync(`/mnt/${victim}/data/${file.replace("archive", "table")}`))
    return agent.kill("SIGCONT");
  watcher.close();
  say(`${victim} is writing ${file}\nacknowledged ${JSON.stringify(acked)}\n@@cut`);
});
await Promise.all(
  Object.entries(nodes).map(async ([type, { client }]) => {
    for (let round = first; ; round++) {
      await appendRound(client, round);
      acked[type][1] = round;
      if (round % 20 === 0) say(`${type}: round ${round}`);
      // Compaction begins after minutes, which pass fastest while the emulated CPU is idle.
      await sleep(2000);
    }
  }),
);
