// The memory of responses with records, for gRPC, REST and Kafka together. A response holds its
// share from before its records are decompressed or copied until its socket has taken it. Small,
// ordinary and huge responses have separate budgets, so none waits behind a much larger one.

import { type Instant, millis } from "../../../core/base/ids.ts";
import type { Clock } from "../../../core/ports/clock.ts";
import { Budget, Share } from "./budget.ts";
import { TransferPace } from "./pace.ts";

export const SMALL_BYTES_MAX: number = 32 * 1024;
const ORDINARY_BYTES_MAX = 10 * 1024 * 1024;
/** The oldest response may take this many times as long, so that one slow reader always finishes. */
const OLDEST_FACTOR = 10;
/** While others wait, a response that is still being gathered keeps its memory this long. */
const GATHERING_MAX = millis(250);

/** What a reader gets: Kafka's batches, Cairn's batches, or single records. */
export type ResponseFormat = "kafka" | "batches" | "records";

export interface ResponseSize {
  readonly sentBytes: number;
  /** With the copies that exist until it is sent. */
  readonly memoryBytes: number;
}

interface SizeClass {
  readonly budget: Budget;
  /** The oldest first. */
  readonly leases: Set<Lease>;
}

/** The memory of one response. */
interface Lease {
  readonly owner: Responses;
  readonly sizeClass: SizeClass;
  readonly share: Share;
  readonly sentBytes: number;
  since: Instant;
  /** The number of the owner's last write for this response; 0 before the first. */
  lastWrite: number;
  isComplete: boolean;
}

export class ResponseMemory {
  readonly clock: Pick<Clock, "now">;
  readonly #sizeClasses: readonly [small: SizeClass, ordinary: SizeClass, huge: SizeClass];

  constructor(bytesMax: number, clock: Pick<Clock, "now">) {
    const sizeClass = (part: number): SizeClass => ({
      budget: new Budget(part * bytesMax),
      leases: new Set(),
    });
    this.clock = clock;
    this.#sizeClasses = [sizeClass(1 / 8), sizeClass(5 / 8), sizeClass(2 / 8)];
  }

  get bytes(): number {
    return this.#sizeClasses.reduce((sum, { budget }) => sum + budget.bytes, 0);
  }

  /** Whether new responses should be short, so that more readers get one. */
  get isShort(): boolean {
    const { budget } = this.#sizeClasses[1];
    return budget.hasWaiting || 4 * budget.bytes > 3 * budget.bytesMax;
  }

  sizeClassOf(sentBytes: number): SizeClass {
    if (sentBytes <= SMALL_BYTES_MAX) return this.#sizeClasses[0];
    return this.#sizeClasses[sentBytes <= ORDINARY_BYTES_MAX ? 1 : 2];
  }

  /** While others wait, slow clients keep only half of the memory. The oldest keep it. */
  evictSlow(now: Instant): void {
    for (const { budget, leases } of this.#sizeClasses) {
      if (!budget.hasWaiting) continue;
      const [oldest] = leases;
      let left = budget.bytesMax / 2;
      for (const lease of [...leases]) {
        const { owner, share, since, sentBytes, lastWrite } = lease;
        if (lastWrite === 0 && now - since > GATHERING_MAX) owner.hurry?.();
        if (lastWrite === 0 || !leases.has(lease)) continue;
        if (!new TransferPace(since, sentBytes).isSlow(now)) continue;
        const isSpared =
          lease === oldest && !new TransferPace(since, OLDEST_FACTOR * sentBytes).isSlow(now);
        if (isSpared || (share.bytes <= left && !budget.isBeyond(share))) left -= share.bytes;
        else owner.evict();
      }
    }
  }
}

/** The responses of one call or Kafka connection. They are sent in order. */
export class Responses {
  readonly format: ResponseFormat;
  /** Called while others wait for the memory of a response that has not been written yet. */
  hurry: (() => void) | null = null;
  /** Called regularly while a read waits for memory. */
  stillWaiting: (() => void) | null = null;
  /** Whether the last records that were read made a small response; null before the first. */
  wasSmall: boolean | null = null;
  readonly #memory: ResponseMemory;
  readonly #abort: () => void;
  readonly #leases: Lease[] = [];
  #writes = 0;
  #sentWrites = 0;

  /** `abort` must end the call in a way that clients retry, and drop what it has not sent. */
  constructor(memory: ResponseMemory, format: ResponseFormat, abort: () => void) {
    this.format = format;
    this.#memory = memory;
    this.#abort = abort;
  }

  /** Whether the current response holds memory. It must not wait for more then. */
  get isGathering(): boolean {
    return this.#leases.at(-1)?.isComplete === false;
  }

  /** Takes memory for the current response, if that needs no wait. */
  maybeTake(size: ResponseSize): boolean {
    if (size.memoryBytes === 0) return true;
    const sizeClass = this.#memory.sizeClassOf(size.sentBytes);
    const share = new Share(ignore);
    if (!sizeClass.budget.mayGrow(share, size.memoryBytes)) return false;
    sizeClass.budget.maybeGrow(share, size.memoryBytes);
    this.adopt(share, size);
    return true;
  }

  /** Counts a response that exists already. Reads then wait for it, too. */
  count(bytes: number): void {
    const share = new Share(ignore);
    this.#memory.sizeClassOf(bytes).budget.charge(share, bytes);
    this.adopt(share, { sentBytes: bytes, memoryBytes: bytes });
  }

  /** The current response takes over a share that was reserved for this size. */
  adopt(share: Share, { sentBytes }: ResponseSize): void {
    const sizeClass = this.#memory.sizeClassOf(sentBytes);
    const since = this.#memory.clock.now();
    const lease = {
      owner: this,
      sizeClass,
      share,
      sentBytes,
      since,
      lastWrite: 0,
      isComplete: false,
    };
    sizeClass.leases.add(lease);
    this.#leases.push(lease);
  }

  /** A part of the current response goes to the socket. Call `sent` when it has left. */
  writing(): void {
    this.#writes++;
    for (let at = this.#leases.length - 1; this.#leases[at]?.isComplete === false; at--) {
      const lease = this.#leases[at] as Lease;
      if (lease.lastWrite === 0) lease.since = this.#memory.clock.now();
      lease.lastWrite = this.#writes;
    }
  }

  readonly sent = (): void => {
    this.#sentWrites++;
    this.#releaseSent();
  };

  /** The current response has no further part. */
  complete(): void {
    for (let at = this.#leases.length - 1; this.#leases[at]?.isComplete === false; at--)
      (this.#leases[at] as Lease).isComplete = true;
    this.#releaseSent();
  }

  /** Everything was sent or dropped. */
  release(): void {
    if (this.#leases.length > 0) for (const lease of this.#leases.splice(0)) free(lease);
  }

  /** The socket sends nothing more, so later responses hold memory only until they are complete. */
  readonly close = (): void => {
    this.#sentWrites = Number.POSITIVE_INFINITY;
    this.release();
  };

  evict(): void {
    this.#abort();
    this.close();
  }

  #releaseSent(): void {
    while (this.#leases[0]?.isComplete && this.#leases[0].lastWrite <= this.#sentWrites)
      free(this.#leases.shift() as Lease);
  }
}

function free(lease: Lease): void {
  lease.sizeClass.leases.delete(lease);
  lease.sizeClass.budget.release(lease.share);
}

function ignore(): void {}
