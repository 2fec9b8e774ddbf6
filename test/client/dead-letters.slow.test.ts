// Dead letters on a real node: what they hold, and their replay.

import { randomBytes } from "node:crypto";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { CairnError, type RecordInput } from "../../src/client/client.ts";
import { Channel } from "../../src/client/connection/channel.ts";
import { startCluster } from "../../src/exports/testing.ts";
import { measureLag } from "../../src/terminal/effects/group-facts.ts";
import { until } from "../until.ts";

const cluster = await startCluster({ kafka: false, electionTimeoutMs: 1000 });
const { client } = cluster;
afterAll(() => cluster.stop());
afterEach(() => void vi.restoreAllMocks());

const ALL = { allGroups: true };

let [tests, jobs, dead] = [0, "", ""];
beforeEach(async () => {
  [jobs, dead] = [`jobs${++tests}`, `dead${tests}`];
  for (const name of [jobs, dead]) await client.createTopic(name, { partitions: 2 });
});

async function read(topic: string, partition = 0) {
  const records = [];
  for await (const record of client.topic(topic, { codec: "text" }).read({ partition }))
    records.push(record);
  return records;
}
const values = async (topic: string, partition = 0) =>
  (await read(topic, partition)).map(({ value }) => value);

/** Runs a worker that fails at each record with the next of these errors. */
async function failWith(errors: readonly unknown[]) {
  const stop = new AbortController();
  await client.topic(jobs).append([{ value: "end" }], { partition: 0 });
  await client
    .group(jobs)
    .work(
      jobs,
      ({ offset }) => (offset < errors.length ? Promise.reject(errors[offset]) : stop.abort()),
      { retries: 0, deadLetter: `${dead}-new`, onError() {}, signal: stop.signal },
    );
  return read(`${dead}-new`);
}

function letter(offset: number, topic = jobs, partition = 0): RecordInput {
  const facts = Object.entries({ topic, partition, offset });
  const headers = facts.map(([fact, value]) => ({ name: `cairn-dead-${fact}`, value: `${value}` }));
  return { value: `${offset}`, headers };
}
const bury = (...letters: RecordInput[]) => client.topic(dead).append(letters, { partition: 0 });

test("the largest record fits with the largest error, and comes back as it was", async () => {
  const record = { key: "k", headers: { h: "1" }, value: randomBytes(1024 * 1024 - 3) };
  const larger = { ...record, key: "kk" };
  await expect(client.topic(jobs).append([larger])).rejects.toThrow(/too large|most/);
  await client.topic(jobs).append([record], { partition: 0 });
  const parts = Array.from({ length: 50 }, (_, n) => new Error(`${n}${"€".repeat(9000)}`));
  const error = new AggregateError(parts, "€".repeat(9000), { cause: new Error("expired") });
  const [found] = await failWith([error]);
  expect(found?.headers["cairn-dead-cause"]).toMatch(/^Error: expired\nError: 0€+\n/);
  expect(found?.headers["cairn-dead-stack"]).toMatch(
    /^AggregateError: €+\n.*dead-letters\.slow\.test/,
  );
  await client.replayDeadLetters(`${dead}-new`, ALL);
  const [first, , again] = await read(jobs);
  expect([again?.key, again?.headers]).toEqual(["k", { h: "1" }]);
  expect(again?.value === first?.value).toBe(true);
});

test("a record of a topic with a raised limit fits, too", async () => {
  await client.configureTopic(jobs, { settings: { recordBytesMax: 6e6 } });
  await client.topic(jobs).append([{ value: "x".repeat(6e6) }], { partition: 0 });
  expect((await failWith([new Error("no")])).map(({ value }) => value.length)).toEqual([6e6]);
  expect((await client.replayDeadLetters(`${dead}-new`, ALL)).replayed).toEqual({ [jobs]: 1 });
});

test("only 16 KiB of a dead letter's headers are free", async () => {
  await client.configureTopic(dead, { settings: { recordBytesMax: 1 } });
  const padded = (bytes: number) => ({ value: "", headers: { "cairn-dead-x": "x".repeat(bytes) } });
  await bury(padded(16_384 - 11));
  await expect(bury(padded(16_384 - 10))).rejects.toMatchObject({ code: "record-too-large" });
});

