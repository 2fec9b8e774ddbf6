// Groups whose members assign partitions, as Kafka's clients do: what each request is answered, and
// what went wrong in other servers.

import { describe, expect, test } from "vitest";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import type { ClassicJoinRequest, GroupAnswer } from "../../../src/core/groups/group-requests.ts";
import { Leader } from "./machine.ts";

const bytes = (text: string) => freeze(encodeUtf8(text));
const text = (data: Uint8Array) => String.fromCharCode(...data);

/** A client with one connection: it remembers its last request. */
class Client {
  id = "";
  generation = 0;
  instance: string | null = null;
  asked = 0;
  readonly #leader: Leader;
  readonly #name: string;

  constructor(leader: Leader, name: string, instance: string | null = null) {
    this.#leader = leader;
    this.#name = name;
    this.instance = instance;
  }

  get #from() {
    return { group: "g", member: this.id, instance: this.instance };
  }

  join(more: Partial<ClassicJoinRequest> = {}): this {
    this.asked = this.#leader.ask({
      kind: "classic-join",
      ...this.#from,
      newMember: `${this.#name}-${this.asked}`,
      isIdRequired: false,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata: bytes("a") }],
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 30_000,
      ...more,
    });
    return this;
  }

  sync(assignments: Readonly<Record<string, string>> = {}): this {
    const pairs = Object.entries(assignments).map(([id, own]) => [id, bytes(own)] as const);
    const { generation } = this;
    const request = { ...this.#from, generation, assignments: new Map(pairs) };
    this.asked = this.#leader.ask({ kind: "classic-sync", ...request });
    return this;
  }

  beat(): string {
    const { generation } = this;
    this.asked = this.#leader.ask({ kind: "classic-heartbeat", ...this.#from, generation });
    return this.said;
  }

  leave(): string {
    this.asked = this.#leader.ask({ kind: "leave", ...this.#from });
    return this.said;
  }

  commit(): string | null {
    const by = { generation: this.generation, member: this.id };
    return this.#leader.append({ kind: "commit", group: "g", by, offsets: [] });
  }

  get answer(): GroupAnswer | undefined {
    return this.#leader.answers.get(this.asked);
  }

  /** The kind of the last answer, or the code of its fault. Takes the id and generation. */
  get said(): string {
    const { answer } = this;
    if (answer?.kind === "id-required") this.id = answer.member;
    if (answer?.kind === "joined") {
      this.id = answer.member;
      this.generation = answer.generation;
    }
    if (answer?.kind === "synced") return `synced ${text(answer.assignment)}`;
    return answer?.kind === "refused" ? answer.fault.code : (answer?.kind ?? "waits");
  }

  /** The members among which it assigns partitions. */
  get assigns(): readonly string[] {
    const { answer } = this;
    return answer?.kind === "joined" ? answer.members.map(({ id }) => id) : [];
  }
}

const saidBy = (...clients: Client[]) => clients.map(({ said }) => said);

/** Two members in generation 1; the first one assigns. */
function pair(leader = new Leader()): [Client, Client, Leader] {
  const [a, b] = [new Client(leader, "a"), new Client(leader, "b")];
  a.join();
  b.join();
  leader.pass(500);
  expect(saidBy(a, b)).toEqual(["joined", "joined"]);
  b.sync();
  a.sync({ [a.id]: "p1", [b.id]: "p2" });
  expect(saidBy(a, b)).toEqual(["synced p1", "synced p2"]);
  return [a, b, leader];
}

test("the generation without the last member is tried again if it could not be proposed", () => {
  const [a, b, leader] = pair();
  leader.isCommitting = false;
  expect([a.leave(), b.leave()]).toEqual(["left", "left"]);
  expect(leader.changes.splice(0)).toHaveLength(1);
  leader.step({ kind: "not-begun", group: "g", generation: 2 });
  leader.isCommitting = true;
  leader.pass(500);
  expect(leader.table.inUse()).toEqual([]);
  expect(leader.groups.describe("g")).toBeNull();
});

describe("a repeated request", () => {
  test("to join gets the same generation again", () => {
    const [a, b] = pair();
    b.join();
    expect([b.said, b.generation, a.beat()]).toEqual(["joined", 1, "alive"]);
    expect(b.sync().said).toBe("synced p2");
  });

  test("without an id adds no member that others wait for", () => {
    const [a, b, leader] = pair();
    const c = new Client(leader, "c").join({ isIdRequired: true });
    // The first id is lost with its answer.
    c.join({ isIdRequired: true });
    expect([c.said, a.beat()]).toEqual(["id-required", "alive"]);
    c.join({ isIdRequired: true });
    a.join();
    b.join();
    expect(saidBy(a, b, c)).toEqual(["joined", "joined", "joined"]);
    expect(a.assigns).toHaveLength(3);
  });

  test("of a client that has gone does not keep its member alive", () => {
    const [a, b, leader] = pair();
    b.join({ protocols: [{ name: "range", metadata: bytes("b") }] });
    leader.cancel(b.asked, "g");
    leader.pass(9000);
    a.join();
    expect(a.said).toBe("waits");
    leader.pass(1000);
    expect([a.said, a.assigns]).toEqual(["joined", [a.id]]);
    expect(b.beat()).toBe("unknown-member");
  });
});

