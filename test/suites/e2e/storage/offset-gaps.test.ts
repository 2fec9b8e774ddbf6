// However a cluster is restored, no offset of a named partition is given twice, and nothing counts the gap as work.

import { expect, onTestFinished, test } from "vitest";
import { Fetch } from "../../../../src/api/kafka/protocol/record-apis.ts";
import { connect } from "../../../../src/client/client.ts";
import type { CairnError } from "../../../../src/client/errors.ts";
import { RawClient } from "../../../api/kafka/raw-client.ts";
import { useFolder, useProgram } from "../program.ts";
import { LoneNode, numbered } from "./lone-node.ts";

useProgram();
const cwd = useFolder();

/** Returns a time between what was appended before and what is appended next. */
async function nextMillisecond(): Promise<string> {
  const ms = Date.now() + 1;
  await expect.poll(() => Date.now()).toBeGreaterThan(ms);
  return new Date(ms).toISOString();
}

test("a reader that was ahead gets every new record, after each kind of restore", async () => {
  const node = await LoneNode.start(cwd, "first");
  // This record keeps the segment when the other topic is deleted.
  await node.client.createTopic("audit");
  await node.append("audit", "kept", 1);
  await node.client.createTopic("payments");
  await node.append("payments", "early", 5);
  const until = await nextMillisecond();
  await node.append("payments", "saved", 5);
  await node.ask("backup --to monday");
  let next = (await node.append("payments", "lost", 50)) + 50;
  const expectOnlyNew = async (prefix: string) => {
    const offset = await node.append("payments", prefix, 80);
    expect(await node.read("payments", next)).toEqual(numbered(prefix, 80));
    expect(offset).toBeLessThan(2 ** 27);
    next = offset + 80;
  };
  const saved = [...numbered("early", 5), ...numbered("saved", 5)];

  expect(await node.restore("monday", "second")).toMatch(
    /skips up to 67,.*default can have no gap/s,
  );
  expect(await node.read("payments")).toEqual(saved);
  expect(await node.ask("tail --topic payments --last 2")).toBe("saved-3\nsaved-4\n");
  await expectOnlyNew("second");
  await node.ask("backup --to tuesday");
  next = (await node.append("payments", "lost", 50)) + 50;

  await node.restore("tuesday", "of-a-restore");
  await expectOnlyNew("third");
  expect(await node.read("payments")).toEqual([
    ...saved,
    ...numbered("second", 80),
    ...numbered("third", 80),
  ]);

  // The gaps of a restored log are no loss, also if their topic was deleted later.
  const beforeDeletion = await nextMillisecond();
  await node.client.deleteTopic("payments");
  await node.ask("backup --to thursday");
  await node.restore("thursday", "undeleted", "--until", beforeDeletion, "--exact");
  await expectOnlyNew("undeleted");
  expect(await node.read("payments")).toHaveLength(250);

  await node.restore("monday", "same-again");
  await expectOnlyNew("fourth");

  await node.restore("monday", "to-a-time", "--until", until);
  await expectOnlyNew("fifth");
  expect(await node.read("payments")).toEqual([...numbered("early", 5), ...numbered("fifth", 80)]);

  expect(await node.restore("monday", "without", "--offset-gap", "0")).toContain("offsets of lost");
  expect(await node.append("payments", "sixth", 1)).toBe(10);

  const wide = JSON.parse(
    await node.restore("monday", "wide", "--offset-gap", `${2 ** 33}`, "--json"),
  );
  const gap = { topic: "payments", partition: 0, startOffset: 10, endOffset: 10 + 2 ** 33 };
  expect(wide.offsetGaps).toContainEqual(gap);
  expect(await node.append("payments", "seventh", 1)).toBe(10 + 2 ** 33);
  expect(await node.read("payments")).toEqual([...saved, "seventh-0"]);
}, 180_000);

test("groups keep their place, no gap stays as their lag, and a producer learns what is lost", async () => {
  const node = await LoneNode.start(cwd, "groups");
  await node.client.createTopic("orders", { partitions: 2 });
  await node.client.createTopic("dead");
  await node.append("orders", "saved", 10);
  await node.append("dead", "letter", 3);
  await node.ask("groups reset done --topic orders --partition 0 --to 10 --create --yes");
  await node.ask("groups reset slow --topic orders --partition 0 --to 4 --create --yes");
  await node.ask("backup --to friday");
  const producer = connect({ addresses: [node.address] });
  onTestFinished(() => producer.close());
  const append = () => producer.topic("orders").append([{ value: "lost" }], { partition: 0 });
  await append();

  await node.restore("friday", "groups-restored");
  const error: CairnError = await append().catch((thrown) => thrown);
  expect([error.code, error.facts["lostFrom"]]).toEqual(["other-cluster", "10"]);
  expect((await node.findPositions("done"))[0]?.offset).toBe(10);
  expect((await node.findPositions("slow"))[0]?.offset).toBe(4);

  await node.append("dead", "new", 2);
  await node.client.discardDeadLetter("dead", { offset: 1 });
  expect(await node.findLags("dead.waiting")).toEqual([4]);

  const values: string[] = [];
  const stop = new AbortController();
  const working = ["done", "slow"].map((group) =>
    node.client
      .group(group)
      .work("orders", (record) => void values.push(record.text()), { signal: stop.signal }),
  );
  for (const group of ["done", "slow"])
    await expect.poll(() => node.findLags(group), { timeout: 30_000 }).toEqual([0, 0]);
  stop.abort();
  await Promise.all(working);
  expect(values).toEqual(numbered("saved", 10).slice(4));
}, 120_000);

// kafka-go and kafka-python 2.0 would deliver them as records.
test("a Fetch below version 11 gets no markers of gaps, however wide and old they are", async () => {
  const node = await LoneNode.start(cwd, "plain");
  await node.client.createTopic("t");
  for (const gap of [1, 5e9]) {
    await node.append("t", "saved", 1);
    await node.ask(`backup --to before-${gap}`);
    await node.restore(`before-${gap}`, `after-${gap}`, "--offset-gap", `${gap}`);
  }
  const kafka = new RawClient(node.broker);
  onTestFinished(() => kafka.close());
  /** The first offset of each batch. One response may have only the first ones. */
  const fetchBatches = async (fetchOffset: number, version: number): Promise<number[]> => {
    const topics = [{ topic: "t", partitions: [{ fetchOffset, partitionMaxBytes: 1e6 }] }];
    const { responses } = await kafka.send(Fetch, { maxBytes: 1e6, topics }, version);
    const bytes = Buffer.from(responses[0]?.partitions[0]?.records as Uint8Array);
    const offsets: number[] = [];
    let next = fetchOffset;
    for (let at = 0; at < bytes.length; at += 12 + bytes.readInt32BE(at + 8)) {
      const first = Number(bytes.readBigInt64BE(at));
      offsets.push(first);
      next = first + bytes.readInt32BE(at + 23) + 1;
    }
    return next === fetchOffset ? offsets : [...offsets, ...(await fetchBatches(next, version))];
  };
  expect(await fetchBatches(0, 11)).toHaveLength(6);
  expect([await fetchBatches(0, 4), await fetchBatches(3, 10)]).toEqual([[0, 2], []]);
  const offset = await node.append("t", "new", 1);
  expect(await fetchBatches(3, 10)).toEqual([offset]);
});
