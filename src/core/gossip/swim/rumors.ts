// The rumors that we pass on: claims about members, Serf's intents, queries and user events. Each
// kind has a queue, and packets are filled from them in that order.

import { assert, assertAtMost } from "../../base/assert.ts";
import { type FrozenBytes, freeze } from "../../base/encoding/bytes.ts";
import type { Instant, NodeId } from "../../base/ids.ts";
import { encodeMessage } from "../codec/message-codec.ts";
import { COMPOUND_BYTES_PER_PART } from "../codec/packet-codec.ts";
import { retransmitLimit } from "../formulas.ts";
import type { JoinIntent, LeaveIntent } from "../messages.ts";
import type { MemberUpdate } from "./claims.ts";
import type { Roster } from "./roster.ts";

export class Rumors {
  readonly #claims: BroadcastQueue;
  readonly #intents: BroadcastQueue;
  readonly #queries: BroadcastQueue;
  readonly #events: BroadcastQueue;
  /** In the order of sending. */
  readonly #queues: readonly BroadcastQueue[];
  readonly #roster: Roster;
  readonly #retransmitMult: number;

  constructor(countMax: number, retransmitMult: number, roster: Roster) {
    this.#claims = new BroadcastQueue(countMax);
    this.#intents = new BroadcastQueue(countMax);
    this.#queries = new BroadcastQueue(countMax);
    this.#events = new BroadcastQueue(countMax);
    this.#queues = [this.#claims, this.#intents, this.#queries, this.#events];
    this.#retransmitMult = retransmitMult;
    this.#roster = roster;
  }

  get size(): number {
    return this.#queues.reduce((sum, { size }) => sum + size, 0);
  }

  /** Rumors dropped from full queues. */
  get evicted(): number {
    return this.#queues.reduce((sum, { evicted }) => sum + evicted, 0);
  }

  /** Replaces the previous rumor about the state of that member. */
  broadcast(claim: MemberUpdate): void {
    this.#claims.add(standingOf(claim.node), encodeMessage(claim));
  }

  /**
   * Sent beside the rumor about its state: the new tags of a suspect do not cancel the suspicion.
   */
  broadcastAnnouncement(claim: MemberUpdate): void {
    this.#claims.add(`tags ${claim.node}`, encodeMessage(claim));
  }

  /** Replaces the previous intent about that member, so that churn cannot fill the queue. */
  broadcastIntent(intent: JoinIntent | LeaveIntent): void {
    this.#intents.add(intent.node, encodeMessage({ kind: "user", message: intent }));
  }

  /**
   * Takes an encoded message, also one of another member as received, and copies it. Replaces
   * nothing.
   */
  broadcastQuery(bytes: Uint8Array): void {
    this.#queries.add(null, freeze(bytes.slice()));
  }

  broadcastEvent(bytes: Uint8Array): void {
    this.#events.add(null, freeze(bytes.slice()));
  }

  isBroadcasting(node: NodeId): boolean {
    return this.#claims.has(standingOf(node));
  }

  isBroadcastingIntent(node: NodeId): boolean {
    return this.#intents.has(node);
  }

  /** Takes as many rumors as fit into `bytesMax` of a compound packet, and counts them as sent. */
  take(now: Instant, bytesMax: number, countMax: number): FrozenBytes[] {
    if (this.size === 0) return [];
    const limit = retransmitLimit(this.#retransmitMult, this.#roster.countedAt(now));
    const overhead = COMPOUND_BYTES_PER_PART;
    let room = bytesMax;
    let taken: FrozenBytes[] = [];
    for (const queue of this.#queues) {
      const some = queue.take(overhead, room, countMax - taken.length, limit);
      room = some.reduce((left, { length }) => left - length - overhead, room);
      taken = [...taken, ...some];
    }
    return taken;
  }

  checkBounds(): void {
    for (const queue of this.#queues) queue.checkBounds();
  }
}

function standingOf(node: NodeId): string {
  return `standing ${node}`;
}

/** A new rumor replaces the one with the same subject; null replaces nothing. */
export type Subject = string | null;

interface Rumor {
  readonly subject: Subject;
  readonly bytes: FrozenBytes;
  /** Order of arrival. */
  readonly id: number;
  sent: number;
}

export class BroadcastQueue {
  readonly #countMax: number;
  #rumors: Rumor[] = [];
  #ids = 0;
  #evicted = 0;

  constructor(countMax: number) {
    assert(countMax >= 1, "a queue has room", countMax);
    this.#countMax = countMax;
  }

  get size(): number {
    return this.#rumors.length;
  }

  /** Rumors dropped from the full queue before they were sent as often as they should have been. */
  get evicted(): number {
    return this.#evicted;
  }

  has(subject: string): boolean {
    return this.#rumors.some((rumor) => rumor.subject === subject);
  }

  /**
   * When the queue is full, drops the rumor sent most often, and of those the oldest: others have
   * it.
   */
  add(subject: Subject, bytes: FrozenBytes): void {
    if (subject !== null) this.invalidate(subject);
    if (this.#rumors.length >= this.#countMax) this.#evict();
    this.#ids += 1;
    this.#rumors.push({ subject, bytes, id: this.#ids, sent: 0 });
  }

  /** Removes the rumor about `subject`. */
  invalidate(subject: string): void {
    this.#rumors = this.#rumors.filter((rumor) => rumor.subject !== subject);
  }

  /**
   * Takes rumors for one packet: least sent first, then the longest, then the newest, as many as
   * fit when each needs `overhead` extra bytes. A rumor is removed after `limit` sends, but is sent
   * at least once.
   */
  take(overhead: number, bytesMax: number, countMax: number, limit: number): FrozenBytes[] {
    if (this.#rumors.length === 0) return [];
    const taken: FrozenBytes[] = [];
    let room = bytesMax;
    this.#rumors.sort(inSendingOrder);
    for (const rumor of this.#rumors) {
      if (taken.length >= countMax || room <= overhead) break;
      const cost = rumor.bytes.length + overhead;
      if (cost > room) continue;
      room -= cost;
      rumor.sent += 1;
      taken.push(rumor.bytes);
    }
    this.#rumors = this.#rumors.filter(({ sent }) => sent === 0 || sent < limit);
    return taken;
  }

  #evict(): void {
    const first = this.#rumors[0];
    assert(first !== undefined, "a full queue has a first rumor");
    let worst: Rumor = first;
    for (const rumor of this.#rumors) {
      const isWorse = rumor.sent > worst.sent || (rumor.sent === worst.sent && rumor.id < worst.id);
      if (isWorse) worst = rumor;
    }
    this.#rumors = this.#rumors.filter((rumor) => rumor !== worst);
    this.#evicted += 1;
  }

  checkBounds(): void {
    assertAtMost("rumors", this.#rumors, this.#countMax);
  }
}

function inSendingOrder(a: Rumor, b: Rumor): number {
  return a.sent - b.sent || b.bytes.length - a.bytes.length || b.id - a.id;
}
