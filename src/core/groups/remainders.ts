// Ten partitions for four members are a share of two each, and a remainder of two. This file chooses
// the members that get an extra partition of each topic, so that their totals are as even as
// possible and few partitions move. Members and topics are numbers here.

import type { PartitionId } from "../base/ids.ts";

export interface SharedTopic {
  readonly partitions: readonly PartitionId[];
  /** The present owner of each partition; -1 for none. */
  readonly owners: readonly number[];
  /** The members that want the topic, ascending. */
  readonly members: readonly number[];
  /** Each of them gets `share` partitions, and `remainder` of them get an extra one. */
  readonly share: number;
  readonly remainder: number;
}

/** PERF: sets of topics have one bit for each, so one operation compares 32 topics. */
interface Member {
  total: number;
  readonly wanted: number[];
  readonly extras: number[];
  /** The member owns more than its share of these now, so an extra partition saves a move. */
  readonly held: number[];
}

/**
 * A search for more even totals ends after about this many operations, some tens of ms. Each topic
 * is divided evenly even then, and the next assignment continues the search.
 */
const WORK_MAX = 8_000_000;

export class Remainders {
  readonly #members: readonly Member[];
  #work = 0;

  constructor(memberCount: number, topics: readonly SharedTopic[]) {
    const none = (): number[] => new Array(Math.ceil(topics.length / 32)).fill(0);
    this.#members = Array.from({ length: memberCount }, () => {
      return { total: 0, wanted: none(), extras: none(), held: none() };
    });
    const holders = topics.map((topic, at) => this.#share(topic, at));
    const left = topics.map(({ remainder }, at) => give(at, remainder, holders[at] ?? []));
    topics.forEach(({ members }, at) => {
      if (left[at] === 0) return;
      const others: Member[] = [];
      for (const member of members) {
        if (!this.has(member, at)) others.push(this.#members[member] as Member);
      }
      give(at, left[at] as number, others);
    });
    this.#balance(false);
    this.#balance(true);
  }

  /** Whether the member gets an extra partition of the topic. */
  has(member: number, topic: number): boolean {
    return (((this.#members[member] as Member).extras[topic >> 5] as number) & bitOf(topic)) !== 0;
  }

  /** Counts the shares of a topic. Returns the members that own more than theirs. */
  #share({ owners, members, share }: SharedTopic, topic: number): Member[] {
    const owned: number[] = new Array(this.#members.length).fill(0);
    for (const owner of owners) if (owner >= 0) (owned[owner] as number)++;
    const holders: Member[] = [];
    for (const number of members) {
      const member = this.#members[number] as Member;
      member.total += share;
      flip(member.wanted, topic);
      if ((owned[number] as number) <= share) continue;
      flip(member.held, topic);
      holders.push(member);
    }
    return holders;
  }

  /**
   * Passes extras on from the member with the highest total. Each pass lowers the sum of the squares
   * of all totals, so this ends. Without `mayMove`, no further partition has to change its owner.
   */
  #balance(mayMove: boolean): void {
    let open = this.#members;
    this.#work = 0;
    while (open.length > 1 && this.#work < WORK_MAX) {
      let [richest, poorest] = [open[0] as Member, open[0] as Member];
      for (const member of open) {
        if (member.total > richest.total) richest = member;
        else if (member.total < poorest.total) poorest = member;
      }
      this.#work += open.length;
      if (richest.total < poorest.total + 2) return;
      if (this.#maybePass(richest, poorest, mayMove)) continue;
      const settled = this.#passAlongChain(richest, open, mayMove);
      if (settled !== null) open = open.filter((member) => !settled.has(member));
    }
  }

  /**
   * If members want different topics, A may have to pass one to B, and B another to C. Uses the
   * shortest such chain to a member with at least two less, and returns null. If there is none,
   * returns the members that were reached: no later chain can help them either.
   */
  #passAlongChain(
    start: Member,
    open: readonly Member[],
    mayMove: boolean,
  ): ReadonlyMap<Member, unknown> | null {
    const givers = new Map<Member, Member | null>([[start, null]]);
    // The loop also visits the members that it adds.
    for (const from of givers.keys()) {
      if (this.#work >= WORK_MAX) break;
      this.#work += open.length;
      let end: Member | null = null;
      for (const to of open) {
        const isPoorer: boolean = to.total < (end?.total ?? start.total - 1);
        if (isPoorer && this.#findTopic(from, to, mayMove) >= 0) end = to;
      }
      if (end !== null) {
        for (let giver: Member | null = from; giver !== null; giver = givers.get(giver) ?? null) {
          this.#maybePass(giver, end, mayMove);
          end = giver;
        }
        return null;
      }
      for (const to of open) {
        if (!givers.has(to) && this.#findTopic(from, to, mayMove) >= 0) givers.set(to, from);
      }
    }
    return givers;
  }

  #maybePass(from: Member, to: Member, mayMove: boolean): boolean {
    const topic = this.#findTopic(from, to, mayMove);
    if (topic < 0) return false;
    flip(from.extras, topic);
    flip(to.extras, topic);
    from.total--;
    to.total++;
    return true;
  }

  /** A topic whose extra can be passed on, if possible without a further move; -1 if none. */
  #findTopic(from: Member, to: Member, mayMove: boolean): number {
    let found = -1;
    this.#work += from.extras.length;
    for (let word = 0; word < from.extras.length; word++) {
      const lacking = (to.wanted[word] as number) & ~(to.extras[word] as number);
      const possible = (from.extras[word] as number) & lacking;
      if (possible === 0) continue;
      const free = possible & (~(from.held[word] as number) | (to.held[word] as number));
      if (free !== 0) return highestTopic(word, free);
      if (mayMove) found = highestTopic(word, possible);
    }
    return found;
  }
}

/** Gives `count` extras to the candidates with the lowest totals. Returns how many are left. */
function give(topic: number, count: number, candidates: Member[]): number {
  let left = count;
  // PERF: most totals are equal, so a round for each total is faster than sorting.
  for (let rest = candidates; left > 0 && rest.length > 0;) {
    let lowest = (rest[0] as Member).total;
    for (const { total } of rest) if (total < lowest) lowest = total;
    const others: Member[] = [];
    for (const member of rest) {
      if (member.total > lowest) others.push(member);
      else {
        flip(member.extras, topic);
        member.total++;
        if (--left === 0) break;
      }
    }
    rest = others;
  }
  return left;
}

function bitOf(topic: number): number {
  return 1 << (topic & 31);
}

function flip(topics: number[], topic: number): void {
  (topics[topic >> 5] as number) ^= bitOf(topic);
}

function highestTopic(word: number, bits: number): number {
  return 32 * word + 31 - Math.clz32(bits);
}
