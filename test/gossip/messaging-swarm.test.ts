// User events and queries while members are killed, partitioned and paused at random and packets
// are lost. Each event is delivered at most once, only matching members ack, once for each name,
// and each query ends once. After the faults, every member receives every event.
import { describe, expect, test } from "vitest";
import { freeze } from "../../src/base/encoding/bytes.ts";
import { encodeUtf8 } from "../../src/base/encoding/utf8.ts";
import type { Micros } from "../../src/base/ids.ts";
import { Prng } from "../../src/base/prng.ts";
import { retransmitLimit } from "../../src/gossip/formulas.ts";
import { LAN_PROFILE } from "../../src/gossip/profiles.ts";
import type { Delivery, GossipRequestId } from "../../src/gossip/protocol.ts";
import { Fleet, type FleetNode, seconds } from "./fleet.ts";

const SEEDS = Number(process.env["CAIRN_GOSSIP_SEEDS"] ?? 8);
/**
 * Rumors reach most members within a second or two. The others get the event by push/pull; each
 * member starts one in this time.
 */
const PUSH_PULLS = 3;
const DISSEMINATION = (PUSH_PULLS * LAN_PROFILE.pushPullInterval) as Micros;

interface Asked {
  readonly asker: FleetNode;
  readonly life: number;
  readonly meant: ReadonlySet<string>;
  readonly acks: string[];
  readonly answers: string[];
  ends: number;
}

/** A cluster that sends events and queries and checks the deliveries. */
class Senders {
  readonly fleet: Fleet;
  readonly prng: Prng;
  /** By member and start: the delivered events, and how far its list was read. */
  readonly #reported = new Map<string, Set<string>>();
  readonly #read = new Map<FleetNode, number>();
  readonly #asked = new Map<GossipRequestId, Asked>();
  #events = 0;

  constructor(seed: string, size: number) {
    this.fleet = new Fleet(seed);
    this.prng = new Prng(seed);
    for (let at = 1; at <= size; at++) {
      const tags = new Map([["role", at % 3 === 0 ? "db" : "web"]]);
      const node = this.fleet.start(`n${at}`, { tags });
      if (at > 1) this.fleet.join(node, this.fleet.nodes[0] as FleetNode);
    }
  }

  sentTo(node: FleetNode): ReadonlySet<string> {
    return this.#reported.get(`${node.name}/${node.life}`) ?? new Set();
  }

  get asked(): readonly Asked[] {
    return [...this.#asked.values()];
  }

  fire(node: FleetNode): string {
    this.#events += 1;
    const name = `e${this.#events}`;
    const payload = freeze(encodeUtf8(node.name));
    this.fleet.ask(node, (requestId) => {
      return { kind: "user-event", requestId, name, payload, coalesce: false };
    });
    return name;
  }

  ask(asker: FleetNode): void {
    const role = this.prng.pick(["^web$", "^db$", "b"]);
    const relayFactor = this.prng.pick([0, 0, 1, 3]);
    const meant = new Set(this.fleet.nodes.filter((node) => isMeant(node, role)).map(nameOf));
    const none = { acks: [], answers: [], ends: 0 };
    const filters = [{ kind: "tag", tag: "role", expression: role } as const];
    const requestId = this.fleet.ask(asker, (asked) => ({
      kind: "query",
      requestId: asked,
      question: {
        ...{ name: "who", payload: freeze(new Uint8Array(0)), filters },
        ...{ timeout: null, requestAck: true, relayFactor },
      },
    }));
    this.#asked.set(requestId, { asker, life: asker.life, meant, ...none });
  }

  /** Lets time pass, answers queries and checks everything. */
  run(span: Micros): void {
    const end = this.fleet.now + span;
    while (this.fleet.now < end) {
      this.fleet.run(Math.min(seconds(0.25), end - this.fleet.now) as Micros);
      for (const node of this.fleet.nodes) this.#look(node);
    }
  }

  #look(node: FleetNode): void {
    const from = this.#read.get(node) ?? 0;
    this.#read.set(node, node.deliveries.length);
    for (const received of node.deliveries.slice(from)) this.#received(node, received);
  }

  #received(node: FleetNode, received: Delivery): void {
    if (received.kind === "user-event") {
      const key = `${node.name}/${node.life}`;
      const reported = this.#reported.get(key) ?? new Set();
      expect(reported.has(received.name), `${key} receives ${received.name} twice`).toBe(false);
      this.#reported.set(key, reported.add(received.name));
    } else if (received.kind === "query") {
      const { queryId } = received;
      const payload = freeze(encodeUtf8(node.name));
      this.fleet.ask(node, (requestId) => {
        return { kind: "answer-query", requestId, queryId, payload };
      });
    } else this.#replied(received);
  }

  #replied(received: Extract<Delivery, { requestId: unknown }>): void {
    const asked = this.#asked.get(received.requestId);
    if (asked === undefined) throw new Error("a reply to nothing that was asked");
    expect(asked.ends, "nothing comes of a query that has ended").toBe(0);
    if (received.kind === "query-ended") {
      asked.ends += 1;
      const { acks, answers } = received.tally;
      expect([acks, answers]).toEqual([asked.acks.length, asked.answers.length]);
      return;
    }
    const names = received.kind === "query-ack" ? asked.acks : asked.answers;
    expect(names, "one of each a name").not.toContain(received.from);
    expect([...asked.meant], "only whom it is for").toContain(received.from);
    names.push(received.from);
  }
}

