// A stream of requests and responses, on its HTTP/2 stream. All requests of a chunk are passed on
// at once, and all responses of one tick leave in one write.

import { afterEachChunk, TOO_MUCH_ARRIVES } from "./arrivals.ts";
import { type CallParts, DirectCall, type OpenedStream } from "./direct-call.ts";
import { frameAll, MESSAGE_HEADER_BYTES, putMessageHeader } from "./framed-messages.ts";
import { resetStream } from "./gathered-writes.ts";
import type { DuplexCall, DuplexListener, DuplexMethod } from "./grpc-gate.ts";
import { within } from "./grpc-interceptor.ts";
import type { SentStatus } from "./grpc-status.ts";

/** More unsent bytes than this stop the responses, and so the requests. */
const UNSENT_BYTES_MAX = 16 * 1024;

export class DirectDuplexCall extends DirectCall implements DuplexCall {
  readonly #method: DuplexMethod;
  #listener: DuplexListener | null = null;
  #isPaused = false;
  /** The client has sent its last request, and the listener does not know it yet. */
  #isEndDue = false;
  /** The responses of this tick. */
  #responses: Buffer[] = [];
  readonly #whenSent: (() => void)[] = [];
  /** Taken from the method, and not yet by the socket. */
  #unsentBytes = 0;
  #isDrainDue = false;

  constructor(parts: CallParts, opened: OpenedStream, method: DuplexMethod) {
    super(parts, opened);
    this.#method = method;
  }

  override begin(): void {
    super.begin((status) => this.finish(status));
    if (this.isOver) return;
    afterEachChunk(this.stream, () => this.#isPaused && this.charge());
    this.stream.on("close", () => this.#listener?.closed?.());
    within(this.watches, () => {
      const caller = this.admit();
      if (caller !== null) this.#listener = this.#method.serve(caller, this);
    });
  }

  refuse(): void {
    this.discard();
    this.#listener?.refused(TOO_MUCH_ARRIVES);
  }

  abort(): void {
    resetStream(this.stream);
  }

  write(response: Buffer, sent?: () => void): boolean {
    if (this.isOver) return true;
    if (sent !== undefined) this.#whenSent.push(sent);
    for (const watch of this.watches) watch.sent?.(1);
    if (this.#responses.push(response) === 1) process.nextTick(this.#flush);
    this.#unsentBytes += MESSAGE_HEADER_BYTES + response.length;
    this.#isDrainDue = this.#unsentBytes >= UNSENT_BYTES_MAX;
    return !this.#isDrainDue;
  }

  pause(): void {
    if (this.isOver) return;
    this.#isPaused = true;
    this.stream.pause();
  }

  resume(): void {
    this.#isPaused = false;
    // The caller may be in the middle of a turn of the node.
    process.nextTick(() => this.received());
  }

  end(status: SentStatus | null): void {
    this.finish(status);
  }

  /** Responses that were written are sent before the status, also before that of a deadline. */
  protected override finish(status: SentStatus | null): void {
    this.#flush();
    super.finish(status);
  }

  protected received(): void {
    within(this.watches, this.#deliver);
    this.charge();
  }

  protected requestsEnded(): void {
    this.#isEndDue = true;
    this.received();
  }

  readonly #deliver = (): void => {
    while (!this.#isPaused && !this.isOver && !this.refuseLargeMessage()) {
      const request = this.decoder.next();
      if (request === null) {
        // Only now: a chunk may have more requests than the method takes before its next pause.
        this.stream.resume();
        if (this.#isEndDue) this.#listener?.ended();
        this.#isEndDue = false;
        return;
      }
      for (const watch of this.watches) watch.received?.();
      this.#listener?.request(request, this.decoder.room);
    }
  };

  readonly #flush = (): void => {
    if (this.#responses.length === 0) return;
    const responses = this.#responses;
    this.#responses = [];
    if (this.isOver) return;
    this.sendHeaders();
    const [first] = responses as [Buffer];
    // PERF: a long response is not copied.
    const isLong = responses.length === 1 && first.length >= UNSENT_BYTES_MAX;
    this.stream.cork();
    const whenSent = this.#whenSent.splice(0);
    const body = isLong ? first : frameAll(responses);
    const bytes = body.length + (isLong ? MESSAGE_HEADER_BYTES : 0);
    if (isLong) this.stream.write(headerOf(first));
    this.stream.write(body, () => {
      for (const sent of whenSent) sent();
      this.#sent(bytes);
    });
    this.stream.uncork();
  };

  #sent(bytes: number): void {
    this.#unsentBytes -= bytes;
    if (!this.#isDrainDue || this.#unsentBytes >= UNSENT_BYTES_MAX) return;
    this.#isDrainDue = false;
    this.#listener?.drained();
  }
}

function headerOf(message: Buffer): Buffer {
  const header = Buffer.allocUnsafe(MESSAGE_HEADER_BYTES);
  putMessageHeader(header, 0, message.length);
  return header;
}
