// Consumer groups in the log: which commits are valid, what a truncation undoes, and what expires.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { LogIndex, Offset, PartitionId, WallMs } from "../../../src/core/base/ids.ts";
import type { GroupChange, GroupMember, MemberProtocol } from "../../../src/core/entries/groups.ts";
import {
  decodeGroups,
  encodeGroups,
  GROUP_IDLE_MS,
  GroupTable,
} from "../../../src/core/state/groups.ts";
import { History } from "../../../src/core/state/history.ts";

const ids = (...partitions: number[]) => partitions as PartitionId[];

function member(id: string, ...partitions: number[]): GroupMember {
  const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 60_000 };
  return {
    id,
    instance: null,
    ...timeouts,
    since: 1,
    topics: ["t"],
    partitions: ids(...partitions),
  };
}

function begins(
  number: number,
  members: readonly GroupMember[],
  protocol: MemberProtocol | null = null,
  group = "g",
): GroupChange {
  return { kind: "generation", group, generation: { number, protocol, members } };
}

function commits(
  by: readonly [number, string] | null,
  offsets: Readonly<Record<number, number>>,
  group = "g",
): GroupChange {
  return {
    kind: "commit",
    group,
    by: by === null ? null : { generation: by[0], member: by[1] },
    offsets: Object.entries(offsets).map(([partition, offset]) => {
      return {
        partition: Number(partition) as PartitionId,
        offset: offset as Offset,
        metadata: "",
      };
    }),
  };
}

const deletes = (group = "g"): GroupChange => ({ kind: "delete", group });

/** The table, and how it is changed as the log does it. */
class Log {
  readonly table: GroupTable;
  readonly history = new History();
  now = 0 as WallMs;

  constructor(groupsMax = 100, offsetsMax = 100) {
    this.table = new GroupTable(this.history, { groupsMax, offsetsMax });
  }

  /** Begins an entry. */
  next(): GroupTable {
    this.history.begin((this.history.end + 1) as LogIndex);
    return this.table;
  }

  /** Null, or the code of the refusal. */
  append(change: GroupChange): string | null {
    const refusal = this.table.check(change, this.now);
    if (refusal !== null) return refusal.code;
    this.next().accept(change, this.history.end, this.now);
    return null;
  }

  truncate(): void {
    this.history.truncate(this.history.end);
  }

  get offsets(): string | undefined {
    const group = new GroupTable(new History(), {}, this.table.sorted()).get("g", this.now);
    return group?.offsets.map(({ partition, offset }) => `${partition}=${offset}`).join(" ");
  }
}

describe("a commit", () => {
  test("is valid only in the last generation, by the owner of its partitions", () => {
    const log = new Log();
    expect(log.append(begins(1, [member("a", 1, 2)]))).toBeNull();
    expect(log.append(commits([1, "a"], { 1: 5, 2: 7 }))).toBeNull();
    expect(log.append(commits([1, "b"], { 1: 6 }))).toBe("unknown-member");
    expect(log.append(begins(2, [member("a", 1), member("b", 2)]))).toBeNull();
    expect(log.append(commits([1, "a"], { 1: 6 }))).toBe("old-generation");
    expect(log.append(commits([2, "a"], { 2: 9 }))).toBe("partition-not-owned");
    expect(log.append(commits([3, "a"], { 1: 6 }))).toBe("old-generation");
    expect(log.append(commits([2, "a"], { 1: 6 }))).toBeNull();
    expect(log.append(commits([2, "b"], { 2: 8 }))).toBeNull();
    expect(log.offsets).toBe("1=6 2=8");
  });

  test("may name any partition if members assign them", () => {
    const log = new Log();
    log.append(begins(1, [member("a")], { type: "consumer", name: "range" }));
    expect(log.append(commits([1, "a"], { 3: 5 }))).toBeNull();
    expect(log.append(commits([2, "a"], { 3: 5 }))).toBe("old-generation");
  });

  test("from outside is refused while the group has members", () => {
    const log = new Log();
    expect(log.append(commits(null, { 1: 5 }))).toBeNull();
    log.append(begins(1, [member("a", 1)]));
    expect(log.append(commits(null, { 1: 0 }))).toBe("group-in-use");
    expect(log.append(deletes())).toBe("group-in-use");
    log.append(begins(2, []));
    expect(log.append(commits([1, "a"], { 1: 6 }))).toBe("unknown-member");
    expect(log.append(commits(null, { 1: 0 }))).toBeNull();
    expect(log.offsets).toBe("1=0");
    expect(log.append(deletes())).toBeNull();
    expect(log.append(deletes())).toBe("group-not-found");
    expect(log.offsets).toBeUndefined();
  });
});

