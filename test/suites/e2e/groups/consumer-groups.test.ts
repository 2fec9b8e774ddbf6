// A consumer group against a running node: two clients share a topic, one leaves, and the node is
// restarted in between.

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { Client, credentials } from "@grpc/grpc-js";
import { afterAll, expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import {
  decodeAppendResponse,
  encodeAppendRequest,
} from "../../../../src/api/proto/cairn-append.ts";
import { RPC } from "../../../../src/api/proto/rpcs.ts";
import { type CairnClient, connect, type GroupBatch } from "../../../../src/client/client.ts";
import { partitionOfKey } from "../../../../src/core/base/partitioner.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import { createNode } from "../../../../src/exports/node.ts";

const folder = mkdtempSync(path.join(tmpdir(), "cairn-groups-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const PARTITIONS = 4;
const RECORDS = 100;

/** Requests that the client library does not have. */
function callPlainly(address: string) {
  const client = new Client(address, credentials.createInsecure());
  const asIs = (bytes: Buffer) => bytes;
  const call = (name: string, request: Buffer) =>
    new Promise<Buffer>((resolve, reject) => {
      client.makeUnaryRequest(`/cairn.v1.${name}`, asIs, asIs, request, (error, answer) => {
        if (error === null) resolve(answer ?? Buffer.alloc(0));
        else reject(error);
      });
    });
  return { call, close: () => client.close() };
}

/** Works in the group until it has seen what `isDone` wants, and then leaves. */
async function work(
  client: CairnClient,
  seen: string[],
  isDone: (batch: GroupBatch) => boolean,
): Promise<void> {
  const options = { sessionTimeoutMs: 5000, batchRecordsMax: 10 };
  for await (const batch of client.group("billing").consume(["orders"], options)) {
    seen.push(...batch.records.map(({ offset }) => `${batch.partition}/${offset}`));
    if (isDone(batch)) return;
  }
}

/** The first offset that a group gets of a partition of "orders". */
async function firstOf(group: ReturnType<CairnClient["group"]>, partition: number) {
  for await (const batch of group.consume(["orders"])) {
    if (batch.partition === partition) return batch.records[0]?.offset;
  }
  return undefined;
}

test("clients share a topic, and go on where others have ended", async () => {
  const [port] = await findFreePorts(1);
  const address = `127.0.0.1:${port}`;
  const node = { name: "solo", dataDir: path.join(folder, "solo"), address };
  const options = { ...node, peers: { solo: address }, electionTimeoutMs: 100 };
  let running = await createNode(options);
  const { call, close } = callPlainly(address);
  const topic = { name: "orders", partitions: PARTITIONS, settings: TOPIC_SETTINGS };
  const create = RPC.CreateTopic.request.encode(topic);
  await expect.poll(() => call("Topics/CreateTopic", create).then(() => true)).toBe(true);
  const append = async (partition: number | null, count = RECORDS) => {
    const records = Array.from({ length: count }, () => {
      return { key: Buffer.from("ann"), value: Buffer.from("x") };
    });
    const position = { producerId: 0, epoch: 0, sequence: 0 };
    const conditions = { expectedEndOffset: null, fencingToken: null };
    const place = { topic: { name: "orders", partition } };
    const request = { records, gzip: null, ...position, ...conditions, ...place };
    return decodeAppendResponse(await call("Log/Append", encodeAppendRequest(request)));
  };
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const appended = { offset: 0, term: expect.any(Number), duplicate: false };
    expect(await append(partition)).toEqual(
      partition === 0 ? appended : { partition, ...appended },
    );
  }

  const clients = [connect({ addresses: [address] }), connect({ addresses: [address] })];
  const [one, other] = clients as [CairnClient, CairnClient];
  const seen: string[] = [];
  const others: string[] = [];
  await work(one, seen, () => seen.length >= 50);
  expect(await running.stop()).toEqual({ kind: "clean" });
  running = await createNode(options);
  const isAll = () => new Set([...seen, ...others]).size === PARTITIONS * RECORDS;
  await Promise.race([work(one, seen, isAll), work(other, others, isAll)]);
  // At most the batch that was left is processed twice.
  expect(seen.length + others.length).toBeLessThanOrEqual(PARTITIONS * RECORDS + 10);

  // The server chooses the partition of a key, and says which.
  const partition = partitionOfKey(Buffer.from("ann"), PARTITIONS);
  expect(await append(null, 1)).toMatchObject({ partition, offset: RECORDS });

  // A program that does not share the topic keeps its place in a group without members.
  const mailer = one.group("mailer");
  expect(await mailer.committed("orders")).toEqual([]);
  await mailer.commit("orders", [RECORDS, undefined, 7]);
  await mailer.commit("orders", [undefined, RECORDS]);
  const next = await mailer.committed("orders");
  expect(next).toEqual([RECORDS, RECORDS, 7]);
  let left = 0;
  for await (const _ of one.topic("orders").read({ from: next })) left++;
  expect(left).toBe(2 * RECORDS - 7 + 1);

  // A name that matches nothing does not pass in silence.
  const typo = one.group("mialer");
  await expect(typo.reset("orders", 0)).rejects.toMatchObject({
    code: "group-not-found",
  });
  const warningOf = async (call: Promise<unknown>) =>
    (await Promise.all([once(process, "warning"), call]))[0][0].code;
  expect(await warningOf(mailer.committed("odrers"))).toBe("CAIRN_TOPIC_MISSING");
  await typo.reset("orders", 0, { create: true });
  await typo.delete();

  // Records that are deleted before a group has read them are not skipped silently.
  const late = one.group("late");
  await late.commit("orders", [5]);
  await one.topic("orders").trim(20, { partition: 0 });
  const refused = late.consume(["orders"], { ifTrimmed: "error" }).next();
  await expect(refused).rejects.toMatchObject({ code: "offset-out-of-range" });
  const warned = once(process, "warning");
  const first = await firstOf(late, 0);
  expect(first).toBe(20);
  expect(await warned).toEqual([expect.objectContaining({ code: "CAIRN_RECORDS_MISSED" })]);

  // A typing error, or a topic that is created later.
  const missing = once(process, "warning");
  const stop = new AbortController();
  const waiting = late.consume(["order"], { signal: stop.signal }).next();
  expect(await missing).toEqual([expect.objectContaining({ code: "CAIRN_TOPIC_MISSING" })]);
  stop.abort();
  await expect(waiting).rejects.toMatchObject({ code: "cancelled" });
  for (const client of clients) client.close();
  close();
  await running.stop();
});
