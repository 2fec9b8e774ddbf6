// With a data directory as its argument, it appends until the node is writing an archive file, and asks
// for a power cut. With the number of acknowledged rounds as a second one, it checks what is left.

import assert from "node:assert/strict";
import { existsSync, watch } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { say, startNode } from "./node.mjs";
import { appendRound, checkRounds, createTopics } from "./rounds.mjs";

const [dataDir, count] = process.argv.slice(2);
const { agent, client, events } = await startNode({ dataDir, port: 8400, segmentBytes: 131_072 });
await (count === undefined ? appendUntilCut() : check(Number(count)));
process.exit(0);

async function appendUntilCut() {
  await createTopics(client);
  let acked = 0;
  const watcher = watch(dataDir, (event, file) => {
    if (event !== "change" || !file.endsWith(".archive")) return;
    // The agent stands still until the cut. A finished file has a table.
    agent.kill("SIGSTOP");
    if (existsSync(`${dataDir}/${file.replace("archive", "table")}`)) return agent.kill("SIGCONT");
    watcher.close();
    say(`writing ${file} after round ${acked}\n@@cut`);
  });
  while (acked < 3000) {
    await appendRound(client, acked + 1);
    if (++acked % 20 === 0) say(`round ${acked}`);
    await sleep(200);
  }
  assert.fail("no compaction has begun");
}

async function check(acked) {
  // A transaction that the cut left open hides later ones until it times out.
  while ((await client.listTransactions()).length > 0) await sleep(2000);
  const later = 5 * (acked + 1);
  await appendRound(client, later);
  await checkRounds(client, [...Array.from({ length: acked }, (_, at) => at + 1), later]);
  assert.deepEqual(
    events.filter(({ level, msg }) => level === "error" || msg === "data-dir-copied"),
    [],
  );
  say(`the node has all ${acked} rounds`);
}
