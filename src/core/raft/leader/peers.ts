// The servers that a leader replicates to: the other members and, for a short while, members that
// were removed, so that they learn of it. Also computes what a majority of the voters has reached.

import { assert } from "../../base/assert.ts";
import { after, type Instant, type LogIndex, type MemberId } from "../../base/ids.ts";
import type { Member } from "../../entries/cluster-members.ts";
import type { RecoveryTarget } from "../lost-entries.ts";
import type { MembershipTarget, PeerStatus } from "../protocol.ts";
import { majorityOf, reachedByQuorum } from "../quorum.ts";
import type { Server } from "../server.ts";
import { Progress } from "./progress.ts";

export class PeerTable {
  readonly #server: Server;
  readonly #progress = new Map<MemberId, Progress>();
  /** Removed members, and until when they get heartbeats. Null: the removal is not committed. */
  readonly #departing = new Map<MemberId, Instant | null>();

  /** Invariant: #progress has every voter except the leader. */
  constructor(server: Server, nextIndex: LogIndex, now: Instant) {
    this.#server = server;
    this.follow(nextIndex, now);
  }

  get size(): number {
    return this.#progress.size;
  }

  [Symbol.iterator](): IterableIterator<Progress> {
    return this.#progress.values();
  }

  get(peer: MemberId): Progress | undefined {
    return this.#progress.get(peer);
  }

