// A cluster of gossip machines in virtual time, without sockets. Tests partition, slow down or kill
// members and lose packets; latencies are random with a fixed seed. After every turn it checks that
// only a member itself has raised its incarnation.

import { type Address, describeAddress } from "../../../src/core/base/address.ts";
import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import {
  type Instant,
  type Micros,
  millis,
  NEVER,
  type NodeId,
  type StreamId,
} from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { readPacket } from "../../../src/core/gossip/codec/packet-codec.ts";
import { StreamReader } from "../../../src/core/gossip/codec/stream-codec.ts";
import { Gossip } from "../../../src/core/gossip/gossip.ts";
import type { Incarnation, NodeRecord, PacketMessage } from "../../../src/core/gossip/messages.ts";
import { LAN_PROFILE } from "../../../src/core/gossip/profiles.ts";
import type {
  GossipAnswer,
  GossipDelivery,
  GossipInput,
  GossipOptions,
  GossipOutput,
  GossipRequestId,
  MemberEvent,
  MemberStatus,
} from "../../../src/core/gossip/protocol.ts";
import { describeEvent, describeOutput } from "./describe.ts";

export const id = (name: string): NodeId => name as NodeId;
export const seconds = (count: number): Micros => millis(count * 1000);

export function addressOf(host: number, port = 7946): Address {
  return { ip: freeze(Uint8Array.of(10, 0, host >> 8, host & 0xff)), port };
}

export function optionsOf(
  name: string,
  host: number,
  more: Partial<GossipOptions> = {},
): GossipOptions {
  return {
    self: id(name),
    address: addressOf(host),
    tags: new Map<string, string>(),
    incarnation: 1 as Incarnation,
    profile: LAN_PROFILE,
    compress: false,
    coordinates: true,
    membersMax: 1024,
    rumorsMax: 1024,
    streamsMax: 128,
    prng: new Prng(`gossip/${name}`),
    ...more,
  };
}

/** A prime, so that each member has its turn. */
const TURNS_A_COUNT = 31;

interface Due {
  readonly at: Instant;
  readonly order: number;
  readonly node: string;
  /** The start of the node that the event belongs to. */
  readonly life: number;
  readonly event: GossipInput;
}

/** One end of a stream. */
interface End {
  /** The key of the member that holds it. */
  readonly node: string;
  readonly life: number;
  readonly id: StreamId;
}

export interface Turn {
  readonly at: Instant;
  readonly event: GossipInput;
  readonly output: GossipOutput | null;
}

export class FleetNode {
  readonly name: string;
  /** The member's address, which distinguishes members with one name. */
  readonly key: string;
  readonly options: GossipOptions;
  gossip: Gossip;
  life = 1;
  isUp = true;
  /** Receives no event before then. */
  pausedUntil = 0 as Instant;
  /** The machine's deadline after its last step. */
  deadline: Instant;
  readonly waiting: GossipInput[] = [];
  /** Delays everything that it receives, like an overloaded member. */
  lag = 0 as Micros;
  readonly memberEvents: MemberEvent[] = [];
  /** User events, queries, and the results of its own queries. */
  readonly deliveries: GossipDelivery[] = [];
  readonly answers = new Map<GossipRequestId, GossipAnswer>();
  /** Set it to a list to record the machine's events and outputs. */
  turns: Turn[] | null = null;
  packetsSent = 0;
  bytesSent = 0;
  /** The next even number for an accepted stream. */
  nextAccepted = 2;

  constructor(options: GossipOptions, now: Instant) {
    this.name = options.self;
    this.key = describeAddress(options.address);
    this.options = options;
    this.gossip = new Gossip(options, now);
    this.deadline = this.gossip.deadline;
  }

  /** Null when the member is unknown. */
  statusOf(name: string): MemberStatus | null {
    return this.gossip.status().members.find(({ node }) => node === name)?.status ?? null;
  }

