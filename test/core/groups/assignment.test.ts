// How partitions are divided: evenly, with few moves, and fairly by topic.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { PartitionId } from "../../../src/core/base/ids.ts";
import { assignPartitions, type Consumer } from "../../../src/core/groups/assignment.ts";

type Topics = Readonly<Record<string, readonly number[]>>;
type Owners = ReadonlyMap<number, Consumer>;

const NOBODY: Owners = new Map();

function divide(consumers: readonly Consumer[], topics: Topics, owners = NOBODY): Owners {
  const partitionsOf = (topic: string) => (topics[topic] ?? []) as PartitionId[];
  return assignPartitions(consumers, partitionsOf, (id) => owners.get(id) ?? null);
}

const consumersOf = (...wanted: string[]): Consumer[] =>
  wanted.map((topics, at) => ({ id: `m${at}`, topics: topics.split("") }));

const listed = (consumers: readonly Consumer[], owners: Owners) =>
  consumers.map((each) => [...owners].filter(([, owner]) => owner === each).map(([id]) => id));

const countsOf = (consumers: readonly Consumer[], owners: Owners) =>
  listed(consumers, owners).map(({ length }) => length);

const movesFrom = (before: Owners, owners: Owners) =>
  [...owners].filter(([id, owner]) => before.has(id) && before.get(id) !== owner).length;

const unevenness = (consumers: readonly Consumer[], owners: Owners) =>
  countsOf(consumers, owners).reduce((sum, count) => sum + count * count, 0);

const isEachTopicEven = (consumers: readonly Consumer[], topics: Topics, owners: Owners) =>
  Object.entries(topics).every(([topic, ids]) => {
    const sharers = consumers.filter((each) => each.topics.includes(topic));
    const counts = sharers.map((each) => ids.filter((id) => owners.get(id) === each).length);
    return Math.max(...counts) - Math.min(...counts) < 2;
  });

/** Every way to divide each topic evenly among the members that want it. */
function* everyDivision(consumers: readonly Consumer[], topics: Topics): Generator<Owners> {
  const options = Object.entries(topics).flatMap(([topic, ids]) => {
    const sharers = consumers.filter((each) => each.topics.includes(topic));
    return sharers.length === 0 ? [] : ids.map((id) => [id, sharers] as const);
  });
  const total = options.reduce((product, [, sharers]) => product * sharers.length, 1);
  for (let nth = 0; nth < total; nth++) {
    let rest = nth;
    const owners = new Map<number, Consumer>();
    for (const [id, sharers] of options) {
      owners.set(id, sharers[rest % sharers.length] as Consumer);
      rest = Math.floor(rest / sharers.length);
    }
    if (isEachTopicEven(consumers, topics, owners)) yield owners;
  }
}

const situation = fc
  .record({
    wanted: fc.array(fc.constantFrom("a", "b", "c", "ab", "bc", "abc"), {
      minLength: 1,
      maxLength: 4,
    }),
    sizes: fc.tuple(fc.nat(2), fc.nat(2), fc.nat(2)),
    before: fc.array(fc.option(fc.nat(4)), { minLength: 6, maxLength: 6 }),
  })
  .map(({ wanted, sizes, before }) => {
    const topics: Record<string, number[]> = {};
    let next = 1;
    for (const [at, size] of sizes.entries()) {
      topics["abc"[at] as string] = Array.from({ length: size }, () => next++);
    }
    const gone = { id: "gone", topics: ["a"] };
    return { wanted, topics, before, gone };
  });

describe("partitions", () => {
  test("go to members that want them, as evenly as possible", async () => {
    await fc.assert(
      fc.property(situation, ({ wanted, topics, before, gone }) => {
        const consumers = consumersOf(...wanted);
        const owners = new Map(
          before.flatMap((at, id) => (at === null ? [] : [[id + 1, consumers[at] ?? gone]])),
        );
        const divided = divide(consumers, topics, owners);
        let best = Number.POSITIVE_INFINITY;
        let size = 0;
        for (const other of everyDivision(consumers, topics)) {
          best = Math.min(best, unevenness(consumers, other));
          size = other.size;
        }
        expect(isEachTopicEven(consumers, topics, divided)).toBe(true);
        expect(divided.size).toBe(size);
        expect(unevenness(consumers, divided)).toBe(best);
        for (const [topic, ids] of Object.entries(topics)) {
          for (const id of ids) {
            if (divided.has(id)) expect(divided.get(id)?.topics).toContain(topic);
          }
        }
        expect(divide(consumers, topics, divided)).toEqual(divided);
      }),
    );
  });

  test("stay where they are if no move makes the division more even", async () => {
    await fc.assert(
      fc.property(situation, ({ wanted, topics, before, gone }) => {
        const consumers = consumersOf(...wanted.map(() => "abc"));
        const owners = new Map(
          before.flatMap((at, id) => (at === null ? [] : [[id + 1, consumers[at] ?? gone]])),
        );
        const divided = divide(consumers, topics, owners);
        let fewest = Number.POSITIVE_INFINITY;
        for (const other of everyDivision(consumers, topics)) {
          if (unevenness(consumers, other) > unevenness(consumers, divided)) continue;
          fewest = Math.min(fewest, movesFrom(owners, other));
        }
        expect(movesFrom(owners, divided)).toBeLessThanOrEqual(fewest === 0 ? 0 : fewest + 1);
      }),
    );
  });

  test("of a small topic are shared with a new member, too", () => {
    const consumers = consumersOf("ab", "ab");
    const topics = { a: [1, 2], b: [3, 4, 5, 6, 7, 8] };
    const owners = divide(consumers, topics, divide(consumers.slice(0, 1), topics));
    expect(listed(consumers, owners)).toEqual([
      [1, 3, 4, 5],
      [2, 6, 7, 8],
    ]);
  });

  test("may move in a chain, when members want different topics", () => {
    const [a, b, c] = consumersOf("a", "ab", "b") as [Consumer, Consumer, Consumer];
    const before = new Map([1, 2, 3, 4, 5].map((id) => [id, id < 4 ? a : b]));
    const owners = divide([a, b, c], { a: [1, 2, 3], b: [4, 5, 6] }, before);
    expect(countsOf([a, b, c], owners)).toEqual([2, 2, 2]);
    expect(movesFrom(before, owners)).toBe(2);
  });

  test("move only to the new member of a large group", () => {
    const topics = Object.fromEntries(
      Array.from({ length: 100 }, (_, topic) => [
        String.fromCharCode(0x4e00 + topic),
        Array.from({ length: 100 }, (_, at) => topic * 100 + at),
      ]),
    );
    const all = Object.keys(topics).join("");
    const consumers = consumersOf(...Array.from({ length: 200 }, () => all));
    const owners = divide(consumers.slice(1), topics);
    const more = divide(consumers, topics, owners);
    expect(new Set(countsOf(consumers, more))).toEqual(new Set([50]));
    expect(movesFrom(owners, more)).toBe(50);
  });
});
