import { describe, expect, test } from "vitest";
import { checkRun, checkTransactionsAreWhole, historyOf } from "./checker.ts";
import { blindSpots } from "./control.ts";
import { type Draft, Ledger, type Transaction, type Written } from "./ledger.ts";
import { nameOf, TOMBSTONE_MS, TOPIC_NAMES, type TopicName } from "./topics.ts";
import { emptyParts, type Part, partOf, type View } from "./view.ts";
import type { Violation } from "./violations.ts";

const SENT_MS = 1_000_000;

interface Write extends Partial<Draft> {
  readonly writer?: string;
  readonly transaction?: Transaction;
}

/** A run that uses the first partition of each topic. */
class Story {
  readonly ledger = new Ledger();
  readonly #ends = new Map<string, number>();

  write(topic: TopicName, { writer = "writer", transaction, ...more }: Write = {}): Written {
    const draft = { topic, partition: 0, key: null, size: 20, ...more };
    const record = this.ledger.add(writer, draft, transaction ?? null, SENT_MS);
    const offset = this.#ends.get(nameOf(draft)) ?? 0;
    this.#ends.set(nameOf(draft), offset + 1);
    record.acknowledgement = { offset, atMs: SENT_MS };
    return record;
  }

  transaction(outcome: Transaction["outcome"]): Transaction {
    return Object.assign(this.ledger.begin(), { outcome });
  }

  /** A reader that has got these records, and has reached the ends. */
  read(records: readonly Written[], more: Partial<View> = {}): View {
    const times = { beganMs: SENT_MS + 1, endedMs: SENT_MS + 2, dueMs: SENT_MS + 1 };
    const parts = emptyParts(TOPIC_NAMES);
    const view = { name: "reader", parts, ...times, isFinal: false, tempWriter: "writer", ...more };
    for (const [place, part] of parts) part.end = this.#ends.get(place) ?? 0;
    for (const record of records) {
      partOf(view, record).rows.push({ offset: record.acknowledgement?.offset ?? 0, record });
    }
    return view;
  }

  violations(...views: View[]): Violation[] {
    const found = new Set<Violation>();
    checkRun(this.ledger, views, (kind) => found.add(kind));
    return [...found];
  }
}

function first(view: View, topic: TopicName): Part {
  return partOf(view, { topic, partition: 0 });
}

describe("plain records", () => {
  test("each must be read once, in order, and at its offset", () => {
    const story = new Story();
    const [a, b] = [story.write("keep"), story.write("keep")];
    expect(story.violations(story.read([a, b]))).toEqual([]);
    expect(story.violations(story.read([a]))).toEqual(["lost"]);
    expect(story.violations(story.read([a, b, b]))).toEqual(["doubled"]);
    expect(story.violations(story.read([b, a]))).toEqual(["reordered"]);
    const moved = story.read([a]);
    first(moved, "keep").rows.push({ offset: 2, record: b });
    expect(story.violations(moved)).toEqual(["moved"]);
  });

  test("only the records of different writers may overtake each other", () => {
    for (const [writer, expected] of [
      ["writer", ["reordered"]],
      ["another", []],
    ] as const) {
      const story = new Story();
      const [a, b] = [story.write("keep"), story.write("keep", { writer })];
      [a.acknowledgement, b.acknowledgement] = [b.acknowledgement, a.acknowledgement];
      expect(story.violations(story.read([b, a]))).toEqual(expected);
    }
  });

  test("a record without an answer may be stored or not, but a refused one may not", () => {
    const story = new Story();
    const record = story.write("probe");
    record.acknowledgement = null;
    expect(story.violations(story.read([]), story.read([record]))).toEqual([]);
    record.isRefused = true;
    expect(story.violations(story.read([record]))).toEqual(["refused-but-stored"]);
  });

  test("two acknowledgements of one offset are wrong without any reader", () => {
    const story = new Story();
    story.write("keep").acknowledgement = story.write("keep").acknowledgement;
    expect(story.violations()).toEqual(["offset-used-twice"]);
  });

  test("the end may lack only what was acknowledged after the reading was due", () => {
    const story = new Story();
    story.write("keep");
    const [early, late] = [story.read([], { dueMs: SENT_MS }), story.read([])];
    for (const view of [early, late]) first(view, "keep").end = 0;
    expect(story.violations(early)).toEqual([]);
    expect(story.violations(late)).toEqual(["ends-early"]);
  });

  test("retention removes only old records", () => {
    const story = new Story();
    story.write("busy");
    expect(story.violations(story.read([], { endedMs: SENT_MS + 21_000 }))).toEqual([]);
    expect(story.violations(story.read([], { endedMs: SENT_MS + 18_000 }))).toEqual(["lost"]);
  });

  test("a topic that is created again has only its new records", () => {
    const story = new Story();
    const [old, fresh] = [story.write("temp", { writer: "earlier" }), story.write("temp")];
    fresh.acknowledgement = old.acknowledgement;
    expect(story.violations(story.read([fresh]))).toEqual([]);
    expect(story.violations(story.read([old]))).toEqual(["deleted-topic-back", "lost"]);
  });
});

