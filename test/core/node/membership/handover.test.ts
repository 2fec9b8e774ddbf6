// To which voter a leader with a problem hands over, and how often it tries.
import { expect, test } from "vitest";
import { type Instant, millis } from "../../../../src/core/base/ids.ts";
import type { Condition } from "../../../../src/core/base/problems.ts";
import type { NodeContext } from "../../../../src/core/node/context.ts";
import { Handover } from "../../../../src/core/node/health/handover.ts";

/** A leader whose offers all fail. c has more room than b. */
function leading(own: Condition[], peers: Record<string, Condition[]>, fillsFirst = true) {
  const offers: string[] = [];
  const statuses = Object.keys(peers).map((peer) => ({ peer, mode: "replicate" }));
  const raft = { role: "leader", isSilent: () => false, status: () => ({ peers: statuses }) };
  const replica = {
    raft,
    state: { membership: { voters: ["a", "b", "c"] } },
    transferLeadership(now: number, to: string, then: (verdict: object) => void) {
      offers.push(`${to} at ${now / 1e6}`);
      then({ kind: "aborted" });
    },
  };
  const options = { heartbeatInterval: millis(200), electionTimeoutMax: millis(2000) };
  const handover = new Handover(
    { replica, options, output: { notice() {} } } as unknown as NodeContext,
    { conditions: own, conditionsOf: (_, peer) => peers[peer] ?? [] },
    { fillsFirst: () => fillsFirst, roomOf: (peer) => Number(peer === "c") },
  );
  const run = (fromSecond: number, toSecond = fromSecond) => {
    for (let at = fromSecond; at <= toSecond; at++) handover.advance((at * 1e6) as Instant);
    return offers.splice(0).join(", ");
  };
  return { raft, run };
}

test.each<[Condition[], Record<string, Condition[]>, string]>([
  [[], { b: [], c: [] }, ""],
  [["commit-stalled"], { b: [], c: [] }, ""],
  [["disk-full"], { b: [], c: [] }, "c at 0"],
  [["disk-full"], { b: [], c: ["withholds-records"] }, "b at 0"],
  [["disk-full"], { b: ["disk-hung"], c: ["disk-full"], learner: [] }, ""],
  [["disk-nearly-full"], { b: ["wrong-store"], c: ["disk-nearly-full"] }, "b at 0"],
  [["wrong-store"], { b: ["disk-nearly-full"], c: ["wrong-store"] }, ""],
  [["withholds-records"], { b: [], c: ["wrong-store"] }, "b at 0"],
])("a leader with %j and the peers %j offers: %j", (own, peers, offers) => {
  expect(leading(own, peers).run(0)).toBe(offers);
});

test("a disk that fills no sooner than the others is no reason", () => {
  expect(leading(["disk-nearly-full"], { b: [], c: [] }, false).run(0, 60)).toBe("");
});

test("voters are asked in turn, with a pause that grows over terms until ten minutes are quiet", () => {
  const { raft, run } = leading(["wrong-store"], { b: [], c: [] });
  expect(run(0, 14)).toBe("c at 0, b at 2, c at 6, b at 14");
  raft.role = "follower";
  expect(run(15, 16)).toBe("");
  raft.role = "leader";
  expect(run(17, 90)).toBe("c at 30, b at 60, c at 90");
  expect(run(800, 805)).toBe("b at 800, c at 802");
});
