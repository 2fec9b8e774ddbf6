// The requests that the node has not answered yet: their ids, limits, deadlines and cancellation.
// Each request is answered exactly once, whatever the node does. It has no timer: call `expire`
// regularly.
//
// A leader refuses appends beyond a limit of uncommitted bytes, which a few large batches reach. So
// the node is given only as many at once as it accepts, and the others wait here in order: a client
// that sends much is slowed down, not refused.

import { assert } from "../../core/base/assert.ts";
import type { Fault } from "../../core/base/faults.ts";
import { earlier, type Instant, NEVER, type RequestId } from "../../core/base/ids.ts";
import type { NodeHost } from "../../core/node/ports.ts";
import type { Answer, ClientRequest } from "../../core/ports/client-requests.ts";
import { assertSum } from "./memory/budget.ts";

export interface InFlightBounds {
  /** Requests without an answer. As many more may wait for records. */
  readonly requestsMax: number;
  /** Bytes of the appends without an answer. Huge ones may have as many again. */
  readonly appendBytesMax: number;
  /** Bytes of appends that the node gets at once; a larger one gets there alone. */
  readonly proposedBytesMax: number;
}

/** The kind of answer that each kind of request gets if it succeeds. */
const ANSWER_KINDS = {
  append: "appended",
  "fetch-partitions": "fetched-partitions",
  "read-topics": "topics",
  "read-sizes": "sizes",
  "adopt-objects": "done",
  "find-unlisted": "unlisted",
  "group-member": "group-member",
  "read-groups": "groups",
  "read-partitions": "partitions",
  "read-transactions": "transactions",
  "read-cursors": "cursors",
  "check-tail": "tail",
  "change-membership": "done",
  "transfer-leadership": "done",
  "begin-backup": "backup-begun",
  "read-backup": "backup-part",
  cancel: "done",
} as const satisfies Record<RequestKind, Answer["kind"]>;

export type RequestKind = ClientRequest["kind"];
export type AnswerTo<Kind extends RequestKind> = Extract<
  Answer,
  { kind: (typeof ANSWER_KINDS)[Kind] }
>;
export type Appended = AnswerTo<"append">;
export type Respond<Kind extends RequestKind = "append"> = (answer: AnswerTo<Kind> | Fault) => void;

interface Waiting {
  readonly request: ClientRequest;
  /** NEVER for reads that wait at the end of the log. */
  readonly deadline: Instant;
  /** How many requests of clients it stands for. */
  readonly count: number;
  /** Null once it was cancelled; the node may still hold it. */
  respond: Respond<RequestKind> | null;
}

/** When a client may repeat a request that was refused because too many are in flight. */
export const BUSY_RETRY_MS = 50;
/** Larger appends are counted apart. Otherwise they and the ordinary ones would keep each other out. */
const ORDINARY_BYTES_MAX = 16 * 1024 * 1024;
const APPEND_BYTES = "bytes of appends in flight";

export class InFlight {
  /** Called when `deadline` may have become earlier. */
  onDeadline: () => void = () => undefined;
  readonly #bounds: InFlightBounds;
  #host: NodeHost | null = null;
  #closing = false;
  #nextId = 1;
  #size = 0;
  /** How many of them only wait. They have their own limit, so that they keep no work out. */
  #idle = 0;
  readonly #appendBytes = { ordinary: 0, huge: 0 };
  /** Appends that the node does not have yet, in their order. */
  readonly #queued = new Map<RequestId, Waiting>();
  #proposedBytes = 0;
  readonly #waiting = new Map<RequestId, Waiting>();
  /** Requests whose cancellation the node has not received yet, because its mailbox was full. */
  readonly #uncancelled = new Set<RequestId>();

  constructor(bounds: InFlightBounds) {
    this.#bounds = bounds;
  }

  attach(host: NodeHost): void {
    assert(this.#host === null, "a service has one node");
    this.#host = host;
  }

  get size(): number {
    return this.#size;
  }

  /** How many more requests it accepts. */
  get room(): number {
    return this.#bounds.requestsMax - (this.#size - this.#idle);
  }

  /** Whether clients that can be slowed down should leave the remaining room to others. */
  get isCrowded(): boolean {
    return 2 * this.room < this.#bounds.requestsMax;
  }

  nextId(): RequestId {
    return this.#nextId++ as RequestId;
  }

  /**
   * Sends a request to the node, for `count` requests of clients. `respond` is called exactly once,
   * perhaps before this returns.
   */
  ask<Request extends ClientRequest>(
    request: Request,
    deadline: Instant,
    respond: Respond<Request["kind"]>,
    count = 1,
  ): void {
    const { requestId } = request;
    const fault = this.#refusal(request, count);
    if (fault !== null) {
      respond(fault);
      return;
    }
    const waiting: Waiting = { request, deadline, count, respond: respond as Respond<RequestKind> };
    this.onDeadline();
    this.#size += count;
    if (isIdle(request)) this.#idle++;
    this.#waiting.set(requestId, waiting);
    this.#appendBytes[sizeOf(request)] += bytesOf(request);
    if (this.#mustQueue(request)) this.#queued.set(requestId, waiting);
    else this.#pass(waiting);
  }

  /** A trim never waits for others: it makes the room that they may need. */
  #mustQueue(request: ClientRequest): boolean {
    if (request.kind !== "append" || request.draft.kind === "trim") return false;
    return this.#queued.size > 0 || !this.#hasRoomFor(request);
  }

  #hasRoomFor(request: ClientRequest): boolean {
    const bytes = this.#proposedBytes;
    return bytes === 0 || bytes + bytesOf(request) <= this.#bounds.proposedBytesMax;
  }

