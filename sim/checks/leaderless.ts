// Checks that a healed cluster finds its leader soon and without needless elections. A node that
// refuses votes or pre-votes without a reason loses no record, but the cluster may stay without a
// leader.

import type { NodeId } from "../../src/base/ids.ts";
import type { Computer, Stage } from "../observe/observer.ts";
import type { Report } from "./violation.ts";

/**
 * The longest time without a leader, from healing until the cluster has recovered, in election
 * timeouts.
 */
const TIMEOUTS_MAX = 20;
/** The most new terms in that time. Elections that began before healing count, too. */
const TERMS_MAX = 10;

export class Leaderless {
  readonly #stage: Stage;
  readonly #report: Report;
  readonly #leading = new Set<NodeId>();
  /** The highest term that any node has entered. */
  #term = 0;
  /** Null before healing, and once the cluster has recovered. */
  #termAtHealing: number | null = null;
  /** Since when no node leads; null while one does. */
  #since: number | null = null;
  #spentMicros = 0;

  constructor(stage: Stage, report: Report) {
    this.#stage = stage;
    this.#report = report;
  }

  /** Leaderless time and new terms since healing. */
  get spent(): { readonly timeouts: number; readonly terms: number } {
    const open = this.#since === null ? 0 : this.#stage.now - this.#since;
    const timeoutMicros = this.#stage.plan.options.electionTimeoutMaxMs * 1000;
    const timeouts = (this.#spentMicros + open) / timeoutMicros;
    return { timeouts, terms: this.#term - (this.#termAtHealing ?? 0) };
  }

  healed(): void {
    this.#termAtHealing = this.#term;
    this.#follow();
  }

  afterTurn({ name, raft }: Computer): void {
    if (raft !== null && raft.term > this.#term) {
      // A restored log begins in a high term, and its node may first start at the time of healing.
      if (this.#term === 0 && this.#termAtHealing !== null) this.#termAtHealing = raft.term - 1;
      this.#term = raft.term;
    }
    if (raft?.role === "leader") this.#leading.add(name);
    else if (!this.#leading.delete(name)) return;
    this.#follow();
  }

  wentDown(name: NodeId): void {
    if (this.#leading.delete(name)) this.#follow();
  }

  recovered(): void {
    if (this.#termAtHealing === null) return;
    const { timeouts, terms } = this.spent;
    this.#termAtHealing = null;
    const first = "all mishaps are over, and a majority of the nodes is up and connected";
    const says = `the cluster was without a leader for ${timeouts.toFixed(1)} election timeouts, and needed ${terms} terms`;
    if (timeouts > TIMEOUTS_MAX || terms > TERMS_MAX)
      this.#report({ property: "led-when-healed", facts: [first, says], node: null });
  }

  #follow(): void {
    if (this.#termAtHealing === null) return;
    const { now } = this.#stage;
    if (this.#leading.size === 0) this.#since ??= now;
    else if (this.#since !== null) {
      this.#spentMicros += now - this.#since;
      this.#since = null;
    }
  }
}
