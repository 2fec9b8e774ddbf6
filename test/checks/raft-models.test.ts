// The models of a lone voter and of a leader's flow report a Raft that breaks one of their rules.

import { afterEach, expect, test, vi } from "vitest";
import { FlowRun } from "../../sim/fuzzers/raft/flow/flow-run.ts";
import { renewed } from "../../sim/fuzzers/raft/renewed.ts";
import { VoterRun } from "../../sim/fuzzers/raft/voter/voter-run.ts";
import { type Fuzzer, runSolo } from "../../sim/fuzzers/solo-runs.ts";
import { CopiedDisk } from "../../src/core/raft/copied-disk.ts";
import { Progress } from "../../src/core/raft/leader/progress.ts";
import { PeerLogs } from "../../src/core/raft/peer-logs.ts";
import { Stalls } from "../../src/core/raft/stalls.ts";

const MODELS: Fuzzer = [
  "Raft",
  (prng) => [...renewed(4, 80, VoterRun, prng), ...renewed(1, 200, FlowRun, prng)],
];
const findFailure = (): string | undefined => runSolo("1", 1500, [MODELS])?.facts[0];

afterEach(() => {
  vi.restoreAllMocks();
});

test("the real Raft agrees with both", () => {
  expect(findFailure()).toBeUndefined();
});

test.each([
  [
    "ignores what peers have reported",
    () => vi.spyOn(PeerLogs.prototype, "admit").mockReturnValue(true),
  ],
  [
    "asks only the voters of its own log",
    () => vi.spyOn(CopiedDisk.prototype, "heardOf").mockReturnValue(),
  ],
  [
    "never repeats a lost append",
    () => vi.spyOn(Progress.prototype, "retryStuck").mockReturnValue(null),
  ],
  [
    "leads for ever without a commit",
    () => vi.spyOn(Stalls.prototype, "isStuck").mockReturnValue(false),
  ],
])("a Raft that %s is reported", (_, plant) => {
  plant();
  expect(findFailure()).toContain("breaks the rule");
});
