// A fleet whose members send Serf's user events and queries. Each event is delivered at most once, only
// matching members reply, each of them once, and each query ends once.

import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import type { Micros } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import type { QueryFilter } from "../../../src/core/gossip/messages.ts";
import type { GossipDelivery, GossipRequestId } from "../../../src/core/gossip/protocol.ts";
import { demand, demandSame } from "../expectations.ts";
import { Fleet, type FleetNode, id, seconds } from "./fleet.ts";

const EXPRESSIONS = ["^web$", "^db$", "b", "^$", "db|^$", "e.", ""];
const UNREADABLE = "(web";

export interface AskedQuery {
  readonly asker: FleetNode;
  readonly life: number;
  readonly meant: ReadonlySet<string>;
  readonly acks: string[];
  readonly answers: string[];
  ends: number;
}

export class Senders {
  readonly fleet: Fleet;
  readonly prng: Prng;
  /** By member and start: the delivered events, and how far its list was read. */
  readonly #reported = new Map<string, Set<string>>();
  readonly #read = new Map<FleetNode, number>();
  readonly #asked = new Map<GossipRequestId, AskedQuery>();
  #events = 0;

  constructor(seed: string, size: number, compresses: (nth: number) => boolean = () => false) {
    this.fleet = new Fleet(seed);
    this.prng = new Prng(seed);
    for (let at = 1; at <= size; at++) {
      const tags = new Map([["role", at % 3 === 0 ? "db" : "web"]]);
      const node = this.fleet.start(`n${at}`, { tags, compress: compresses(at) });
      if (at > 1) this.fleet.join(node, this.fleet.nodes[0] as FleetNode);
    }
  }

  sentTo(node: FleetNode): ReadonlySet<string> {
    return this.#reported.get(`${node.name}/${node.life}`) ?? new Set();
  }

  get asked(): readonly AskedQuery[] {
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

  /** Up to three filters by name and by tag. One in twenty has an expression that no member can read. */
  drawFilters(): QueryFilter[] {
    const { prng, fleet } = this;
    return Array.from({ length: prng.pick([0, 1, 1, 1, 2, 3]) }, () => {
      const nodes = fleet.nodes.filter(() => prng.chance(2, 3)).map(({ name }) => id(name));
      if (prng.chance(1, 3)) return { kind: "nodes", nodes };
      const expression = prng.chance(1, 20) ? UNREADABLE : prng.pick(EXPRESSIONS);
      return { kind: "tag", tag: prng.pick(["role", "role", "rack"]), expression };
    });
  }

  ask(asker: FleetNode, filters: readonly QueryFilter[] = this.drawFilters()): AskedQuery {
    const relayFactor = this.prng.pick([0, 0, 1, 3]);
    const meant = new Set(this.fleet.nodes.filter((node) => isMeant(node, filters)).map(nameOf));
    const none = { acks: [], answers: [], ends: 0 };
    const requestId = this.fleet.ask(asker, (asked) => ({
      kind: "query",
      requestId: asked,
      question: {
        name: "who",
        payload: freeze(new Uint8Array(0)),
        filters,
        timeout: null,
        requestAck: true,
        relayFactor,
      },
    }));
    const asked = { asker, life: asker.life, meant, ...none };
    this.#asked.set(requestId, asked);
    return asked;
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

  #received(node: FleetNode, received: GossipDelivery): void {
    if (received.kind === "user-event") {
      const key = `${node.name}/${node.life}`;
      const reported = this.#reported.get(key) ?? new Set();
      demand(!reported.has(received.name), "an event is delivered once", {
        key,
        received: received.name,
      });
      this.#reported.set(key, reported.add(received.name));
    } else if (received.kind === "query") {
      const { queryId } = received;
      const payload = freeze(encodeUtf8(node.name));
      this.fleet.ask(node, (requestId) => {
        return { kind: "answer-query", requestId, queryId, payload };
      });
    } else this.#replied(received);
  }

  #replied(received: Extract<GossipDelivery, { requestId: unknown }>): void {
    const asked = this.#asked.get(received.requestId);
    demand(asked?.ends === 0, "a reply belongs to a query that is running");
    if (received.kind === "query-ended") {
      asked.ends += 1;
      const { acks, answers } = received.tally;
      demandSame("the tally", [acks, answers], [asked.acks.length, asked.answers.length]);
      return;
    }
    const names = received.kind === "query-ack" ? asked.acks : asked.answers;
    demand(!names.includes(received.from), "a member replies once", {
      receivedFrom: received.from,
    });
    demand(asked.meant.has(received.from), "only members that match reply", {
      receivedFrom: received.from,
    });
    names.push(received.from);
  }
}

export const nameOf = ({ name }: FleetNode): string => name;

/** All filters must match. An expression may match anywhere, and a missing tag is empty. */
function isMeant({ name, options }: FleetNode, filters: readonly QueryFilter[]): boolean {
  return filters.every((filter) => {
    if (filter.kind === "nodes") return filter.nodes.includes(id(name));
    const { tag, expression } = filter;
    return expression !== UNREADABLE && new RegExp(expression).test(options.tags.get(tag) ?? "");
  });
}
