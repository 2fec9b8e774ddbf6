// Members do not wait for a removed node before they drop tombstones. When it is added again, it
// may have a key's value and its tombstone while they have neither. A reader that got the value here
// and then moved to another member would never see the deletion. So the node serves a compacted
// partition only once it has compacted as far as the others.

import type { EntryHead } from "../../base/entry.ts";
import { ARCHIVE_LEVEL } from "../../base/features.ts";
import {
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  millis,
  type PartitionId,
} from "../../base/ids.ts";
import type { Duty } from "../duties/duties.ts";
import type { PeerPayload } from "../peers/wire/wire.ts";
import type { Storage } from "./storage.ts";

/** It serves after this many rounds anyway: a full disk or a new setting can prevent compaction. */
const ROUNDS_MAX = 30;

type Here = Storage & { readonly self: MemberId | null };

export class StaleKeys implements Duty {
  readonly #replica: Here;
  readonly #waitMax: number;
  #until = 0;
  #isMember = false;
  #wasMember = false;
  /** How far the others have compacted. Null after a snapshot, whose summary is more exact. */
  #reported: Map<PartitionId, LogIndex> | null = null;
  #addedIndex = 0;

  constructor(replica: Here, round: Micros = millis(60_000)) {
    this.#replica = replica;
    this.#waitMax = ROUNDS_MAX * round;
  }

  /** Whether reads of this compacted partition must go to another member. */
  has(id: PartitionId): boolean {
    const { now, log, state } = this.#replica;
    if (now >= this.#until) return false;
    const { startOffset, endOffset, keptFrom, changedIndex } = state.topics.committedRecords(id);
    const { cleanTo = 0, purgedTo = 0 } = log.summary.marks.find((mark) => mark.id === id) ?? {};
    const others = this.#reported === null ? purgedTo : (this.#reported.get(id) ?? Infinity);
    const needed = Math.min(others, changedIndex, this.#addedIndex);
    return startOffset < endOffset && keptFrom <= needed && cleanTo < needed;
  }

  start(): void {
    this.#isMember = this.#isListed;
    this.#wasMember = this.#isMember || this.#replica.state.committed.index > 0;
  }

  onControlEntry({ kind }: EntryHead): void {
    if (kind !== "membership") return;
    // A restored or recovered node begins a cluster, and has nobody to catch up with.
    if (this.#isListed && this.#replica.state.committedMembership.members.length === 1)
      this.#wasMember = false;
    if (this.#isListed && !this.#isMember && this.#wasMember) this.#returned(new Map());
    this.#isMember = this.#isListed;
    this.#wasMember ||= this.#isMember;
  }

  /** A snapshot may hide a removal, or be older than the entry that adds this node. */
  onSnapshot(): void {
    this.#returned(null);
    this.#isMember = this.#isListed;
    this.#wasMember = this.#isMember;
  }

  onMessage(_now: Instant, _from: MemberId, payload: PeerPayload): void {
    if (payload.kind !== "compacted") return;
    for (const [id, index] of payload.message.partitions) {
      if (this.#reported?.has(id) === false) this.#reported.set(id, index);
    }
  }

  #returned(reported: Map<PartitionId, LogIndex> | null): void {
    const { state, now } = this.#replica;
    if (state.featureLevel < ARCHIVE_LEVEL) return;
    this.#reported = reported;
    this.#addedIndex = state.committed.index;
    this.#until = now + this.#waitMax;
  }

  get #isListed(): boolean {
    const { state, self } = this.#replica;
    return state.committedMembership.members.some(({ id }) => id === self);
  }
}
