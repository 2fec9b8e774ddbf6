// The rules of a plan for single frames: pass, deliver later, or drop. The first matching rule
// decides. Without one the frame is subject to the random faults of its path
// (sim/world/sim-path.ts).

import type { FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import type { Instant, NodeId } from "../../src/core/base/ids.ts";
import type { PlannedFault } from "../plan/plan.ts";

export type PlannedRule = Extract<PlannedFault, { kind: "rule" }>;

export type FrameVerdict =
  /** The message arrives; no random fault applies. */
  | { readonly kind: "pass" }
  | { readonly kind: "deliver-after"; readonly micros: number }
  | { readonly kind: "drop" };

/** A rule that is in force. */
class Rule {
  readonly #planned: PlannedRule;
  readonly #from: ReadonlySet<NodeId> | null;
  readonly #to: ReadonlySet<NodeId> | null;
  readonly #since: Instant;
  #skipsLeft: number;
  #left: number;

  constructor(
    planned: PlannedRule,
    from: ReadonlySet<NodeId> | null,
    to: ReadonlySet<NodeId> | null,
    since: Instant,
  ) {
    this.#planned = planned;
    this.#from = from;
    this.#to = to;
    this.#since = since;
    this.#skipsLeft = planned.skip;
    this.#left = planned.count ?? Number.POSITIVE_INFINITY;
  }

  /** Null if the rule does not apply to this frame now. */
  decide(now: Instant, from: NodeId, to: NodeId, kind: () => string): FrameVerdict | null {
    if (this.#left === 0 || !this.#isInForce(now)) return null;
    if (this.#from?.has(from) === false || this.#to?.has(to) === false) return null;
    const { message, verdict, afterMs } = this.#planned;
    if (message !== "any" && message !== kind()) return null;
    if (this.#skipsLeft > 0) {
      this.#skipsLeft--;
      return null;
    }
    this.#left--;
    if (verdict !== "deliver-after") return { kind: verdict };
    return { kind: verdict, micros: afterMs * 1000 };
  }

  /** A rule with both times is on for `faultMs`, then off for `healthMs`. */
  #isInForce(now: Instant): boolean {
    const { faultMs, healthMs } = this.#planned;
    if (faultMs === 0 || healthMs === 0) return true;
    return (now - this.#since) % ((faultMs + healthMs) * 1000) < faultMs * 1000;
  }
}

export class FrameRules {
  readonly #kindOf: (frame: FrozenBytes) => string;
  /** In the order in which they began. */
  #rules: readonly Rule[] = [];

  /** `kindOf` gives the kind of a frame, as rules name it. */
  constructor(kindOf: (frame: FrozenBytes) => string) {
    this.#kindOf = kindOf;
  }

  /** Starts a rule; the returned function ends it. Null for `from` or `to` means any node. */
  begin(
    planned: PlannedRule,
    from: readonly NodeId[] | null,
    to: readonly NodeId[] | null,
    now: Instant,
  ): () => void {
    const setOf = (names: readonly NodeId[] | null) => (names === null ? null : new Set(names));
    const rule = new Rule(planned, setOf(from), setOf(to), now);
    this.#rules = [...this.#rules, rule];
    return () => {
      this.#rules = this.#rules.filter((other) => other !== rule);
    };
  }

  /** Null if no rule applies. */
  decide(now: Instant, from: NodeId, to: NodeId, frame: FrozenBytes): FrameVerdict | null {
    if (this.#rules.length === 0) return null;
    let known: string | null = null;
    const kind = () => {
      known ??= this.#kindOf(frame);
      return known;
    };
    for (const rule of this.#rules) {
      const verdict = rule.decide(now, from, to, kind);
      if (verdict !== null) return verdict;
    }
    return null;
  }
}
