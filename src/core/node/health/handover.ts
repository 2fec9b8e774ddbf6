// Gives leadership to a voter that can serve clients better. The successor must be strictly fitter,
// so leadership does not circle when all members have the same problem. A leader that cannot commit
// at all, or whose disk hangs, is Raft's concern (src/core/raft/stalls.ts, src/core/raft/disk-health.ts).

import { after, type Instant, type MemberId, type Micros, millis, NEVER } from "../../base/ids.ts";
import { type Condition, explainProblem } from "../../base/problems.ts";
import { nameOf } from "../../entries/cluster-members.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Health } from "./health.ts";

/** Why a leader hands over, worst first. */
const REASONS: readonly Condition[] = [
  "disk-full",
  "withholds-records",
  "disk-nearly-full",
  "snapshot-unreadable",
  "wrong-store",
];
/** A voter with one of these would decline, or could append nothing. */
const UNABLE: readonly Condition[] = [
  "disk-hung",
  "log-incomplete",
  "disk-full",
  "withholds-records",
];

/** A transfer stops appends for a moment, so the pause between two doubles up to this. */
const PAUSE_MAX = millis(30_000);
/** The pause is short again after this long without an attempt. */
const QUIET = millis(600_000);

export interface Disks {
  /** False if the other disks fill about as fast as this one. Then another leader would not help. */
  fillsFirst(now: Instant): boolean;
  /** Only for comparing voters. */
  roomOf(voter: MemberId): number;
}

export class Handover implements Duty {
  deadline: Instant = NEVER;
  #isTransferring = false;
  readonly #context: NodeContext;
  readonly #health: Pick<Health, "conditions" | "conditionsOf">;
  readonly #disks: Disks;
  /** These fields outlast a term, because leadership may come back. */
  #pause = 0;
  #notBefore = 0 as Instant;
  /** Transfers that have failed in a row. Each moves on to the next candidate. */
  #failures = 0;

  constructor(
    context: NodeContext,
    health: Pick<Health, "conditions" | "conditionsOf">,
    disks: Disks,
  ) {
    this.#context = context;
    this.#health = health;
    this.#disks = disks;
  }

  /** Whether a transfer is in progress or about to begin. Clients should then retry soon. */
  get isPending(): boolean {
    return this.#isTransferring || this.#choose(this.#context.now()) !== null;
  }

  advance(now: Instant): void {
    const { replica, options } = this.#context;
    const { conditions } = this.#health;
    if (replica.raft?.role !== "leader" || unfitness(conditions) === 0) {
      this.deadline = NEVER;
    } else if (this.deadline === NEVER || now >= this.deadline) {
      this.deadline = after(now, options.heartbeatInterval);
      if (!this.#isTransferring) this.#maybeHandOver(now);
    }
  }

  #choose(now: Instant): { readonly reason: Condition; readonly to: MemberId } | null {
    if (now < this.#notBefore) return null;
    const reasons = REASONS.filter((reason) => {
      if (!this.#health.conditions.includes(reason)) return false;
      return reason !== "disk-nearly-full" || this.#disks.fillsFirst(now);
    });
    const candidates = this.#fitterThan(now, unfitness(reasons));
    const [reason, to] = [reasons[0], candidates[this.#failures % candidates.length]];
    return reason === undefined || to === undefined ? null : { reason, to };
  }

  #maybeHandOver(now: Instant): void {
    const choice = this.#choose(now);
    if (choice === null) return;
    const { reason, to } = choice;
    const { replica, options, output } = this.#context;
    if (now >= after(this.#notBefore, QUIET)) this.#pause = 0;
    this.#pause = Math.min(Math.max(2 * this.#pause, options.electionTimeoutMax), PAUSE_MAX);
    this.#notBefore = after(now, this.#pause as Micros);
    this.#isTransferring = true;
    output.notice("warn", "hands-over", { to: nameOf(to), reason, why: explainProblem(reason) });
    replica.transferLeadership(now, to, ({ kind }) => {
      this.#isTransferring = false;
      this.#failures = kind === "completed" ? 0 : this.#failures + 1;
    });
  }

  /** The voters that could take over at once, best first. */
  #fitterThan(now: Instant, own: number): MemberId[] {
    const { raft, state } = this.#context.replica;
    const candidates = (raft?.status().peers ?? []).flatMap(({ peer, mode, isFull, isMending }) => {
      const conditions = this.#health.conditionsOf(now, peer);
      const isUnable = isFull || isMending || UNABLE.some((code) => conditions.includes(code));
      const isAbreast = mode === "replicate" && raft?.isSilent(now, peer) === false;
      if (isUnable || !isAbreast || !state.membership.voters.includes(peer)) return [];
      return { peer, rank: unfitness(conditions), room: this.#disks.roomOf(peer) };
    });
    return candidates
      .filter(({ rank }) => rank < own)
      .sort((one, other) => one.rank - other.rank || other.room - one.room)
      .map(({ peer }) => peer);
  }
}

/** 0 for a fit member. Each reason weighs more than all lesser ones together. */
function unfitness(conditions: readonly Condition[]): number {
  return REASONS.reduce((rank, reason) => 2 * rank + Number(conditions.includes(reason)), 0);
}
