// Checks plans in which the disks of a majority may be emptied: acknowledged records may be gone
// only if a majority of the voters lost its disks, and then every remaining node must report it.

import type { MemberId } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { type Membership, nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { RecordId } from "../../clients/history.ts";
import { AUDITOR_BASE } from "../../clients/workload.ts";
import type { Computer } from "../../observe/observer.ts";
import type { Plan, PlannedFault } from "../../plan/plan.ts";
import { Checker } from "../checker.ts";
import { ackedOffset, appendsOf, describeCall } from "../history/client-log.ts";
import type { Property } from "../violation.ts";

/** Other faults by which records may be lost. */
const OTHER_LOSSES: ReadonlySet<PlannedFault["kind"]> = new Set([
  "bit-rot",
  "copied-disk",
  "disk-error",
  "lose-file",
  "lost-write",
  "older-image",
  "restore",
]);

/** Whether the disks of a majority may be emptied while nothing else is lost. */
export function mayLoseMajority({ bounded, founders, nodes, mishaps }: Plan): boolean {
  // A single founder bootstraps a new cluster on an empty disk, whatever the other nodes have.
  if (bounded || (founders === 1 && nodes > 1)) return false;
  return mishaps.every(({ kind }) => !OTHER_LOSSES.has(kind));
}

export class LostMajority extends Checker {
  /** The last state of Raft on each node. */
  readonly #known = new Map<Computer, RaftStatus>();
  /** Instances whose disks were emptied. */
  readonly #gone = new Set<MemberId>();
  /** Nodes that have reported the loss since they started. */
  readonly #reported = new Set<Computer>();
  #isMajorityGone = false;

  raftChanged(node: Computer, raft: RaftStatus): void {
    this.#known.set(node, raft);
  }

  diskReplaced(node: Computer): void {
    const known = this.#known.get(node);
    if (known === undefined) return;
    this.#gone.add(known.self);
    const memberships = [...this.#known.values()].map(({ membership }) => membership);
    this.#isMajorityGone ||= memberships.some((membership) => this.#lostOf(membership).length > 0);
    this.#known.delete(node);
  }

  nodeStarted(node: Computer): void {
    this.#reported.delete(node);
  }

  noticed(node: Computer, { what }: Notice): void {
    if (what === "majority-lost") this.#reported.add(node);
  }

  atEnd(): void {
    this.#checkReported();
    if (!this.#isMajorityGone) this.#checkRecords();
  }

  /** The lost voters, if the others are no majority; else none. */
  #lostOf({ voters, outgoing }: Membership): readonly MemberId[] {
    for (const half of [voters, outgoing]) {
      const gone = half.filter((id) => this.#gone.has(id));
      if (gone.length > 0 && 2 * (half.length - gone.length) <= half.length) return gone;
    }
    return [];
  }

  #checkReported(): void {
    for (const node of this.stage.nodes) {
      const { name, host, raft, isOutside } = node;
      if (host === null || raft === null || isOutside || this.#reported.has(node)) continue;
      const lost = this.#lostOf(raft.membership);
      if (lost.length === 0) continue;
      const names = lost.map(nameOf).join(" and ");
      const first = `the disks of ${names} were emptied, a majority of the voters that ${name} knows`;
      this.#found("majority-loss-reported", node, first, `${name} never reports this`);
    }
  }

  #checkRecords(): void {
    const { history, nodes } = this.stage;
    const calls = history?.calls ?? [];
    const read = new Set<RecordId>();
    for (const { client, facts } of calls)
      if (client >= AUDITOR_BASE && facts?.kind === "read")
        for (const { record } of facts.records) read.add(record);
    // If the cluster did not have to recover, its logs were not read.
    if (read.size === 0) return;
    const start = Math.max(0, ...nodes.map(({ host }) => host?.status().startOffset ?? 0));
    const gone = appendsOf(calls).find((call) => {
      const offset = ackedOffset(call);
      if (offset === null) return false;
      return call.question.records.some((record, nth) => {
        return offset + nth >= start && !read.has(record);
      });
    });
    if (gone === undefined) return;
    const second =
      "no node has all of its records, although a majority of the voters kept its disks";
    this.#found("gone-with-majority", null, describeCall(gone), second);
  }

  #found(property: Property, node: Computer | null, first: string, second: string): void {
    const stage = this.stage;
    stage.report({ property, facts: [first, second], node: node?.name ?? null, at: stage.now });
  }
}
