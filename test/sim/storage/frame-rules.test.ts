// Rules of a plan about single frames: to which ones they apply, to how many, and when.

import { describe, expect, test } from "vitest";
import { NODE_FRAMES } from "../../../sim/cluster/node-frames.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { FrameRules, type PlannedRule } from "../../../sim/world/frame-rules.ts";
import { concat, type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant, LogIndex, NodeId, Term } from "../../../src/core/base/ids.ts";
import { RouteBytes } from "../../../src/core/node/wire/head.ts";
import { encodeRaft } from "../../../src/core/node/wire/raft-wire.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";

const A = "a" as NodeId;
const B = "b" as NodeId;
const C = "c" as NodeId;
const route = new RouteBytes({ clusterId: "00".repeat(16), from: A, to: B });

const frameOf = (message: RaftMessage): FrozenBytes => freeze(concat(encodeRaft(route, message)));

const term = 3 as Term;
const lastTerm = 2 as Term;
const lastIndex = 9 as LogIndex;
const ask = { kind: "vote-request", term, lastIndex, lastTerm, transfer: false } as const;
const FRAMES = {
  "vote-request": frameOf({ ...ask, preVote: false }),
  "pre-vote-request": frameOf({ ...ask, preVote: true }),
  "vote-reply": frameOf({ kind: "vote-reply", term, granted: true, preVote: false }),
  "pre-vote-reply": frameOf({ kind: "vote-reply", term, granted: true, preVote: true }),
  heartbeat: frameOf({
    kind: "append-request",
    term,
    prevIndex: lastIndex,
    prevTerm: lastTerm,
    commitIndex: lastIndex,
    round: 1,
    entries: [],
  }),
  "append-reply": frameOf({
    kind: "append-reply",
    term,
    round: 1,
    matchIndex: lastIndex,
    conflict: null,
  }),
} as const;
const KINDS = Object.keys(FRAMES) as (keyof typeof FRAMES)[];

function plannedRule(draft: object): PlannedRule {
  const rule = { kind: "rule", verdict: "drop", atMs: 0, forMs: 1000, ...draft };
  const base = { format: 1, seed: "rules", nodes: 3, operations: [], healAtMs: 0 };
  return planOf({ ...base, mishaps: [rule] }).mishaps[0] as PlannedRule;
}

/** Rules with one in force between everybody. */
function rulesWith(draft: object): FrameRules {
  const rules = new FrameRules(NODE_FRAMES.kindOf);
  rules.begin(plannedRule(draft), null, null, 0 as Instant);
  return rules;
}

const at = (ms: number) => (ms * 1000) as Instant;
const outcome = (rules: FrameRules, frame: FrozenBytes, ms = 0, from = A, to = B) =>
  rules.decide(at(ms), from, to, frame)?.kind ?? "chance";

describe("a rule", () => {
  test.each(KINDS)("for %s frames applies to no other kind", (message) => {
    const rules = rulesWith({ message });
    for (const kind of KINDS)
      expect([kind, outcome(rules, FRAMES[kind])]).toEqual([
        kind,
        kind === message ? "drop" : "chance",
      ]);
  });

  test("for any frame applies to unreadable ones, too", () => {
    expect(outcome(rulesWith({}), freeze(new Uint8Array([1, 2, 3])))).toBe("drop");
    expect(outcome(rulesWith({ message: "hello" }), freeze(new Uint8Array(3)))).toBe("chance");
  });

  test("applies to the nodes that it names, in that direction", () => {
    const rules = new FrameRules(NODE_FRAMES.kindOf);
    rules.begin(plannedRule({ from: [0], to: [1] }), [A], [B], at(0));
    const frame = FRAMES.heartbeat;
    const outcomes = [
      outcome(rules, frame),
      outcome(rules, frame, 0, B, A),
      outcome(rules, frame, 0, A, C),
    ];
    expect(outcomes).toEqual(["drop", "chance", "chance"]);
  });

  test("skips the first frames, applies to as many as it may, and is used up then", () => {
    const rules = rulesWith({ skip: 2, count: 3 });
    const outcomes = Array.from({ length: 7 }, () => outcome(rules, FRAMES.heartbeat));
    const chance = "chance";
    expect(outcomes).toEqual([chance, chance, "drop", "drop", "drop", chance, chance]);
  });

  test("determines after how long a frame arrives", () => {
    const rules = rulesWith({ verdict: "deliver-after", afterMs: 250 });
    const verdict = rules.decide(at(0), A, B, FRAMES.heartbeat);
    expect(verdict).toEqual({ kind: "deliver-after", micros: 250_000 });
  });

  test("switches on and off by its two periods", () => {
    const rules = rulesWith({ faultMs: 100, healthMs: 50 });
    const outcomes = [0, 99, 100, 149, 150, 249, 250].map((ms) =>
      outcome(rules, FRAMES.heartbeat, ms),
    );
    const [drop, chance] = ["drop", "chance"];
    expect(outcomes).toEqual([drop, drop, chance, chance, drop, drop, chance]);
  });

  test("that began first decides, so that one rule can be an exception to the next", () => {
    const rules = new FrameRules(NODE_FRAMES.kindOf);
    const pass = plannedRule({ verdict: "pass", message: "heartbeat" });
    const end = rules.begin(pass, null, null, at(0));
    rules.begin(plannedRule({}), null, null, at(0));
    expect(outcome(rules, FRAMES.heartbeat)).toBe("pass");
    expect(outcome(rules, FRAMES["append-reply"])).toBe("drop");
    end();
    expect(outcome(rules, FRAMES.heartbeat)).toBe("drop");
  });
});