test("whatever is thrown becomes a dead letter, with the error's code but no other property", async () => {
  const circle = Object.assign(new Error("circle"), { code: "23505", config: { token: "secret" } });
  circle.cause = circle;
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const unprintable = Object.assign(new Error(), { toString: () => JSON.parse("") });
  const errors = [circle, proxy, unprintable, null, Symbol("s")];
  const records = errors.map(() => ({ value: "" }));
  await client.topic(jobs).append(records, { partition: 0 });
  const headers = (await failWith(errors)).map((each) => each.headers);
  expect(headers.map((each) => each["cairn-dead-error"])).toEqual([
    ...["Error: circle", "an unprintable value", "an unprintable value", "null", "Symbol(s)"],
  ]);
  expect(headers[0]?.["cairn-dead-code"]).toBe("23505");
  expect(JSON.stringify(headers)).not.toContain("secret");
});

test("a replay appends each letter once, to the partition that it came from", async () => {
  await bury(letter(0), letter(0, jobs, 1), letter(0), letter(1));
  const counts = { replayed: { [jobs]: 3 }, duplicates: 1, refused: 0 };
  expect(await client.replayDeadLetters(dead, { ...ALL, dryRun: true })).toEqual({
    ...counts,
    next: [0, 0],
  });
  expect(await client.replayDeadLetters(dead, ALL)).toEqual({ ...counts, next: [4, 0] });
  expect((await client.replayDeadLetters(dead, ALL)).replayed).toEqual({});
  await bury(letter(2));
  await client.replayDeadLetters(client.topic(dead), ALL);
  expect([await values(jobs), await values(jobs, 1)]).toEqual([["0", "1", "2"], ["0"]]);

  await client.deleteTopic(dead);
  await client.createTopic(dead);
  await bury(letter(3));
  expect((await client.replayDeadLetters(dead, ALL)).replayed).toEqual({ [jobs]: 1 });
});

test.each(["jobs", "default"])(
  "replays to %s that race or are cut short repeat nothing",
  async (to) => {
    const topic = to === "jobs" ? jobs : to;
    const offsets = Array.from({ length: to === "jobs" ? 1100 : 5 }, (_, offset) => offset);
    await bury(...offsets.map((offset) => letter(offset, topic)));
    const { call } = Channel.prototype;
    const network = vi.spyOn(Channel.prototype, "call");
    network.mockImplementation(function (this: Channel, path, ...rest) {
      if (!path.endsWith("EndTransaction")) return call.call(this, path, ...rest);
      network.mockRestore();
      return Promise.reject(new CairnError("transaction-state", "aborted by an operator"));
    });
    await expect(client.replayDeadLetters(dead, ALL)).rejects.toThrow("operator");
    await Promise.all([1, 2, 3].map(() => client.replayDeadLetters(dead, ALL)));
    expect(await values(topic)).toEqual(offsets.map(String));
  },
);

test("a replay stops right at a letter that is refused, or passes over it", async () => {
  await client.configureTopic(jobs, { settings: { recordBytesMax: 1 } });
  await bury(letter(1), letter(22), letter(3), { value: "foreign" }, letter(5, "gone"), letter(6));
  const refusal = { code: "record-too-large", facts: { topic: dead, offset: "1" } };
  await expect(client.replayDeadLetters(dead, ALL)).rejects.toMatchObject(refusal);
  expect(await values(jobs)).toEqual(["1"]);
  expect((await client.replayDeadLetters(dead, { ...ALL, skipRefused: true })).refused).toBe(3);
  expect(await values(jobs)).toEqual(["1", "3", "6"]);
});

test("a replay to a compacted topic, where it may replace newer values, must name it", async () => {
  const prices = `prices${tests}`;
  await client.createTopic(prices, { settings: { cleanup: "compact" } });
  await bury({ ...letter(0, prices), key: "apple" });
  await expect(client.replayDeadLetters(dead, ALL)).rejects.toThrow("newer value");
  expect((await client.replayDeadLetters(dead, { to: prices })).replayed).toEqual({ [prices]: 1 });
});

