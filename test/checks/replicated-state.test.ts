// The state of nodes and checkpoints is compared with the committed log: equal states are accepted,
// and each difference is found.

import { beforeEach, describe, expect, it } from "vitest";
import { CommittedLog } from "../../sim/checks/raft/committed-log.ts";
import { ReplicatedState } from "../../sim/checks/state/replicated-state.ts";
import type { CheckFinding } from "../../sim/checks/violation.ts";
import { EMPTY_BYTES } from "../../src/core/base/encoding/bytes.ts";
import type { LogIndex, Offset, Term } from "../../src/core/base/ids.ts";
import type { Control, EntryHead } from "../../src/core/entries/entry.ts";
import type { Checkpoint } from "../../src/core/log/format/checkpoint.ts";
import { decodeCheckpoint, encodeCheckpoint } from "../../src/core/state/checkpoint.ts";
import { encodeStateAt, State } from "../../src/core/state/state.ts";
import { entry, N1, N2 } from "./cluster.ts";

const PRODUCERS_MAX = 4;

/** Ten records of two producers, a cursor, a fence, and a trim of the first four records. */
function someHeads(): EntryHead[] {
  const heads: EntryHead[] = [];
  const add = (text: Partial<EntryHead>) => {
    const index = heads.length + 1;
    const last = heads.at(-1);
    const { frame: _, ...head } = entry(index, 1, {
      prevTerm: (index === 1 ? 0 : 1) as Term,
      offset: ((last?.offset ?? 0) + (last?.count ?? 0)) as Offset,
      ...text,
    });
    heads.push(head);
  };
  const control = (said: Control) => add({ kind: said.kind, count: 0, control: said });
  for (let nth = 0; nth < 5; nth++)
    for (const producerId of [1, 2]) add({ producerId, sequence: nth });
  control({ kind: "cursor", name: "reader", offset: 6 as Offset, ttlMs: 0 });
  control({ kind: "fence", token: "mine" });
  control({ kind: "trim", startOffset: 4 as Offset });
  add({ producerId: 1, sequence: 5 });
  return heads;
}

const HEADS = someHeads();
const TRIM_INDEX = 13;

/** The checkpoint of a node that applied all up to `index`, one entry after another. */
function checkpointAt(index: number): Checkpoint {
  const state = State.empty(PRODUCERS_MAX);
  for (const head of HEADS.slice(0, index)) state.append(head);
  state.commit(index as LogIndex, () => undefined);
  const at = state.stateAt(index as LogIndex);
  return { at: at.at, state: encodeStateAt(at, EMPTY_BYTES) };
}

let findings: CheckFinding[];
let committed: CommittedLog;
let meaning: ReplicatedState;

beforeEach(() => {
  findings = [];
  const report = (finding: CheckFinding) => void findings.push(finding);
  committed = new CommittedLog(report);
  meaning = new ReplicatedState(committed, PRODUCERS_MAX, report);
  for (const head of HEADS) committed.extend(head, N1, 1 as Term);
});

describe("a checkpoint", () => {
  it("is found when it is at an entry that is not committed, or is another one", () => {
    const { at, state } = checkpointAt(12);
    meaning.checkpointed(N2, { at: { ...at, index: 99 as LogIndex }, state });
    meaning.checkpointed(N2, { at: { ...at, term: 7 as Term }, state });
    expect(findings.map(({ property, node }) => [property, node])).toEqual([
      ["checkpoint-committed", N2],
      ["checkpoint-committed", N2],
    ]);
  });

  it.each([
    ["producers", (index: number) => checkpointAt(index - 4).state],
    ["startOffset", (index: number) => changed(index, { startOffset: 3 as Offset })],
    ["fence", (index: number) => changed(index, { fence: "" })],
    ["cursors", (index: number) => changed(index, { cursors: [] })],
  ] as const)("is found when its %s do not match the entries", (part, stateAt) => {
    const index = part === "producers" ? 10 : TRIM_INDEX;
    meaning.checkpointed(N2, { at: checkpointAt(index).at, state: stateAt(index) });
    expect(findings[0]?.property).toBe("state-agrees");
  });
});

function changed(
  index: number,
  change: Partial<Parameters<typeof encodeCheckpoint>[0]>,
): Checkpoint["state"] {
  const parts = decodeCheckpoint(checkpointAt(index).state);
  if (parts === null) throw new Error("a checkpoint that was just made can be read");
  return encodeCheckpoint({ ...parts, ...change });
}
