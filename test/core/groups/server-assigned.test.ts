// Groups whose partitions the server assigns: what members own, and when it moves.

import { describe, expect, test } from "vitest";
import type { Offset, PartitionId } from "../../../src/core/base/ids.ts";
import { encodeGroupChange } from "../../../src/core/entries/groups.ts";
import type {
  Assigned,
  GroupAnswer,
  JoinRequest,
} from "../../../src/core/groups/group-requests.ts";
import { Leader } from "./machine.ts";

class Client {
  asked = 0;
  /** The last answer that says what it owns. */
  last: Assigned | null = null;
  readonly #leader: Leader;
  readonly #from: { readonly group: string; readonly member: string; instance: string | null };

  constructor(leader: Leader, member: string, instance: string | null = null) {
    this.#leader = leader;
    this.#from = { group: "g", member, instance };
  }

  join(more: Partial<JoinRequest> = {}): this {
    const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 30_000 };
    this.asked = this.#leader.ask({
      kind: "join",
      ...this.#from,
      ...timeouts,
      topics: ["a"],
      ...more,
    });
    this.#take();
    return this;
  }

  /** Sends a heartbeat that gives up these partitions, and returns what it is answered. */
  beat(released: readonly number[] = [], waitMs = 0): string {
    const { generation = 0, version = -1 } = this.last ?? {};
    this.asked = this.#leader.ask({
      kind: "heartbeat",
      ...this.#from,
      generation,
      version,
      released: released as PartitionId[],
      waitMs,
    });
    return this.said;
  }

  leave(): string {
    this.asked = this.#leader.ask({ kind: "leave", ...this.#from });
    return this.said;
  }

  commit(partition: number, generation = this.last?.generation ?? 0): string | null {
    const by = { generation, member: this.#from.member };
    const offset = { partition: partition as PartitionId, offset: 1 as Offset, metadata: "" };
    return this.#leader.append({ kind: "commit", group: "g", by, offsets: [offset] });
  }

  #take(): GroupAnswer | undefined {
    const answer = this.#leader.answers.get(this.asked);
    if (answer?.kind === "assigned") this.last = answer;
    return answer;
  }

  /** "2: 1 2 (3)" is generation 2 with three partitions, of which it gives up the last. */
  get said(): string {
    const answer = this.#take();
    if (answer === undefined) return "waits";
    if (answer.kind === "refused") return answer.fault.code;
    if (answer.kind !== "assigned") return answer.kind;
    const { generation, partitions, givesUp } = answer;
    const owned = partitions.map((each) => (givesUp.includes(each) ? `(${each})` : String(each)));
    return [`${generation}:`, ...owned].join(" ");
  }
}

function start(...names: string[]): [Leader, ...Client[]] {
  const leader = new Leader();
  const clients = names.map((name) => new Client(leader, name).join());
  leader.pass(100);
  return [leader, ...clients];
}

describe("a partition", () => {
  test("stays if the member that waited for it has gone", () => {
    const [leader, a] = start("a") as [Leader, Client];
    const b = new Client(leader, "b").join();
    leader.pass(100);
    a.beat();
    expect(a.beat([4])).toBe("1: 1 2 (3)");
    expect(b.leave()).toBe("waits");
    leader.pass(100);
    expect(b.said).toBe("left");
    expect(a.beat()).toBe("2: 1 2 3 4");
    expect(leader.table.inUse()[0]?.generation.members).toHaveLength(1);
  });

  test("is not given up by a late message of an earlier generation", () => {
    const [leader, a] = start("a") as [Leader, Client];
    const b = new Client(leader, "b").join();
    leader.pass(100);
    a.beat();
    const old = a.last;
    a.beat([3, 4]);
    leader.pass(100);
    b.leave();
    leader.pass(100);
    new Client(leader, "c").join();
    leader.pass(100);
    expect(a.beat()).toBe("3: 1 2 (3) (4)");
    a.last = old;
    expect(a.beat([3, 4])).toBe("3: 1 2 (3) (4)");
  });

  test("that is released while the next generation begins has no owner in it", () => {
    const [leader, a] = start("a") as [Leader, Client];
    a.beat();
    const b = new Client(leader, "b").join();
    leader.topics["a"] = [1, 2, 3, 4, 5, 6];
    leader.step({ kind: "topics-changed" });
    leader.isCommitting = false;
    leader.pass(100);
    expect(a.beat()).toBe("1: 1 2 3 (4)");
    expect(a.beat([4])).toBe("1: 1 2 3");
    leader.isCommitting = true;
    leader.commit();
    expect([a.beat(), b.beat()]).toEqual(["2: 1 2 3", "2: 5 6"]);
    leader.pass(100);
    expect([a.beat(), b.beat()]).toEqual(["3: 1 2 3", "3: 4 5 6"]);
  });
});

