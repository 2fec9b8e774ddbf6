// What a leader that runs alone can know from its events and its own output: when each peer last
// answered and what it said, how long its disk has taken, and since when entries have waited.

import { type MemberId, NEVER } from "../../../../src/core/base/ids.ts";
import type { Membership } from "../../../../src/core/entries/cluster-members.ts";
import { FRAME_HEADER_BYTES } from "../../../../src/core/entries/entry.ts";
import type {
  RaftEvent,
  RaftOptions,
  RaftOutput,
  RaftStatus,
} from "../../../../src/core/raft/protocol.ts";
import { demand } from "../../expectations.ts";

/** A voter that has declined leadership is avoided for so many election timeouts. */
const DECLINED_TIMEOUTS = 16;

export class KnownPeer {
  contactAt: number;
  heartbeatAt: number;
  /** The last time at which it was in the membership in force or in the committed one. */
  memberAt: number;
  hasAnswered = false;
  isFull = false;
  isUnread = false;
  matchIndex = 0;
  declinesUntil = 0;
  toldCommit = 0;
  /** Since when it has had committed entries without being told so. */
  uninformedSince: number = NEVER;

  constructor(now: number) {
    [this.contactAt, this.heartbeatAt, this.memberAt] = [now, now, now];
  }
}

export class LeaderKnowledge {
  readonly options: Required<Pick<RaftOptions, "diskPatience" | "commitNoticeDelay">> & RaftOptions;
  readonly peers = new Map<MemberId, KnownPeer>();
  now = 0;
  isFull = false;
  /** Since when entries have waited without a commit. */
  waitingSince: number = NEVER;
  /** Since when a write has been open on a disk with room. */
  #writingSince: number = NEVER;
  /** By index: the bytes of the log up to there. */
  readonly #ends = [0];

  constructor(options: LeaderKnowledge["options"]) {
    this.options = options;
  }

  /** When the leader's disk counts as hung. */
  get stuckAt(): number {
    return this.isFull ? NEVER : this.#writingSince + this.options.diskPatience;
  }

  /** When no majority has answered for an election timeout. */
  lostAt(membership: Membership): number {
    const contactAt = this.#byQuorum(membership, NEVER, (peer) => peer.contactAt);
    return contactAt + this.options.electionTimeoutMax;
  }

  answers({ contactAt }: KnownPeer): boolean {
    return this.now < contactAt + this.options.electionTimeoutMin;
  }

  bytesBetween(after: number, last: number): number {
    return (this.#ends[last] ?? 0) - (this.#ends[after] ?? 0);
  }

  /** A better successor has a higher rank. */
  rankOf(id: MemberId): number {
    const peer = this.peers.get(id);
    if (peer === undefined) return -1;
    const merits = [this.answers(peer), this.now >= peer.declinesUntil, !peer.isFull];
    const rank = merits.reduce((sum, merit) => 2 * sum + Number(merit), 0);
    return rank * this.#ends.length + peer.matchIndex;
  }

  learn(event: RaftEvent, { term, transferTo }: RaftStatus): void {
    if (event.kind === "persisted") this.#writingSince = NEVER;
    if (event.kind === "disk-full") {
      if (this.isFull && this.#writingSince !== NEVER) this.#writingSince = this.now;
      this.isFull = event.isFull;
    }
    const peer = event.kind === "received" ? this.peers.get(event.from) : undefined;
    if (event.kind !== "received" || peer === undefined || event.message.term !== term) return;
    const { message } = event;
    if (message.kind === "vote-reply" && !message.granted && transferTo === event.from)
      peer.declinesUntil = this.now + DECLINED_TIMEOUTS * this.options.electionTimeoutMax;
    if (message.kind !== "append-reply") return;
    [peer.contactAt, peer.hasAnswered] = [this.now, true];
    if (message.conflict !== null) return;
    [peer.isFull, peer.isUnread] = [message.waitingIndex !== undefined, message.isUnread === true];
    peer.matchIndex = Math.max(peer.matchIndex, message.matchIndex);
  }

  /** The leader has taken a step. */
  follow(before: RaftStatus, raft: RaftStatus, output: RaftOutput | null): void {
    const { now, peers } = this;
    const write = output?.write ?? null;
    if (write !== null) this.#writingSince = Math.min(this.#writingSince, now);
    for (const { bodyLength } of write?.entries ?? [])
      this.#ends.push((this.#ends.at(-1) ?? 0) + FRAME_HEADER_BYTES + bodyLength);
    if (raft.commitIndex > before.commitIndex) this.waitingSince = NEVER;
    if (raft.commitIndex < raft.lastIndex) this.waitingSince = Math.min(this.waitingSince, now);
    for (const { peer } of raft.peers) if (!peers.has(peer)) peers.set(peer, new KnownPeer(now));
    const members = [...before.committedMembership.members, ...raft.membership.members];
    for (const [id, peer] of peers) {
      if (members.some((member) => member.id === id)) peer.memberAt = now;
      if (raft.peers.some((each) => each.peer === id)) continue;
      const isNotified = now >= peer.memberAt + this.options.electionTimeoutMax;
      demand(isNotified, "a removed member gets heartbeats for an election timeout", { id });
      peers.delete(id);
    }
  }

  #byQuorum(membership: Membership, own: number, reachedBy: (peer: KnownPeer) => number): number {
    const ofHalf = (half: readonly MemberId[]) => {
      const values = half.map((id) => {
        const peer = this.peers.get(id);
        return peer === undefined ? own : reachedBy(peer);
      });
      return values.sort((a, b) => a - b)[(half.length - 1) >> 1] ?? NEVER;
    };
    return Math.min(ofHalf(membership.voters), ofHalf(membership.outgoing));
  }
}
