// The HTTP/2 sessions of the gRPC server: their settings and windows.

import {
  type Http2Session,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import { watchSession } from "../sockets/dead-sockets.ts";
import { type SessionTimes, startSessionTimers } from "./session-timers.ts";

export interface SessionLimits extends SessionTimes {
  /** The most concurrent calls on one connection. */
  readonly callsMax: number;
  /** The byte budget for requests that are still arriving, across all connections. */
  readonly arrivingBytesMax: number;
}

export type StreamHandler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

/** What HTTP/2 allows without a setting. */
const WINDOW_BYTES_MIN = 65_535;
/** A new connection gets this part of what is left. */
const SHARES = 32;

const SESSION_OPTIONS = {
  // Node.js would refuse streams at 10 MB. Cairn's own pools bound the memory.
  maxSessionMemory: Number.MAX_SAFE_INTEGER,
  // Raises the limit on stream resets. Node.js would drop a connection at 33 a second, which a client
  // reaches by abandoning reads.
  streamResetBurst: 10_000,
  streamResetRate: 1000,
};

export class Http2Sessions {
  readonly #limits: SessionLimits;
  readonly #serveStream: StreamHandler;
  readonly #sessions = new Set<Http2Session>();
  /** The sum of the widened windows. */
  #windowBytes = 0;

  constructor(limits: SessionLimits, serveStream: StreamHandler) {
    this.#limits = limits;
    this.#serveStream = serveStream;
  }

  /** Serves a connection that is plain, or has finished its TLS handshake. */
  open(socket: Socket): void {
    const settings = { maxConcurrentStreams: this.#limits.callsMax };
    joinUnreadChunks(socket);
    const session = performServerHandshake(socket, { ...SESSION_OPTIONS, settings });
    this.#sessions.add(session);
    // "close" follows every error.
    session.on("error", () => undefined);
    session.once("close", () => this.#sessions.delete(session));
    this.#widenWindows(session);
    watchSession(socket, session);
    startSessionTimers(session, this.#limits);
    session.on("stream", this.#serveStream);
  }

  /** Tells the clients to begin no more calls. Each session ends with its last call. */
  close(): void {
    for (const session of this.#sessions) session.close();
  }

  /**
   * Widens a session's flow-control windows. All connections share one budget, so a thousand clients
   * need hardly more memory than a hundred. Each gets at least WINDOW_BYTES_MIN.
   */
  #widenWindows(session: Http2Session): void {
    const bytes = Math.floor((this.#limits.arrivingBytesMax - this.#windowBytes) / SHARES);
    if (bytes <= WINDOW_BYTES_MIN) return;
    this.#windowBytes += bytes;
    session.once("close", () => {
      this.#windowBytes -= bytes;
    });
    session.settings({ initialWindowSize: bytes });
    session.setLocalWindowSize(bytes);
  }
}

/**
 * Merges the socket's buffered chunks into one. Node.js feeds them to a new session one by one, and
 * crashes if a chunk follows one that destroyed the session, as bytes that are not HTTP/2 do.
 */
function joinUnreadChunks(socket: Socket): void {
  if (socket.readableLength > 0) socket.unshift(socket.read(socket.readableLength));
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
