// The appends of gRPC's clients. It checks their rights, and chooses each batch's partition.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import type { AppendRpcRequest } from "../../proto/rpc-messages.ts";
import { type Access, needFor, transactionNeed } from "../access.ts";
import type { Caller } from "../caller.ts";
import type { Appended, Respond } from "../in-flight.ts";
import type { NodeRequests } from "../node-requests.ts";
import { AppendPlaces } from "../topic-places.ts";
import { type AppendPath, RequestContext } from "./append-path.ts";
import { type ServiceAppend, withEmptyValuesKept } from "./batch-admission.ts";
import type { CairnFormat } from "./cairn-format.ts";
import type { NodeBounds } from "./message-limits.ts";
import { openProduceStream, type ProduceSink, type ProduceStream } from "./produce-stream.ts";

export interface AppendLimits extends NodeBounds {
  /** Requests in flight of one produce stream. */
  readonly produceWindowMax: number;
}

const TOO_MUCH_TO_UNPACK: Fault = {
  code: "overloaded",
  what: "compressed batches that arrive together",
  retryAfterMs: 0,
};

/** Many short gzip batches may arrive in one turn. They decompress to at most this between two answers. */
const TURN_UNPACKED_BYTES_MAX = 64 * 1024 * 1024;

export class AppendRequests {
  readonly #options: AppendLimits;
  readonly #node: NodeRequests;
  readonly #access: Access;
  readonly #path: AppendPath;
  readonly #format: CairnFormat;
  readonly #places = new AppendPlaces();
  /** What had been decompressed when the node last had a turn. */
  #unpackedBefore = 0;

  constructor(
    options: AppendLimits,
    node: NodeRequests,
    access: Access,
    path: AppendPath,
    format: CairnFormat,
  ) {
    this.#options = options;
    this.#node = node;
    this.#access = access;
    this.#path = path;
    this.#format = format;
  }

  /** Appends a batch as one entry. Its `records` are copied. */
  append(caller: Caller, request: AppendRpcRequest): Promise<Appended | Fault> {
    const fault = this.#checkRights(caller, request);
    if (fault !== null) return Promise.resolve(fault);
    // PERF: a function that is made here would keep the request's records in memory until the answer.
    const { promise, resolve } = Promise.withResolvers<Appended | Fault>();
    this.appendAllowed(new RequestContext(caller), withEmptyValuesKept(request), resolve);
    return promise;
  }

  /**
   * Appends each batch as one entry; each succeeds or fails by itself. The node gets them together,
   * so they share an fsync. A fault stands for a batch that could not be decoded.
   */
  async appendBatches(
    caller: Caller,
    requests: Iterable<AppendRpcRequest | Fault>,
  ): Promise<readonly (Appended | Fault)[] | Fault> {
    const unpackedMax = this.#unpackedBytes() + this.#options.batchBytesMax;
    const context = new RequestContext(null);
    const results = await this.#node.gather(requests, (request, respond) => {
      if (isFault(request)) return request;
      if (this.#unpackedBytes() > unpackedMax) return TOO_MUCH_TO_UNPACK;
      const fault = this.#checkRights(caller, request);
      if (fault === null) this.appendAllowed(context, withEmptyValuesKept(request), respond);
      return fault;
    });
    // Resolvers and proxies see only the status of the call.
    const isMisrouted = results.every((one) => isFault(one) && one.code === "not-leader");
    return isMisrouted && isFault(results[0]) ? results[0] : results;
  }

  /** Opens a stream of batches. */
  appendStream(
    caller: Caller,
    sink: ProduceSink<Appended>,
  ): ProduceStream<AppendRpcRequest, Appended> {
    const append = (request: AppendRpcRequest, respond: Respond): void => {
      // Each request may be for another topic, and the policy may change while the stream is open.
      const fault = this.#checkRights(caller, request);
      if (fault !== null) respond(fault);
      else this.appendAllowed(new RequestContext(null), withEmptyValuesKept(request), respond);
    };
    return openProduceStream(caller, this.#options.produceWindowMax, append, (each) => each, sink);
  }

  /** Appends a batch whose rights were checked. */
  appendAllowed(context: RequestContext, request: ServiceAppend, respond: Respond): void {
    const place = this.#places.of(request);
    if (isFault(place)) respond(place);
    else if (request.gzip !== null && this.#hasUnpackedTooMuch()) respond(TOO_MUCH_TO_UNPACK);
    else this.#path.append(context, this.#format, request, place, respond);
  }

  /** The node has had a turn, so further batches may be decompressed. */
  onTurn(): void {
    this.#unpackedBefore = this.#unpackedBytes();
  }

  #unpackedBytes(): number {
    return this.#format.admission.unpackedBytes;
  }

  #hasUnpackedTooMuch(): boolean {
    const bytesMax = Math.min(TURN_UNPACKED_BYTES_MAX, this.#options.unpackedBytesMax ?? Infinity);
    return this.#unpackedBytes() - this.#unpackedBefore > bytesMax;
  }

  #checkRights(caller: Caller, { topic, transactionId }: AppendRpcRequest): Fault | null {
    const fault = this.#access.refusal(caller, needFor(topic, "write"));
    if (fault !== null || transactionId === undefined) return fault;
    return this.#access.refusal(caller, transactionNeed(transactionId));
  }
}