  /** Gives a request to the node. */
  #pass({ request, respond }: Waiting): void {
    const { requestId } = request;
    this.#proposedBytes += bytesOf(request);
    if (this.#host?.offer(request) === true) return;
    this.#forget(requestId);
    respond?.(this.#reasonNotTaken());
  }

  /** Gives the node the appends for which it has room now. */
  #passQueued(): void {
    for (const [requestId, waiting] of this.#queued) {
      if (!this.#hasRoomFor(waiting.request)) return;
      this.#queued.delete(requestId);
      this.#pass(waiting);
    }
  }

  #refusal(request: ClientRequest, count: number): Fault | null {
    if (this.#host === null) return { code: "not-serving", state: "opening" };
    if (this.#closing) return { code: "not-serving", state: "stopping" };
    const { appendBytesMax, requestsMax } = this.#bounds;
    if (isIdle(request)) return this.#idle < requestsMax ? null : overloaded("waiting reads");
    if (this.room < count) return overloaded("requests in flight");
    const bytes = bytesOf(request);
    const taken = this.#appendBytes[sizeOf(request)];
    if (bytes > 0 && taken > 0 && taken + bytes > appendBytesMax) return overloaded(APPEND_BYTES);
    return null;
  }

  /** Why the node did not take a request. */
  #reasonNotTaken(): Fault {
    const state = this.#host?.status().state;
    if (state === "stopping" || state === "stopped") return { code: "not-serving", state };
    return overloaded("the node's mailbox");
  }

  answer(answer: Answer): void {
    const waiting = this.#forget(answer.requestId);
    waiting?.respond?.(unwrap(waiting.request, answer));
    if (this.#queued.size > 0) this.#passQueued();
  }

  /** Answers with `fault` now, and makes the node drop the request. */
  cancel(requestId: RequestId, fault: Fault): void {
    const waiting = this.#waiting.get(requestId);
    if (waiting === undefined || waiting.respond === null) return;
    const respond = waiting.respond;
    waiting.respond = null;
    if (this.#queued.has(requestId)) this.#forget(requestId);
    else this.release(requestId);
    respond(fault);
  }

  /** Makes the node release what it holds for this request, also after its answer. */
  release(requestId: RequestId): void {
    const isTaken = this.#host?.offer({ kind: "cancel", requestId }) === true;
    if (isTaken) this.#uncancelled.delete(requestId);
    else {
      this.#uncancelled.add(requestId);
      this.onDeadline();
    }
  }

  /** When `expire` has work. */
  get deadline(): Instant {
    let first = this.#uncancelled.size > 0 ? (0 as Instant) : NEVER;
    for (const { deadline, respond } of this.#waiting.values())
      if (respond !== null) first = earlier(first, deadline);
    return first;
  }

  /** Answers requests whose deadline has passed. Their appends may still be carried out. */
  expire(now: Instant): void {
    for (const requestId of this.#uncancelled) this.release(requestId);
    for (const [requestId, { request, deadline, respond }] of this.#waiting) {
      if (deadline > now || respond === null) continue;
      if (this.#queued.has(requestId)) this.cancel(requestId, overloaded(APPEND_BYTES));
      else if (request.kind === "append") this.cancel(requestId, { code: "outcome-unknown" });
      else this.cancel(requestId, { code: "deadline-exceeded" });
    }
  }

  /** Refuses new requests and ends reads that wait at the end of the log; others continue. */
  close(): void {
    this.#closing = true;
    for (const [requestId, { request }] of this.#waiting) {
      if (isIdle(request)) {
        this.cancel(requestId, { code: "not-serving", state: "stopping" });
      }
    }
  }

  #forget(requestId: RequestId): Waiting | undefined {
    const waiting = this.#waiting.get(requestId);
    if (waiting === undefined) return undefined;
    this.#waiting.delete(requestId);
    this.#size -= waiting.count;
    if (isIdle(waiting.request)) this.#idle--;
    this.#uncancelled.delete(requestId);
    const bytes = bytesOf(waiting.request);
    this.#appendBytes[sizeOf(waiting.request)] -= bytes;
    if (!this.#queued.delete(requestId)) this.#proposedBytes -= bytes;
    assertSum(this.#appendBytes[sizeOf(waiting.request)], this.#waiting.size);
    assertSum(this.#proposedBytes, this.#waiting.size - this.#queued.size);
    return waiting;
  }
}

/** Takes a fault out of the node's message, so that the service sees `Result | Fault` everywhere. */
function unwrap({ kind }: ClientRequest, answer: Answer): AnswerTo<RequestKind> | Fault {
  if (answer.kind === "fault") return answer.fault;
  assert(answer.kind === ANSWER_KINDS[kind], "the node answers what it was asked", answer.kind);
  return answer;
}

function overloaded(what: string): Fault {
  return { code: "overloaded", what, retryAfterMs: BUSY_RETRY_MS };
}

function bytesOf(request: ClientRequest): number {
  return request.kind === "append" ? request.draft.bytes.length : 0;
}

function sizeOf(request: ClientRequest): "ordinary" | "huge" {
  return bytesOf(request) > ORDINARY_BYTES_MAX ? "huge" : "ordinary";
}

/** Whether a request may wait at the end of the log. */
function isIdle(request: ClientRequest): boolean {
  if (request.kind !== "fetch-partitions") return false;
  return request.isKept === true || request.parts.some(({ wait }) => wait);
}