test.each(["jobs", "default"])(
  "a single letter of %s is retried once, or discarded",
  async (to) => {
    const topic = to === "jobs" ? jobs : to;
    const before = (await values(topic)).length;
    await bury(...[0, 1, 2, 3].map((offset) => letter(offset, topic)));
    const at = (offset: number) => ({ partition: 0, offset });
    const retry = (offset: number) => client.retryDeadLetter(dead, { ...at(offset), ...ALL });
    const racing = await Promise.all([2, 2].map(retry));
    expect(racing.sort()).toEqual([false, true]);
    expect(await client.discardDeadLetter(dead, at(1))).toBe(true);
    expect(await retry(1)).toBe(false);
    await client.replayDeadLetters(dead, ALL);
    expect(await retry(2)).toBe(false);
    expect((await values(topic)).slice(before)).toEqual(["2", "0", "3"]);
    await expect(client.discardDeadLetter(dead, at(4))).rejects.toThrow("no record at offset 4");
    await expect(client.discardDeadLetter(dead, { offset: 0 })).rejects.toThrow("2 partitions");
  },
);

test("without the right to transactions, a worker warns once and still retries", async () => {
  const { call } = Channel.prototype;
  vi.spyOn(Channel.prototype, "call").mockImplementation(function (this: Channel, path, ...rest) {
    if (!path.endsWith("OpenSession")) return call.call(this, path, ...rest);
    return Promise.reject(new CairnError("permission-denied", "no"));
  });
  const [warn, stop] = [vi.spyOn(process, "emitWarning").mockReturnValue(), new AbortController()];
  await client.topic(jobs).append([{ value: "a" }]);
  await client
    .group(jobs)
    .work(jobs, (_, { attempt }) => (attempt < 3 ? Promise.reject("no") : stop.abort()), {
      retries: 0,
      retryDelaysMs: [1, 1],
      deadLetter: dead,
      onError() {},
      signal: stop.signal,
    });
  expect(warn.mock.calls).toEqual([
    [expect.stringContaining("cairn/*"), { code: "CAIRN_OPTION_CONFLICT" }],
  ]);
});

test("the lag of NAME.waiting counts the letters that wait", async () => {
  const name = `${dead}-new`;
  const waiting = async () =>
    (await client.group(`${name}.waiting`).describe()).positions.map(measureLag);
  await client
    .topic(jobs)
    .append([{ value: "a" }, { value: "b" }, { value: "c" }], { partition: 0 });
  await failWith([1, 2, 3]);
  expect(await waiting()).toEqual([3]);
  await client.discardDeadLetter(name, { offset: 2 });
  expect(await waiting()).toEqual([2]);
  await client.replayDeadLetters(name);
  expect(await waiting()).toEqual([0]);
});

test("a retry topic gets only the letters of its group, and the others keep waiting", async () => {
  const of = (group: string, offset: number, topic = jobs) => {
    const { value, headers } = letter(offset, topic, 1);
    return { value, headers: [...(headers as []), { name: "cairn-dead-group", value: group }] };
  };
  await bury(of("a", 7), of("b", 7), of("a", 7), of("a", 8, "other"), of("a", 9));
  const [a, b] = [`a.retry-1s.${jobs}`, `b.retry-1s.${jobs}`];
  await expect(client.replayDeadLetters(dead, { to: a })).rejects.toMatchObject({
    code: "unknown-topic",
  });
  for (const name of [a, b]) await client.createTopic(name);
  await expect(client.retryDeadLetter(dead, { partition: 0, offset: 1, to: a })).rejects.toThrow(
    "another group",
  );
  expect(await client.replayDeadLetters(dead, { to: a, skipRefused: true })).toMatchObject({
    replayed: { [a]: 2 },
    duplicates: 1,
    refused: 0,
    left: 2,
  });
  expect((await client.replayDeadLetters(dead, { to: a })).replayed).toEqual({});
  expect(await client.replayDeadLetters(dead, { to: b })).toMatchObject({
    replayed: { [b]: 1 },
    left: 1,
  });
  expect([await values(a), await values(b)]).toEqual([["7", "9"], ["7"]]);
});

