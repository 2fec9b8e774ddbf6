// Reads the requests of one gRPC call from its HTTP/2 stream, and passes them on in order. It checks
// their size, has them decompressed, and counts the bytes that wait in the pool of arrivals.

import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import { status as Status } from "@grpc/grpc-js";
import type { LogService } from "../../api/service/log-service.ts";
import { type Arrivals, type ArrivingCall, afterEachChunk } from "./arrivals.ts";
import type { Decompressed, MessageDecompressor } from "./decompressor.ts";
import { type CallWatch, within } from "./grpc-interceptor.ts";
import type { SentStatus } from "./grpc-status.ts";
import { showProgress } from "./http2-sessions.ts";
import { MessageDecoder } from "./message-decoder.ts";

/** The methods whose messages may be as large as a topic allows. */
const APPENDS = /\.Log\/(Append|Produce)/;
const CUT_SHORT = { code: Status.INTERNAL, details: "The stream ended within a message" };
const NO_ENCODING = { code: Status.INTERNAL, details: "A compressed message needs grpc-encoding" };

export interface ReaderParts {
  readonly service: LogService;
  readonly messageBytesMax: number;
  readonly arrivals: Arrivals;
  readonly decompressor: MessageDecompressor;
}

/** The call that gets the requests. */
export interface ReadingCall {
  readonly path: string;
  readonly stream: ServerHttp2Stream;
  readonly watches: readonly CallWatch[];
  readonly isOver: boolean;
  /** `room` is as in UnaryRequest. A single request comes only when the client has sent its end. */
  received(request: Buffer, room: number): void;
  /** A stream of requests has ended. */
  requestsEnded?(): void;
  /** The pool is full. The requests that were not passed on have been dropped. */
  refused(): void;
  finish(status: SentStatus): void;
}

export class RequestReader implements ArrivingCall {
  readonly #parts: ReaderParts;
  readonly #call: ReadingCall;
  readonly #isStream: boolean;
  readonly #encoding: string;
  readonly #decoder = new MessageDecoder();
  /** The request that is passed on next. */
  #request: Buffer | null = null;
  #room = 0;
  #keptBytes = 0;
  /** The longest message of this call, as of the last `#refreshBytesMax`. */
  #bytesMax: number;
  #isPaused = false;
  #isDecompressing = false;
  #isDiscarding = false;
  /** The client has sent its last byte, and the call does not know it yet. */
  #isEndDue = false;

  constructor(
    parts: ReaderParts,
    call: ReadingCall,
    headers: IncomingHttpHeaders,
    isStream: boolean,
  ) {
    this.#parts = parts;
    this.#call = call;
    this.#isStream = isStream;
    this.#bytesMax = parts.messageBytesMax;
    this.#encoding = String(headers["grpc-encoding"] ?? "identity");
  }

  /** Whether the client has named a compression. Each message says whether it uses it. */
  get mayBeCompressed(): boolean {
    return this.#encoding !== "identity";
  }

