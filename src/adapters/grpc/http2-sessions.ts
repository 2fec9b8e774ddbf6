// The HTTP/2 sessions below grpc-js, which has no options for their windows or sockets. This uses
// private members of its server (library-check.ts).

import type { Http2Server, Http2Session, ServerHttp2Session } from "node:http2";
import type { Socket } from "node:net";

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

/**
 * Lets a connection cancel a thousand calls a second. Node.js would drop it at 33, which a gRPC client
 * reaches if it leaves its reads early. Node.js 20 has no such option.
 */
export function allowResets(server: object): void {
  const { commonServerOptions = {} } = server as { readonly commonServerOptions?: object };
  Object.assign(commonServerOptions, { streamResetBurst: 10_000, streamResetRate: 1000 });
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
