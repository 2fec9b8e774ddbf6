// Cancels calls, and notices if that ends their connection. nghttp2 1.68, which early releases of
// Node.js 26 have, gives up a connection on which many frames arrive for streams that it has reset. From
// then on it neither reads nor writes, and no event says so. All other calls would wait for their timeouts.

import type { Http2Session } from "node:http2";
import { type TransportCall, transportCallOf } from "./transport-call.ts";

const PROBE_EVERY_MS = 50;
/** How many probes follow a reset. Frames of the stream may still arrive for that long. */
const PROBES = 40;
/** The connection counts as dead once this many probes in a row were not written. */
const UNWRITTEN_MAX = 2;

/** How many probes are left for each connection that is watched. */
const probesLeft = new WeakMap<Http2Session, number>();

/** Resets the stream of a call, unless it has ended. */
export function cancelCall(call: { cancel(): void }): void {
  const below = transportCallOf(call);
  const session = below?.http2Stream.closed === false ? below.http2Stream.session : undefined;
  call.cancel();
  if (below === null || session === undefined) return;
  if (!probesLeft.has(session)) watch(session, below.transport);
  probesLeft.set(session, PROBES);
}

/**
 * Probes a session after a reset, and closes it if it is stuck. A probe is a WINDOW_UPDATE of one byte,
 * which every server and proxy accepts.
 */
function watch(session: Http2Session, transport: TransportCall["transport"]): void {
  let [bytesWritten, unwritten] = [-1, 0];
  const probing = setInterval(() => {
    const left = probesLeft.get(session) ?? 0;
    if (session.destroyed || left === 0 || unwritten === UNWRITTEN_MAX) {
      clearInterval(probing);
      probesLeft.delete(session);
      return;
    }
    probesLeft.set(session, left - 1);
    const { socket, state } = session;
    const isStuck = socket.bytesWritten === bytesWritten && (state.outboundQueueSize ?? 0) > 0;
    unwritten = isStuck && isWriteQueueEmpty(socket) ? unwritten + 1 : 0;
    bytesWritten = socket.bytesWritten;
    if (unwritten === UNWRITTEN_MAX) transport?.handleDisconnect?.();
    else session.setLocalWindowSize((state.effectiveLocalWindowSize ?? 0) + 1);
  }, PROBE_EVERY_MS).unref();
}

interface Handle {
  readonly writeQueueSize?: number;
  /** The TCP handle below that of TLS. */
  readonly _parent?: Handle;
}

/** Whether the socket has no pending writes. False during backpressure, or if Node.js does not expose the queue. */
function isWriteQueueEmpty(socket: object): boolean {
  const handle = (socket as { readonly _handle?: Handle | null })._handle;
  return (handle?._parent ?? handle)?.writeQueueSize === 0;
}
