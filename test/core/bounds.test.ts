// Each table, queue, ring and heap of the core has a bound that the simulator asserts, in a method
// `checkBounds` or `check` of its class. This test finds the ones that have none.

import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { assertAtMost, assertOnlyLive } from "../../src/core/base/assert.ts";

/** Classes, or single fields, that need no assertion. */
const NEED_NO_BOUND: Record<string, string> = {
  "It ends with one message, read, pass, election or file.": `Failure PacketReader PushPullReader
    Remainders ObjectBuilder Tally IdleRows FileWriter TableBuilder PackedRead RowRead CompactionPass
    KeyOffsets LatestRecords PartitionRows CorruptEntries.#searched ObjectAdoption`,
  "A round of visits, a second after the first change, empties it.": "GapCommits.#changed",
  "Each output empties it.": `OutputDraft Reports Groups.#changes Groups.#answers
    FlowRunner.#operations Outbox.#sends Outbox.#verdicts Outbox.#reads Outbox.#transfers`,
  "It has what the disk owes, and invariants.ts fails if that never comes.": "FlowRunner.#waiting",
  "It has one row for each of a few kinds.": `DropLog.#counts Queries.#internal Replica.#pins
    DiskBudget.#warnedAt ManifestCopies Health.conditions Host.#limits Duties`,
  "The one method that adds to it also cuts it to its size.": `Cache Vivaldi SwimMember Suspicion Bounds
    Catalogue PackPlan`,
  "It is a list from the options or the state, or a part of one.": `AntiEntropy Bootstrap
    FirstSettings ObjectTotals ObjectUploads TopicSurvey`,
  "It is a value in a table of the state, whose limits count its items.": "SharedList",
  "It keeps one nonce for each leadership. To forget one too early would stop deletions.":
    "ObjectSweep.#own",
};

const FIELD =
  /^ {2}(?:readonly )?(#?\w+)(?:: (?:Map<|Set<|[^=;(]*\[\](?=;| =))|(?:: [^=;]*)? = (?:new (?:Map|Set)\b|\[\]))/gm;

/** "Class.field" for each collection in a source text, and whether an assertion of its class names it. */
function collectionsIn(source: string): [name: string, isBounded: boolean][] {
  const classes = [...source.matchAll(/^(?:export )?class (\w+).*?^}/gms)];
  return classes.flatMap(([body, name]) => {
    const checks = [...body.matchAll(/^ {2}check(?:Bounds)?\([^\n]*: void \{.*?^ {2}}/gms)].join();
    return [...body.matchAll(FIELD)].map(([, field]): [string, boolean] => [
      `${name}.${field}`,
      new RegExp(`this\\.${field}\\b`).test(checks),
    ]);
  });
}

test("each collection of the core has a bound, or a reason why it needs none", () => {
  const files = readdirSync("src/core", { recursive: true, encoding: "utf8" });
  const all = files
    .filter((file) => file.endsWith(".ts"))
    .flatMap((file) => collectionsIn(readFileSync(`src/core/${file}`, "utf8")));
  const unbounded = all.flatMap(([name, isBounded]) => (isBounded ? [] : name));
  const excused = Object.values(NEED_NO_BOUND).flatMap((names) => names.split(/\s+/));
  const covers = (excuse: string, name: string) => name === excuse || name.startsWith(`${excuse}.`);
  expect(all.length).toBeGreaterThan(200);
  expect(unbounded.filter((name) => !excused.some((each) => covers(each, name)))).toEqual([]);
  expect(excused.filter((each) => !unbounded.some((name) => covers(each, name)))).toEqual([]);
});

test("a table without a bound is found", () => {
  const source = `class Leaky {
  readonly #seen = new Set<string>();
  #waiting: number[] = [];
  checkBounds(): void {
    assertAtMost("waiting", this.#waiting, 1);
  }
}`;
  expect(collectionsIn(source)).toEqual([
    ["Leaky.#seen", false],
    ["Leaky.#waiting", true],
  ]);
});

test("a broken bound names the table", () => {
  assertAtMost("reads", [1, 2], 2);
  expect(() => assertAtMost("reads", new Set([1, 2]), 1)).toThrow("reads are bounded (2 of 1)");
  const isLive = (id: number) => id < 7;
  expect(() => assertOnlyLive("reads", [1, 7], isLive)).toThrow("only live reads are kept (7)");
});
