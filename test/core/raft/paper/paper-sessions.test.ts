// Client sessions (paper, section 8; thesis, 6.3): Raft together with the replicated state, which
// detects commands that are sent again. Producers are the thesis's clients, sequences its serial
// numbers.
import { describe, expect, test } from "vitest";
import { EMPTY_BYTES } from "../../../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../../../src/core/base/ids.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import { encodeStateAt, State } from "../../../../src/core/state/state.ts";
import { appendRequest, draftOf, Subject } from "../subject.ts";

const ANYWHERE = { expectedEndOffset: null };
const COMMAND = { ...draftOf(7), producerId: 42 };

const propose = (server: Subject, proposalId: number, draft: Draft) =>
  server.step({ kind: "proposed", proposalId, draft });

/** The state after all entries that a server wrote. */
function stateOf(server: Subject): State {
  const state = State.empty(10);
  for (const { entries, truncateFrom } of server.writes) {
    if (truncateFrom !== null) state.truncate(truncateFrom);
    for (const entry of entries) state.append(entry);
  }
  return state;
}

const entriesOf = (server: Subject) => server.writes.flatMap(({ entries }) => entries);

/** a led term 1 and appended COMMAND. b has that entry and leads term 2. */
function succession() {
  const first = propose(new Subject("a").lead("b"), 1, COMMAND);
  const second = new Subject("b").receive("a", appendRequest(1, entriesOf(first), 0)).lead("c");
  return { first, second };
}

describe("a command that is sent again", () => {
  test("to the next leader is answered with the index of the first one (6.3)", () => {
    const { first, second } = succession();
    expect(first.verdicts).toEqual([]);
    const again = stateOf(second).admit(COMMAND, ANYWHERE);
    expect(again).toMatchObject({ kind: "duplicate", batch: { index: 2, term: 1, offset: 0 } });
  });

  test("is answered when the first one is committed, which needs an entry of the new term (8)", () => {
    const { second } = succession();
    second.ack("a", 2);
    expect(second.status.commitIndex).toBe(0);
    second.ack("a", 3);
    expect(second.status.commitIndex).toBe(3);
  });

  test("is new if the first one was truncated, because it was never executed (6.3)", () => {
    const { first } = succession();
    expect(stateOf(first).admit(COMMAND, ANYWHERE).kind).toBe("duplicate");
    const third = new Subject("c", { term: 1 }).lead("b");
    first.receive("c", appendRequest(2, entriesOf(third), 0));
    expect(first.verdicts).toEqual([{ kind: "unknown", proposalId: 1 }]);
    expect(stateOf(first).admit(COMMAND, ANYWHERE)).toEqual({ kind: "new" });
  });

  test("is detected by every server, because sessions depend on the log alone (6.3)", () => {
    const { first, second } = succession();
    const [one, two] = [stateOf(first), stateOf(second)];
    for (const state of [one, two]) state.commit(2 as LogIndex, () => undefined);
    expect(one.encodeCommitted()).toEqual(two.encodeCommitted());
  });

  test("is detected by a server that has only a snapshot of its entry (7, 6.3)", () => {
    const state = stateOf(succession().second);
    state.commit(3 as LogIndex, () => undefined);
    const then = state.stateAt(3 as LogIndex);
    const restored = State.restore(10, then.at, encodeStateAt(then, EMPTY_BYTES));
    expect(restored?.admit(COMMAND, ANYWHERE)).toMatchObject({
      kind: "duplicate",
      batch: { index: 2 },
    });
  });
});
