// A user's state machine that fails: no entry is skipped, and nothing more is applied.

import { describe, expect, test } from "vitest";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant, LogIndex } from "../../../src/core/base/ids.ts";
import { draftIn } from "../../../src/core/entries/control.ts";
import { type Entry, headOf, LOG_START } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import { Applier } from "../../../src/core/node/machine/applier.ts";
import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import { entriesAfter } from "../log/driver.ts";

const NOW = 0 as Instant;
/** The second and the third have records. */
const ENTRIES = entriesAfter(LOG_START, 1, 3);
const sound: StateMachine = {
  apply: () => undefined,
  snapshot: () => new Uint8Array(2),
  restore: () => undefined,
};

function withMachine(machine: Partial<StateMachine>) {
  const failures: string[] = [];
  const applier = new Applier({ ...sound, ...machine }, (method, error) => {
    failures.push(`${method}: ${(error as Error).message}`);
  });
  return { applier, failures };
}

test("a machine that a snapshot replaces during a read gets no entry of that read", () => {
  const received: number[] = [];
  const { applier } = withMachine({ apply: ({ index }) => void received.push(index) });
  expect(applier.nextRead(3 as LogIndex)).not.toBeNull();
  expect(applier.maybeRestore(5 as LogIndex, freeze(Uint8Array.of(1, 0)))).toBe(true);
  applier.apply({ kind: "entries", readId: 1, entries: ENTRIES }, NOW);
  expect([received, applier.appliedIndex]).toEqual([[], 5]);
  expect(applier.nextRead(7 as LogIndex)).toMatchObject({ from: { index: 6 }, lastIndex: 7 });
});

test("a checkpoint is refused if a topic that its machine has not read has records", () => {
  const saved = withMachine({ topics: ["old"] }).applier.save()?.bytes as never;
  const opened = { checkpoint: { at: { index: 9 } }, base: { index: 5 } } as never;
  const begin = (topics: string[]) => {
    const { applier } = withMachine({ topics });
    applier.learnPartitions({
      partitionsOf: (name: string) => ({ old: [1], filled: [2, 3], empty: [2] })[name] ?? [],
      committedRecords: (id: number) => ({ endOffset: id === 2 ? 0 : 1 }),
    } as never);
    return [applier.maybeBegin(opened, saved), applier.unreadTopic, applier.appliedIndex];
  };
  expect(begin(["old", "empty", "missing"])).toEqual([true, undefined, 9]);
  expect(begin(["old", "filled"])).toEqual([false, "filled", 0]);
});

describe("a machine with topics", () => {
  const draft = draftIn(
    draftOf([{ value: Uint8Array.of(9) }], 5 as never),
    1 as never,
    0 as never,
    1 as never,
  );
  const head = headOf(
    { ...draft, producerId: 7, transaction: "records" },
    1 as LogIndex,
    1 as never,
    LOG_START,
  );
  const open: Entry = { ...head, frame: sealFrame(head, draft.bytes) };

  function start() {
    const got: object[] = [];
    const made = withMachine({
      topics: ["t"],
      apply: ({ index, offset }, body) => void got.push({ index, offset, byte: body.at(-1) }),
    });
    made.applier.learnPartitions({ partitionsOf: () => [1] } as never);
    const apply = (entry: Entry) =>
      made.applier.apply({ kind: "entries", readId: 1, entries: [entry] }, NOW);
    return { ...made, got, apply };
  }

  test.each(["commit", "abort"] as const)(
    "is the same after a checkpoint and %s",
    (transaction) => {
      const [first, second] = [start(), start()];
      first.apply(open);
      expect(second.applier.maybeRestore(open.index, first.applier.save()?.bytes as never)).toBe(
        true,
      );
      for (const { apply, got, failures } of [first, second]) {
        apply({ ...open, index: 2 as LogIndex, transaction });
        expect([got, failures]).toEqual([
          transaction === "commit" ? [{ index: 2, offset: 0, byte: 9 }] : [],
          [],
        ]);
      }
    },
  );

  test("stops rather than miss records that the machines of other members got", () => {
    const { applier, apply, got, failures } = start();
    const { transaction: _, ...plain } = open;
    apply({ ...plain, isCompacted: true });
    expect([got, failures.length, applier.appliedIndex]).toEqual([[], 1, 0]);
  });
});

describe("a machine that", () => {
  test("throws at an entry gets no later one", () => {
    const received: number[] = [];
    const { applier, failures } = withMachine({
      apply: ({ index }) => {
        if (index === 3) throw new Error("no");
        received.push(index);
      },
    });
    expect(applier.nextRead(3 as LogIndex)).not.toBeNull();
    applier.apply({ kind: "entries", readId: 1, entries: ENTRIES }, NOW);
    expect([received, failures, applier.appliedIndex]).toEqual([[2], ["apply: no"], 2]);
    expect(applier.nextRead(3 as LogIndex)).toBeNull();
  });

  test("returns a promise from apply is refused", () => {
    const apply = (async () => undefined) as unknown as StateMachine["apply"];
    const { applier, failures } = withMachine({ apply });
    applier.apply({ kind: "entries", readId: 1, entries: ENTRIES }, NOW);
    expect(failures).toMatchObject([expect.stringMatching(/^apply: .*promise/)]);
  });

  test("returns no bytes as a snapshot causes no checkpoint", () => {
    const snapshot = (() => "text") as unknown as StateMachine["snapshot"];
    const { applier, failures } = withMachine({ snapshot });
    expect(applier.save()).toBeNull();
    expect(failures).toEqual([
      "snapshot: snapshot() must return a Uint8Array, or a function that yields the pieces",
    ]);
  });

  test("cannot read its checkpoint fails, and is not treated as one without a checkpoint", () => {
    const { applier, failures } = withMachine({
      restore: () => {
        throw new Error("version 1");
      },
    });
    expect(applier.maybeRestore(5 as LogIndex, freeze(Uint8Array.of(1, 0)))).toBe(true);
    expect([failures, applier.appliedIndex]).toEqual([["restore: version 1"], 0]);
  });
});