  eventNames(): string[] {
    return this.memberEvents.map(({ kind, member }) => `${kind} ${member.node}`);
  }
}

export class Fleet {
  readonly nodes: FleetNode[] = [];
  now = 0 as Instant;
  /** Lost packets of a hundred. */
  lossPercent = 0;
  /** True when packets and streams from one host reach the other. */
  isOpen: (from: string, to: string) => boolean = () => true;
  latencyMax: Micros = millis(2);
  /** Additional latency between two members. */
  distance: (from: string, to: string) => Micros = () => 0 as Micros;
  /** Set it to a list to record one line for each event and decision. */
  transcript: string[] | null = null;
  readonly #prng: Prng;
  #due: Due[] = [];
  readonly #ends = new Map<string, End>();
  #order = 0;
  #turns = 0;
  #requests = 0;

  constructor(seed: string) {
    this.#prng = new Prng(seed);
  }

  start(name: string, more: Partial<GossipOptions> = {}): FleetNode {
    const options = optionsOf(name, this.nodes.length + 1, {
      prng: this.#prng.fork(`node/${name}`),
      ...more,
    });
    const node = new FleetNode(options, this.now);
    this.nodes.push(node);
    return node;
  }

  /** Starts `count` members; the others join the first one. */
  startAll(count: number, more: Partial<GossipOptions> = {}): FleetNode[] {
    const nodes = Array.from({ length: count }, (_, at) => this.start(`n${at + 1}`, more));
    for (const node of nodes.slice(1)) this.join(node, nodes[0] as FleetNode);
    return nodes;
  }

  node(name: string): FleetNode {
    const found = this.nodes.find((node) => node.name === name);
    if (found === undefined) throw new Error(`no node ${name}`);
    return found;
  }

  get up(): FleetNode[] {
    return this.nodes.filter(({ isUp }) => isUp);
  }

  join(node: FleetNode, ...seeds: readonly FleetNode[]): GossipRequestId {
    const addresses = seeds.map(({ options }) => options.address);
    return this.ask(node, (requestId) => ({ kind: "join", requestId, addresses }));
  }

  ask(node: FleetNode, make: (requestId: GossipRequestId) => GossipInput): GossipRequestId {
    this.#requests += 1;
    const requestId = this.#requests as GossipRequestId;
    this.turn(node, make(requestId));
    return requestId;
  }

