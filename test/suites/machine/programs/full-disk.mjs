// Another program takes the last byte of a node's disk. Appends are refused, reads go on, deleting a topic
// frees its space, and appends resume without a restart. Arguments: the file system, and mount options.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { say, startNode } from "./node.mjs";

const [type, options = ""] = process.argv.slice(2);
const place = `/mnt/full-${process.pid}`;
const shell = (script) => execSync(script, { encoding: "utf8", stdio: "pipe" });
const succeeds = (call) =>
  call.then(
    () => true,
    () => false,
  );

async function until(what, holds) {
  const deadline = Date.now() + 120_000;
  while (!(await holds())) {
    assert(Date.now() < deadline, `never: ${what}`);
    await sleep(2000);
  }
  say(what);
}

shell(
  `truncate -s 320M ${place}.img && mkfs.${type} -q ${place}.img && mount --mkdir -o loop,${options} ${place}.img ${place}`,
);
const { client, events } = await startNode({
  dataDir: `${place}/data`,
  port: 8400,
  segmentBytes: 1 << 20,
});
const append = (topic, bytes, options) =>
  client.topic(topic).append([{ value: randomBytes(bytes) }], options);
/** Without the reserve, whose release frees nothing for good. */
const recordKib = () => Number.parseInt(shell(`du -ck ${place}/data/0* | tail -1`), 10);

async function count(topic) {
  let records = 0;
  for await (const _ of client.topic(topic).read()) records++;
  return records;
}

for (const topic of ["old", "new"]) await client.createTopic(topic);
for (let n = 0; n < 16; n++) await append("old", 500_000);
shell(`cd ${place}; sync -f .; n=0
  for size in 64M 8M 1M 128K; do while n=$((n+1)); fallocate -l $size fill$n; do :; done; done
  for n in a b; do dd if=/dev/urandom of=fill$n bs=4k count=4000; sync -f .; done; true`);
let acked = 0;
// An append to a full disk may wait instead of failing.
while (await succeeds(append("new", 300_000, { signal: AbortSignal.timeout(25_000) })))
  assert(++acked < 100, "the disk does not fill");
await until(
  "the node knows that its disk is full",
  async () =>
    events.some(({ msg }) => msg === "disk-filling") ||
    (await client.status()).conditions.includes("disk-full"),
);
const fullKib = recordKib();
say(`${type} is full after ${acked} more appends, with ${fullKib} KiB of records`);

assert.equal(await count("old"), 16);
await client.deleteTopic("old");
await until("the deleted topic has left the disk", () => recordKib() < fullKib - 4000);
shell(`rm ${place}/fill*; sync -f ${place}`);
await until("appends have resumed", () => succeeds(append("new", 100)));
assert((await count("new")) > acked);
process.exit(0);