  /** Returns `before` itself if nothing has changed. */
  status(before: readonly PeerStatus[]): readonly PeerStatus[] {
    const { log } = this.#server;
    let at = 0;
    for (const peer of this.#progress.values()) {
      const last = before[at];
      if (last === undefined || !peer.hasStatus(last, log)) break;
      at++;
    }
    if (at === before.length && at === this.#progress.size) return before;
    return [...this.#progress.values()].map((peer) => peer.status(log));
  }

  /** See Raft.check. */
  check(): void {
    const { configuration, log } = this.#server;
    for (const progress of this.#progress.values()) {
      const { peer, mode, matchIndex, nextIndex } = progress;
      progress.checkBounds();
      assert(
        configuration.has(peer) !== this.#departing.has(peer),
        "a peer stays or departs",
        peer,
      );
      const isInLog = matchIndex < nextIndex && nextIndex <= log.lastIndex + 1;
      assert(isInLog || mode === "snapshot", "the next entry follows what a peer has", peer);
    }
    for (const id of this.#departing.keys())
      assert(this.#progress.has(id), "only a peer departs", id);
  }

  /** The membership has changed. Replication to new members begins at `nextIndex`. */
  follow(nextIndex: LogIndex, now: Instant): void {
    const { membership, self, options } = this.#server;
    const members = new Set(membership.members.map(({ id }) => id));
    for (const id of members) {
      this.#departing.delete(id);
      if (id === self || this.#progress.has(id)) continue;
      this.#progress.set(id, new Progress(id, nextIndex, now, options));
    }
    for (const id of this.#progress.keys()) {
      if (!members.has(id) && !this.#departing.has(id)) this.#departing.set(id, null);
    }
  }

  /** The membership is committed. Removed members get heartbeats for electionTimeoutMax more. */
  removalCommitted(now: Instant): void {
    const until = after(now, this.#server.options.electionTimeoutMax);
    for (const [id, known] of this.#departing) if (known === null) this.#departing.set(id, until);
  }

  /** Forgets removed members after that time. */
  timePassed(now: Instant): void {
    for (const [id, until] of this.#departing) {
      if (until === null || now < until) continue;
      this.#departing.delete(id);
      this.#progress.delete(id);
    }
  }

  /**
   * The value that a majority of the voters has reached, in a joint configuration a majority of
   * each half. `own` is the leader's value; it counts only if the leader is a voter. Peers that are
   * recovering from lost entries count as 0.
   */
  reachedByQuorum(own: number, reachedBy: (peer: Progress) => number): number {
    const { self, membership } = this.#server;
    return reachedByQuorum(membership, (voter) => {
      if (voter === self) return own;
      const peer = this.#progress.get(voter);
      assert(peer !== undefined, "a leader knows every voter", voter);
      return peer.isRecovering ? 0 : reachedBy(peer);
    });
  }

  /** The last index that a majority has on disk. `own` is the leader's. */
  heldByQuorum(own: LogIndex): LogIndex {
    return this.reachedByQuorum(own, matchIndexOf) as LogIndex;
  }

  /** Whether a voter waits for space to write the entry at `index`. */
  needsFullDisk(index: LogIndex): boolean {
    const { disk, journal } = this.#server;
    if (disk.isFull && journal.durableIndex < index) return true;
    return this.#voters.some(
      ({ lacksOnlyRoom, matchIndex }) => lacksOnlyRoom && matchIndex < index,
    );
  }

  /**
   * The sum of what the voters have up to `index`, and the size of the largest entry that one of
   * them needs next. `own` is the leader's durable index.
   */
  progressTowards(index: LogIndex, own: LogIndex): { progress: number; bytes: number } {
    let [progress, bytes] = [0, 0];
    const { log } = this.#server;
    const places = [{ mode: "replicate", matchIndex: own, nextIndex: own }, ...this.#voters];
    for (const { mode, matchIndex, nextIndex } of places) {
      progress += Math.min(matchIndex, index);
      // A probe begins at its guess, which may be far ahead of matchIndex.
      const last = (mode === "probe" ? nextIndex - 1 : matchIndex) as LogIndex;
      if (last < index)
        bytes = Math.max(bytes, log.knownBytesBetween(last, (last + 1) as LogIndex));
    }
    return { progress, bytes };
  }

  get #voters(): Progress[] {
    return this.#server.configuration.otherVoters.flatMap((id) => this.#progress.get(id) ?? []);
  }

  /**
   * What a peer needs to recover from lost entries. Null until a majority without it has all of
   * that (lost-entries.ts), or if it has lost nothing.
   */
  recoveryTargetOf(peer: Progress): RecoveryTarget | null {
    const { recoveryTarget } = peer;
    if (recoveryTarget === null) return null;
    const held = this.heldByQuorum(this.#server.journal.durableIndex);
    return held >= recoveryTarget.index ? recoveryTarget : null;
  }

  /** Whether another voter could lead. In a joint configuration only the new voters can. */
  get hasVoters(): boolean {
    return this.#server.membership.voters.some((voter) => this.mayLead(voter));
  }

  /** Whether another voter could lead: it is not recovering from lost entries. */
  mayLead(voter: MemberId): boolean {
    const peer = this.#progress.get(voter);
    return peer !== undefined && !peer.isRecovering;
  }

  /** Whether a peer has replied within electionTimeoutMin. */
  answers(now: Instant, id: MemberId): boolean {
    const peer = this.#progress.get(id);
    return peer !== undefined && this.#isResponsive(now, peer);
  }

  #isResponsive(now: Instant, { contactAt }: Progress): boolean {
    return now < after(contactAt, this.#server.options.electionTimeoutMin);
  }

  /**
   * The best successor: preferably a voter that is responsive, has not declined lately and has free space
   * on its disk; among those the one with the longest log. Null if no other voter could lead.
   */
  mostCaughtUp(now: Instant): MemberId | null {
    let best: Progress | null = null;
    for (const voter of this.#server.membership.voters) {
      const peer = this.#progress.get(voter);
      if (peer === undefined || peer.isRecovering) continue;
      if (best === null || this.#isBetter(now, peer, best)) best = peer;
    }
    return best?.peer ?? null;
  }

  #isBetter(now: Instant, one: Progress, other: Progress): boolean {
    const isResponsive = this.#isResponsive(now, one);
    if (isResponsive !== this.#isResponsive(now, other)) return isResponsive;
    const mayBeSuccessor = one.mayBeSuccessor(now);
    if (mayBeSuccessor !== other.mayBeSuccessor(now)) return mayBeSuccessor;
    if (one.isFull !== other.isFull) return other.isFull;
    return one.matchIndex > other.matchIndex;
  }

  /** The first learner that shall become a voter but is still more than one append behind. */
  learnerBehind(now: Instant, { voters }: MembershipTarget): string | null {
    const { membership, commitIndex } = this.#server;
    for (const { id } of voters) {
      const peer = membership.learners.includes(id) ? this.#progress.get(id) : undefined;
      if (peer === undefined || this.#isCaughtUp(now, peer)) continue;
      return `${id} has ${peer.matchIndex} of ${commitIndex} committed entries`;
    }
    return null;
  }

  /**
   * Returns why a membership change must be refused, or null. It is refused if the new quorum needs
   * a server that cannot append entries. Nothing could then commit until that server has its
   * snapshot, or ever, if it needs commits to recover lost entries or to free disk space.
   */
  neededButUnfit(now: Instant, voters: readonly Member[]): string | null {
    const unfit = voters.find(({ id }) => this.#whyUnfit(id) !== null);
    if (unfit === undefined) return null;
    const isSilent = (id: MemberId) => this.#progress.has(id) && !this.answers(now, id);
    const ready = voters.filter(({ id }) => this.#whyUnfit(id) === null && !isSilent(id));
    if (ready.length >= majorityOf(voters.length)) return null;
    return `${unfit.id} ${this.#whyUnfit(unfit.id)}, and the new voters have no majority without it`;
  }

  /** New members are assumed to be complete, and to have free space. */
  #whyUnfit(id: MemberId): string | null {
    const { self, disk } = this.#server;
    const peer = this.#progress.get(id);
    if (id === self ? disk.isFull : peer?.isFull) return "has a full disk";
    if (peer?.isRecovering) return "is recovering lost entries";
    if (peer?.mode === "snapshot") return "is still getting a snapshot";
    return peer?.round === 0 ? "has not replied to the new leader yet" : null;
  }

  /**
   * A learner has caught up when it is responsive and the committed entries that it lacks fit into
   * one append. The thesis (4.2.1) measures rounds of replication instead.
   */
  #isCaughtUp(now: Instant, peer: Progress): boolean {
    const { log, commitIndex, options } = this.#server;
    if (!this.#isResponsive(now, peer)) return false;
    if (peer.isRecovering || peer.mode !== "replicate") return false;
    if (!log.isRecent(peer.matchIndex)) return false;
    return log.bytesBetween(peer.matchIndex, commitIndex) <= options.appendBytesMax;
  }
}

const matchIndexOf = (peer: Progress): LogIndex => peer.matchIndex;
