// Checks how partitions are divided among the members of a group.

import type { PartitionId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { assignPartitions } from "../../../src/core/groups/assignment.ts";
import { demand, demandSame } from "../expectations.ts";

export interface MemberShare {
  readonly id: string;
  readonly topics: readonly string[];
  readonly partitions: readonly PartitionId[];
}

type PartitionsOf = (topic: string) => readonly PartitionId[];

/**
 * Each wanted partition has one owner that wants it. Each topic is divided evenly, and no chain of
 * moves that keeps it so would make the totals more even.
 */
export function demandEven(shares: readonly MemberShare[], partitionsOf: PartitionsOf): void {
  const wantedBy = new Map(
    shares.map((each) => [each, new Set(each.topics.flatMap(partitionsOf))]),
  );
  const wants = (share: MemberShare) => (id: PartitionId) => wantedBy.get(share)?.has(id) === true;
  const wanted = new Set([...wantedBy.values()].flatMap((ids) => [...ids]));
  const owned = shares.flatMap(({ partitions }) => partitions);
  demandSame("owned partitions", owned.sort(), [...wanted].sort());
  const countOf = ({ partitions }: MemberShare, topic: string) =>
    partitionsOf(topic).filter((id) => partitions.includes(id)).length;
  /** The largest difference in a topic that both want. */
  const leadOf = (from: MemberShare, to: MemberShare) =>
    Math.max(0, ...to.topics.map((topic) => countOf(from, topic) - countOf(to, topic)));
  for (const rich of shares) {
    demand(
      shares.every((to) => leadOf(rich, to) < 2),
      "each topic is divided evenly",
      { shares },
    );
    demand(rich.partitions.every(wants(rich)), "a member wants what it has", { rich });
    const reached = new Set([rich]);
    for (const from of reached) {
      demand(rich.partitions.length < from.partitions.length + 2, "shares are even", { shares });
      for (const to of shares) if (leadOf(from, to) > 0) reached.add(to);
    }
  }
}

/** Lets the assignor divide drawn topics with drawn owners among more members than a group has. */
export function checkAssignment(prng: Prng): void {
  const names = ["t", "u", "v", "w"].slice(0, prng.between(1, 4));
  const sizes = names.map(() => prng.pick([0, 1, 2, 3, 7, 12]));
  const partitionsOf: PartitionsOf = (name) => {
    const nth = names.indexOf(name);
    return Array.from({ length: sizes[nth] ?? 0 }, (_, at) => (100 * nth + at) as PartitionId);
  };
  const isUniform = prng.chance(1, 3);
  const members = Array.from({ length: prng.between(1, 7) }, (_, nth) => {
    const some = names.map(() => prng.pick(names)).slice(prng.below(names.length));
    return { id: `m${nth}`, topics: isUniform ? names : some };
  });
  const all = names.flatMap(partitionsOf);
  const formers = [null, ...members.slice(prng.below(members.length + 1))];
  const before = new Map(all.map((id) => [id, prng.pick(formers)]));
  const assign = (owners: typeof before, order = members) =>
    assignPartitions(order, partitionsOf, (id) => owners.get(id) ?? null);
  const after = assign(before);
  const countIn = (owners: typeof before, member: unknown) =>
    all.filter((id) => owners.get(id) === member);
  demandEven(
    members.map((each) => ({ ...each, partitions: countIn(after, each) })),
    partitionsOf,
  );
  const moved = (owners: typeof before) => all.filter((id) => owners.get(id) !== after.get(id));
  demandSame("partitions that move in an even group", moved(assign(after)), []);
  demandSame(
    "partitions that depend on the order",
    moved(assign(before, prng.shuffled(members))),
    [],
  );
  // The others wait for these partitions, so their release must not move any more.
  const released = new Map(
    all.map((id) => [id, moved(before).includes(id) ? null : (after.get(id) ?? null)]),
  );
  const next = assign(released);
  const again = all.filter((id) => released.get(id) !== null && released.get(id) !== next.get(id));
  demandSame("partitions that move in a second round", again, []);
  if (!isUniform) return;
  const joined = assign(after, [...members, { id: "new", topics: names }]);
  const needless = moved(joined).filter((id) => joined.get(id)?.id !== "new");
  demand(needless.length < names.length, "a join moves little between the others", { needless });
}
