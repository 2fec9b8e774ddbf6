// A call with a stream of responses, to one request or to a stream of them. All responses of one
// tick leave in one write.

import { EventEmitter } from "node:events";
import { constants } from "node:http2";
import type { Caller } from "../../api/service/caller.ts";
import { writeParts } from "../small-parts.ts";
import { STREAM_REFUSED, TOO_MUCH_ARRIVES } from "./arrivals.ts";
import { FramedMessages, MESSAGE_HEADER_BYTES, partsOf } from "./framed-messages.ts";
import {
  type DuplexCall,
  type DuplexMethod,
  type StreamEvents,
  type StreamMethod,
  serveDuplex,
  type WritableCall,
} from "./grpc-gate.ts";
import { grpcStatusOf, type SentStatus } from "./grpc-status.ts";
import { type CallParts, type OpenedStream, ServedCall } from "./served-call.ts";

/** So many unsent bytes stop the responses. In a duplex call, that stops the requests, too. */
const UNSENT_BYTES_MAX = { duplex: 16 * 1024, "server-stream": 256 * 1024 } as const;

const NO_REQUEST: Buffer = Buffer.alloc(0);

export class StreamingCall extends ServedCall implements WritableCall, DuplexCall {
  request: Buffer = NO_REQUEST;
  readonly #method: StreamMethod | DuplexMethod;
  readonly #events = new EventEmitter();
  #isRunning = false;
  /** The responses of this tick. */
  readonly #responses: (Buffer | FramedMessages)[] = [];
  readonly #whenSent: (() => void)[] = [];
  /** Taken from the method, and not yet by the socket. */
  #unsentBytes = 0;
  #isDrainDue = false;
  /** Sends the status that waits for the unsent responses. */
  #finishLater: (() => void) | null = null;

  constructor(parts: CallParts, opened: OpenedStream, method: StreamMethod | DuplexMethod) {
    super(parts, opened, method.kind);
    this.#method = method;
  }

  // ---- from the client ----

  protected override admitted(caller: Caller): void {
    this.stream.on("close", () => this.#events.emit("cancelled"));
    if (this.#method.kind !== "duplex") return;
    this.#isRunning = true;
    serveDuplex(this.#method, caller, this);
  }

  received(request: Buffer, room: number): void {
    if (this.#method.kind === "duplex") {
      this.#events.emit("data", request, room);
      return;
    }
    // What the method decodes from it lives as long as the call.
    this.reader.keep(request);
    this.#isRunning = true;
    this.request = request;
    this.#method.serve(this.caller as Caller, this);
    this.request = NO_REQUEST;
  }

  requestsEnded(): void {
    this.#events.emit("end");
  }

  /** A duplex method first answers its earlier requests, unless they may be compressed. */
  refused(): void {
    if (this.#method.kind === "duplex" && !this.reader.mayBeCompressed)
      this.#events.emit("refused", TOO_MUCH_ARRIVES);
    else this.finish(this.#isRunning ? STREAM_REFUSED : grpcStatusOf(TOO_MUCH_ARRIVES));
  }

  // ---- for the method ----

  get cancelled(): boolean {
    return this.isOver;
  }

  get writableNeedDrain(): boolean {
    return this.#unsentBytes >= UNSENT_BYTES_MAX[this.#method.kind];
  }

  on<Name extends keyof StreamEvents>(name: Name, listener: StreamEvents[Name]): void {
    this.#events.on(name, listener);
  }

  pause(): void {
    this.reader.pause();
  }

  resume(): void {
    this.reader.resume();
  }

  write(response: Buffer | FramedMessages, sent?: () => void): boolean {
    if (this.isOver) return true;
    const isFramed = response instanceof FramedMessages;
    if (sent !== undefined) this.#whenSent.push(sent);
    for (const watch of this.watches) watch.sent?.(isFramed ? response.count : 1);
    if (this.#responses.push(response) === 1) process.nextTick(this.#flush);
    this.#unsentBytes += isFramed ? response.bytes.length : MESSAGE_HEADER_BYTES + response.length;
    this.#isDrainDue = this.writableNeedDrain;
    return !this.#isDrainDue;
  }

  end(status: SentStatus | null): void {
    if (this.#method.kind === "duplex" || this.#unsentBytes === 0) {
      this.finish(status);
      return;
    }
    // A read counts as in flight until its answer has left. That may be after the deadline: the
    // client still keeps its own.
    this.endDeadline();
    this.#finishLater = () => this.finish(status);
  }

  /** `close` flushes the session, which Node.js does not survive during an event of the session. */
  abort(): void {
    this.stream.close(constants.NGHTTP2_REFUSED_STREAM);
    this.stream.destroy();
  }

  // ---- to the client ----

  /** Responses that were written are sent before the status, also before that of a deadline. */
  override finish(status: SentStatus | null): void {
    this.#flush();
    super.finish(status);
  }

  readonly #flush = (): void => {
    if (this.#responses.length === 0) return;
    const responses = this.#responses.splice(0);
    if (this.isOver) return;
    this.sendHeaders();
    const whenSent = this.#whenSent.splice(0);
    const parts = partsOf(responses);
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    writeParts(this.stream, parts, () => {
      for (const sent of whenSent) sent();
      this.#sent(bytes);
    });
  };

  #sent(bytes: number): void {
    this.#unsentBytes -= bytes;
    if (this.#unsentBytes === 0) this.#finishLater?.();
    if (!this.#isDrainDue || this.writableNeedDrain) return;
    this.#isDrainDue = false;
    this.#events.emit("drain");
  }
}
