// Fetches whose answers become responses. A reader that is behind reserves memory before it reads.
// One that waits for records, or gets few, holds none until its answer. Only the answer shows how
// much it needs: if that is not free, the answer is dropped, and the fetch queues and reads again.

import { assert } from "../../../core/base/assert.ts";
import { type Fault, isFault } from "../../../core/base/faults.ts";
import { after, type Instant, millis, NEVER, type RequestId } from "../../../core/base/ids.ts";
import { KAFKA_CODEC } from "../../../core/entries/entry.ts";
import { unpackedLengthOf } from "../../../core/entries/entry-records.ts";
import { type FetchedBatch, frameBytesOf } from "../../../core/entries/joining/joined-batch.ts";
import type { ClientRequest, FetchedPart, FetchPart } from "../../../core/ports/client-requests.ts";
import { type AnswerTo, BUSY_RETRY_MS, type InFlight, type Respond } from "../in-flight.ts";
import { Share } from "./budget.ts";
import {
  type ResponseFormat,
  type ResponseMemory,
  type ResponseSize,
  type Responses,
  SMALL_BYTES_MAX,
} from "./responses.ts";

export type ChargedFetch = Extract<ClientRequest, { kind: "fetch-partitions" }>;

export const NO_MEMORY: Fault = {
  code: "overloaded",
  what: "bytes of unread responses (response-bytes)",
  retryAfterMs: BUSY_RETRY_MS,
};

/** The most that a fetch reads while memory is short. */
const SHORT_BYTES = 256 * 1024;
/** A read that takes longer, for example from a hung store, gives its memory back. */
const RESERVED_MAX = millis(10_000);
/** PERF: a fetch may have thousands of partitions at their ends. This many are looked at. */
const SAMPLED_PARTS = 8;
/** A new reader this near the end does not queue behind those that catch up. */
const FEW_RECORDS = 16;
/** How many copies of its records a response keeps. */
const COPIES = { kafka: 1, batches: 2, records: 2 } as const;

/** A fetch that waits for memory, or reads with it. */
interface Queued {
  readonly request: ChargedFetch;
  readonly deadline: Instant;
  readonly responses: Responses;
  readonly respond: Respond<"fetch-partitions">;
  /** The places of the parts that were in the dropped answer; null before the first read. */
  places: readonly number[] | null;
  readonly share: Share;
  size: ResponseSize;
  /** The read; null while it waits for memory. */
  readId: RequestId | null;
  reservedUntil: Instant;
}

export class ChargedReads {
  readonly #inFlight: InFlight;
  readonly #memory: ResponseMemory;
  readonly #queued = new Map<RequestId, Queued>();
  readonly #unreadOf: (part: FetchPart) => number;

  /** `unreadOf`: how many records a part can read from this node's disk without waiting. */
  constructor(inFlight: InFlight, memory: ResponseMemory, unreadOf: (part: FetchPart) => number) {
    this.#unreadOf = unreadOf;
    this.#inFlight = inFlight;
    this.#memory = memory;
  }

  /** The fetches that wait for memory. */
  get size(): number {
    return [...this.#queued.values()].filter(({ readId }) => readId === null).length;
  }

  /** As `InFlight.ask`. The current response of `responses` holds the answer's memory. */
  ask(
    asked: ChargedFetch,
    deadline: Instant,
    responses: Responses,
    respond: Respond<"fetch-partitions">,
  ): void {
    const isShortened = asked.bytesMax > SHORT_BYTES && this.#memory.isShort;
    const request = isShortened ? { ...asked, bytesMax: SHORT_BYTES } : asked;
    const { bytesMax, parts } = request;
    const mayBeLarge = bytesMax > SMALL_BYTES_MAX && !responses.wasSmall && !responses.isGathering;
    const few = responses.wasSmall === null ? FEW_RECORDS : 0;
    if (mayBeLarge && parts.slice(0, SAMPLED_PARTS).some((part) => this.#unreadOf(part) > few)) {
      const sentBytes = Math.min(
        bytesMax,
        parts.reduce((sum, part) => sum + part.bytesMax, 0),
      );
      const size = { sentBytes, memoryBytes: COPIES[responses.format] * sentBytes };
      this.#queue({ request, deadline, responses, respond, places: null, size });
      return;
    }
    this.#inFlight.ask(request, deadline, (answer) => {
      if (isFault(answer)) return respond(answer);
      const size = measure(answer.parts, responses, asked.bytesMax);
      if (responses.maybeTake(size)) return respond(answer);
      const places = answer.parts.map(({ nth }) => nth);
      this.#queue({ request, deadline, responses, respond, places, size });
    });
  }

  /** As `InFlight.cancel`, also for a fetch that waits for memory. */
  cancel(requestId: RequestId, fault: Fault): void {
    const queued = this.#queued.get(requestId);
    if (queued?.readId === null) this.#fail(queued, fault);
    else this.#inFlight.cancel(queued?.readId ?? requestId, fault);
  }

  expire(now: Instant): void {
    for (const queued of this.#queued.values()) {
      if (queued.readId !== null) {
        if (now >= queued.reservedUntil) this.#release(queued);
      } else if (now >= deadlineOf(queued)) this.#fail(queued, NO_MEMORY);
      else queued.responses.stillWaiting?.();
    }
    this.#memory.evictSlow(now);
  }