describe("offsets", () => {
  test("expire only when the group had no members for a week of log time", () => {
    const log = new Log();
    log.append(begins(1, [member("a", 1)]));
    log.append(commits([1, "a"], { 1: 5 }));
    log.now = (10 * GROUP_IDLE_MS) as WallMs;
    expect(log.offsets).toBe("1=5");
    log.append(begins(2, []));
    log.now = (11 * GROUP_IDLE_MS - 1) as WallMs;
    expect(log.offsets).toBe("1=5");
    log.now = (11 * GROUP_IDLE_MS) as WallMs;
    expect(log.offsets).toBeUndefined();
    expect(log.table.sorted()).toHaveLength(1);
    log.append(begins(1, [], null, "other"));
    expect(log.table.sorted().map(({ name }) => name)).toEqual(["other"]);
    log.truncate();
    expect(log.table.sorted().map(({ name }) => name)).toEqual(["g"]);
  });

  test("count from the time to which log time is set back", () => {
    const log = new Log();
    log.now = (5 * GROUP_IDLE_MS) as WallMs;
    log.append(commits(null, { 1: 5 }));
    log.next().setBack(100 as WallMs);
    log.now = (100 + GROUP_IDLE_MS) as WallMs;
    expect(log.offsets).toBeUndefined();
    log.truncate();
    expect(log.offsets).toBe("1=5");
  });

  test("of a deleted topic are forgotten", () => {
    const log = new Log(10, 3);
    log.append(commits(null, { 1: 5, 2: 6, 3: 7 }));
    expect(log.append(commits(null, { 4: 5 }))).toBe("overloaded");
    log.next().forget(ids(2, 3, 9));
    expect(log.offsets).toBe("1=5");
    expect(log.append(commits(null, { 4: 5 }))).toBeNull();
    log.truncate();
    log.truncate();
    expect(log.offsets).toBe("1=5 2=6 3=7");
  });
});

test("a full table takes new groups only if another has expired, and offsets that replace others", () => {
  const log = new Log(2, 2);
  log.append(commits(null, { 1: 1 }, "g"));
  log.now = 1 as WallMs;
  log.append(commits(null, { 1: 1 }, "h"));
  expect(log.append(commits(null, {}, "i"))).toBe("overloaded");
  expect(log.append(commits(null, { 1: 2 }))).toBeNull();
  expect(log.append(commits(null, { 1: 2, 2: 2 }))).toBe("overloaded");
  log.now = (1 + GROUP_IDLE_MS) as WallMs;
  expect(log.append(commits(null, {}, "i"))).toBeNull();
});

const step = fc.oneof(
  fc.record({ truncate: fc.constant(true) }),
  fc.record({ forget: fc.nat(3) }),
  fc.record({ later: fc.constantFrom(1, GROUP_IDLE_MS / 2, GROUP_IDLE_MS) }),
  fc
    .record({ group: fc.constantFrom("g", "h"), number: fc.integer({ min: 1, max: 4 }) })
    .chain(({ group, number }) =>
      fc.constantFrom(
        begins(number, [member("a", 0, 1), member("b", 2, 3)], null, group),
        begins(number, [], null, group),
        commits([number, "a"], { 0: number, 1: 1 }, group),
        commits([number, "b"], { 2: number }, group),
        commits(null, { 3: number }, group),
        deletes(group),
      ),
    ),
);

test("a truncated log and a checkpoint have the groups of the entries that are left", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
      const log = new Log();
      const states = [log.table.sorted()];
      for (const each of steps) {
        if ("later" in each) log.now = (log.now + each.later) as WallMs;
        else if ("truncate" in each) {
          if (states.length === 1) continue;
          log.truncate();
          states.pop();
          expect(log.table.sorted()).toEqual(states.at(-1));
        } else {
          if ("forget" in each) log.next().forget(ids(each.forget));
          else if (log.append(each) !== null) continue;
          states.push(log.table.sorted());
        }
      }
      for (const [index, state] of states.entries()) {
        expect(log.table.sorted(index as LogIndex)).toEqual(state);
        const restored = new GroupTable(new History(), {}, decodeGroups(encodeGroups(state)) ?? []);
        expect(restored.sorted()).toEqual(state);
      }
      expect(log.table.sorted()).toEqual(states.at(-1));
    }),
  );
});
