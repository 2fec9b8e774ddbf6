// Transactions of the client library on a real node, and what each kind of reader sees of them.

import { afterAll, afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import {
  CairnError,
  connect,
  type TopicReadOptions,
  type Transaction,
} from "../../src/client/client.ts";
import { Channel } from "../../src/client/connection/channel.ts";
import { startsOfLast } from "../../src/client/reads/last-records.ts";
import { startCluster } from "../../src/exports/testing.ts";
import { SYSTEM_CLOCK } from "../../src/mirror/clock.ts";
import { Mirror } from "../../src/mirror/mirror.ts";
import { Positions } from "../../src/mirror/positions.ts";
import { until } from "../until.ts";
import { errorOf } from "./servers.ts";

const cluster = await startCluster({ electionTimeoutMs: 1000 });
const { client, addresses } = cluster;
afterAll(() => cluster.stop());
afterEach(() => void vi.restoreAllMocks());

let [tests, a, b] = [0, "", ""];
beforeEach(async () => {
  [a, b] = [`a${++tests}`, `b${tests}`];
  for (const name of [a, b]) await client.createTopic(name);
});

const BOOM = new Error("boom");
const put = (to: Pick<Transaction, "topic"> | typeof client, topic: string, ...values: string[]) =>
  (to as Transaction).topic(topic).append(values.map((value) => ({ value })));
const commit = (topic: string, ...values: string[]) =>
  client.transaction((tx) => put(tx, topic, ...values));

async function abort(topic: string, options = {}): Promise<void> {
  const work = (tx: Transaction) => put(tx, topic, "aborted").then(() => Promise.reject(BOOM));
  await expect(client.transaction(work, options)).rejects.toBe(BOOM);
}

async function read(
  topic: string,
  options: TopicReadOptions = {},
  from = client,
): Promise<string[]> {
  const texts: string[] = [];
  for await (const record of from.topic(topic).read(options)) texts.push(record.text());
  return texts;
}

function otherClient(timeoutMs: number) {
  const other = connect({ addresses, timeoutMs, attemptTimeoutMs: timeoutMs });
  onTestFinished(() => other.close());
  return other;
}

/** Plays the network for one method: `pass` decides when, and how often, a request is sent. */
function intercept(method: string, pass: (send: () => Promise<unknown>) => Promise<unknown>) {
  const { call } = Channel.prototype;
  return vi.spyOn(Channel.prototype, "call").mockImplementation(function (
    this: Channel,
    path,
    request,
    decode,
    ...rest
  ) {
    if (path.endsWith(method)) return pass(() => call.call(this, path, request, decode, 30_000));
    return call.call(this, path, request, decode, ...rest);
  });
}
const lost = () => Promise.reject(new CairnError("unreachable", "lost"));

test("readers get committed records only, from any offset, and reach the end", async () => {
  const followed = read(a, { follow: true, limit: 2 });
  await abort(a);
  const result = await client.transaction((tx) => {
    void tx.topic(client.topic<number>(a, {})).append([{ value: 1 }]);
    void put(tx, a, "2");
    void put(tx, b, "3");
    return 7;
  });
  await abort(a);
  expect([result, await followed, await read(b)]).toEqual([7, ["1", "2"], ["3"]]);
  const reads = await Promise.all([0, 1, 2, 3, 4, 5, 6].map((from) => read(a, { from })));
  expect(reads.map((texts) => texts.join(""))).toEqual(["12", "12", "12", "2", "", "", ""]);
  expect(await read(a, { fromTime: new Date(0) })).toEqual(["1", "2"]);
  expect(await startsOfLast(client, await client.describeTopic(a), 1)).toEqual([3]);
});

test("an open transaction holds back later records, and readers say so", async () => {
  const warned = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  const reads = await client.transaction(async (tx) => {
    await put(tx, a, "1");
    await put(client, a, "2");
    const waiting = [read(a, {}, otherClient(1000)), read(a, { fromTime: new Date(0) })];
    expect(await read(a, { ifHeld: "end" })).toEqual([]);
    await until(() => warned.mock.calls.some(([text]) => `${text}`.includes(`${a}/0`)));
    return waiting;
  });
  for (const texts of reads) expect(await texts).toEqual(["1", "2"]);
});

test("concurrent transactions of one client are independent", async () => {
  for (let round = 0; round < 2; round++)
    await Promise.all([..."012345"].flatMap((value) => [abort(a), commit(a, value)]));
  expect((await read(a)).sort().join("")).toBe("001122334455");
});

test.each([
  ["missing", "unknown-topic"],
  ["default", "malformed"],
])("a failed append to %s aborts, even if it is caught", async (topic, code) => {
  const work = async (tx: Transaction) => {
    await put(tx, a, "1");
    await put(tx, topic, "2").catch(() => null);
  };
  expect(await errorOf(client.transaction(work))).toMatchObject({ code, isOutcomeUnknown: false });
  expect(await read(a)).toEqual([]);
});

test("an append of an ended transaction does not join the next one", async () => {
  const stop = new AbortController();
  let old: Transaction;
  const hang = async (tx: Transaction) => {
    old = tx;
    await put(tx, a, "sent");
    void put(tx, a, "queued");
    stop.abort();
    await new Promise(() => undefined);
  };
  expect((await errorOf(client.transaction(hang, { signal: stop.signal }))).code).toBe("cancelled");
  await client.transaction(async (tx) => {
    expect((await errorOf(put(old, a, "late"))).code).toBe("transaction-state");
    await put(tx, a, "1");
  });
  expect(await read(a)).toEqual(["1"]);
});

test("a transaction that times out frees its readers, and cannot commit", async () => {
  const work = async (tx: Transaction) => {
    await put(tx, a, "slow");
    expect(await read(a)).toEqual([]);
  };
  const error = await errorOf(client.transaction(work, { timeoutMs: 100 }));
  expect(error).toMatchObject({ code: "producer-fenced", isOutcomeUnknown: false });
  await commit(a, "1");
  expect(await read(a)).toEqual(["1"]);
});

test("a commit whose answer is lost succeeds, and a late copy of it is harmless", async () => {
  const sent: (() => Promise<unknown>)[] = [];
  intercept("EndTransaction", (send) => (sent.push(send) === 1 ? send().then(lost) : send()));
  await commit(a, "1");
  const work = async (tx: Transaction) => {
    await put(tx, a, "aborted");
    await expect(sent[0]?.()).rejects.toMatchObject({ code: "producer-fenced" });
    throw BOOM;
  };
  await expect(client.transaction(work)).rejects.toBe(BOOM);
  expect(await read(a)).toEqual(["1"]);
});

test("a consumer gets an aborted batch again, and ends without lag", async () => {
  await commit(a, "1", "2");
  await abort(a);
  const group = client.group(a);
  const stop = new AbortController();
  const seen: string[] = [];
  const loop = async () => {
    for await (const consumes of group.consume([a], { batchRecordsMax: 1, signal: stop.signal })) {
      const text = consumes.records[0]?.text() as string;
      if (seen.push(text) % 2 === 1) await abort(b, { consumes });
      else await client.transaction((tx) => put(tx, b, text), { consumes });
    }
  };
  const ended = errorOf(loop());
  await until(async () => (await group.committed(a))[0] === (await client.topic(a).checkTail()));
  stop.abort();
  expect([(await ended).code, seen.join(""), await read(b)]).toEqual([
    "cancelled",
    "1122",
    ["1", "2"],
  ]);
});

test.each([
  [true, "12"],
  [false, "112"],
])("after an unknown outcome the loop goes on exactly (arrived: %s)", async (arrives, expected) => {
  vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  await put(client, a, "1", "2");
  const other = otherClient(1000);
  let late = (): Promise<unknown> => Promise.resolve();
  let seen = "";
  const network = intercept("EndTransaction", (send) => {
    late = send;
    return arrives ? send().then(lost) : lost();
  });
  for await (const consumes of client.group(a).consume([a], { batchRecordsMax: 1 })) {
    const text = consumes.records[0]?.text() as string;
    seen += text;
    await late().catch(() => null);
    const done = other.transaction((tx) => put(tx, b, text), { consumes });
    if (seen === "1") expect((await errorOf(done)).isOutcomeUnknown).toBe(true);
    else await done;
    network.mockRestore();
    if (text === "2") break;
  }
  expect([seen, await read(b)]).toEqual([expected, ["1", "2"]]);
});

test("a delayed commit of the loop does not undo that of a transaction", async () => {
  await put(client, a, "1", "2");
  const sent: (() => Promise<unknown>)[] = [];
  intercept("CommitOffsets", async (send) => void sent.push(send));
  for await (const consumes of client.group(a).consume([a], { batchRecordsMax: 1 })) {
    if (consumes.records[0]?.offset === 0) continue;
    await client.transaction(() => null, { consumes });
    await expect(sent[0]?.()).rejects.toMatchObject({ code: "cursor-mismatch" });
    expect((await errorOf(client.transaction(() => null, { consumes }))).code).toBe(
      "transaction-state",
    );
    break;
  }
  expect(await client.group(a).committed(a)).toEqual([2]);
});

test("a member that was replaced cannot commit its batch", async () => {
  await put(client, a, "1");
  const [old, next] = [0, 1].map(() => client.group(a).consume([a], { instance: "i" }));
  for await (const stale of old ?? []) {
    for await (const consumes of next ?? []) {
      const error = await errorOf(
        client.transaction((tx) => put(tx, b, "old"), { consumes: stale }),
      );
      expect(error.isOutcomeUnknown).toBe(false);
      await client.transaction((tx) => put(tx, b, "new"), { consumes });
      break;
    }
    break;
  }
  expect(await read(b)).toEqual(["new"]);
});

test("a worker retries an aborted record", async () => {
  await commit(a, "1", "2");
  const stop = new AbortController();
  const options = { signal: stop.signal, retries: 1, backoffMs: 1, onError: () => undefined };
  await client.group(a).work(
    [a],
    async (record, consumes) => {
      await client.transaction(
        async (tx) => {
          await put(tx, b, record.text());
          if (consumes.attempt === 1) throw BOOM;
        },
        { consumes },
      );
      if (record.offset === 1) stop.abort();
    },
    options,
  );
  expect([await read(b), await client.group(a).committed(a)]).toEqual([["1", "2"], [2]]);
});

test.each([
  ["catches the error", ["1", "2"], [BOOM]],
  ["does not await it", ["1", "2"], [BOOM]],
  ["then skips the record", ["2"], []],
])("a handler's transaction fails, and the handler %s", async (how, outputs, reported) => {
  await commit(a, "1", "2");
  const [stop, errors] = [new AbortController(), [] as unknown[]];
  await client.group(a).work(
    [a],
    async (record, consumes) => {
      if (record.offset === 0 && consumes.attempt === 1) {
        const aborted = abort(b, { consumes });
        if (how !== "does not await it") await aborted;
        if (how === "then skips the record") await client.transaction(() => null, { consumes });
        return;
      }
      await client.transaction((tx) => put(tx, b, record.text()), { consumes });
      if (record.offset === 1) stop.abort();
    },
    { signal: stop.signal, backoffMs: 1, onError: (error) => void errors.push(error) },
  );
  expect([await read(b), errors]).toEqual([outputs, reported]);
});

test("a consumer gets a record again whose own transaction has failed", async () => {
  await commit(a, "1", "2");
  const seen: string[] = [];
  for await (const { lost, records } of client.group(a).consume([a], { batchRecordsMax: 1 })) {
    if (seen.push(records[0]?.text() as string) === 2) break;
    await abort(b, { consumes: { lost, offset: 0 } });
  }
  expect(seen).toEqual(["1", "1"]);
});

test("a mirror that dies right after an append repeats nothing", async () => {
  const target = await startCluster();
  onTestFinished(() => target.stop());
  for (const value of "123") await commit(a, value).then(() => abort(a));
  const mirror = () =>
    new Mirror(
      {
        connect: (side) => connect({ addresses: side === "source" ? addresses : target.addresses }),
        clock: SYSTEM_CLOCK,
      },
      {
        topics: [a],
        name: null,
        begin: null,
        follow: false,
        skipGaps: false,
        pollMs: 50,
        silenceMs: 60_000,
        signal: new AbortController().signal,
        advanced: () => undefined,
        notice: () => undefined,
      },
    ).run();
  const dying = vi.spyOn(Positions.prototype, "raise").mockRejectedValue(BOOM);
  await expect(mirror()).rejects.toBe(BOOM);
  dying.mockRestore();
  expect((await mirror()).size).toBe(0);
  expect(await read(a, {}, target.client)).toEqual(["1", "2", "3"]);
});