  close(): void {
    for (const id of this.#queued.keys())
      this.cancel(id, { code: "not-serving", state: "stopping" });
  }

  #queue(fetch: Omit<Queued, "share" | "readId" | "reservedUntil">): void {
    const share = new Share(() => {
      assert(this.#queued.has(fetch.request.requestId), "a fetch that has ended gets no memory");
      this.#maybeRead(queued);
    });
    const queued: Queued = { ...fetch, share, readId: null, reservedUntil: NEVER };
    this.#queued.set(fetch.request.requestId, queued);
    if (fetch.responses.isGathering) this.#fail(queued, NO_MEMORY);
    else this.#maybeRead(queued, false);
  }

  #maybeRead(queued: Queued, hasWaited = true): void {
    const { size, share, places } = queued;
    if (!this.#memory.sizeClassOf(size.sentBytes).budget.maybeGrow(share, size.memoryBytes)) return;
    const request = places === null ? queued.request : this.#again(queued, places);
    queued.readId = request.requestId;
    queued.reservedUntil = after(this.#memory.clock.now(), RESERVED_MAX);
    // In a long queue, every read would begin just before its deadline, and none would finish.
    const deadline = Math.max(queued.deadline, hasWaited ? queued.reservedUntil : 0) as Instant;
    this.#inFlight.ask(request, deadline, (answer) => this.#onRead(queued, answer));
  }

  #again({ request, size }: Queued, places: readonly number[]): ChargedFetch {
    // A kept fetch would go on to other partitions, and these could lose their turn every time.
    const { isKept: _, continues: __, ...single } = request;
    const parts = places.map((nth) => request.parts[nth] as FetchPart);
    // Records that were appended meanwhile must not outgrow the share.
    const bytesMax = Math.min(request.bytesMax, size.sentBytes);
    return { ...single, requestId: this.#inFlight.nextId(), parts, bytesMax };
  }

  #onRead(queued: Queued, answer: AnswerTo<"fetch-partitions"> | Fault): void {
    const { request, responses, share, places } = queued;
    queued.readId = null;
    if (isFault(answer)) {
      this.#fail(queued, answer);
      return;
    }
    const size = measure(answer.parts, responses, request.bytesMax);
    if (size.memoryBytes > 0 && size.memoryBytes <= share.bytes) {
      responses.adopt(share, queued.size);
      this.#memory.sizeClassOf(queued.size.sentBytes).budget.shrink(share, size.memoryBytes);
    } else {
      this.#release(queued);
      if (!responses.maybeTake(size)) {
        queued.size = size;
        queued.places ??= answer.parts.map(({ nth }) => nth);
        this.#maybeRead(queued);
        return;
      }
    }
    const parts =
      places === null
        ? answer.parts
        : answer.parts
            .filter((part) => request.isKept !== true || hasNews(part))
            .map(({ nth, result }) => ({ nth: places[nth] as number, result }));
    this.#queued.delete(request.requestId);
    queued.respond({ ...answer, requestId: request.requestId, parts });
  }

  #fail(queued: Queued, fault: Fault): void {
    const { requestId, isKept } = queued.request;
    this.#queued.delete(requestId);
    this.#release(queued);
    if (isKept === true && queued.places !== null) this.#inFlight.release(requestId);
    queued.respond(fault);
  }

  #release({ size, share }: Queued): void {
    this.#memory.sizeClassOf(size.sentBytes).budget.release(share);
  }
}

/** A fetch that has had its turn, and needs more than it reserved, may wait for a second one. */
function deadlineOf({ deadline, reservedUntil }: Queued): number {
  return reservedUntil === NEVER ? deadline : Math.max(deadline, reservedUntil + RESERVED_MAX);
}

function measure(parts: readonly FetchedPart[], reader: Responses, bytesMax: number): ResponseSize {
  const size = sizeOf(parts, reader.format, bytesMax);
  if (size.sentBytes > 0) reader.wasSmall = size.sentBytes <= SMALL_BYTES_MAX;
  return size;
}

/** False for a part that found no room in its answer. */
function hasNews({ result }: FetchedPart): boolean {
  return isFault(result) || result.entries.length > 0 || result.nextOffset !== undefined;
}

/** A response stops converting entries after the one that passes `bytesMax`. */
export function sizeOf(
  parts: readonly Pick<FetchedPart, "result">[],
  format: ResponseFormat,
  bytesMax: number,
): ResponseSize {
  let [stored, gaps, growth, growthMax] = [0, 0, 0, 0];
  for (const { result } of parts) {
    if (isFault(result) || result.entries.length === 0) continue;
    const before = stored;
    for (const entry of result.entries) {
      stored += frameBytesOf(entry);
      if (entry.kind === "joined") continue;
      if (entry.codec === 0 || format === (entry.codec === KAFKA_CODEC ? "kafka" : "batches"))
        continue;
      const more = Math.max(0, unpackedLengthOf(entry) - entry.bodyLength);
      growth += more;
      growthMax = Math.max(growthMax, more);
    }
    gaps += Math.max(0, spanOf(result.entries) - (stored - before));
  }
  const sentBytes = stored + Math.min(growth, bytesMax + growthMax);
  return { sentBytes, memoryBytes: COPIES[format] * sentBytes + gaps };
}

/** Entries from the disk are views of one buffer, which also has the entries between them. */
function spanOf(batches: readonly FetchedBatch[]): number {
  const first = batches.find((batch) => batch.kind !== "joined")?.frame;
  const last = batches.findLast((batch) => batch.kind !== "joined")?.frame;
  if (first === undefined || last === undefined) return 0;
  const span = last.byteOffset + last.length - first.byteOffset;
  return span > SHORT_BYTES && first.buffer === last.buffer ? span : 0;
}
