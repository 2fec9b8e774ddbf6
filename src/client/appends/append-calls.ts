// Sends the batches of all producers of a client to one server. Batches that are ready together
// share a call, so an append to a thousand partitions costs one round trip.

import {
  APPEND_BATCHES_MAX,
  type AppendResponse,
  appendBatchesRequest,
  decodeAppendBatchesResponse,
} from "../../api/proto/cairn-append.ts";
import { RPC } from "../../api/proto/rpcs.ts";
import type { Malformed } from "../../core/base/faults.ts";
import { CairnError, errorOfFailure, unsent } from "../errors.ts";

/** One attempt to append a batch. */
export interface AppendAttempt {
  /** Encodes the AppendRequest. It is called when the request is sent. */
  request(): Buffer;
  /** The approximate size of the request. */
  readonly bytes: number;
  /** The batch shares a call only up to this size. */
  readonly callBytesMax: number;
  readonly timeoutMs: number;
}

/** What the calls need of their channel. */
interface Channel {
  appendOne(attempt: AppendAttempt): Promise<AppendResponse>;
  call<Response>(
    path: string,
    request: () => Buffer,
    decode: (bytes: Buffer) => Response | Malformed,
    timeoutMs: number,
  ): Promise<Response>;
}

interface Queued {
  readonly attempt: AppendAttempt;
  readonly resolve: (response: AppendResponse) => void;
  readonly reject: (error: unknown) => void;
}

const PATH = RPC.AppendBatches.path;
/** Further batches wait here, where the time of their attempt does not run yet. */
const CALLS_MAX = 8;
/** The limit on calls behind a proxy that refuses joined calls, where each batch needs its own. */
const SINGLE_CALLS_MAX = 128;

export class AppendCalls {
  readonly #channel: Channel;
  readonly #queue: Queued[] = [];
  #calls = 0;
  #mayJoin = true;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  /** Rejects with a CairnError, or with what `request` throws. */
  send(attempt: AppendAttempt): Promise<AppendResponse> {
    return new Promise((resolve, reject) => {
      const isFirst = this.#queue.push({ attempt, resolve, reject }) === 1;
      if (isFirst) void Promise.resolve().then(() => this.#flush());
    });
  }

  /** Allows joined calls again, because a new connection may not pass the same proxy. */
  reconnecting(): void {
    this.#mayJoin = true;
  }

  #flush(): void {
    const callsMax = this.#mayJoin ? CALLS_MAX : SINGLE_CALLS_MAX;
    while (this.#queue.length > 0 && this.#calls < callsMax) {
      void this.#call(this.#queue.splice(0, this.#mayJoin ? this.#countJoined() : 1));
    }
  }

  /** How many of the first batches fit into one call; at least one. */
  #countJoined(): number {
    let count = 0;
    let bytes = 0;
    for (const { attempt } of this.#queue) {
      bytes += attempt.bytes;
      if (bytes > attempt.callBytesMax || count === APPEND_BATCHES_MAX) break;
      count++;
    }
    return Math.max(1, count);
  }

  async #call(batches: readonly Queued[]): Promise<void> {
    const { attempt, resolve } = batches[0] as Queued;
    this.#calls++;
    try {
      if (batches.length === 1) resolve(await this.#channel.appendOne(attempt));
      else await this.#callJoined(batches);
    } catch (error) {
      this.#failed(batches, error);
    }
    this.#calls--;
    this.#flush();
  }

  async #callJoined(batches: readonly Queued[]): Promise<void> {
    const sent: Queued[] = [];
    const request = () => {
      const appends: Buffer[] = [];
      for (const batch of batches) {
        try {
          appends.push(batch.attempt.request());
          sent.push(batch);
        } catch (error) {
          batch.reject(error);
        }
      }
      return appendBatchesRequest.encode({ appends });
    };
    const decode = (bytes: Buffer) => decodeAppendBatchesResponse(bytes, sent.length);
    const timeoutMs = Math.max(...batches.map(({ attempt }) => attempt.timeoutMs));
    const results = await this.#channel.call(PATH, request, decode, timeoutMs);
    for (const [nth, result] of results.entries()) {
      if ("reason" in result) sent[nth]?.reject(errorOfFailure(result));
      else sent[nth]?.resolve(result);
    }
  }

  #failed(batches: readonly Queued[], error: unknown): void {
    const code = error instanceof CairnError ? error.code : null;
    // A proxy may refuse the size of a joined call, and yet accept each batch.
    if (batches.length > 1 && code === "malformed") {
      this.#mayJoin = false;
      this.#queue.unshift(...batches);
      return;
    }
    for (const { reject } of batches) reject(error);
    if (code !== "unreachable" && code !== "deadline-exceeded") return;
    // The waiting batches try another server.
    const notSent = unsent(error as CairnError);
    for (const { reject } of this.#queue.splice(0)) reject(notSent);
  }
}
