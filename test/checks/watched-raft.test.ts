// The checks around a single Raft report an output that breaks its contract.

import { afterEach, expect, test, vi } from "vitest";
import { planOf, play } from "../../sim/fuzzers/raft/plans.ts";
import { WatchedRaft } from "../../sim/fuzzers/raft/watched-raft.ts";
import type { RaftOutput } from "../../src/core/raft/protocol.ts";
import { Raft } from "../../src/core/raft/raft.ts";

const { takeOutput } = Raft.prototype;
const run = () => play({ voters: 3, hostEvents: true }, planOf(1), WatchedRaft);

afterEach(() => {
  vi.restoreAllMocks();
});

test("a correct cluster passes", () => {
  expect(run().committed).toBeGreaterThan(10);
});

test.each<[string, Partial<RaftOutput>]>([
  ["only a leader owes verdicts|a proposal is answered when it is committed", { verdicts: [] }],
  ["the log ends where its writes end", { write: null }],
  ["the deadline covers each read|only a leader keeps a read", { reads: [] }],
])("an incomplete output is reported: %s", (finding, change) => {
  vi.spyOn(Raft.prototype, "takeOutput").mockImplementation(function (this: Raft) {
    const output = takeOutput.call(this);
    return output !== null && this.commitIndex > 0 ? { ...output, ...change } : output;
  });
  expect(run).toThrow(new RegExp(finding));
});
