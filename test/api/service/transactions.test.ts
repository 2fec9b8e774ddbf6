// Transactions as clients without the library see them, with a real node behind the service.

import { expect, test } from "vitest";
import type { SessionResponse } from "../../../src/api/proto/generated/messages.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { loneService } from "./lone-service.ts";

const [root, clerk] = [new Caller("root"), new Caller("clerk")];
const topic = { name: "t", partition: 0 };
const BATCH = {
  topic,
  records: [{ value: Uint8Array.of(1) }],
  gzip: null,
  sequence: 0,
  expectedEndOffset: null,
  fencingToken: null,
};
const DENIED = { code: "permission-denied" };

async function start() {
  const { service, run } = loneService([], ["topic/t", "transaction/own"]);
  const { transactions } = service;
  await run(service.topics.create(root, { name: "t", partitions: 1, settings: {} }));
  const begin = async (transactionId: string, caller = root) => {
    const opened = await run(
      transactions.open(caller, { transactionId, producerId: 1, timeoutMs: 60_000 }),
    );
    const stamp = { transactionId, ...(opened as SessionResponse) };
    expect(await run(service.appends.append(caller, { ...BATCH, ...stamp }))).toMatchObject({
      kind: "appended",
    });
    return { ...stamp, commit: true, offsets: null };
  };
  return { service, transactions, run, begin };
}

test("single records, REST's pages, Read and ReadStream pass over what is hidden", async () => {
  const { service, transactions, run, begin } = await start();
  for (const [nth, commit] of [false, true, false].entries())
    await run(transactions.end(root, { ...(await begin(`${nth}`)), commit }));
  for (const isOpen of [false, true]) {
    if (isOpen) await begin("open");
    expect(await run(service.records.consume(root, 0, topic))).toMatchObject({
      record: { offset: 2 },
    });
    expect(await run(service.records.consume(root, 3, topic))).toMatchObject({
      code: "offset-out-of-range",
    });
    const offsets: number[] = [];
    const write = (items: readonly { offset: number }[]) => {
      offsets.push(...items.map(({ offset }) => offset));
      return null;
    };
    const from = (offset: number) =>
      ({
        topic,
        from: { kind: "offset", offset },
        bytesMax: 1,
        maxWaitMs: 0,
        consistency: "local",
        endOffset: null,
      }) as const;
    expect(
      await run(
        service.records.consumeStream(root, 0, { write }, { limit: 9, endOffset: 99 }, topic),
      ),
    ).toBeNull();
    expect(
      await run(
        service.readStream(
          root,
          { ...from(0), endOffset: 6 },
          { write: ({ batches }) => write(batches) },
        ),
      ),
    ).toBeNull();
    expect(offsets).toEqual([2, 2]);
    expect(await run(service.read(root, from(0)))).toMatchObject({ batches: [{ offset: 2 }] });
    expect(await run(service.read(root, from(3)))).toMatchObject({ batches: [], nextOffset: 6 });
  }
});

test("a client needs the right to a transaction, and gains no other by it", async () => {
  const { service, transactions, run, begin } = await start();
  const [own, foreign] = [await begin("own", clerk), await begin("foreign")];
  const offsets = { group: "g", member: "", generation: 0, offsets: [], forwardOnly: false };
  for (const refused of [
    transactions.open(clerk, { ...foreign, timeoutMs: 1000 }),
    service.appends.append(clerk, { ...BATCH, ...foreign, sequence: 1 }),
    transactions.end(clerk, foreign),
    transactions.end(clerk, { ...own, offsets }),
    transactions.abort(clerk, "own"),
  ])
    expect(await run<object>(refused)).toMatchObject(DENIED);
  for (const producerId of [foreign.producerId, 0]) {
    const misnamed = service.appends.append(clerk, {
      ...BATCH,
      ...own,
      producerId,
      sequence: Math.sign(producerId),
    });
    expect(await run(misnamed)).toMatchObject({ code: expect.any(String) });
  }
  expect(await run(transactions.list(clerk))).toMatchObject({ transactions: [{ id: "own" }] });
});
