// A gRPC interceptor that reports each call from its beginning to its status to the watchers in
// call-watchers.ts: metrics, tracing and the debug log. Its guard refuses calls at their headers.

import type { ServerHttp2Stream } from "node:http2";
import {
  Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
  status as Status,
} from "@grpc/grpc-js";
import { CLUSTER_METADATA } from "../../api/proto/rpc-messages.ts";
import { FramedMessages } from "./framed-messages.ts";
import { releaseChunks, streamBelow } from "./gathered-writes.ts";
import { type SentStatus, statusForClient } from "./grpc-status.ts";

type Listener = Parameters<ServerInterceptingCallInterface["start"]>[0];

/** The client's side of a call. */
export type Connection = Pick<ServerInterceptingCallInterface, "getAuthContext" | "getPeer">;

/** A call when its headers have arrived. */
export interface BegunCall {
  /** The path of an existing method, such as `/log.v1.Log/Produce`. */
  readonly path: string;
  readonly metadata: Metadata;
  readonly call: Connection;
  readonly stream?: ServerHttp2Stream | null;
  /** Ends a call that has a stream of responses. Undefined for a unary one. */
  readonly endStream?: ((status: SentStatus) => void) | undefined;
}

/** How one watcher observes one call. */
export interface CallWatch {
  received?(): void;
  sent?(messages: number): void;
  /** Runs a part of the call's work, for example in a tracing context. */
  within?(run: () => void): void;
  /** Called once with the gRPC status, which is CANCELLED if the client went away. */
  ended(code: number): void;
}

export interface CallWatcher {
  /** Null to ignore this call. */
  began(call: BegunCall): CallWatch | null;
}

/** Returns the status with which to refuse a call, or null. */
export type CallGuard = (call: BegunCall) => SentStatus | null;

export function beginWatches(watchers: readonly CallWatcher[], call: BegunCall): CallWatch[] {
  const watches: CallWatch[] = [];
  for (const watcher of watchers) {
    const watch = watcher.began(call);
    if (watch !== null) watches.push(watch);
  }
  return watches;
}

/** Runs a part of a call's work in the contexts of its watches. */
export function within(watches: readonly CallWatch[], run: () => void): void {
  let inner = run;
  for (const watch of watches) {
    if (watch.within === undefined) continue;
    const outer = inner;
    inner = () => watch.within?.(outer);
  }
  inner();
}

/** `cluster` returns the id that is added to all answers, or null. */
export function watchCalls(
  watchers: readonly CallWatcher[],
  guard: CallGuard = () => null,
  cluster: () => string | null = () => null,
): ServerInterceptor {
  return ({ path, responseStream }, call) => {
    removeCutDeadline(call);
    releaseChunks(call);
    return new WatchedCall(call, path, !responseStream, watchers, guard, cluster);
  };
}

/**
 * grpc-js cuts a timeout to 32 bits of milliseconds: one of 25 days or more may end long before the
 * call began. Such a call has no deadline here; the client still keeps its own.
 */
function removeCutDeadline(call: ServerInterceptingCallInterface): void {
  if (Number(call.getDeadline()) > Date.now() - MINUTE_MS) return;
  const inner = call as unknown as { deadline: number; deadlineTimer?: NodeJS.Timeout | null };
  clearTimeout(inner.deadlineTimer ?? undefined);
  inner.deadline = Number.POSITIVE_INFINITY;
}

const MINUTE_MS = 60_000;

class WatchedCall extends ServerInterceptingCall {
  readonly #call: ServerInterceptingCallInterface;
  readonly #path: string;
  readonly #isUnary: boolean;
  readonly #watchers: readonly CallWatcher[];
  readonly #guard: CallGuard;
  readonly #cluster: () => string | null;
  /** What the client sent with the call. */
  #received = new Metadata();
  #hasSentMetadata = false;
  #watches: readonly CallWatch[] = [];
  #hasEnded = false;

  constructor(
    call: ServerInterceptingCallInterface,
    path: string,
    isUnary: boolean,
    watchers: readonly CallWatcher[],
    guard: CallGuard,
    cluster: () => string | null,
  ) {
    super(call);
    this.#call = call;
    this.#path = path;
    this.#isUnary = isUnary;
    this.#watchers = watchers;
    this.#guard = guard;
    this.#cluster = cluster;
  }

  override start(listener: Listener): void {
    this.#call.start({
      onReceiveMetadata: (metadata) => this.#began(metadata, listener),
      onReceiveMessage: (message) => {
        for (const watch of this.#watches) watch.received?.();
        within(this.#watches, () => listener.onReceiveMessage(message));
      },
      onReceiveHalfClose: () => within(this.#watches, () => listener.onReceiveHalfClose()),
      onCancel: () => {
        this.#ended(Status.CANCELLED);
        listener.onCancel();
      },
    });
  }

  override sendMetadata(metadata: Metadata): void {
    this.#hasSentMetadata = true;
    this.#call.sendMetadata(this.#withCluster(metadata));
  }

  #withCluster(metadata: Metadata): Metadata {
    const cluster = this.#cluster();
    if (cluster !== null) metadata.set(CLUSTER_METADATA, cluster);
    return metadata;
  }

  override sendMessage(message: unknown, callback: () => void): void {
    const isFramed = message instanceof FramedMessages;
    for (const watch of this.#watches) watch.sent?.(isFramed ? message.count : 1);
    if (!this.#hasSentMetadata) this.sendMetadata(new Metadata());
    if (isFramed) {
      this.#sendFramed(message, callback);
      return;
    }
    if (!this.#isUnary) {
      this.#call.sendMessage(message, callback);
      return;
    }
    // PERF: grpc-js would send the status only once the message was sent, in a packet of its own.
    // With the callback called at once, both are sent together.
    this.#call.sendMessage(message, () => undefined);
    callback();
  }

  #sendFramed(framed: FramedMessages, callback: () => void): void {
    const stream = streamBelow(this.#call);
    if (stream !== null) {
      if (!stream.destroyed && !stream.closed) stream.write(framed.bytes, () => callback());
      return;
    }
    const messages = framed.apart();
    let left = messages.length;
    for (const message of messages) {
      this.#call.sendMessage(message, () => {
        if (--left === 0) callback();
      });
    }
  }

  override sendStatus(given: SentStatus): void {
    this.#ended(given.code ?? Status.OK);
    const status = statusForClient(given, this.#path, this.#received);
    // Without a message before it, the status carries the only metadata.
    if (this.#hasSentMetadata) this.#call.sendStatus(status);
    else {
      const metadata = this.#withCluster(status.metadata?.clone() ?? new Metadata());
      this.#call.sendStatus({ ...status, metadata });
    }
  }

  #began(metadata: Metadata, listener: Listener): void {
    this.#received = metadata;
    const endStream = this.#isUnary ? undefined : (status: SentStatus) => this.sendStatus(status);
    const stream = streamBelow(this.#call);
    const begun = { path: this.#path, metadata, call: this.#call, stream, endStream };
    const refusal = this.#guard(begun);
    this.#watches = beginWatches(this.#watchers, begun);
    if (refusal === null) within(this.#watches, () => listener.onReceiveMetadata(metadata));
    else this.sendStatus(refusal);
  }

  #ended(code: number): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    for (const watch of this.#watches) watch.ended(code);
  }
}