const nameOf = ({ name }: FleetNode) => name;
const isMeant = ({ options }: FleetNode, role: string) =>
  new RegExp(role).test(options.tags.get("role") ?? "");

type Mishap = (senders: Senders, node: FleetNode) => void;

const MISHAPS: readonly Mishap[] = [
  ({ fleet }, node) => fleet.kill(node),
  ({ fleet, prng }, node) => {
    fleet.restart(node);
    fleet.join(node, ...prng.shuffled(fleet.up.filter((other) => other !== node)).slice(0, 3));
  },
  ({ fleet, prng }, node) => fleet.pause(node, prng.between(0, seconds(5)) as Micros),
  ({ fleet, prng }) => {
    const side = new Set(fleet.nodes.filter(() => prng.chance(1, 2)).map(nameOf));
    fleet.isOpen = (from, to) => side.has(from) === side.has(to);
  },
  ({ fleet }) => {
    fleet.isOpen = () => true;
  },
  ({ fleet, prng }) => {
    fleet.lossPercent = prng.below(40);
  },
];
const DOINGS: readonly Mishap[] = [
  (senders, node) => void (node.isUp && senders.fire(node)),
  (senders, node) => {
    if (node.isUp && senders.fleet.now >= node.pausedUntil) senders.ask(node);
  },
];

/** A cluster after random faults, with all members running and connected. */
function troubled(seed: string): Senders {
  const prng = new Prng(`${seed}/plan`);
  const senders = new Senders(seed, prng.between(4, 9));
  const { fleet } = senders;
  senders.run(seconds(8));
  for (let count = 0; count < 40; count++) {
    const choices = prng.chance(1, 3) ? MISHAPS : DOINGS;
    prng.pick(choices)(senders, prng.pick(fleet.nodes));
    senders.run(prng.between(0, seconds(3)) as Micros);
  }
  fleet.isOpen = () => true;
  fleet.lossPercent = 0;
  for (const node of fleet.nodes.filter(({ isUp }) => !isUp)) fleet.restart(node);
  return senders;
}

/** A member that knows no other one joins again, as with a configured list. */
function settle(senders: Senders): void {
  const { fleet } = senders;
  const began = fleet.now;
  while (fleet.now - began < seconds(400) && !fleet.isWhole()) {
    const [first, second] = fleet.nodes as [FleetNode, FleetNode];
    for (const node of fleet.up) fleet.join(node, node === first ? second : first);
    senders.run(seconds(10));
  }
  // No join is running any more, because a joining member receives no earlier events.
  senders.run(seconds(15));
  expect(fleet.isWhole()).toBe(true);
}

describe("after random faults", () => {
  for (let at = 1; at <= SEEDS; at++) {
    test(`of seed ${at} each event comes to everybody once, and queries to whom they are for`, () => {
      const senders = troubled(`talk/${at}`);
      settle(senders);
      const { fleet, prng } = senders;
      const events = Array.from({ length: 6 }, () => senders.fire(prng.pick(fleet.nodes)));
      const before = senders.asked.length;
      for (let count = 0; count < 4; count++) senders.ask(prng.pick(fleet.nodes));
      senders.run(seconds(4));
      const soon = fleet.nodes.map((node) => events.filter((one) => senders.sentTo(node).has(one)));
      // Rumors alone miss only a few.
      expect(soon.flat().length).toBeGreaterThan(0.8 * events.length * fleet.nodes.length);
      const asked = senders.asked.slice(before);
      const meant = asked.reduce((sum, one) => sum + one.meant.size, 0);
      const acked = asked.reduce((sum, one) => sum + one.acks.length, 0);
      expect(acked).toBeGreaterThan(0.8 * meant);
      senders.run(DISSEMINATION);
      for (const node of fleet.nodes) {
        expect(events.filter((one) => !senders.sentTo(node).has(one))).toEqual([]);
      }
      const lost = senders.asked.filter(
        ({ asker, life, ends }) => asker.life === life && ends !== 1,
      );
      expect(lost).toEqual([]);
    });
  }
});

test("the cost of an event for each member does not grow with the cluster", () => {
  const perEvent = [8, 32, 64].map((size) => {
    const senders = new Senders(`cost/${size}`, size);
    senders.run(seconds(20));
    expect(senders.fleet.isWhole()).toBe(true);
    const { fleet } = senders;
    const sent = () => fleet.nodes.reduce((sum, node) => sum + node.packetsSent, 0) / size;
    const packetsIn = (run: () => void) => {
      const before = sent();
      run();
      return sent() - before;
    };
    const atRest = packetsIn(() => senders.run(seconds(20)));
    const sending = packetsIn(() => {
      for (let count = 0; count < 10; count++) {
        senders.fire(senders.prng.pick(fleet.nodes));
        senders.run(seconds(2));
      }
    });
    return { size, packets: (sending - atRest) / 10 };
  });
  for (const { size, packets } of perEvent) {
    const limit = retransmitLimit(LAN_PROFILE.retransmitMult, size);
    expect(packets, `${size} members`).toBeLessThanOrEqual(limit);
    expect(packets, `${size} members`).toBeGreaterThan(limit / 3);
  }
});
