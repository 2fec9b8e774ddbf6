// The runs of single parts pass, and report a part that breaks a promise.

import { expect, test } from "vitest";
import { demandSame } from "../../sim/solo/expectations.ts";
import { GroupsRun } from "../../sim/solo/groups/groups-run.ts";
import { demandEven } from "../../sim/solo/groups/shares.ts";
import { LeaderRun } from "../../sim/solo/leader/leader-run.ts";
import { LogRun } from "../../sim/solo/log/log-run.ts";
import { CompactionRun } from "../../sim/solo/node/compaction-run.ts";
import { ConsensusRun } from "../../sim/solo/raft/consensus-run.ts";
import { runSolo } from "../../sim/solo/solo-runs.ts";
import type { PartitionId } from "../../src/base/ids.ts";

test("all parts keep their promises", () => {
  for (const seed of ["1", "2", "3"]) expect(runSolo(seed, 400)).toBeNull();
});

test("a group settles only after a dead member with another protocol has left", () => {
  const name = "the leader of consumer groups";
  expect(runSolo("1360295", 400, { [name]: (prng) => new GroupsRun(prng) })).toBeNull();
});

test("a log is cut at the gap of a refill if all checkpoints after it are corrupt", () => {
  const name = "the log on a bad disk";
  expect(runSolo("1401254", 400, { [name]: (prng) => new LogRun(prng, "faults") })).toBeNull();
});

test("a log works after it has sealed a store that ends inside the padding of a frame", () => {
  expect(runSolo("3023", 400, { "the log": (prng) => new LogRun(prng) })).toBeNull();
});

test("trimmed records do not count again when their topic is deleted during compaction", () => {
  expect(runSolo("1401053", 400, { compaction: (prng) => new CompactionRun(prng) })).toBeNull();
});

test("an invalid message may be the first step after half of a transfer's time", () => {
  expect(runSolo("1411712", 400, { consensus: (prng) => new ConsensusRun(prng) })).toBeNull();
});

test("a stall that began while the leader had no peers counts from its start", () => {
  const name = "the leader of Raft";
  expect(runSolo("13409", 400, { [name]: (prng) => new LeaderRun(prng) })).toBeNull();
});

test("a finding names the part, the step and the wrong value", () => {
  let count = 0;
  const step = () => demandSame("counter", { isSmall: ++count < 3 }, { isSmall: true });
  expect(runSolo("1", 10, { "a counter": () => ({ step, end: step }) })?.facts).toEqual([
    "a counter has run alone for 2 steps",
    "counter.isSmall is false, and should be true",
  ]);
});

test("shares are uneven if a chain of moves would help", () => {
  const partitionsOf = (topic: string) => (topic === "x" ? [1, 2] : [3]) as PartitionId[];
  const shares = [
    { id: "a", topics: ["x"], partitions: partitionsOf("x") },
    { id: "b", topics: ["x", "y"], partitions: partitionsOf("y") },
  ];
  demandEven(shares, partitionsOf);
  const idle = { id: "c", topics: ["y"], partitions: [] };
  expect(() => demandEven([...shares, idle], partitionsOf)).toThrow("shares are even");
});
