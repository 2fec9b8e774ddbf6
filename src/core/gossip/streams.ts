// The open streams with their purposes and deadlines, and the limit on their number.

import type { Address } from "../base/address.ts";
import { assertAtMost } from "../base/assert.ts";
import { after, earliest, type Instant, type Micros, type StreamId } from "../base/ids.ts";
import { StreamReader } from "./codec/stream-codec.ts";
import type { Ping } from "./messages.ts";
import type { GossipOutbox } from "./outbox.ts";
import type { GossipRequestId } from "./protocol.ts";

export type Purpose =
  /** A push/pull to join; `requestId` is null when we retry by ourselves. */
  | { readonly kind: "join"; readonly requestId: GossipRequestId | null }
  /** The periodic push/pull. */
  | { readonly kind: "sync" }
  /** A ping that packets could not deliver. */
  | { readonly kind: "ping"; readonly ping: Ping }
  /** Opened by another member, whose first message says what it wants. */
  | { readonly kind: "accepted" };

export interface Stream {
  readonly id: StreamId;
  readonly peer: Address;
  readonly purpose: Purpose;
  readonly reader: StreamReader;
  readonly deadline: Instant;
}

export class Streams {
  readonly #outbox: GossipOutbox;
  readonly #countMax: number;
  readonly #open = new Map<StreamId, Stream>();
  #accepted = 0;
  #ids = -1;

  constructor(countMax: number, outbox: GossipOutbox) {
    this.#countMax = countMax;
    this.#outbox = outbox;
  }

  get size(): number {
    return this.#open.size;
  }

  get(id: StreamId): Stream | null {
    return this.#open.get(id) ?? null;
  }

  /** False when too many streams are open. */
  maybeDial(now: Instant, peer: Address, purpose: Purpose, timeout: Micros): boolean {
    if (this.#open.size >= this.#countMax) return false;
    this.#ids += 2;
    const id = this.#ids as StreamId;
    this.#add({ id, peer, purpose, reader: new StreamReader(), deadline: after(now, timeout) });
    this.#outbox.dial(id, peer);
    return true;
  }

  /** False when too many streams are open; a quarter of the limit is kept for our own. */
  maybeAccept(now: Instant, id: StreamId, peer: Address, timeout: Micros): boolean {
    const room = Math.ceil((this.#countMax * 3) / 4);
    if (this.#open.size >= this.#countMax || this.#accepted >= room) return false;
    const purpose: Purpose = { kind: "accepted" };
    this.#add({ id, peer, purpose, reader: new StreamReader(), deadline: after(now, timeout) });
    return true;
  }

  /** For a stream that is closed already or never opened. */
  forget({ id, purpose }: Stream): void {
    if (this.#open.delete(id) && purpose.kind === "accepted") this.#accepted -= 1;
  }

  close(stream: Stream, why: string): void {
    this.forget(stream);
    this.#outbox.close(stream.id, why);
  }

  get all(): readonly Stream[] {
    return [...this.#open.values()];
  }

  get deadline(): Instant {
    return earliest(this.#open.values(), (stream) => stream.deadline);
  }

  #add(stream: Stream): void {
    this.#open.set(stream.id, stream);
    if (stream.purpose.kind === "accepted") this.#accepted += 1;
  }

  checkBounds(): void {
    assertAtMost("streams", this.#open, this.#countMax);
  }
}
