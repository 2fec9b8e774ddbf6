// Members do not wait for a removed node before they drop tombstones. When it is added again, it
// may have a key's value and its tombstone while they have neither. A reader that got the value here
// and then moved to another member would never see the deletion. So the node serves a compacted
// partition only once it has compacted as far as the others. The log remembers that across restarts.

import type { EntryHead } from "../../base/entry.ts";
import { ARCHIVE_LEVEL } from "../../base/features.ts";
import type { Instant, LogIndex, MemberId, PartitionId } from "../../base/ids.ts";
import type { Duty } from "../duties/duties.ts";
import type { PeerPayload } from "../peers/wire/wire.ts";
import type { Storage } from "./storage.ts";

type Here = Storage & { readonly self: MemberId | null };

export class StaleKeys implements Duty {
  readonly #replica: Here;
  #isMember = false;
  #wasMember = false;
  /** How far each member had compacted at its first report after the absence. */
  readonly #reported = new Map<MemberId, Map<PartitionId, LogIndex>>();
  readonly #caughtUp = new Set<PartitionId>();

  constructor(replica: Here) {
    this.#replica = replica;
  }

  /** Whether reads of this compacted partition must go to another member. */
  has(id: PartitionId): boolean {
    const { log, state } = this.#replica;
    const { absence } = log;
    if (absence === undefined || this.#caughtUp.has(id)) return false;
    const { startOffset, endOffset, keptFrom, changedIndex } = state.topics.committedRecords(id);
    const { cleanTo = 0, purgedTo = 0 } = log.summary.marks.find((mark) => mark.id === id) ?? {};
    const others = absence.hasSummary ? purgedTo : this.#furthestReport(id);
    const needed = Math.min(others, this.#isBack ? changedIndex : Infinity, absence.index);
    return startOffset < endOffset && keptFrom <= needed && cleanTo < needed;
  }

  #furthestReport(partition: PartitionId): number {
    const { state, self } = this.#replica;
    const others = state.committedMembership.members.filter(({ id }) => id !== self);
    return Math.max(
      0,
      ...others.map(({ id }) => this.#reported.get(id)?.get(partition) ?? Infinity),
    );
  }

  /** This node has compacted all of a partition that any member may compact. */
  caughtUp(id: PartitionId): void {
    if (this.#isBack) this.#caughtUp.add(id);
  }

  /** Forgets the absence once no partition is withheld. */
  review(now: Instant): void {
    if (!this.#isBack) return;
    const { compacted } = this.#replica.state.topics;
    if (compacted.some(({ partitions }) => partitions.some((id) => this.has(id)))) return;
    this.#replica.stepLog(now, { kind: "absence", absence: undefined });
    this.#reset();
  }

  /** After a start, the state may be older than the absence. */
  get #isBack(): boolean {
    const { log, state } = this.#replica;
    return state.committed.index >= (log.absence?.index ?? Infinity);
  }

  start(): void {
    this.#isMember = this.#isListed;
    this.#wasMember = this.#isMember || this.#replica.state.committed.index > 0;
  }

  onControlEntry({ kind, index }: EntryHead): void {
    if (kind !== "membership") return;
    const { state, now, log } = this.#replica;
    // A restored or recovered node begins a cluster, and has nobody to catch up with.
    if (this.#isListed && state.committedMembership.members.length === 1) this.#wasMember = false;
    const hasReturned = this.#isListed && !this.#isMember && this.#wasMember;
    this.#isMember = this.#isListed;
    this.#wasMember ||= this.#isMember;
    if (!hasReturned || state.featureLevel < ARCHIVE_LEVEL) return;
    if (state.topics.compacted.length === 0 || index <= (log.absence?.index ?? 0)) return;
    this.#reset();
    this.#replica.stepLog(now, { kind: "absence", absence: { index, hasSummary: false } });
  }

  /** The log records the absence itself. A snapshot may be older than the entry that adds this node. */
  onSnapshot(): void {
    this.#reset();
    this.#isMember = this.#isListed;
    this.#wasMember = this.#isMember;
  }

  onMessage(_now: Instant, from: MemberId, payload: PeerPayload): void {
    if (payload.kind !== "compacted" || this.#replica.log.absence === undefined) return;
    const earlier = this.#reported.get(from) ?? [];
    this.#reported.set(from, new Map([...payload.message.partitions, ...earlier]));
  }

  #reset(): void {
    this.#reported.clear();
    this.#caughtUp.clear();
  }

  get #isListed(): boolean {
    const { state, self } = this.#replica;
    return state.committedMembership.members.some(({ id }) => id === self);
  }
}