  /** Crashes the node; its streams break. */
  kill(node: FleetNode): void {
    node.isUp = false;
    node.waiting.length = 0;
    for (const [key, end] of [...this.#ends]) {
      if (!key.startsWith(`${node.key}/`)) continue;
      this.#ends.delete(key);
      this.#later(end, { kind: "stream-closed", streamId: end.id, why: "reset" });
    }
  }

  /** Starts it again as after a crash, remembering only what `more` contains. */
  restart(node: FleetNode, more: Partial<GossipOptions> = {}): void {
    if (node.isUp) this.kill(node);
    node.isUp = true;
    node.life += 1;
    node.pausedUntil = this.now;
    const prng = this.#prng.fork(`node/${node.name}/${node.life}`);
    node.gossip = new Gossip({ ...node.options, prng, ...more }, this.now);
    node.deadline = node.gossip.deadline;
  }

  pause(node: FleetNode, span: Micros): void {
    node.pausedUntil = (this.now + span) as Instant;
  }

  run(span: Micros): void {
    const end = (this.now + span) as Instant;
    while (this.#runOne(end));
    this.now = end;
  }

  /** Runs until the condition holds; false if it did not within `timeout`. */
  runUntil(isTrue: () => boolean, timeout: Micros): boolean {
    const end = (this.now + timeout) as Instant;
    if (isTrue()) return true;
    while (this.#runOne(end)) if (isTrue()) return true;
    return false;
  }

  turn(node: FleetNode, event: GossipInput): void {
    if (!node.isUp) return;
    if (this.now < node.pausedUntil) {
      if (event.kind !== "deadline") node.waiting.push(event);
      return;
    }
    const reported = this.transcript === null ? "" : `${node.name} < ${describeEvent(event)}`;
    node.gossip.step(this.now, event);
    node.deadline = node.gossip.deadline;
    if (++this.#turns % TURNS_A_COUNT === 0) node.gossip.checkBounds();
    this.#take(node, event, reported);
  }

  /** True when all running members see each other as alive. */
  isWhole(): boolean {
    const { up } = this;
    return up.every((node) => {
      const status = new Map(node.gossip.status().members.map((each) => [each.node, each.status]));
      return up.every(({ name }) => status.get(id(name)) === "alive");
    });
  }

  /** True when all other running members show this status for `name`. */
  allSay(name: string, status: MemberStatus | null): boolean {
    const others = this.up.filter((node) => node.name !== name);
    return others.every((node) => node.statusOf(name) === status);
  }

  #take(node: FleetNode, event: GossipInput, reported: string): void {
    const output = node.gossip.takeOutput();
    node.turns?.push({ at: this.now, event, output });
    if (this.transcript !== null && (output !== null || !reported.endsWith("deadline"))) {
      this.transcript.push(reported);
      for (const line of output === null ? [] : describeOutput(output)) {
        this.transcript.push(`${node.name}   > ${line}`);
      }
    }
    if (output !== null) this.#perform(node, output);
  }

  #perform(node: FleetNode, output: GossipOutput): void {
    for (const { to, bytes } of output.packets) this.#send(node, to, bytes);
    for (const { streamId, to } of output.dials) this.#dial(node, streamId, to);
    for (const { streamId, bytes } of output.streamWrites) {
      const reading = new StreamReader().take(bytes);
      if (reading.kind === "message" && reading.message.kind === "push-pull") {
        for (const record of reading.message.nodes) this.#checkIncarnation(record);
      }
      const end = this.#ends.get(`${node.key}/${streamId}`);
      if (end === undefined) continue;
      // Split in two, because streams may deliver bytes in pieces.
      const cut = this.#prng.below(bytes.length + 1);
      for (const piece of [bytes.subarray(0, cut), bytes.subarray(cut)]) {
        const event = { kind: "stream-bytes", streamId: end.id, bytes: freeze(piece) } as const;
        if (piece.length > 0) this.#laterInOrder(end, event);
      }
    }
    for (const { streamId, why } of output.streamCloses) {
      const key = `${node.key}/${streamId}`;
      const end = this.#ends.get(key);
      if (end === undefined) continue;
      this.#ends.delete(key);
      this.#ends.delete(`${end.node}/${end.id}`);
      this.#laterInOrder(end, { kind: "stream-closed", streamId: end.id, why });
    }
    node.memberEvents.push(...output.memberEvents);
    node.deliveries.push(...output.deliveries);
    for (const answer of output.answers) {
      if (node.answers.has(answer.requestId)) throw new Error("one answer for each request");
      node.answers.set(answer.requestId, answer);
    }
  }

  #send(node: FleetNode, to: Address, bytes: FrozenBytes): void {
    node.packetsSent += 1;
    node.bytesSent += bytes.length;
    const { parts, drops } = readPacket(bytes);
    if (drops.length > 0) throw new Error(`${node.name} sends what is ${drops.join()}`);
    for (const { message } of parts) if (isClaim(message)) this.#checkIncarnation(message);
    const target = this.#at(to);
    if (target === null || !this.isOpen(node.name, target.name)) return;
    if (this.#prng.below(100) < this.lossPercent) return;
    const from = node.options.address;
    const way = this.distance(node.name, target.name);
    this.#later(target, { kind: "packet", from, bytes }, way);
  }

  #dial(node: FleetNode, streamId: StreamId, to: Address): void {
    const mine: End = { node: node.key, life: node.life, id: streamId };
    const target = this.#at(to);
    if (target === null || !this.isOpen(node.name, target.name)) {
      this.#later(mine, { kind: "stream-closed", streamId, why: "connection refused" });
      return;
    }
    const theirs: End = {
      node: target.key,
      life: target.life,
      id: target.nextAccepted as StreamId,
    };
    target.nextAccepted += 2;
    this.#ends.set(`${node.key}/${streamId}`, theirs);
    this.#ends.set(`${target.key}/${theirs.id}`, mine);
    const peer = node.options.address;
    const opened = { kind: "stream-opened", streamId: theirs.id, peer, dialed: false } as const;
    this.#laterInOrder(theirs, opened);
    this.#laterInOrder(mine, { kind: "stream-opened", streamId, peer: to, dialed: true });
  }

  #at(address: Address): FleetNode | null {
    const wanted = describeAddress(address);
    return this.nodes.find(({ isUp, key }) => isUp && key === wanted) ?? null;
  }

