// Divides partitions among the members of a group. Topics differ in load, so each topic is divided
// evenly among the members that want it. The remainders then even out the totals (remainders.ts).
// A partition stays with its owner unless one of these two rules moves it.

import type { PartitionId } from "../base/ids.ts";
import { Remainders, type SharedTopic } from "./remainders.ts";

/** A member, and the topics that it wants. PERF: members with equal lists should share one array. */
export interface Consumer {
  readonly id: string;
  readonly topics: readonly string[];
}

/**
 * Returns the owner of each partition that a member wants. `ownerOf` is its present owner. The
 * result does not depend on the order of consumers and topics.
 */
export function assignPartitions<C extends Consumer>(
  consumers: Iterable<C>,
  partitionsOf: (topic: string) => readonly PartitionId[],
  ownerOf: (partition: PartitionId) => C | null,
): Map<PartitionId, C> {
  const sorted = [...consumers].sort((a, b) => (a.id < b.id ? -1 : 1));
  const numbers = new Map<C | null, number>(sorted.map((consumer, at) => [consumer, at]));
  const topics = subscribersOf(sorted, partitionsOf).map(([name, members]): SharedTopic => {
    const partitions = partitionsOf(name);
    const owners = partitions.map((id) => numbers.get(ownerOf(id)) ?? -1);
    const share = Math.floor(partitions.length / members.length);
    return { partitions, owners, members, share, remainder: partitions.length % members.length };
  });
  const remainders = new Remainders(sorted.length, topics);
  const assigned = new Map<PartitionId, C>();
  /** How many more partitions of the current topic each member gets. All are 0 between topics. */
  const due = sorted.map(() => 0);
  const maybeGive = (id: PartitionId, member: number): boolean => {
    if (member < 0 || due[member] === 0) return false;
    (due[member] as number)--;
    assigned.set(id, sorted[member] as C);
    return true;
  };
  topics.forEach(({ partitions, owners, members, share }, topic) => {
    for (const member of members) due[member] = share + (remainders.has(member, topic) ? 1 : 0);
    const free = partitions.filter((id, at) => !maybeGive(id, owners[at] as number));
    for (let next = 0, turn = 0; next < free.length; turn = (turn + 1) % members.length) {
      if (maybeGive(free[next] as PartitionId, members[turn] as number)) next++;
    }
  });
  return assigned;
}

/**
 * Kafka's assignor "range": each member gets a run of each topic, so that one member has the same
 * partition of topics of equal size. A static member keeps its run when it restarts.
 */
export function assignRanges<C extends Consumer & { readonly instance: string | null }>(
  consumers: Iterable<C>,
  partitionsOf: (topic: string) => readonly PartitionId[],
): Map<PartitionId, C> {
  const sorted = [...consumers].sort((a, b) =>
    (a.instance ?? a.id) < (b.instance ?? b.id) ? -1 : 1,
  );
  const assigned = new Map<PartitionId, C>();
  for (const [name, members] of subscribersOf(sorted, partitionsOf)) {
    partitionsOf(name).forEach((id, at, { length }) => {
      const member = members[Math.floor((at * members.length) / length)] as number;
      assigned.set(id, sorted[member] as C);
    });
  }
  return assigned;
}

/** Lists the existing topics with their subscribers. Topics with the fewest subscribers come first. */
function subscribersOf(
  consumers: readonly Consumer[],
  partitionsOf: (topic: string) => readonly PartitionId[],
): [string, readonly number[]][] {
  const exists = (name: string): boolean => partitionsOf(name).length > 0;
  const first = consumers[0]?.topics;
  if (consumers.every(({ topics }) => topics === first)) {
    const all = [...consumers.keys()];
    return [...new Set(first)]
      .filter(exists)
      .sort()
      .map((name) => [name, all]);
  }
  const subscribers = new Map<string, number[]>();
  consumers.forEach(({ topics }, member) => {
    for (const name of topics.filter(exists)) {
      const others = subscribers.get(name);
      if (others === undefined) subscribers.set(name, [member]);
      else if (others[others.length - 1] !== member) others.push(member);
    }
  });
  return [...subscribers].sort(([a, ofA], [b, ofB]) => ofA.length - ofB.length || (a < b ? -1 : 1));
}
