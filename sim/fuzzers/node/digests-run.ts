// Runs alone the parts of five nodes that compare digests. Some copies of segments are wrong, reads
// fail, messages are lost, logs are trimmed and voters change. A node stops if a majority holds the
// same other entries, and only then.

import type { Instant, LogIndex, MemberId, NodeId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { memberId, membershipOf } from "../../../src/core/entries/cluster-members.ts";
import type { Control, Draft, Entry, SegmentDigest } from "../../../src/core/entries/entry.ts";
import { digestAfter, NO_DIGEST } from "../../../src/core/log/format/digest.ts";
import { OutputDraft } from "../../../src/core/node/output.ts";
import { Digests } from "../../../src/core/node/repair/digests.ts";
import { Disputes } from "../../../src/core/node/repair/disputes.ts";
import type { Replica } from "../../../src/core/node/replica.ts";
import { demand, demandSame } from "../expectations.ts";
import { soloGate } from "../solo-log.ts";

const IDS = [..."abcde"].map((name) => memberId(name as NodeId, "1"));
/** Segments have three entries each, and are named by their last index. */
const LENGTH = 3;
/** Fewer than the disputes that a node keeps. */
const WRONG_SEGMENTS_MAX = 6;

class Member {
  readonly self: MemberId;
  readonly state = { committed: { index: 0 }, committedMembership: membershipOf([]) };
  readonly raft = { role: "follower" };
  room = "plenty";
  startsAfter = 0;
  durableIndex = 0;
  disputes!: Disputes;
  digests!: Digests;
  /** The checksum of one entry in each wrong segment. */
  readonly flaws = new Map<number, number>();
  /** The segments of which it has been told another digest than its own. */
  readonly warned = new Set<number>();
  /** How many of the digests in the log it knows to be committed. */
  claimCount = 0;
  uncounted = 0;
  isStopped = false;

  constructor(self: MemberId) {
    this.self = self;
  }

  entry(index: number): Entry {
    const bodyCrc = index % LENGTH === 2 ? (this.flaws.get(index + 1) ?? 0) : 0;
    return { index, term: 1, bodyCrc } as Entry;
  }

  segmentDigest(last: number): SegmentDigest {
    let digest = NO_DIGEST;
    for (let back = LENGTH - 1; back >= 0; back--) {
      digest = digestAfter(digest, this.entry(last - back));
    }
    return { firstIndex: last - LENGTH + 1, lastIndex: last, digest } as SegmentDigest;
  }
}

export class DigestsRun {
  readonly #prng: Prng;
  readonly #members = IDS.map((id) => new Member(id));
  readonly #claims: Extract<Control, { kind: "digest" }>[] = [];
  /** Each call ends a read or delivers a message; true makes that fail. */
  readonly #pending: ((fails: boolean) => void)[] = [];
  #lastIndex = 0;
  #wrongCount = 0;
  #now = 0 as Instant;

  constructor(prng: Prng) {
    this.#prng = prng;
    for (const member of this.#members) this.#equip(member);
    this.#changeVoters();
  }

  step(): void {
    const prng = this.#prng;
    const [what, member] = [prng.below(100), prng.pick(this.#members)];
    if (what < 8) this.#seal(member);
    else if (what < 36) this.#commit(member, prng.between(1, 3));
    else if (what < 52) this.#persist(member, member.durableIndex + prng.between(1, 12));
    else if (what < 84) this.#pending.splice(prng.below(4), 1)[0]?.(prng.chance(1, 6));
    else if (what < 91) this.#pass(prng.pick([100, 1000]));
    else if (what < 94) {
      const kept = Math.min(member.durableIndex, member.state.committed.index) - prng.below(20);
      member.startsAfter = Math.max(member.startsAfter, kept - (kept % LENGTH));
    } else if (what < 96) this.#changeVoters();
    else if (what < 97) this.#replace(member);
    else this.#settle();
    this.#turn();
  }

  end(): void {
    this.#settle();
  }

  #equip(member: Member): void {
    const prng = this.#prng;
    const log: Pick<Replica & Replica["log"], "digestOf" | "read" | "propose"> = {
      digestOf: (first, last) => {
        demand(last <= member.durableIndex, "only entries on the disk are compared");
        demand(last <= member.state.committed.index, "only committed entries are compared");
        const isKnown = first > member.startsAfter && prng.chance(1, 2);
        return isKnown ? member.segmentDigest(last).digest : null;
      },
      read: (_now, { from, lastIndex }, then) => {
        demand(from.kind === "index", "it reads by index");
        this.#pending.push((fails) => {
          if (fails || from.index <= member.startsAfter) {
            member.warned.delete(lastIndex);
            then({ kind: "failed", readId: 0, fault: { code: "cancelled" } }, this.#now);
          } else {
            const length = prng.between(1, lastIndex - from.index + 1);
            const entries = Array.from({ length }, (_, nth) => member.entry(from.index + nth));
            then({ kind: "entries", readId: 0, entries }, this.#now);
          }
        });
      },
      propose: (_now, { control }: Draft) => {
        demand(control?.kind === "digest" && member.room !== "full", "a digest waits for room");
        this.#claims.push(control);
        return true;
      },
    };
    const replica = Object.assign(member, log, { log: member }) as unknown as Replica;
    member.disputes = new Disputes(replica, new OutputDraft());
    member.digests = new Digests(replica, soloGate(replica), member.disputes);
  }

  #seal(leader: Member): void {
    const prng = this.#prng;
    if (leader.isStopped) return;
    this.#lastIndex += LENGTH;
    if (this.#wrongCount < WRONG_SEGMENTS_MAX && prng.chance(1, 4)) {
      this.#wrongCount++;
      const unlucky = prng.shuffled(this.#members).slice(0, prng.pick([1, 1, 2, 3]));
      for (const { flaws } of unlucky) flaws.set(this.#lastIndex, prng.between(1, 2));
    }
    const count = this.#claims.length;
    [leader.raft.role, leader.room] = ["leader", prng.pick(["plenty", "full"])];
    leader.digests.sealed(this.#now, this.#lastIndex as LogIndex);
    leader.room = "plenty";
    leader.digests.roomChanged(this.#now);
    leader.raft.role = "follower";
    demandSame("the digests of a sealed segment", this.#claims.length - count, 1);
  }

  #commit(member: Member, count: number): void {
    for (const control of this.#claims.slice(member.claimCount, member.claimCount + count)) {
      member.claimCount++;
      member.state.committed.index = control.lastIndex;
      const { lastIndex, digest } = control;
      if (digest !== member.segmentDigest(lastIndex).digest) member.warned.add(lastIndex);
      member.digests.committed({ control } as Entry);
    }
    member.digests.advance(this.#now);
  }

  #persist(member: Member, index: number): void {
    member.durableIndex = Math.min(index, this.#lastIndex);
    member.digests.advance(this.#now);
  }

  /** A snapshot replaces the log. A node that has stopped gets it into an empty directory. */
  #replace(member: Member): void {
    member.digests.reset();
    member.disputes.reset();
    member.startsAfter = member.durableIndex = member.state.committed.index = this.#lastIndex;
    member.claimCount = this.#claims.length;
    const { checked, unchecked } = member.digests.counts;
    member.uncounted = member.claimCount - checked - unchecked;
    member.isStopped = false;
    demand(member.disputes.pending === null, "a snapshot ends all disputes");
  }

  #changeVoters(): void {
    const draw = () => this.#prng.shuffled(IDS).slice(this.#prng.below(4));
    const [voters, outgoing] = [draw(), this.#prng.chance(1, 4) ? draw() : []];
    for (const { state, warned } of this.#members) {
      state.committedMembership = { ...state.committedMembership, voters, outgoing };
      // The earlier voters may have agreed with it.
      warned.clear();
    }
  }

  #pass(ms: number): void {
    this.#now = (this.#now + ms * 1000) as Instant;
    for (const { disputes } of this.#members) {
      if (disputes.deadline <= this.#now) disputes.alarm(this.#now);
    }
  }

  #turn(): void {
    for (const member of this.#members) {
      const messages = member.disputes.takeMessages();
      const lost = member.disputes.takeLost();
      if (member.isStopped) continue;
      for (const { to, message } of messages) {
        const receiver = this.#members[IDS.indexOf(to)] as Member;
        this.#pending.push((isLost) => {
          if (isLost || receiver.isStopped) return;
          const { asks, lastIndex, digest } = message;
          const isKnown = asks && lastIndex <= receiver.state.committed.index;
          if (isKnown && digest !== receiver.segmentDigest(lastIndex).digest) {
            receiver.warned.add(lastIndex);
          }
          receiver.digests.received(this.#now, member.self, message);
        });
      }
      if (lost === null) continue;
      const isOutvoted = this.#verdictOn(member, lost.lastIndex, this.#members) === "wrong";
      demand(isOutvoted, "a node stops only if a majority holds other entries", {
        member: member.self,
        lost,
      });
      member.isStopped = true;
    }
  }

  /** What a majority of the voters says about the member's segment, if only `asked` answer. */
  #verdictOn(member: Member, last: number, asked: readonly Member[]): "right" | "wrong" | null {
    const { voters, outgoing } = member.state.committedMembership;
    for (const flaw of [undefined, 1, 2]) {
      const holders = asked.filter(({ flaws }) => flaws.get(last) === flaw);
      const isMajority = (ids: readonly MemberId[]) =>
        ids.length === 0 ||
        2 * holders.filter(({ self }) => ids.includes(self)).length > ids.length;
      if (!isMajority(voters) || !isMajority(outgoing)) continue;
      return member.flaws.get(last) === flaw ? "right" : "wrong";
    }
    return null;
  }

  /** Nothing fails for two seconds. */
  #settle(): void {
    for (const member of this.#members) {
      this.#commit(member, this.#claims.length);
      this.#persist(member, this.#lastIndex);
    }
    for (let round = 0; round < 2; round++) {
      this.#turn();
      this.#pass(1000);
      this.#turn();
      for (let count = 0; this.#pending.length > 0; count++) {
        demand(count < 5000, "nodes do not ask each other for ever");
        this.#pending.shift()?.(false);
        this.#turn();
      }
    }
    for (const member of this.#members) if (!member.isStopped) this.#checkSettled(member);
  }

  #checkSettled(member: Member): void {
    const verdictOn = (last: number) => {
      const able = this.#members.filter((each) => !each.isStopped && each.startsAfter < last);
      return this.#verdictOn(member, last, able);
    };
    const { checked, unchecked } = member.digests.counts;
    demandSame("the counted digests", checked + unchecked + member.uncounted, member.claimCount);
    demand(!member.digests.isWaiting, "all digests are compared");
    for (const last of member.warned) {
      const isWrong = last > member.startsAfter && verdictOn(last) === "wrong";
      demand(!isWrong, "a node stops if a majority holds other entries", {
        member: member.self,
        last,
      });
    }
    const last = member.disputes.pending?.lastIndex;
    if (last === undefined) return;
    demand(last > member.startsAfter, "a trim ends a dispute", { member: member.self, last });
    demand(verdictOn(last) === null, "a majority ends a dispute", { member: member.self, last });
    const isReal = this.#members.some(({ flaws }) => flaws.get(last) !== member.flaws.get(last));
    demand(isReal, "equal entries are not disputed", { member: member.self, last });
  }
}