describe("a static member", () => {
  function staticPair(): [Client, Client, Leader] {
    const leader = new Leader();
    const [a, b] = [new Client(leader, "a", "A"), new Client(leader, "b", "B")];
    a.join();
    b.join();
    leader.pass(500);
    expect(saidBy(a, b)).toEqual(["joined", "joined"]);
    a.sync({ [a.id]: "p1", [b.id]: "p2" });
    return [a, b, leader];
  }

  test("that restarts keeps its partitions, and the others notice nothing", () => {
    const [a, b, leader] = staticPair();
    const restarted = new Client(leader, "b2", "B").join();
    expect([restarted.said, restarted.generation]).toEqual(["joined", 1]);
    expect(restarted.sync().said).toBe("synced p2");
    expect([a.beat(), restarted.beat(), restarted.commit()]).toEqual(["alive", "alive", null]);
    expect([b.beat(), b.commit()]).toEqual(["instance-replaced", "unknown-member"]);
  });

  test("that restarts learns its new id only when the log has it", () => {
    const [a, b, leader] = staticPair();
    const c = new Client(leader, "c", "C").join();
    a.join();
    b.join();
    expect(saidBy(a, b, c)).toEqual(["joined", "joined", "joined"]);
    a.sync({ [a.id]: "p1", [b.id]: "p2", [c.id]: "p3" });
    leader.isCommitting = false;
    const restarted = [new Client(leader, "b2", "B").join(), new Client(leader, "c2", "C").join()];
    const second = leader.changes.splice(1);
    leader.commit();
    expect(restarted[1]?.said).toBe("waits");
    leader.changes.push(...second);
    leader.commit();
    expect(saidBy(...restarted)).toEqual(["joined", "joined"]);
  });

  test("that assigns restarts without a rebalance, also with other metadata", () => {
    const [a, b, leader] = staticPair();
    const protocols = [{ name: "range", metadata: bytes("owns nothing") }];
    const restarted = new Client(leader, "a2", "A").join({ protocols });
    expect([restarted.said, b.beat()]).toEqual(["joined", "alive"]);
    expect(restarted.answer).toMatchObject({ leader: restarted.id, formerLeader: a.id });
  });

  test("is known after a change of leader, and not taken for another process", () => {
    const [a, b, leader] = staticPair();
    leader.changeLeader();
    expect([a.beat(), b.beat(), b.commit()]).toEqual(["alive", "alive", null]);
    const restarted = new Client(leader, "b2", "B").join();
    expect([restarted.said, a.beat()]).toEqual(["joined", "alive"]);
    expect(b.beat()).toBe("instance-replaced");
  });

  test("keeps its place while it is away, until its session ends", () => {
    const [a, b, leader] = staticPair();
    const c = new Client(leader, "c").join({ rebalanceTimeoutMs: 3000 });
    a.join({ rebalanceTimeoutMs: 3000 });
    leader.pass(30_000);
    expect(saidBy(a, c)).toEqual(["joined", "joined"]);
    expect(a.assigns).not.toContain(b.id);
  });
});

test("a group that is empty again is so in the log, and any kind of member can join", () => {
  const [a, b, leader] = pair();
  a.leave();
  b.leave();
  expect(leader.table.inUse()).toEqual([]);
  expect(leader.table.generationOf("g")).toBe(2);
  leader.ask({
    kind: "join",
    group: "g",
    member: "m",
    instance: null,
    topics: ["a"],
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 0,
  });
  leader.pass(100);
  expect(leader.table.inUse()[0]?.generation).toMatchObject({ number: 3, protocol: null });
});

test("the first member waits for others, also after an empty generation was refused", () => {
  const leader = new Leader();
  leader.isCommitting = false;
  // An id that was given out keeps the group in memory.
  new Client(leader, "a").join({ isIdRequired: true });
  leader.cancel(new Client(leader, "b").join().asked, "g");
  leader.pass(500);
  expect(leader.changes.splice(0)).toMatchObject([{ generation: { number: 1, members: [] } }]);
  leader.step({ kind: "not-begun", group: "g", generation: 1 });
  leader.isCommitting = true;
  leader.pass(400);
  const c = new Client(leader, "c").join();
  leader.pass(499);
  expect(c.answer).toBeUndefined();
  leader.pass(1);
  expect(c.said).toBe("joined");
});

test("a member waits for its assignment beyond its session, and gets it again from the next leader", () => {
  const leader = new Leader();
  const [a, b] = [
    new Client(leader, "a").join(),
    new Client(leader, "b").join({ sessionTimeoutMs: 1000 }),
  ];
  leader.pass(500);
  expect(saidBy(a, b)).toEqual(["joined", "joined"]);
  b.sync();
  leader.pass(5000);
  expect(a.commit()).toBe("rebalance-in-progress");
  leader.isCommitting = false;
  a.sync({ [b.id]: "all" });
  expect(saidBy(a, b)).toEqual(["waits", "waits"]);
  leader.commit();
  expect(b.answer).toMatchObject({ assignment: bytes("all") });
  leader.changeLeader();
  expect(b.join().answer).toMatchObject({ generation: 1 });
  expect(b.sync().answer).toMatchObject({ assignment: bytes("all") });
  expect(a.beat()).toBe("alive");
});
