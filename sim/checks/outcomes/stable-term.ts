// A stable term: a healed cluster needs few elections to recover, and none after that.

import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import { NO_TERM, type NodeId, type Term } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import type { Computer } from "../../observe/observer.ts";
import { isQuorumOf } from "../raft/majorities.ts";
import { OutcomeChecker } from "./outcome.ts";

/** Split votes are rare, so a correct cluster all but never needs more. */
const ELECTIONS_MAX = 10;

export class StableTerm extends OutcomeChecker {
  /** The highest term so far, and how often it rose since healing. */
  #term = 0;
  #elections = 0;
  /** The term of each member when the cluster had recovered. Empty if a fault may still end it. */
  readonly #settled = new Map<Computer, Term>();
  /** By node: the free space that its disk reported last. */
  readonly #freeBytes = new Map<string, number>();

  healed(): void {
    this.#elections = 0;
  }

  recovered(): void {
    // Each change that an operator asks for may hand over leadership.
    const { finalChanges, finalFault } = this.stage.plan;
    const recoveries = finalFault === undefined ? 1 : 2;
    const electionsMax = recoveries * ELECTIONS_MAX + (finalChanges?.walk?.steps.length ?? 0);
    if (this.#elections > electionsMax)
      this.fail(
        "led-when-healed",
        null,
        "all faults are over",
        `the cluster needed ${this.#elections} elections`,
      );
    // A leader has to give way if its disk hangs, or when it finds old damage.
    const mayEnd = this.stage.nodes.some(
      ({ raft, isOutside, disk }) => raft?.role === "leader" && (isOutside || disk.isDamaged),
    );
    for (const node of mayEnd ? [] : this.truth.members)
      this.#settled.set(node, node.raft?.term ?? NO_TERM);
  }

  /** A leader with a full disk hands over. */
  operationCompleted({ name, raft }: Computer, _: DiskOperation, result: DiskResult): void {
    if (result.kind === "space") this.#freeBytes.set(name, result.freeBytes);
    if (result.kind === "failed" && result.code === "ENOSPC" && raft?.role === "leader")
      this.#settled.clear();
  }

  /** So does one whose disk is nearly full, but only to a member whose disk has more room. */
  noticed({ name }: Computer, { what, facts }: Notice): void {
    if (what !== "hands-over" || facts["reason"] !== "disk-nearly-full") return;
    const [own, next] = [name, `${facts["to"]}`].map((each) => this.#freeBytes.get(each));
    if (own !== undefined && next !== undefined && own < next) this.#settled.clear();
  }

  /** A member that finds old damage restarts, and the leader may have no quorum without it. */
  nodeStopped(node: Computer): void {
    const { members, safety } = this.truth;
    const membership = safety.memberships.committed;
    const isUp = (name: NodeId): boolean =>
      name !== node.name && members.some((each) => each.name === name);
    if (node.disk.isDamaged && membership !== null && !isQuorumOf(membership, isUp))
      this.#settled.clear();
  }

  afterTurn(node: Computer): void {
    const term = node.raft?.term ?? NO_TERM;
    if (term > this.#term) this.#elections++;
    this.#term = Math.max(this.#term, term);
    const settled = this.#settled.get(node) ?? term;
    if (term <= settled) return;
    const first = `${node.name} was in term ${settled} when the cluster had recovered`;
    this.fail("stable-when-healed", node, first, `without any fault since, it is in term ${term}`);
  }
}
