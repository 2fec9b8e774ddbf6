// One connection through a proxy. It passes requests and responses on in order, so a message that
// is held also holds those behind it, as on a real network.

import type { Socket } from "node:net";
import { Frames } from "../../api/kafka/broker/frames.ts";
import type { ClientView, ProxiedExchange } from "./client-view.ts";
import type { Passage } from "./points.ts";

/** Every message waits for the gate. False drops it, and ends its connection. */
export type MessageGate = (passages: readonly Passage[]) => Promise<boolean>;

/** The first bytes of TLS or HTTP look like the size of a larger frame. */
const FRAME_BYTES_MAX = 256 * 1024 * 1024;
/** A socket is not read while this much waits behind a held message. */
const QUEUE_BYTES_MAX = 16 * 1024 * 1024;

export class Relay {
  /** Resolves when both sockets are closed. */
  readonly closed: Promise<unknown>;
  readonly #client: Socket;
  readonly #broker: Socket;
  readonly #view: ClientView;
  readonly #gate: MessageGate;
  readonly #unanswered = new Map<number, ProxiedExchange>();
  #hasHungUp = false;

  constructor(client: Socket, broker: Socket, view: ClientView, gate: MessageGate) {
    this.#client = client;
    this.#broker = broker;
    this.#view = view;
    this.#gate = gate;
    const requests = this.#pump(client, (frame) => this.#request(frame)).then(() => {
      this.#hasHungUp = true;
      this.#endIfDone();
    });
    const responses = this.#pump(broker, (frame) => this.#response(frame)).then(() => {
      client.destroySoon();
    });
    this.closed = Promise.all([requests, responses]);
  }

  get hasClient(): boolean {
    return !this.#client.destroyed;
  }

  /** Whether the broker is working on an append or a commit. */
  get isStoring(): boolean {
    if (this.#broker.destroyed) return false;
    return [...this.#unanswered.values()].some(({ before }) => before.length > 0);
  }

  cut(): void {
    this.#client.destroy();
    this.#broker.destroy();
  }

  async #request(frame: Uint8Array): Promise<void> {
    if (this.#broker.destroyed) return;
    const exchange = this.#view.read(frame);
    if (!(await this.#gate(exchange.before))) return this.cut();
    if (exchange.read !== null) this.#unanswered.set(exchange.correlationId, exchange);
    write(this.#broker, withSize(frame));
  }

  async #response(frame: Uint8Array): Promise<void> {
    const correlationId = new DataView(frame.buffer, frame.byteOffset).getInt32(0);
    const answer = this.#unanswered.get(correlationId)?.read?.(frame);
    this.#unanswered.delete(correlationId);
    if (this.hasClient && !(await this.#gate(answer?.after ?? []))) return this.cut();
    write(this.#client, answer?.replacement ?? withSize(frame));
    this.#endIfDone();
  }

  /** Keeps the broker's side open until it has stored what a dead client had sent. */
  #endIfDone(): void {
    if (this.#hasHungUp && !this.isStoring) this.#broker.destroySoon();
  }

  /** Handles one frame at a time. Resolves when the socket is closed and its frames are handled. */
  #pump(socket: Socket, handle: (frame: Uint8Array) => Promise<void>): Promise<void> {
    const frames = new Frames();
    let last = Promise.resolve();
    let queuedBytes = 0;
    const enqueue = (frame: Uint8Array): void => {
      queuedBytes += frame.length;
      if (queuedBytes > QUEUE_BYTES_MAX) socket.pause();
      last = last.then(async () => {
        // A broker also ends the connection after a malformed message.
        await handle(frame).catch(() => this.cut());
        queuedBytes -= frame.length;
        if (queuedBytes === 0) socket.resume();
      });
    };
    socket.on("data", (chunk: Buffer) => {
      frames.push(chunk);
      for (let frame = frames.take(); frame !== null; frame = frames.take()) enqueue(frame);
      if ((frames.size() ?? 0) > FRAME_BYTES_MAX) this.cut();
    });
    socket.on("error", () => undefined);
    return new Promise((resolve) => socket.on("close", () => resolve(last)));
  }
}

function withSize(frame: Uint8Array): Uint8Array[] {
  const size = Buffer.alloc(4);
  size.writeInt32BE(frame.length);
  return [size, frame];
}

function write(socket: Socket, parts: readonly Uint8Array[]): void {
  if (socket.writable) socket.write(Buffer.concat(parts));
}
