// What the model of a server that does not lead knows in every role: its term, vote and timer, its
// log, what is durable, and the messages that it owes.

import { type MemberId, NEVER } from "../../../../src/core/base/ids.ts";
import { isVoterIn, type Membership } from "../../../../src/core/entries/cluster-members.ts";
import { type EntryId, isBehind, type LogWrite } from "../../../../src/core/entries/entry.ts";
import type { RaftMessage, RaftOptions, Role } from "../../../../src/core/raft/protocol.ts";
import type { HostLog } from "../host-log.ts";

/** A message whose numbers need no brands. */
export type Letter = { readonly to: MemberId; readonly kind: RaftMessage["kind"] } & Record<
  string,
  unknown
>;

/** Stands for the number that a copy draws. */
export const DRAWN_LOSS = -1;

/** What a follower knows. It begins anew with each election timeout, vote and term. */
export class Following {
  leader: MemberId | null = null;
  contactAt = -NEVER;
  hasRefusedStaleCandidate = false;
  hasDiverged = false;
  verifiedIndex = 0;
  ackedIndex = 0;
  round = 0;
  owesAck = false;
  saidUnread = false;
}

export class VoterState {
  readonly options: RaftOptions;
  readonly log: HostLog;
  now = 0;
  term = 0;
  votedFor: MemberId | null = null;
  role: Role = "follower";
  following: Following = new Following();
  timerAt = 0;
  termsSinceCommit = 0;
  commitIndex = 0;
  committedBefore = 0;
  durableIndex: number;
  /** The loss that is noted on the disk; 0 if there is none. */
  storedLoss = 0;
  isCopy = false;
  /** The newest log that the voters have shown to the copy. */
  floor: EntryId | null = null;
  readonly host = {
    isHoled: false,
    isStuck: false,
    isFull: false,
    isWithheld: false,
    isUnread: false,
  };
  /** The messages for the next output. */
  due: Letter[] = [];
  /** Each waits until so many hard states are durable. */
  #held: { readonly letter: Letter; readonly needs: number }[] = [];
  #writes: { readonly writeId: number; readonly hardStates: number; lastIndex: number }[] = [];
  #takenStates = 0;
  #durableStates = 0;
  hasNewHardState = false;

  constructor(options: RaftOptions, log: HostLog) {
    this.options = options;
    this.log = log;
    this.durableIndex = log.lastIndex;
  }

  get membership(): Membership {
    return this.log.membershipAt(this.log.lastIndex);
  }

  get end(): EntryId {
    return this.log.pointAt(this.log.lastIndex);
  }

  /** Of both halves. */
  get voters(): MemberId[] {
    const { voters, outgoing } = this.membership;
    return [...new Set([...voters, ...outgoing])];
  }

  get isVoter(): boolean {
    return isVoterIn(this.membership, this.options.self);
  }

  get isOnlyVoter(): boolean {
    return this.isVoter && this.voters.length === 1;
  }

  get loss(): number {
    return this.isCopy && this.floor === null ? DRAWN_LOSS : this.storedLoss;
  }

  get mayAskVoters(): boolean {
    return this.isCopy && this.storedLoss === 0;
  }

  get isWhole(): boolean {
    return this.loss === 0 && !this.host.isHoled && this.reachesFloor(this.end);
  }

  get isFitVoter(): boolean {
    return this.isVoter && this.isWhole;
  }

  get mayStand(): boolean {
    return this.isWhole && (this.isVoter || this.following.hasRefusedStaleCandidate);
  }

  get hearsLeader(): boolean {
    return this.now < this.following.contactAt + this.options.electionTimeoutMin;
  }

  get electionDeadline(): number {
    if (this.role === "leader") return NEVER;
    const isIdle = this.following.leader === null && !this.mayStand && !this.mayAskVoters;
    return this.role === "follower" && isIdle ? NEVER : this.timerAt;
  }

  get isHardStateDurable(): boolean {
    return !this.hasNewHardState && this.#durableStates === this.#takenStates;
  }

  reachesFloor(end: EntryId): boolean {
    return this.floor === null || !isBehind(end, this.floor);
  }

  /** From the third term without a commit the timeout doubles, up to eightfold. */
  become(role: Role): void {
    const doublings =
      role === "pre-candidate" ? 0 : Math.min(Math.max(this.termsSinceCommit - 2, 0), 3);
    this.role = role;
    this.following = new Following();
    this.timerAt = this.now + this.options.electionTimeoutMin * 2 ** doublings;
    if (role === "follower")
      this.#held = this.#held.filter(({ letter }) => letter.kind !== "vote-request");
  }

  enterTerm(term: number, role: Role, votedFor: MemberId | null = null): void {
    [this.term, this.votedFor, this.hasNewHardState] = [term, votedFor, true];
    this.termsSinceCommit++;
    this.#held = [];
    this.become(role);
  }

  /** A server that may not stand gives the voters one more timeout, and then stands itself. */
  refuseStaleCandidate(): void {
    if (this.role !== "follower" || this.isFitVoter) return;
    if (!this.following.hasRefusedStaleCandidate)
      this.timerAt = this.now + this.options.electionTimeoutMin;
    this.following.hasRefusedStaleCandidate = true;
  }

  /** A message waits for the term and the vote. Meanwhile a newer one of its kind replaces it. */
  owe(letter: Letter): void {
    if (this.isHardStateDurable) {
      this.due.push(letter);
      return;
    }
    const isOther = (held: Letter): boolean =>
      ["to", "kind", "preVote"].some((field) => held[field] !== letter[field]);
    const needs = this.#takenStates + Number(this.hasNewHardState);
    this.#held = [...this.#held.filter((each) => isOther(each.letter)), { letter, needs }];
  }

  /** No entry after this one counts as durable, whatever the disk confirms of earlier writes. */
  keepDurable(lastIndex: number): void {
    this.durableIndex = Math.min(this.durableIndex, lastIndex);
    for (const write of this.#writes) write.lastIndex = Math.min(write.lastIndex, lastIndex);
  }

  written({ writeId }: LogWrite): void {
    this.#takenStates += Number(this.hasNewHardState);
    this.hasNewHardState = false;
    this.#writes.push({ writeId, hardStates: this.#takenStates, lastIndex: this.log.lastIndex });
  }

  persisted(writeId: number, hasEntries: boolean): void {
    for (const write of this.#writes.filter((each) => each.writeId <= writeId)) {
      this.#durableStates = Math.max(this.#durableStates, write.hardStates);
      if (hasEntries) this.durableIndex = write.lastIndex;
    }
    if (hasEntries) this.#writes = this.#writes.filter((each) => each.writeId > writeId);
    for (const { letter, needs } of this.#held)
      if (needs <= this.#durableStates) this.due.push(letter);
    this.#held = this.#held.filter(({ needs }) => needs > this.#durableStates);
  }
}
