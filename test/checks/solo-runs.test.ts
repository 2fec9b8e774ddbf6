// The runs of single parts pass, and report a part that breaks a promise.

import { expect, onTestFinished, test, vi } from "vitest";
import { demandSame } from "../../sim/fuzzers/expectations.ts";
import { demandEven } from "../../sim/fuzzers/groups/shares.ts";
import { LogFaults } from "../../sim/fuzzers/log/log-faults.ts";
import type { Entries } from "../../sim/fuzzers/log/log-model.ts";
import { LogPeer } from "../../sim/fuzzers/log/log-peer.ts";
import { dueStart } from "../../sim/fuzzers/log/log-searches.ts";
import { FUZZERS, runSolo } from "../../sim/fuzzers/solo-runs.ts";
import { crc32c } from "../../src/core/base/encoding/crc32c.ts";
import type { PartitionId } from "../../src/core/base/ids.ts";
import { Follower } from "../../src/core/raft/follower.ts";
import { Server } from "../../src/core/raft/server.ts";

test("all parts keep their promises", () => {
  expect(runSolo("1", 100, Object.values(FUZZERS))).toBeNull();
});

test("a refill ends when a checkpoint moves the start of the log past the lost entries", () => {
  expect(runSolo("93000734", 100, [FUZZERS["log-faults"]])).toBeNull();
});

test.each([
  [true, 1, true],
  [true, 0, false],
  [false, 1, false],
])("with peers %s and %i disk errors, a read may refer to a peer: %s", (hasPeers, met, may) => {
  const host = { hasPeers, disk: { errors: { met }, hasMisread: false } };
  const faults = new LogFaults(host as never, null as never);
  expect(faults.explains({ code: "not-serving", state: "mending" })).toBe(may);
});

test("a base may have any state that its file held during the request, but no earlier one", () => {
  const [before, during, after] = [Uint8Array.of(1), Uint8Array.of(2), Uint8Array.of(3)];
  const answerWith = (state: Uint8Array) => {
    let written = before;
    const start = { index: 5 };
    const disk = { has: () => true, contentOf: () => ({ written }) };
    const peer = new LogPeer(
      { log: { start }, disk, step() {} } as never,
      null as never,
      null as never,
    );
    const answer = (stateCrc: number) => {
      const bases = [{ kind: "base", base: { at: start, stateBytes: 1, stateCrc } }];
      peer.check({ bases, refilled: null } as never, null as never);
    };
    peer.askForBase(false);
    answer(crc32c(before));
    written = during;
    peer.askForBase(false);
    written = after;
    answer(crc32c(state));
  };
  answerWith(during);
  answerWith(after);
  expect(() => answerWith(before)).toThrow("the checksum of its state");
});

test("a stale candidate may delay the timeout of a server whose disk is a copy", () => {
  expect(runSolo("389929003", 400, [FUZZERS.raft])).toBeNull();
});

test("a stale candidate must not delay the timeout of a server that may stand", () => {
  const { refusedStaleCandidate } = Follower.prototype;
  const bug = vi.spyOn(Follower.prototype, "refusedStaleCandidate");
  onTestFinished(() => bug.mockRestore());
  bug.mockImplementation(function (this: Follower, now) {
    const mayStand = vi.spyOn(Server.prototype, "mayStand", "get").mockReturnValue(false);
    refusedStaleCandidate.call(this, now);
    mayStand.mockRestore();
  });
  const isFound = (seed: number) =>
    runSolo(`${seed}`, 400, [FUZZERS.raft])?.facts[0]?.includes("its leader is silent");
  expect([...Array(200).keys()].some(isFound)).toBe(true);
});

test("a finding names the part, the step and the wrong value", () => {
  let count = 0;
  const step = () => demandSame("counter", { isSmall: ++count < 3 }, { isSmall: true });
  expect(runSolo("1", 10, [["a counter", () => ({ step, end: step })]])).toMatchObject({
    property: "solo-run",
    step: 2,
    facts: expect.arrayContaining([
      expect.stringMatching(/^a counter breaks the rule/),
      expect.stringContaining("counter.isSmall"),
    ]),
  });
});

test("a search may miss an expired entry only if a full disk has taken it back", () => {
  const entries = [1, 2, 3].map((index) => {
    return { index, timestamp: 0, partition: { id: 1, offset: index - 1, count: 1 } };
  }) as unknown as Entries;
  const search = { ends: [3], durableIndex: 2, now: 100 } as never;
  const limits = { partition: 1, bytesMax: null, ageMsMax: 10 } as never;
  expect(dueStart(entries, search, limits, false)).toBe(3);
  expect(dueStart(entries, search, limits, true)).toBe(2);
});

test("shares are uneven if a chain of moves would help", () => {
  const partitionsOf = (topic: string) =>
    ["w", "x", "y"].flatMap((name, id) => (name === topic ? [id] : [])) as PartitionId[];
  const shares = [
    { id: "a", topics: ["w", "x"], partitions: ["w", "x"].flatMap(partitionsOf) },
    { id: "b", topics: ["x", "y"], partitions: partitionsOf("y") },
  ];
  demandEven(shares, partitionsOf);
  const idle = { id: "c", topics: ["y"], partitions: [] };
  expect(() => demandEven([...shares, idle], partitionsOf)).toThrow("shares are even");
});
