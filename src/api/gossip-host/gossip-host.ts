// Runs one gossip machine: queues its events, wakes it at its deadlines, and performs its output on
// the ports. Production and simulation use the same host.

import { type Address, describeAddress, describeIp } from "../../core/base/address.ts";
import type { FrozenBytes } from "../../core/base/encoding/bytes.ts";
import {
  after,
  earlier,
  type Instant,
  type Micros,
  NEVER,
  type NodeId,
  type StreamId,
} from "../../core/base/ids.ts";
import type { Prng } from "../../core/base/prng.ts";
import type { Coordinate } from "../../core/gossip/codec/coordinate.ts";
import { DropLog } from "../../core/gossip/drops.ts";
import { Gossip } from "../../core/gossip/gossip.ts";
import type { Incarnation } from "../../core/gossip/messages.ts";
import type {
  DropReason,
  GossipAnswer,
  GossipDelivery,
  GossipInput,
  GossipOptions,
  GossipOutput,
  GossipStatus,
  MemberEvent,
} from "../../core/gossip/protocol.ts";
import type { Clock, ClockInbox } from "../../core/ports/clock.ts";
import type { GossipInbox, GossipNetwork } from "../../core/ports/gossip.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { type GossipEncryption, GossipEncryptor } from "./gossip-encryption.ts";

export interface GossipPorts {
  readonly clock: Clock;
  readonly network: GossipNetwork;
  readonly telemetry: Telemetry;
  readonly prng: Prng;
  /** Absent: sends plain text and drops encrypted messages. */
  readonly encryption?: GossipEncryption;
}

/** Receives the machine's results, after the rest of the output was performed. */
export interface GossipListener {
  memberChanged(event: MemberEvent): void;
  answered(answer: GossipAnswer): void;
  /** User events and queries, after the answer to the request that they belong to. */
  delivered?(delivery: GossipDelivery): void;
  /** A member has changed, or this member raised its incarnation or left. */
  changed?(): void;
}

export type GossipRequest = Extract<GossipInput, { requestId: unknown }>;

/** Events handled in one turn, before the machine's deadline is checked. */
const TURN_EVENTS_MAX = 256;
/** Packets that wait for a turn; further ones are dropped. */
export const PACKETS_WAITING_MAX = 1024;
/** Stream bytes that wait for a turn; a stream that exceeds this is closed. */
export const STREAM_BYTES_WAITING_MAX = 16 << 20;
/** Requests that wait for a turn; further ones are refused. */
const REQUESTS_WAITING_MAX = 256;

interface Task {
  readonly at: Instant;
  readonly run: () => void;
}

export class GossipHost implements ClockInbox, GossipInbox {
  readonly #ports: GossipPorts;
  readonly #listener: GossipListener;
  readonly #gossip: Gossip;
  readonly #encryptor: GossipEncryptor;
  readonly #drops = new DropLog();
  /** The peers of the open streams. */
  readonly #peers = new Map<StreamId, Address>();
  #mailbox: GossipInput[] = [];
  #packetsWaiting = 0;
  #streamBytesWaiting = 0;
  #requestsWaiting = 0;
  #tasks: Task[] = [];
  /** Accepted streams have even numbers; the machine gives odd ones to those it dials. */
  #nextAccepted = 2;
  #isHalted = false;
  #incarnation: Incarnation;

  /** Starts at once. */
  constructor(options: Omit<GossipOptions, "prng">, ports: GossipPorts, listener: GossipListener) {
    this.#ports = ports;
    this.#listener = listener;
    this.#gossip = new Gossip({ ...options, prng: ports.prng }, ports.clock.now());
    this.#incarnation = this.#gossip.incarnation;
    this.#encryptor = new GossipEncryptor(ports.encryption ?? null);
    ports.clock.attach(this);
    ports.network.attach(this);
    ports.clock.wakeSoon();
  }