describe("a member", () => {
  test("that gives up one partition after the other has time for each", () => {
    const [leader, a] = start("a") as [Leader, Client];
    const b = new Client(leader, "b").join();
    const beat = (beats: number) => {
      for (let left = beats; left > 0; left--) {
        leader.pass(5000);
        a.beat();
        b.beat();
      }
    };
    beat(5);
    a.beat([4]);
    beat(5);
    expect(a.beat([3])).toBe("2: 1 2");
  });

  test("that was removed and returned by a late message sees that it did", () => {
    const [leader, a, b] = start("a", "b") as [Leader, Client, Client];
    a.beat();
    expect(a.last?.since).toBe(1);
    leader.pass(6000);
    b.beat();
    leader.pass(4200);
    // Its request to join was repeated on the way.
    new Client(leader, "a").join();
    leader.pass(100);
    b.beat();
    b.beat([3, 4]);
    leader.pass(100);
    expect(a.beat()).toBe("3: 3 4");
    expect(a.last?.since).toBe(3);
  });

  test("gets its own partitions back, also if others restart at the same time", () => {
    const leader = new Leader();
    const names = ["A", "B"];
    for (const name of names) new Client(leader, name.toLowerCase(), name).join();
    leader.pass(100);
    const [b, a] = [new Client(leader, "m", "B").join(), new Client(leader, "n", "A").join()];
    leader.pass(100);
    expect([a.beat(), b.beat()]).toEqual(["2: 1 3", "2: 2 4"]);
  });

  test.each([
    ["another member's restart", "A"],
    ["its own earlier restart", "B"],
  ])("gets its partitions back if it restarts before %s is committed", (_, first) => {
    const leader = new Leader();
    leader.topics["a"] = [1, 2];
    for (const name of ["A", "B"]) new Client(leader, name.toLowerCase(), name).join();
    leader.pass(100);
    const idle = new Client(leader, "c").join();
    leader.isCommitting = false;
    new Client(leader, "m", first).join();
    leader.pass(100);
    const restarted = new Client(leader, "n", "B").join();
    leader.commit();
    leader.pass(100);
    leader.commit();
    expect([restarted.beat(), idle.beat().trim()]).toEqual(["3: 2", "3:"]);
  });

  test("gets its partitions back if it restarts twice within one generation", () => {
    const leader = new Leader();
    leader.topics["a"] = [1];
    new Client(leader, "a", "A").join();
    leader.pass(100);
    new Client(leader, "c").join();
    new Client(leader, "m", "A").join();
    const restarted = new Client(leader, "n", "A").join();
    leader.pass(100);
    expect(restarted.beat()).toBe("2: 1");
  });

  test("keeps its partitions when it restarts with the same instance name", () => {
    const leader = new Leader();
    const [a, b] = [new Client(leader, "a", "A").join(), new Client(leader, "b", "B").join()];
    leader.pass(100);
    expect([a.beat(), b.beat()]).toEqual(["1: 1 3", "1: 2 4"]);
    b.beat([], 4000);
    const restarted = new Client(leader, "b2", "B").join();
    expect(b.said).toBe("instance-replaced");
    leader.pass(100);
    expect([a.beat(), restarted.beat()]).toEqual(["2: 1 3", "2: 2 4"]);
    expect([b.beat(), b.leave(), b.commit(2, 2)]).toEqual([
      "instance-replaced",
      "instance-replaced",
      "unknown-member",
    ]);
    const named = new Client(leader, "", "B");
    expect(named.leave()).toBe("waits");
    leader.isCommitting = false;
    leader.pass(100);
    expect(named.said).toBe("waits");
    leader.commit();
    expect(named.said).toBe("left");
  });
});

