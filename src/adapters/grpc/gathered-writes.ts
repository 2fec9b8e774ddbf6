// Reaches through grpc-js to the HTTP/2 streams below it, for what it has no options for: joining
// writes, resetting a stream, releasing chunks, ending a deadline, and the size of windows.
// library-check.ts makes sure that the private members exist.
//
// grpc-js writes one message of a stream, waits until Node has taken it, and writes the next. With
// small messages this costs more than the messages. Here all messages of one round of the event
// loop leave in one write.

import {
  constants,
  type Http2Server,
  type Http2Session,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";

/** More unsent bytes than this stop the sender, as a full socket does. */
const UNSENT_BYTES_MAX = 256 * 1024;
/** Longer messages are not copied to join them with others. */
const LONG_MESSAGE_BYTES = 8 * 1024;

type Done = (error?: Error | null) => void;
/** How grpc-js writes to its streams. */
type Write = (message: Buffer, done: Done) => boolean;

/**
 * Makes the messages of a stream leave together. Call it before the first one is written. The
 * callback of a write may then come early; the result runs a function once those writes have left.
 */
export function gatherWrites(call: object): (sent: () => void) => void {
  const stream = streamOf(call);
  return stream === null ? (sent) => sent() : new GatheredWrites(stream).whenSent;
}

/**
 * Drops what a stream of reads has not sent. Its client sees UNAVAILABLE. Call it from a timer, never
 * from an event of the session: `close` flushes the session, which Node.js does not survive there.
 */
export function resetStream(stream: ServerHttp2Stream): void {
  stream.on("error", ignore);
  stream.close(constants.NGHTTP2_REFUSED_STREAM);
  stream.destroy();
}

/** What grpc-js uses to put a message together from the chunks that it came in. */
interface MessageDecoder {
  readPartialMessage: Buffer[];
  readCompressFlag: Buffer;
  readonly readMessageRemaining: number;
  write(chunk: Buffer): Buffer[];
}

const NO_FLAG = Buffer.from(new ArrayBuffer(1));

/**
 * Makes grpc-js release the chunks of a message once it is complete. It would keep them until the
 * next message, or until a unary call is answered.
 */
export function releaseChunks(call: object): void {
  const { decoder } = call as { decoder: MessageDecoder };
  const write = decoder.write;
  decoder.write = function (chunk) {
    const messages = write.call(this, chunk);
    if (messages.length > 0 && this.readMessageRemaining === 0) {
      this.readPartialMessage = [];
      // The old flag is a view of the first chunk, and would keep that in memory.
      this.readCompressFlag = NO_FLAG;
    }
    return messages;
  };
}

/** The HTTP/2 stream of a call; null if it is not where it is expected. */
export function streamOf(call: object): ServerHttp2Stream | null {
  return streamBelow((call as { call?: object }).call);
}

/** Lets an answer that is on its way arrive after the deadline. The client still keeps its own. */
export function endDeadline(call: object): void {
  const holder = holderBelow((call as { call?: object }).call);
  clearTimeout(holder?.["deadlineTimer"] as NodeJS.Timeout | undefined);
}

function holderBelow(call: object | undefined): Record<string, unknown> | undefined {
  let holder = call as Record<string, unknown> | undefined;
  while (holder !== undefined && holder["stream"] === undefined)
    holder = holder["nextCall"] as Record<string, unknown> | undefined;
  return holder;
}

/** As `streamOf`, for what an interceptor gets. */
export function streamBelow(call: object | undefined): ServerHttp2Stream | null {
  const holder = holderBelow(call);
  const stream = holder?.["stream"] as ServerHttp2Stream | undefined;
  return typeof stream?.write === "function" && typeof stream.end === "function" ? stream : null;
}

class GatheredWrites {
  readonly #stream: ServerHttp2Stream;
  readonly #write: Write;
  #messages: Buffer[] = [];
  #bytes = 0;
  /** Taken from the sender, and not yet by the socket. */
  #unsentBytes = 0;
  /** Senders that wait, since too much is unsent. */
  #waiting: Done[] = [];
  #sentBytes = 0;
  readonly #marks: { readonly bytes: number; readonly sent: () => void }[] = [];

  constructor(stream: ServerHttp2Stream) {
    this.#stream = stream;
    this.#write = stream.write.bind(stream) as Write;
    const end = stream.end.bind(stream);
    const write: Write = (message, done) => this.#take(message, done);
    Object.assign(stream, {
      write,
      end: () => {
        this.#flush();
        return end();
      },
    });
  }

  readonly whenSent = (sent: () => void): void => {
    if (this.#unsentBytes === 0) sent();
    else this.#marks.push({ bytes: this.#sentBytes + this.#unsentBytes, sent });
  };

  #take(message: Buffer, done: Done): boolean {
    if (this.#messages.length === 0) queueMicrotask(() => this.#flush());
    this.#messages.push(message);
    this.#bytes += message.length;
    this.#unsentBytes += message.length;
    const isFull = this.#unsentBytes >= UNSENT_BYTES_MAX;
    if (isFull) this.#waiting.push(done);
    else process.nextTick(done);
    return !isFull;
  }

  #flush(): void {
    const [messages, bytes] = [this.#messages, this.#bytes];
    if (messages.length === 0) return;
    this.#messages = [];
    this.#bytes = 0;
    if (this.#stream.destroyed) {
      this.#sent(bytes);
      return;
    }
    this.#stream.cork();
    const parts = joined(messages);
    for (const [at, part] of parts.entries())
      this.#write(part, at === parts.length - 1 ? (error) => this.#sent(bytes, error) : ignore);
    this.#stream.uncork();
  }

  #sent(bytes: number, error?: Error | null): void {
    this.#unsentBytes -= bytes;
    this.#sentBytes += bytes;
    while ((this.#marks[0]?.bytes ?? Infinity) <= this.#sentBytes) this.#marks.shift()?.sent();
    if (this.#unsentBytes >= UNSENT_BYTES_MAX) return;
    for (const done of this.#waiting.splice(0)) done(error);
  }
}

function ignore(): void {}

/** Returns the same bytes in fewer buffers. */
function joined(messages: readonly Buffer[]): readonly Buffer[] {
  if (messages.length === 1) return messages;
  const parts: Buffer[] = [];
  let short: Buffer[] = [];
  const join = () => {
    if (short.length > 0)
      parts.push(short.length === 1 ? (short[0] as Buffer) : Buffer.concat(short));
    short = [];
  };
  for (const message of messages) {
    if (message.length < LONG_MESSAGE_BYTES) {
      short.push(message);
      continue;
    }
    join();
    parts.push(message);
  }
  join();
  return parts;
}

// ---- sessions and their windows ----

/** What HTTP/2 allows without a setting. */
const WINDOW_BYTES_MIN = 65_535;
/** A new connection gets this part of what is left. */
const SHARES = 32;

/**
 * Lets clients send more before they must wait for the server. The connections share a budget, so a
 * thousand clients need hardly more memory than a hundred. Each has WINDOW_BYTES_MIN in any case.
 */
export function widenWindows(server: object, bytesMax: number): void {
  let given = 0;
  onHttp2Server(server, (made) => {
    made.prependListener("session", (session: ServerHttp2Session) => {
      const bytes = Math.floor((bytesMax - given) / SHARES);
      if (bytes <= WINDOW_BYTES_MIN) return;
      given += bytes;
      session.once("close", () => {
        given -= bytes;
      });
      session.settings({ initialWindowSize: bytes });
      session.setLocalWindowSize(bytes);
    });
  });
}

/** Calls `opened` with each new session and its socket. `session.socket` could not be destroyed. */
export function onSession(
  server: object,
  opened: (socket: Socket, session: Http2Session) => void,
): void {
  onHttp2Server(server, (made) => {
    // Node.js emits "session" from its own listener of "connection".
    made.prependListener("connection", (socket: Socket) => {
      made.once("session", (session) => opened(socket, session));
    });
  });
}

function onHttp2Server(server: object, created: (made: Http2Server) => void): void {
  const holder = server as { createHttp2Server: (...args: unknown[]) => Http2Server };
  const make = holder.createHttp2Server;
  holder.createHttp2Server = function (...args) {
    const made = make.apply(this, args);
    created(made);
    return made;
  };
}

const PROGRESS_EVERY_MS = 200;
const progressShownMs = new WeakMap<Http2Session, number>();

/**
 * Shows a client that its long request is still arriving (src/client/connection/silence.ts). One more
 * byte of window is a frame that every client and proxy accepts.
 */
export function showProgress(session: Http2Session | undefined): void {
  const nowMs = performance.now();
  if (session === undefined || session.destroyed) return;
  if (nowMs - (progressShownMs.get(session) ?? 0) < PROGRESS_EVERY_MS) return;
  progressShownMs.set(session, nowMs);
  session.setLocalWindowSize((session.state.effectiveLocalWindowSize ?? WINDOW_BYTES_MIN) + 1);
}
