// Finds the HTTP/2 stream and the connection below a call of grpc-js. They are no part of its API, so
// their users must work without them; package.json pins its minor version.

import type { ClientHttp2Stream } from "node:http2";

export interface TransportCall {
  readonly http2Stream: ClientHttp2Stream;
  readonly decoder?: { readonly readMessageRemaining?: number };
  readonly transport?: {
    readonly keepaliveTimer?: NodeJS.Timeout | null;
    /** The connection keeps the program running while it has an active call. */
    addActiveCall?(call: TransportCall): void;
    removeActiveCall?(call: TransportCall): void;
    /** Fails all calls as "unavailable", and closes the connection. */
    handleDisconnect?(): void;
  };
}

interface Layer extends Partial<TransportCall> {
  readonly call?: Layer;
  readonly nextCall?: Layer;
  readonly child?: Layer | null;
  readonly underlyingCalls?: readonly Layer[];
}

/** Null until the call has a connection. */
export function transportCallOf(call: object | undefined): TransportCall | null {
  let layer: Layer | undefined = call;
  while (layer !== undefined && layer.http2Stream === undefined)
    layer = layer.call ?? layer.nextCall ?? layer.child ?? layer.underlyingCalls?.at(-1);
  return (layer as TransportCall | undefined) ?? null;
}