describe("after a change of leader", () => {
  test("members that have left get nothing, though they owned nothing", () => {
    const leader = new Leader();
    leader.topics["a"] = [1];
    const [, b] = [new Client(leader, "a").join(), new Client(leader, "b").join()];
    const listed = () => leader.table.inUse()[0]?.generation.members.map(({ id }) => id);
    leader.pass(100);
    expect(listed()).toEqual(["a", "b"]);
    b.leave();
    leader.pass(100);
    expect([b.said, listed()]).toEqual(["left", ["a"]]);
  });
});

test("requests that no client should send are refused", () => {
  const leader = new Leader();
  const join = (more: Partial<JoinRequest>) => new Client(leader, "a").join(more).said;
  expect(join({ group: "" })).toBe("malformed");
  expect(join({ member: "" })).toBe("malformed");
  expect(join({ instance: "x".repeat(256) })).toBe("malformed");
  expect(join({ sessionTimeoutMs: 999 })).toBe("malformed");
  expect(join({ sessionTimeoutMs: Number.NaN })).toBe("malformed");
  expect(join({ rebalanceTimeoutMs: -1 })).toBe("malformed");
  expect(join({ topics: Array(1001).fill("a") })).toBe("malformed");
  expect(new Client(leader, "a").beat()).toBe("unknown-member");
  leader.step({ kind: "follow" });
  expect(join({})).toBe("not-leader");
});

test("the next leader knows that a member has changed its topics, though no partition has moved", () => {
  const leader = new Leader();
  const client = new Client(leader, "m").join();
  leader.pass(100);
  client.join({ topics: ["a", "b"] });
  leader.pass(100);
  leader.changeLeader();
  leader.topics["b"] = [5];
  leader.step({ kind: "topics-changed" });
  leader.pass(100);
  expect(client.beat()).toBe("3: 1 2 3 4 5");
});

test("a new member is told why the log refuses its generation", () => {
  const leader = new Leader();
  leader.isCommitting = false;
  const member = new Client(leader, "a").join();
  leader.pass(100);
  const fault = { code: "overloaded", what: "consumer groups", retryAfterMs: 1 } as const;
  leader.step({ kind: "not-begun", group: "g", generation: 1, fault });
  expect(member.beat()).toBe("overloaded");
});

test("a new leader takes over many groups in several steps, and knows each one at once", () => {
  const leader = new Leader();
  const from = (nth: number) => ({ group: `g${nth}`, member: "m", instance: null });
  for (let nth = 0; nth < 600; nth++) {
    const timeouts = { sessionTimeoutMs: 1000 * (1 + (nth % 3)), rebalanceTimeoutMs: 0 };
    leader.ask({ kind: "join", ...from(nth), ...timeouts, topics: ["a"] });
  }
  leader.pass(100);
  expect(leader.table.inUse().length).toBeLessThan(300);
  leader.pass(10);
  leader.changeLeader();
  const by = { generation: 1, member: "m" };
  const group = leader.table.inUse().at(-1)?.name ?? "";
  expect(leader.append({ kind: "commit", group, by, offsets: [] })).toBeNull();
  const left = [500, 1000, 1000, 1000].map((ms) => {
    leader.pass(ms);
    return leader.table.inUse().length;
  });
  expect(left).toEqual([600, 400, 200, 0]);
});

test("a member is refused whose topics would not fit into the group's entry", () => {
  const leader = new Leader();
  const join = (member: string, prefix: string) => {
    const topics = Array.from({ length: 1000 }, (_, at) => `${prefix}-${at}`.padEnd(240, "x"));
    const terms = {
      group: "g",
      member,
      instance: null,
      sessionTimeoutMs: 9000,
      rebalanceTimeoutMs: 0,
    };
    return leader.answers.get(leader.ask({ kind: "join", ...terms, topics }))?.kind;
  };
  const names = [..."abcdefghijklmnopqrst"];
  expect(names.map((name) => join(name, "same"))).not.toContain("refused");
  expect(names.map((name) => join(name, name))).toContain("refused");
  leader.pass(100);
  expect(leader.log.map(({ change }) => encodeGroupChange(change).length < 4 << 20)).toEqual([
    true,
  ]);
});