describe("compaction", () => {
  test("it keeps the last committed value of a key", () => {
    const story = new Story();
    const [old, last] = [story.write("keyed", { key: "k" }), story.write("keyed", { key: "k" })];
    story.write("keyed", { key: "k", transaction: story.transaction("aborted") });
    expect(story.violations(story.read([last]), story.read([old, last]))).toEqual([]);
    expect(story.violations(story.read([old]))).toEqual(["lost"]);
  });

  test("only a slow reader may get a value without its tombstone, and not in the end", () => {
    const story = new Story();
    const value = story.write("keyed", { key: "k" });
    const tombstone = story.write("keyed", { key: "k", size: null });
    const slow = { endedMs: SENT_MS + 2 * TOMBSTONE_MS };
    const allowed = [story.read([]), story.read([value, tombstone]), story.read([value], slow)];
    expect(story.violations(...allowed)).toEqual([]);
    for (const more of [{}, { ...slow, isFinal: true }]) {
      expect(story.violations(story.read([value], more))).toEqual(["deleted-key-back"]);
    }
  });
});

describe("transactions", () => {
  function storyWith(outcome: Transaction["outcome"]) {
    const story = new Story();
    const transaction = story.transaction(outcome);
    const [a, b] = [story.write("input", { transaction }), story.write("output", { transaction })];
    return { story, a, b };
  }

  test.each([
    ["committed", 2, []],
    ["committed", 1, ["torn-transaction"]],
    ["committed", 0, ["torn-transaction"]],
    ["aborted", 0, []],
    ["aborted", 1, ["aborted-read"]],
    ["unknown", 0, []],
    ["unknown", 1, ["torn-transaction"]],
    ["unknown", 2, []],
  ] as const)("%s, with %i of 2 records read", (outcome, count, expected) => {
    const { story, a, b } = storyWith(outcome);
    expect(story.violations(story.read([a, b].slice(0, count)))).toEqual(expected);
  });

  test("all readers must agree on an unknown outcome", () => {
    const { story, a, b } = storyWith("unknown");
    expect(story.violations(story.read([]), story.read([a, b]))).toEqual(["torn-transaction"]);
  });

  test("a backup may lack a whole transaction, but not a part", () => {
    const { story, a, b } = storyWith("committed");
    const found: Violation[] = [];
    for (const records of [[], [a, b], [b]]) {
      checkTransactionsAreWhole(story.read(records), (kind) => found.push(kind));
    }
    expect(found).toEqual(["torn-transaction"]);
  });

  test("in the end, the pipeline has copied each record once", () => {
    const story = new Story();
    const records = [story.write("input")];
    const verdicts = [0, 1, 2].map(() => {
      const verdict = story.violations(story.read(records, { isFinal: true }));
      records.push(story.write("output", { source: records[0] as Written }));
      return verdict;
    });
    expect(verdicts).toEqual([["pipeline-differs"], [], ["pipeline-differs"]]);
  });
});

describe("the control", () => {
  test("the checker finds each way to spoil a good view", () => {
    const story = new Story();
    const input = story.write("input", { transaction: story.transaction("committed") });
    story.write("input", { transaction: story.transaction("aborted") });
    story.write("keyed", { key: "k" });
    story.write("keyed", { key: "k", size: null });
    const plain = (["keep", "keep", "cold", "probe"] as const).map((topic) => story.write(topic));
    const records = [input, story.write("output", { source: input }), ...plain];
    const view = story.read(records, { isFinal: true });
    expect(blindSpots(view, historyOf(story.ledger))).toEqual([]);
    expect(story.violations(view)).toEqual([]);
  });

  test("a run without records proves nothing", () => {
    const story = new Story();
    const view = story.read([], { isFinal: true });
    expect(blindSpots(view, historyOf(story.ledger))).toHaveLength(11);
  });
});