  #later(to: FleetNode | End, event: GossipInput, more = 0): void {
    const latency = this.#prng.between(100, this.latencyMax) + more;
    this.#put(to, event, latency as Micros);
  }

  /** Keeps the events of a stream in order. */
  #laterInOrder(to: End, event: GossipInput): void {
    this.#put(to, event, this.latencyMax);
  }

  #put(to: FleetNode | End, event: GossipInput, latency: Micros): void {
    const key = to instanceof FleetNode ? to.key : to.node;
    const lag = this.nodes.find((node) => node.key === key)?.lag ?? 0;
    this.#order += 1;
    const due: Due = {
      at: (this.now + latency + lag) as Instant,
      order: this.#order,
      node: key,
      life: to.life,
      event,
    };
    let at = this.#due.length;
    while (at > 0 && isAfter(this.#due[at - 1] as Due, due)) at -= 1;
    this.#due.splice(at, 0, due);
  }

  /** Runs the next event if it is due by `end`. */
  #runOne(end: Instant): boolean {
    const next = this.#due[0];
    let at = next?.at ?? NEVER;
    let woken: FleetNode | null = null;
    for (const node of this.nodes) {
      if (!node.isUp) continue;
      const { deadline } = node;
      const isBusy = node.waiting.length > 0;
      const wakesAt = Math.max(isBusy ? this.now : deadline, node.pausedUntil, this.now);
      if (wakesAt >= at || (deadline === NEVER && !isBusy)) continue;
      at = wakesAt as Instant;
      woken = node;
    }
    if (at > end) return false;
    this.now = at;
    if (woken !== null) this.#wake(woken);
    else if (next !== undefined) {
      this.#due.shift();
      const node = this.nodes.find(({ key }) => key === next.node);
      if (node !== undefined && node.life === next.life) this.turn(node, next.event);
    }
    return true;
  }

  /**
   * Events first, then the deadline: a member that was paused first receives what has arrived
   * meanwhile.
   */
  #wake(node: FleetNode): void {
    for (const event of node.waiting.splice(0)) this.turn(node, event);
    if (this.now >= node.deadline) this.turn(node, { kind: "deadline" });
  }

  /** No message may contain an incarnation that its member has not started. */
  #checkIncarnation({ node, incarnation }: Claimed): void {
    for (const { name, gossip } of this.nodes) {
      this.#highest.set(name, Math.max(this.#highest.get(name) ?? 0, gossip.incarnation));
    }
    const highest = this.#highest.get(node);
    if (highest === undefined || incarnation <= highest) return;
    throw new Error(`somebody raised the incarnation of ${node}`);
  }

  readonly #highest = new Map<string, number>();
}

type Claimed = Pick<NodeRecord, "node" | "incarnation">;

function isClaim(message: PacketMessage): message is Extract<PacketMessage, Claimed> {
  return message.kind === "alive" || message.kind === "suspect" || message.kind === "dead";
}

function isAfter(a: Due, b: Due): boolean {
  return a.at > b.at || (a.at === b.at && a.order > b.order);
}
