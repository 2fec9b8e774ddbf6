// The membership in force (paper, section 6; thesis, 4.1): the last one in the log, committed or
// not. A truncation can remove it, so earlier ones are kept until a later one is committed.
// membership-change.ts decides what a change looks like.

import { assert, assertOnlyLive } from "../base/assert.ts";
import type { LogIndex, MemberId } from "../base/ids.ts";
import { isJoint, isVoterIn, type Membership } from "../entries/cluster-members.ts";
import type { EntryHead } from "../entries/entry.ts";

interface MembershipAt {
  readonly index: LogIndex;
  readonly membership: Membership;
}

export class Configuration {
  readonly #self: MemberId;
  #committed: MembershipAt;
  /** Ascending by index. The last one is in force. */
  #uncommitted: MembershipAt[] = [];
  #effective: MembershipAt;
  #isVoter: boolean;
  /** What `takeChange` returned last. */
  #reported: Membership;

  /** `membership` is the committed one at `index`. */
  constructor(self: MemberId, index: LogIndex, membership: Membership) {
    this.#self = self;
    this.#committed = { index, membership };
    this.#effective = this.#committed;
    this.#isVoter = isVoterIn(membership, self);
    this.#reported = membership;
  }

  get effective(): Membership {
    return this.#effective.membership;
  }

  get committed(): Membership {
    return this.#committed.membership;
  }

  /** Whether this server is a voter. In a joint configuration a voter of either half is one. */
  get isVoter(): boolean {
    return this.#isVoter;
  }

  get isOnlyVoter(): boolean {
    return this.#isVoter && this.otherVoters.length === 0;
  }

  /** Whether a change is in progress: uncommitted, or still joint. */
  get isChanging(): boolean {
    return this.#uncommitted.length > 0 || isJoint(this.effective);
  }

  get isCommitted(): boolean {
    return this.#uncommitted.length === 0;
  }

  /** The membership in force if it has changed since the last call. */
  takeChange(): Membership | null {
    if (this.effective === this.#reported) return null;
    this.#reported = this.effective;
    return this.#reported;
  }

  /**
   * All other voters, each once, ascending. In a joint configuration: the voters of both halves.
   */
  get otherVoters(): MemberId[] {
    const { members } = this.effective;
    return members
      .map(({ id }) => id)
      .filter((id) => id !== this.#self && isVoterIn(this.effective, id));
  }

  has(member: MemberId): boolean {
    return this.effective.members.some(({ id }) => id === member);
  }

  /** An entry was appended. If it is a membership, it is in force at once. */
  appended({ index, control }: EntryHead): void {
    if (control?.kind !== "membership") return;
    assert(index > this.#effective.index, "memberships follow one another in the log", index);
    this.#uncommitted.push({ index, membership: control.membership });
    this.#update();
  }

  /** The entries from `from` on were removed: an earlier membership may be in force again. */
  truncated(from: LogIndex): void {
    if (this.#effective.index < from) return;
    assert(this.#committed.index < from, "a committed membership stays", from);
    this.#uncommitted = this.#uncommitted.filter(({ index }) => index < from);
    this.#update();
  }

  commitRose(commitIndex: LogIndex): void {
    while (this.#uncommitted.length > 0) {
      const first = this.#uncommitted[0] as MembershipAt;
      if (first.index > commitIndex) return;
      this.#committed = first;
      this.#uncommitted.shift();
    }
  }

  /** A snapshot at `index` replaced the whole log. */
  installed(index: LogIndex, membership: Membership): void {
    this.#committed = { index, membership };
    this.#uncommitted = [];
    this.#update();
  }

  #update(): void {
    this.#effective = this.#uncommitted.at(-1) ?? this.#committed;
    this.#isVoter = isVoterIn(this.effective, this.#self);
  }

  checkBounds(commitIndex: LogIndex): void {
    const indexes = this.#uncommitted.map(({ index }) => index);
    assertOnlyLive("uncommitted configurations", indexes, (index) => index > commitIndex);
  }
}
