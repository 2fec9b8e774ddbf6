// Streams about events and queries of gossip, from the first server that can be reached. A stream
// is not repeated once it was requested.

import type { ClientReadableStream } from "@grpc/grpc-js";
import type { QueryResponse, WatchEventsResponse } from "../api/proto/generated/messages.ts";
import { EMPTY_MESSAGE } from "../api/proto/log-v1.ts";
import type { Rpc } from "../api/proto/rpcs.ts";
import { RPC } from "../api/proto/rpcs.ts";
import { unlessAborted } from "./abort-signals.ts";
import type { Channel } from "./connection/channel.ts";
import type { Routes } from "./connection/routes.ts";
import { CairnError, remedyOf } from "./errors.ts";

/** An event that is sent to all members by gossip. */
export interface GossipEvent {
  /** The name by which receivers tell events apart. */
  readonly name: string;
  /** At most about 500 bytes, together with the name. */
  readonly payload: Uint8Array;
  /**
   * Whether members report only the last of several events with this name within a few seconds.
   * Default true.
   */
  readonly coalesce?: boolean;
}

/** A query that is sent to members by gossip. */
export interface GossipQuery {
  /** The name by which receivers tell queries apart. */
  readonly name: string;
  /** At most about 1000 bytes, together with the name and the filters. */
  readonly payload: Uint8Array;
  /** Only members with one of these names answer. Default: all. */
  readonly nodes?: readonly string[];
  /** Only members whose tags match these regular expressions (RE2) answer. Default: all. */
  readonly tags?: Readonly<Record<string, string>>;
  /** How long to wait for answers. Default: depends on the number of members. */
  readonly timeoutMs?: number;
  /** Whether each member acknowledges the query. Default true. */
  readonly ack?: boolean;
  /** How many other members relay each answer, in case the direct path fails. Default 0. */
  readonly relayFactor?: number;
}

/** Time limits for sending the request. */
interface StreamTimes {
  readonly timeoutMs: number;
  readonly graceMs: number;
  readonly attemptTimeoutMs: number;
}

const QUERY_DEFAULTS = { nodes: [], tags: {}, timeoutMs: 0, ack: true, relayFactor: 0 };

/** The acknowledgements and answers to a query, until its timeout. */
export function runQuery(
  routes: Routes,
  query: GossipQuery,
  times: StreamTimes,
  signal: AbortSignal,
): AsyncGenerator<QueryResponse, void> {
  const request = RPC.Query.request.encode({ ...QUERY_DEFAULTS, ...query });
  return readStream(routes, RPC.Query, request, times, signal);
}

/** The events and queries that one server receives. */
export function watchEvents(
  routes: Routes,
  times: StreamTimes,
  signal: AbortSignal,
): AsyncGenerator<WatchEventsResponse, void> {
  return readStream(routes, RPC.WatchEvents, EMPTY_MESSAGE, times, signal);
}

async function* readStream<Message>(
  routes: Routes,
  { path, response }: Rpc<never, Message>,
  request: Buffer,
  times: StreamTimes,
  signal: AbortSignal,
): AsyncGenerator<Message, void> {
  const { channel, call } = await open(routes, path, request, times, signal);
  yield* channel.messages(call, response.decode, signal);
}

/** Tries other servers until the request was sent. */
async function open(
  routes: Routes,
  path: string,
  request: Buffer,
  { timeoutMs, graceMs, attemptTimeoutMs }: StreamTimes,
  signal: AbortSignal,
): Promise<{ readonly channel: Channel; readonly call: ClientReadableStream<Buffer> }> {
  const route = routes.toAny();
  const begunMs = performance.now();
  const leftMs = () => Math.max(0, begunMs + timeoutMs - performance.now());
  for (;;) {
    try {
      const connectMs = Math.max(1, Math.min(attemptTimeoutMs, leftMs() + graceMs));
      await routes.checked(connectMs, signal);
      const channel = route.next();
      return { channel, call: await channel.stream(path, request, connectMs, signal) };
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      if (routes.isClosed || remedyOf(error) === "give-up") throw error;
      await unlessAborted(route.failed(error, leftMs()), signal);
      if (leftMs() === 0) throw error;
    }
  }
}
