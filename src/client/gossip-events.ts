// Streams about events and queries of gossip, from the first server that can be reached. A stream
// is not repeated once it was requested.

import type { ClientReadableStream } from "@grpc/grpc-js";

import {
  type QueryMessage,
  queryRequest,
  queryResponse,
  type WatchMessage,
  watchEventsResponse,
} from "../proto/cairn-admin.ts";
import type { Malformed } from "../proto/fields.ts";
import { EMPTY_MESSAGE } from "../proto/log-v1.ts";
import { unlessAborted } from "./abort-signals.ts";
import type { Channel } from "./connection/channel.ts";
import type { Routes } from "./connection/routes.ts";
import { CairnError, remedyOf } from "./errors.ts";

/** An event that is sent to all members by gossip. */
export interface GossipEvent {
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
  readonly name: string;
  /** At most about 1000 bytes, together with the name and the filters. */
  readonly payload: Uint8Array;
  /** Only members with one of these names answer. */
  readonly nodes?: readonly string[];
  /** Only members whose tags match these regular expressions (RE2) answer. */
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

const ADMIN = "/cairn.v1.Admin";
const QUERY_DEFAULTS = { nodes: [], tags: {}, timeoutMs: 0, ack: true, relayFactor: 0 };

/** The acknowledgements and answers to a query, until its timeout. */
export function runQuery(
  routes: Routes,
  query: GossipQuery,
  times: StreamTimes,
  signal: AbortSignal,
): AsyncGenerator<QueryMessage, void> {
  const request = queryRequest.encode({ ...QUERY_DEFAULTS, ...query });
  return readStream(routes, `${ADMIN}/Query`, request, queryResponse.decode, times, signal);
}

/** The events and queries that one server receives. */
export function watchEvents(
  routes: Routes,
  times: StreamTimes,
  signal: AbortSignal,
): AsyncGenerator<WatchMessage, void> {
  const { decode } = watchEventsResponse;
  return readStream(routes, `${ADMIN}/WatchEvents`, EMPTY_MESSAGE, decode, times, signal);
}

async function* readStream<Message>(
  routes: Routes,
  path: string,
  request: Buffer,
  decode: (bytes: Buffer) => Message | Malformed,
  times: StreamTimes,
  signal: AbortSignal,
): AsyncGenerator<Message, void> {
  const { channel, call } = await open(routes, path, request, times, signal);
  yield* channel.messages(call, decode, signal);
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
