// The network of gossip members in virtual time, as src/core/ports/gossip.ts describes it: datagrams
// that are delayed, lost and duplicated, ordered streams, and partitions.

import { type Address, describeAddress } from "../../src/core/base/address.ts";
import { assert } from "../../src/core/base/assert.ts";
import { type FrozenBytes, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { StreamId } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { GossipInbox, GossipNetwork } from "../../src/core/ports/gossip.ts";
import { drawExponential } from "./exponential.ts";
import type { Timeline } from "./timeline.ts";

export interface GossipNetworkProfile {
  /** In microseconds, each way. */
  readonly delayMinMicros: number;
  readonly delayMeanMicros: number;
  readonly dropPerMille: number;
  readonly duplicatePerMille: number;
  /** Dials that fail although the network works. */
  readonly dialFailPerMille: number;
}

/** Called for every datagram as it leaves, before the network decides its fate. */
export type PacketWitness = (from: Address, to: Address, bytes: FrozenBytes) => void;

/** A dial through a partition fails after this time. */
const CONNECT_TIMEOUT_MICROS = 10_000_000;
/** In a partition, the bytes of a stream are sent again at this interval, up to the limit below. */
const RESEND_MICROS = 500_000;
const RESENDS_MAX = 40;
/** A write is split into pieces of this size or more. */
const PIECE_BYTES_MIN = 500;
const PIECE_BYTES_MAX = 20_000;
/** A paused process loses packets beyond this size of its socket buffer. */
const SOCKET_BYTES_MAX = 212_992;
const EPHEMERAL_PORT_MIN = 32_768;

export interface SimEndpointOptions {
  readonly acceptedMax: number;
}

export class SimGossipNetwork {
  readonly timeline: Timeline;
  profile: GossipNetworkProfile;
  readonly witness: PacketWitness;
  readonly prng: Prng;
  /** Asks whether the path is cut for another reason. */
  isCutElsewhere: (from: Address, to: Address) => boolean = () => false;
  readonly #endpoints = new Map<string, SimGossipEndpoint>();
  /** The group of each separated address. All others are in group 0. */
  #sides = new Map<string, number>();
  #nextPort = EPHEMERAL_PORT_MIN;

  constructor(
    timeline: Timeline,
    profile: GossipNetworkProfile,
    prng: Prng,
    witness: PacketWitness = () => undefined,
  ) {
    this.timeline = timeline;
    this.profile = profile;
    this.prng = prng;
    this.witness = witness;
  }

  /** Makes a new endpoint. An earlier one at this address must have been unplugged. */
  plug(address: Address, options: SimEndpointOptions = { acceptedMax: 128 }): SimGossipEndpoint {
    const key = describeAddress(address);
    assert(!this.#endpoints.has(key), "an address is plugged in once", key);
    const endpoint = new SimGossipEndpoint(this, address, options.acceptedMax);
    this.#endpoints.set(key, endpoint);
    return endpoint;
  }

  /** The process is killed. Other members only notice that it is silent. */
  unplug(endpoint: SimGossipEndpoint): void {
    const key = describeAddress(endpoint.address);
    if (this.#endpoints.get(key) === endpoint) this.#endpoints.delete(key);
    endpoint.halt();
  }

  /** Separates these groups from each other. Addresses in no group form one more. */
  partition(groups: readonly (readonly Address[])[]): void {
    this.#sides = new Map();
    for (const [at, group] of groups.entries()) {
      for (const address of group) this.#sides.set(describeAddress(address), at + 1);
    }
  }

  heal(): void {
    this.#sides = new Map();
  }

  isCut(from: Address, to: Address): boolean {
    if (this.isCutElsewhere(from, to)) return true;
    if (this.#sides.size === 0) return false;
    const sideOf = (address: Address) => this.#sides.get(describeAddress(address)) ?? 0;
    return sideOf(from) !== sideOf(to);
  }

  /** From now on packets are only delayed. */
  calm(): void {
    this.profile = { ...this.profile, dropPerMille: 0, duplicatePerMille: 0, dialFailPerMille: 0 };
  }

  at(address: Address): SimGossipEndpoint | null {
    return this.#endpoints.get(describeAddress(address)) ?? null;
  }

  drawDelay(): number {
    const { delayMinMicros, delayMeanMicros } = this.profile;
    return delayMinMicros + drawExponential(this.prng, delayMeanMicros);
  }

  draws(perMille: number): boolean {
    return perMille > 0 && this.prng.chance(perMille, 1000);
  }

  nextPort(): number {
    this.#nextPort = this.#nextPort === 65_535 ? EPHEMERAL_PORT_MIN : this.#nextPort + 1;
    return this.#nextPort;
  }
}

/** One end of a connection. */
class StreamEnd {
  readonly owner: SimGossipEndpoint;
  /** Null until the connection is accepted. */
  id: StreamId | null;
  /** Null until the connection has reached the other side. */
  other: StreamEnd | null = null;
  isOpen = false;
  /** The owner closed it, or knows that it has ended. */
  isDone = false;
  /** What is on its way to the other end, in order, with the earliest time of arrival. */
  readonly underway: { readonly at: number; readonly arrive: (other: StreamEnd) => void }[] = [];
  resends = 0;

  constructor(owner: SimGossipEndpoint, id: StreamId | null) {
    this.owner = owner;
    this.id = id;
  }
}

export class SimGossipEndpoint implements GossipNetwork {
  readonly address: Address;
  readonly #network: SimGossipNetwork;
  readonly #acceptedMax: number;
  readonly #streams = new Map<StreamId, StreamEnd>();
  readonly #accepted = new Set<StreamEnd>();
  #inbox: GossipInbox | null = null;
  #isHalted = false;
  /** What arrived while the process was paused; null while it runs. */
  #waiting: (() => void)[] | null = null;
  #waitingBytes = 0;

  constructor(network: SimGossipNetwork, address: Address, acceptedMax: number) {
    this.#network = network;
    this.address = address;
    this.#acceptedMax = acceptedMax;
  }

  attach(inbox: GossipInbox): void {
    assert(this.#inbox === null, "gossip's network has one inbox");
    this.#inbox = inbox;
  }

  sendPacket(to: Address, bytes: FrozenBytes): void {
    if (this.#isHalted) return;
    const network = this.#network;
    network.witness(this.address, to, bytes);
    const { dropPerMille, duplicatePerMille } = network.profile;
    const isLost = network.draws(dropPerMille);
    const copies = network.draws(duplicatePerMille) ? 2 : 1;
    for (let copy = 0; copy < copies && !isLost; copy++) {
      network.timeline.after(network.drawDelay(), () => {
        if (!network.isCut(this.address, to)) network.at(to)?.packetArrived(this.address, bytes);
      });
    }
  }

  dial(streamId: StreamId, to: Address): void {
    assert(!this.#streams.has(streamId), "a stream id is used once", streamId);
    if (this.#isHalted) return;
    const end = new StreamEnd(this, streamId);
    this.#streams.set(streamId, end);
    const network = this.#network;
    network.timeline.after(network.drawDelay(), () => {
      const target = network.at(to);
      if (network.isCut(this.address, to)) {
        network.timeline.after(CONNECT_TIMEOUT_MICROS, () => this.end(end, "nobody answered"));
      } else if (target === null || network.draws(network.profile.dialFailPerMille)) {
        network.timeline.after(network.drawDelay(), () => this.end(end, "connection refused"));
      } else {
        target.dialArrived(end, to);
      }
    });
  }

  write(streamId: StreamId, bytes: FrozenBytes): void {
    const end = this.#streams.get(streamId);
    if (end === undefined || !end.isOpen) return;
    const { prng } = this.#network;
    for (let at = 0; at < bytes.length;) {
      const next = at + prng.between(PIECE_BYTES_MIN, PIECE_BYTES_MAX);
      const piece = freeze(bytes.subarray(at, next));
      this.#toOther(end, (other) => other.owner.pieceArrived(other, piece));
      at = next;
    }
  }

  closeStream(streamId: StreamId): void {
    const end = this.#streams.get(streamId);
    if (end === undefined) return;
    this.#forget(end);
    this.#toOther(end, (other) => other.owner.end(other, "the peer has closed the stream"));
  }

  /** The process is gone: it sends and receives nothing more. */
  halt(): void {
    this.#isHalted = true;
    this.#streams.clear();
    this.#accepted.clear();
    this.#waiting = null;
  }

  /** The process stops. What arrives waits, as far as the socket buffer holds it. */
  pause(): void {
    this.#waiting ??= [];
  }

  /** The process resumes and first reads what has waited. */
  resume(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = null;
    this.#waitingBytes = 0;
    for (const deliver of waiting) deliver();
  }

  packetArrived(from: Address, bytes: FrozenBytes): void {
    if (this.#waiting !== null) {
      if (this.#waitingBytes + bytes.length > SOCKET_BYTES_MAX) return;
      this.#waitingBytes += bytes.length;
    }
    this.#deliver((inbox) => inbox.packet(from, bytes));
  }

  dialArrived(dialer: StreamEnd, to: Address): void {
    const network = this.#network;
    const end = new StreamEnd(this, null);
    end.other = dialer;
    dialer.other = end;
    const peer = { ip: dialer.owner.address.ip, port: network.nextPort() };
    const isFull = this.#accepted.size >= this.#acceptedMax;
    if (isFull) {
      end.isDone = true;
      this.#deliver((inbox) => inbox.overflowed(peer, "too-many-streams"));
    } else {
      this.#accepted.add(end);
      this.#deliver((inbox) => this.#accept(end, inbox, peer));
    }
    this.#toOther(end, (other) => {
      if (isFull) other.owner.end(other, "connection reset");
      else other.owner.connected(other, to);
    });
  }

  connected(end: StreamEnd, to: Address): void {
    // Closed while it was connecting. The other side learns of it.
    if (end.isDone) return;
    end.isOpen = true;
    this.#deliver((inbox) => {
      if (!end.isDone && end.id !== null) inbox.streamOpened(end.id, to, true);
    });
  }

  pieceArrived(end: StreamEnd, bytes: FrozenBytes): void {
    this.#deliver((inbox) => {
      if (end.isDone || end.id === null || inbox.streamBytes(end.id, bytes)) return;
      this.#forget(end);
      this.#toOther(end, (other) => other.owner.end(other, "connection reset"));
    });
  }

  /** Tells the owner that the stream has ended, unless it closed the stream itself. */
  end(end: StreamEnd, why: string): void {
    this.#deliver((inbox) => {
      this.#accepted.delete(end);
      if (end.isDone || end.id === null) return;
      end.isDone = true;
      inbox.streamClosed(end.id, why);
      // What the owner writes in the turn in which it learns this is still sent.
      const { id } = end;
      this.#network.timeline.after(RESEND_MICROS, () => this.#streams.delete(id));
    });
  }

  #accept(end: StreamEnd, inbox: GossipInbox, peer: Address): void {
    end.id = inbox.nextStreamId();
    end.isOpen = true;
    this.#streams.set(end.id, end);
    inbox.streamOpened(end.id, peer, false);
  }

  #forget(end: StreamEnd): void {
    end.isDone = true;
    this.#accepted.delete(end);
    if (end.id !== null) this.#streams.delete(end.id);
  }

  /** Lets something arrive at the other end after everything that was sent before. */
  #toOther(end: StreamEnd, arrive: (other: StreamEnd) => void): void {
    const at = this.#network.timeline.now + this.#network.drawDelay();
    end.underway.push({ at, arrive });
    if (end.underway.length === 1) this.#carryAt(end, at);
  }

  #carryAt(end: StreamEnd, at: number): void {
    const { timeline } = this.#network;
    timeline.at(Math.max(at, timeline.now), () => this.#carry(end));
  }

  /** While the path is cut, it is sent again and again until this end gives up. */
  #carry(end: StreamEnd): void {
    const { other, underway } = end;
    if (this.#isHalted || other === null) return;
    if (!this.#network.isCut(this.address, other.owner.address)) {
      end.resends = 0;
      underway.shift()?.arrive(other);
      const next = underway[0];
      if (next !== undefined) this.#carryAt(end, next.at);
    } else if (end.resends < RESENDS_MAX) {
      end.resends++;
      this.#carryAt(end, this.#network.timeline.now + RESEND_MICROS);
    } else {
      underway.length = 0;
      this.end(end, "the other end fell silent");
    }
  }

  #deliver(tell: (inbox: GossipInbox) => void): void {
    if (this.#isHalted) return;
    assert(this.#inbox !== null, "attach an inbox before packets arrive");
    const inbox = this.#inbox;
    if (this.#waiting === null) tell(inbox);
    else this.#waiting.push(() => tell(inbox));
  }
}