test.each([-1, 0, 100])(
  "progress from a cluster whose ids differ by %i stops a replay",
  async (shift) => {
    await bury(letter(0), letter(1));
    const [{ id }, progress] = [await client.describeTopic(dead), `${dead}.replayed`];
    await client.createTopic(progress, { settings: { cleanup: "compact" } });
    // With equal ids, only the time that the mirror adds shows the copy.
    const time = shift === 0 ? { createdMs: 1000 } : {};
    await client.topic(progress).append([{ key: `${id + shift}/0`, value: "1", ...time }]);
    await expect(client.replayDeadLetters(dead, ALL)).rejects.toThrow(
      "copied from another cluster",
    );
    await client.topic(dead).trim(1, { partition: 0, force: true });
    await client.deleteTopic(progress, { force: true });
    await client.replayDeadLetters(dead, ALL);
    expect(await values(jobs)).toEqual(["1"]);
  },
);

test("a limit leaves the other letters waiting, except for duplicates of the replayed ones", async () => {
  await bury(letter(0), letter(0), letter(1), letter(2), letter(1), letter(3, "gone"));
  await client.topic(dead).append([letter(0), letter(4)], { partition: 1 });
  for (const dryRun of [true, false])
    expect(await client.replayDeadLetters(dead, { ...ALL, limit: 2, dryRun })).toMatchObject({
      replayed: { [jobs]: 2 },
      duplicates: 3,
      left: 3,
    });
  expect((await client.group(`${dead}.waiting`).describe()).positions.map(measureLag)).toEqual([
    2, 1,
  ]);
  expect(
    await client.replayDeadLetters(dead, { ...ALL, limit: 2, skipRefused: true }),
  ).toMatchObject({
    refused: 1,
    left: 1,
  });
  await client.replayDeadLetters(dead, { ...ALL, limit: 2 });
  expect(await values(jobs)).toEqual(["0", "1", "2", "4"]);
  await expect(client.replayDeadLetters(dead, { ...ALL, limit: 0 })).rejects.toThrow("1 or more");
});

test.each([
  [["7", "8", "7"], 2],
  [["7", ""], 1],
  [["", "7", "8"], 2],
])("equal letters with the partition ids %j are %i records", async (ids, count) => {
  const headers = letter(0).headers as [];
  await bury(
    ...ids.map((value) => ({
      value: "",
      headers: [...headers, { name: "cairn-dead-partition-id", value }],
    })),
  );
  expect((await client.replayDeadLetters(dead, ALL)).replayed).toEqual({ [jobs]: count });
});

test.each(["before", "after"])(
  "a letter's letter returns whole, and its record once if replayed %s",
  async (when) => {
    const source = dead;
    await client.topic(jobs).append([letter(5, source)], { partition: 0 });
    await failWith([new Error("no tickets")]);
    await client.discardDeadLetter(jobs, { partition: 0, offset: 1 });
    if (when === "before") await client.replayDeadLetters(jobs, ALL);
    await client.replayDeadLetters(`${dead}-new`, ALL);
    const [first, , copy] = await read(jobs);
    expect(copy?.headers).toEqual({ ...first?.headers, "cairn-dead-copy-of": `${jobs}/0/0` });
    await expect(client.retryDeadLetter(jobs, { ...ALL, partition: 0, offset: 2 })).rejects.toThrow(
      "copy of the letter 0",
    );
    expect(await client.replayDeadLetters(jobs, ALL)).toMatchObject({
      duplicates: 1,
      next: [4, 0],
    });
    expect((await read(source)).map(({ value, headers }) => [value, headers])).toEqual([["5", {}]]);
  },
);

test("a replay says once that waiting letters were deleted", async () => {
  await bury(letter(0), letter(1));
  await client.topic(dead).trim(2, { partition: 0, force: true });
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  await client.replayDeadLetters(dead, ALL);
  await client.replayDeadLetters(dead, ALL);
  expect(warn.mock.calls).toEqual([
    [expect.stringContaining("up to 2 "), { code: "CAIRN_RECORDS_MISSED" }],
  ]);
});