  /** False when too many requests wait; then no answer follows. */
  offer(request: GossipRequest): boolean {
    if (this.#isHalted || this.#requestsWaiting >= REQUESTS_WAITING_MAX) return false;
    this.#requestsWaiting++;
    this.#receive(request);
    return true;
  }

  /** Calls `run` once, in the first turn after `span`. */
  later(span: Micros, run: () => void): void {
    const at = after(this.#ports.clock.now(), span);
    this.#tasks.push({ at, run });
    this.#ports.clock.wakeSoon();
  }

  status(): GossipStatus {
    const status = this.#gossip.status();
    const dropped: Partial<Record<DropReason, number>> = { ...status.dropped };
    for (const [reason, count] of Object.entries(this.#drops.counts)) {
      const key = reason as DropReason;
      dropped[key] = (dropped[key] ?? 0) + count;
    }
    return { ...status, dropped };
  }

  /** The coordinate of `node`, if known. */
  coordinateOf(node: NodeId): Coordinate | null {
    return this.#gossip.coordinateOf(node);
  }

  /** The estimated round trip between two members; null when a coordinate is unknown. */
  roundTrip(from: NodeId, to: NodeId): Micros | null {
    return this.#gossip.roundTrip(from, to);
  }

  /** Stops handling events. The owner closes the ports. */
  halt(): void {
    this.#isHalted = true;
    this.#mailbox = [];
    this.#tasks = [];
  }

  /** One turn: handles a batch of events, then the deadline if it has passed. */
  alarm(): void {
    if (this.#isHalted) return;
    const { clock } = this.#ports;
    const batch = this.#takeBatch();
    const now = clock.now();
    for (const event of batch) this.#gossip.step(now, event);
    const isCaughtUp = this.#mailbox.length === 0;
    if (isCaughtUp && this.#gossip.deadline <= now) this.#gossip.step(now, { kind: "deadline" });
    const output = this.#gossip.takeOutput();
    if (output !== null) this.#perform(output);
    this.#runTasks(now);
    if (this.#mailbox.length > 0) clock.wakeSoon();
    else clock.wakeAt(this.#deadline());
  }

  nextStreamId(): StreamId {
    const streamId = this.#nextAccepted as StreamId;
    this.#nextAccepted += 2;
    return streamId;
  }

  packet(from: Address, bytes: FrozenBytes): void {
    if (this.#packetsWaiting >= PACKETS_WAITING_MAX) {
      this.overflowed(from, "queue-full");
      return;
    }
    const plain = this.#encryptor.openPacket(bytes);
    if (typeof plain === "string") {
      this.#drop(describeAddress(from), plain);
      return;
    }
    this.#packetsWaiting++;
    this.#receive({ kind: "packet", from, bytes: plain });
  }

  streamOpened(streamId: StreamId, peer: Address, dialed: boolean): void {
    this.#peers.set(streamId, peer);
    this.#receive({ kind: "stream-opened", streamId, peer, dialed });
  }

  streamBytes(streamId: StreamId, bytes: FrozenBytes): boolean {
    if (this.#streamBytesWaiting + bytes.length > STREAM_BYTES_WAITING_MAX) {
      this.streamClosed(streamId, "too many bytes wait to be read");
      return false;
    }
    const plain = this.#encryptor.takeStream(streamId, bytes);
    if (plain === null) return true;
    if (typeof plain === "string") {
      const peer = this.#peers.get(streamId);
      // Counted by IP address, because the peer uses another port for each stream.
      if (peer !== undefined) this.#drop(describeIp(peer.ip), plain);
      this.streamClosed(streamId, plain);
      return false;
    }
    this.#streamBytesWaiting += plain.length;
    this.#receive({ kind: "stream-bytes", streamId, bytes: plain });
    return true;
  }

  streamClosed(streamId: StreamId, why: string): void {
    this.#forget(streamId);
    this.#receive({ kind: "stream-closed", streamId, why });
  }

  overflowed(peer: Address, what: "queue-full" | "too-many-streams"): void {
    this.#drop(describeAddress(peer), what);
  }

  #drop(source: string, reason: DropReason): void {
    const notice = this.#drops.note(this.#ports.clock.now(), source, reason);
    if (notice !== null) this.#ports.telemetry.notice(notice);
  }

  #forget(streamId: StreamId): void {
    this.#peers.delete(streamId);
    this.#encryptor.forget(streamId);
  }

  #receive(event: GossipInput): void {
    if (this.#isHalted) return;
    this.#mailbox.push(event);
    this.#ports.clock.wakeSoon();
  }

  #takeBatch(): readonly GossipInput[] {
    const batch = this.#mailbox.splice(0, TURN_EVENTS_MAX);
    for (const event of batch) {
      if (event.kind === "packet") this.#packetsWaiting--;
      else if (event.kind === "stream-bytes") this.#streamBytesWaiting -= event.bytes.length;
      else if ("requestId" in event) this.#requestsWaiting--;
    }
    return batch;
  }

  /** Listeners are called last, because they may send requests or halt the host. */
  #perform(output: GossipOutput): void {
    const { network, telemetry } = this.#ports;
    for (const { to, bytes } of output.packets) {
      network.sendPacket(to, this.#encryptor.sealPacket(bytes));
    }
    for (const { streamId, to } of output.dials) network.dial(streamId, to);
    for (const { streamId, bytes } of output.streamWrites) {
      network.write(streamId, this.#encryptor.sealStream(streamId, bytes));
    }
    for (const { streamId } of output.streamCloses) {
      network.closeStream(streamId);
      this.#forget(streamId);
    }
    for (const notice of output.notices) telemetry.notice(notice);
    for (const event of output.memberEvents) {
      if (!this.#isHalted) this.#listener.memberChanged(event);
    }
    for (const answer of output.answers) {
      if (!this.#isHalted) this.#listener.answered(answer);
    }
    for (const delivery of output.deliveries) {
      if (!this.#isHalted) this.#listener.delivered?.(delivery);
    }
    const hasRaised = this.#gossip.incarnation !== this.#incarnation;
    this.#incarnation = this.#gossip.incarnation;
    const hasChanged = hasRaised || output.memberEvents.length > 0 || output.answers.length > 0;
    if (hasChanged && !this.#isHalted) this.#listener.changed?.();
  }

  #runTasks(now: Instant): void {
    const due = this.#tasks.filter(({ at }) => at <= now);
    if (due.length === 0) return;
    this.#tasks = this.#tasks.filter(({ at }) => at > now);
    for (const { run } of due) run();
  }

  #deadline(): Instant {
    const tasks = this.#tasks.reduce((first, { at }) => earlier(first, at), NEVER);
    return earlier(this.#gossip.deadline, tasks);
  }
}
