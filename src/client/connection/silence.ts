// Timeouts that measure silence: they do not run out while a large message of their call is moving.
// grpc-js reports only whole messages, so this looks at the HTTP/2 stream below a call. If a later
// grpc-js keeps that elsewhere, these become plain timeouts (test/client/slow-links.slow.test.ts notices).

import type { ClientHttp2Stream } from "node:http2";
import type { ClientTime } from "../client-time.ts";
import { transportCallOf } from "./transport-call.ts";

/** The upload of a longer request is watched. */
export const LARGE_REQUEST_BYTES: number = 64 * 1024;
/** How often within its timeout an upload is looked at. */
const UPLOAD_POLLS = 4;

/** As `time.alarm`. `requestBytes` is the size of a request that `call` has just been given. */
export function alarmOnSilence(
  time: ClientTime,
  call: object | undefined,
  ms: number,
  act: () => void,
  requestBytes = 0,
): (() => void) | undefined {
  const upload = requestBytes > LARGE_REQUEST_BYTES ? new Upload() : null;
  const polls = upload === null ? 1 : UPLOAD_POLLS;
  let [silentPolls, lastMissing] = [0, 0];
  const poll = (): void => {
    const below = transportCallOf(call);
    const missing = below?.decoder?.readMessageRemaining ?? 0;
    const isArriving = missing > 0 && missing !== lastMissing;
    lastMissing = missing;
    if (below !== null && (isArriving || upload?.hasMoved(below.http2Stream))) {
      silentPolls = 0;
      // A ping or its answer waits behind the message, and grpc-js would close the connection.
      below.transport?.keepaliveTimer?.refresh();
    } else silentPolls++;
    if (silentPolls === polls) act();
    else stop = time.alarm?.(ms / polls, poll);
  };
  let stop = time.alarm?.(ms / polls, poll);
  return stop && (() => stop?.());
}

/**
 * Buffers on the way hide how much of a request has arrived. But a server widens its window while it
 * receives one, and a ping behind the last byte is answered when it has all.
 */
class Upload {
  #state: "writing" | "on-its-way" | "delivered" = "writing";
  #bytesRead: number | null = null;

  hasMoved({ session, writableLength }: ClientHttp2Stream): boolean {
    if (this.#state === "delivered" || session === undefined || session.destroyed) return false;
    if (this.#state === "writing" && writableLength === 0) {
      this.#state = "on-its-way";
      session.ping(() => {
        this.#state = "delivered";
      });
    }
    const before = this.#bytesRead;
    this.#bytesRead = session.socket.bytesRead;
    return before !== null && this.#bytesRead > before;
  }
}