test("a replay reaches only the groups that failed, each with the record's own offset", async () => {
  const [stop, calls] = [new AbortController(), [] as string[]];
  let isFixed = false;
  const workers = ["billing", "mailer", "Texts"].map((name) =>
    client.group(`${name}${tests}`).work(
      jobs,
      ({ offset }) => {
        if (name !== "billing" && !isFixed) throw new Error("away");
        calls.push(`${name} ${offset}`);
      },
      { retries: 0, deadLetter: dead, onError() {}, signal: stop.signal },
    ),
  );
  await client.topic(jobs).append([{ value: "a" }, { value: "b" }], { partition: 0 });
  const letters = async () => [...(await read(dead)), ...(await read(dead, 1))];
  await until(async () => (await letters()).length === 4);
  isFixed = true;
  const [{ partition, offset } = { partition: 0, offset: -1 }] = await letters();
  expect(await client.retryDeadLetter(dead, { partition, offset })).toBe(true);
  const { replayed, duplicates } = await client.replayDeadLetters(dead);
  expect([Object.values(replayed).sort(), duplicates]).toEqual([[1, 2], 0]);
  await until(() => calls.length >= 6);
  stop.abort();
  await Promise.all(workers);
  expect(calls.sort().join()).toBe("Texts 0,Texts 1,billing 0,billing 1,mailer 0,mailer 1");
  expect(await values(jobs)).toEqual(["a", "b"]);
});

test.each([
  [[], "which group failed"],
  [[{ name: "cairn-dead-group", value: "gone" }], "the group gone does not read"],
])("a letter that no group would get keeps waiting: %j", async (more, why) => {
  await bury({ value: "0", headers: [...(letter(0).headers as []), ...more] });
  await expect(client.replayDeadLetters(dead, { skipRefused: true })).rejects.toMatchObject({
    code: "change-refused",
    message: expect.stringMatching(`${why}.*--all-groups`),
  });
  expect((await client.replayDeadLetters(dead, ALL)).replayed).toEqual({ [jobs]: 1 });
  await expect(client.replayDeadLetters(dead, { ...ALL, to: jobs })).rejects.toThrow("allGroups");
});

describe("on a cluster with a retention", () => {
  const change = (value: number | null) =>
    client.changeSettings({ "topic-retention-ms": value, "topic-retention-bytes": value });
  beforeAll(() => change(1e9).then(() => undefined));
  afterAll(() => change(null).then(() => undefined));

  test.each([
    ["that is missing", undefined, null],
    ["that follows the cluster", {}, null],
    ["with a retention of its own", { retentionMs: 5e9 }, 5e9],
  ])("a worker exempts a topic of letters %s", async (_, settings, retentionMs) => {
    if (settings !== undefined) await client.createTopic(`${dead}-new`, { settings });
    await client.topic(jobs).append([{ value: "a" }], { partition: 0 });
    await failWith([1]);
    expect((await client.describeTopic(`${dead}-new`)).settings).toMatchObject({
      retentionMs,
      retentionBytes: null,
      cleanup: "delete",
    });
  });

  test("a worker that may not exempt it does not start", async () => {
    await client.createTopic(`${dead}-new`);
    const { call } = Channel.prototype;
    vi.spyOn(Channel.prototype, "call").mockImplementation(function (this: Channel, path, ...rest) {
      if (!path.endsWith("ConfigureTopic")) return call.call(this, path, ...rest);
      return Promise.reject(new CairnError("permission-denied", "no"));
    });
    await expect(failWith([])).rejects.toThrow(`configure ${dead}-new --retention unlimited`);
  });
});

test("a worker does not start with a compacted topic of letters", async () => {
  await client.createTopic(`${dead}-new`, { settings: { cleanup: "compact" } });
  await expect(failWith([])).rejects.toThrow("--cleanup delete");
});

test("many creations of one missing topic are one request", async () => {
  const sent = vi.spyOn(Channel.prototype, "call");
  await Promise.all(
    Array.from({ length: 150 }, () => client.createTopic("shared", { ifMissing: true })),
  );
  // A slow node may cause retries.
  expect(sent.mock.calls.filter(([path]) => path.endsWith("CreateTopic")).length).toBeLessThan(10);
});

test("a replay with `before` leaves later letters waiting, also those of a later partition", async () => {
  await client.topic(dead).append([letter(0), letter(1), letter(2)], { partition: 0 });
  await client.topic(dead).append([letter(3)], { partition: 1 });
  expect((await client.replayDeadLetters(dead, { ...ALL, before: [2] })).replayed).toEqual({
    [jobs]: 2,
  });
  await expect(client.replayDeadLetters(dead, { before: [-1] })).rejects.toThrow("before");
  await client.replayDeadLetters(dead, { ...ALL, before: [9, 9] });
  expect(await values(jobs)).toEqual(["0", "1", "2", "3"]);
});
