// A user's state machine that fails: no entry is skipped, and nothing more is applied.

import { describe, expect, test } from "vitest";

import { freeze } from "../../src/base/encoding/bytes.ts";
import { LOG_START } from "../../src/base/entry.ts";
import type { Instant, LogIndex } from "../../src/base/ids.ts";
import { Applier } from "../../src/node/replica/applier.ts";
import type { StateMachine } from "../../src/state/state-machine.ts";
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
    expect(failures).toEqual(["snapshot: it returned no Uint8Array"]);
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