  get heldBytes(): number {
    if (this.#isDiscarding) return 0;
    const unreadBytes = this.#decoder.bytes + this.#call.stream.readableLength;
    return unreadBytes + (this.#request?.length ?? 0) + this.#keptBytes;
  }

  start(): void {
    const { stream } = this.#call;
    const decoder = this.#decoder;
    stream.on("data", (chunk: Buffer) => {
      if (this.#isDiscarding) return;
      decoder.push(chunk);
      this.#read();
      if (decoder.bytes < (decoder.length ?? 0)) showProgress(stream.session);
    });
    stream.on("end", () => {
      this.#isEndDue = true;
      this.#read();
    });
    // PERF: other calls never pause their stream.
    if (!this.#isStream && !this.mayBeCompressed) return;
    afterEachChunk(stream, () => this.#isWaiting() && this.#parts.arrivals.update(this));
    // Destroys a stream that its client has reset, because Node.js would not close a paused one.
    // That must wait for the next turn: Node.js emits "aborted" in the middle of closing the stream,
    // and loops forever if the stream is gone before its unsent data was dropped.
    stream.on("aborted", () => setImmediate(() => stream.destroy()));
  }

  /** No request is passed on until `resume`. */
  pause(): void {
    if (this.#call.isOver) return;
    this.#isPaused = true;
    this.#call.stream.pause();
  }

  resume(): void {
    this.#isPaused = false;
    // The caller may be in the middle of a turn of the node.
    process.nextTick(() => this.#read());
  }

  /** Counts a request that was passed on until the call ends. */
  keep(request: Buffer): void {
    this.#keptBytes += request.length;
  }

  refuse(): void {
    this.discard();
    this.#call.refused();
  }

  /** Drops all request bytes from now on. Unread ones would keep the stream open. */
  discard(): void {
    this.#isDiscarding = true;
    this.#request = null;
    this.#decoder.clear();
    this.#parts.arrivals.remove(this);
    this.#call.stream.resume();
  }

  #isWaiting(): boolean {
    return this.#isPaused || this.#isDecompressing;
  }

  #read(): void {
    within(this.#call.watches, this.#readAll);
    this.#parts.arrivals.update(this);
  }

  readonly #readAll = (): void => {
    const decoder = this.#decoder;
    // A stream that the client resets emits "end", too. The call is over then.
    while (!this.#isWaiting() && !this.#call.isOver) {
      if (this.#isStream && this.#request !== null) {
        this.#passOn(this.#request);
        continue;
      }
      const refusal = this.#refusalOfNext();
      if (refusal !== null) this.#call.finish(refusal);
      else if (!decoder.hasMessage) {
        // Only now: a chunk may have more requests than the method takes before its next pause.
        this.#call.stream.resume();
        if (this.#isEndDue) this.#ended();
        return;
      } else if (decoder.isCompressed) this.#decompressNext();
      else {
        this.#request = decoder.next();
        this.#room = decoder.room;
      }
    }
  };

  #passOn(request: Buffer): void {
    this.#request = null;
    for (const watch of this.#call.watches) watch.received?.();
    this.#call.received(request, this.#room);
  }

  #ended(): void {
    const call = this.#call;
    this.#isEndDue = false;
    if (this.#decoder.length !== null || this.#decoder.bytes > 0) call.finish(CUT_SHORT);
    else if (this.#isStream) call.requestsEnded?.();
    else if (this.#request !== null) this.#passOn(this.#request);
    else call.finish({ code: Status.UNIMPLEMENTED, details: `${call.path} needs a request` });
  }

  /** Refuses a surplus, oversized or undecodable message from its prefix, before its body has arrived. */
  #refusalOfNext(): SentStatus | null {
    const { path } = this.#call;
    const { length, bytes, isCompressed } = this.#decoder;
    if (this.#request !== null && (length !== null || bytes > 0))
      return { code: Status.UNIMPLEMENTED, details: `${path} takes only one request` };
    if (length === null) return null;
    if (isCompressed && !this.mayBeCompressed) return NO_ENCODING;
    // PERF: this runs for each chunk of the message.
    if (length <= this.#bytesMax || length <= this.#refreshBytesMax()) return null;
    const details = `Received message larger than max (${length} vs ${this.#bytesMax})`;
    return { code: Status.RESOURCE_EXHAUSTED, details };
  }

  #refreshBytesMax(): number {
    const { messageBytesMax, service } = this.#parts;
    if (APPENDS.test(this.#call.path))
      this.#bytesMax = Math.max(messageBytesMax, service.limits.largestBatch());
    return this.#bytesMax;
  }

  /** Later requests and the end wait for this one. It stays in the decoder until its turn. */
  #decompressNext(): void {
    this.#isDecompressing = true;
    this.#call.stream.pause();
    void this.#parts.decompressor
      .decompress(this.#encoding, this.#refreshBytesMax(), () => this.#decoder.next())
      .then((result) => this.#decompressed(result));
  }

  #decompressed(result: Decompressed): void {
    this.#isDecompressing = false;
    if (result === null || this.#isDiscarding) return;
    if (!Buffer.isBuffer(result)) {
      this.#call.finish(result);
      return;
    }
    this.#request = result;
    this.#room = 0;
    this.#read();
  }
}
