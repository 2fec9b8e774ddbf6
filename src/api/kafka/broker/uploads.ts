// Large requests. While one arrives it takes memory as its bytes come, not by its declared size, so
// a stalled client holds little. When it begins, it moves to the budget of running requests. Very
// large requests have budgets of their own, so ordinary ones never wait for them.

import type { Instant } from "../../../core/base/ids.ts";
import { Budget, Share } from "../../service/memory/budget.ts";
import { TransferPace } from "../../service/memory/pace.ts";

/** With their default settings, clients send requests of about 1 MiB at most. */
const ORDINARY_BYTES_MAX = 2 * 1024 * 1024;

export interface UploadLimits {
  /** The large requests that have not begun yet. */
  readonly arrivingBytesMax: number;
  /** The ordinary appends in progress. Other requests may have as many bytes again. */
  readonly runningBytesMax: number;
}

interface SizeClass {
  readonly arriving: Budget;
  readonly appends: Budget;
  /** Fetches and joins wait for long, and must not hold up appends. */
  readonly others: Budget;
  /** The oldest first. */
  readonly uploads: Set<Upload>;
}

interface Uploader {
  /** There may be memory now. */
  retry(): void;
  /** The client is too slow for the memory that it holds. */
  evict(): void;
}

export class RequestUploads {
  readonly #ordinary: SizeClass;
  readonly #huge: SizeClass;

  constructor({ arrivingBytesMax, runningBytesMax }: UploadLimits) {
    const sizeClassOf = (running: number): SizeClass => ({
      arriving: new Budget(arrivingBytesMax / 2),
      appends: new Budget(running),
      others: new Budget(running),
      uploads: new Set(),
    });
    this.#ordinary = sizeClassOf(runningBytesMax);
    this.#huge = sizeClassOf(runningBytesMax / 4);
  }

  open(size: number, uploader: Uploader, now: Instant): Upload {
    return new Upload(size > ORDINARY_BYTES_MAX ? this.#huge : this.#ordinary, uploader, now);
  }

  /**
   * While others wait, slow clients keep only half of the memory. The oldest keep it, so a crowd
   * behind one slow link still makes progress.
   */
  evictSlow(now: Instant): void {
    for (const { arriving, uploads } of [this.#ordinary, this.#huge]) {
      if (!arriving.hasWaiting) continue;
      let left = arriving.bytesMax / 2;
      for (const { share, uploader } of [...uploads].filter((upload) => upload.isSlow(now))) {
        if (share.bytes > left || arriving.isBeyond(share)) uploader.evict();
        else left -= share.bytes;
      }
    }
  }
}

/** A large request from its first bytes until it begins. */
export class Upload {
  readonly uploader: Uploader;
  /** Of the memory for arriving requests. */
  readonly share: Share;
  readonly #running: Share;
  readonly #sizeClass: SizeClass;
  #runsIn: Budget | null = null;
  /** The microseconds that the client has taken until `#at`. */
  #taken = 0;
  #at: Instant;
  #isClientsTurn = true;
  /** The pace's clock is the time that the client has taken. */
  readonly #pace = new TransferPace(0);

  constructor(sizeClass: SizeClass, uploader: Uploader, now: Instant) {
    this.uploader = uploader;
    this.share = new Share(uploader.retry);
    this.#running = new Share(uploader.retry);
    this.#sizeClass = sizeClass;
    this.#at = now;
    sizeClass.uploads.add(this);
  }

  /** Whether the request may take `bytes` in all while it arrives. */
  readonly mayGrow = (bytes: number): boolean =>
    this.#sizeClass.arriving.maybeGrow(this.share, bytes);

  received(bytes: number, now: Instant): void {
    this.#pace.moved(bytes, this.takenUntil(now));
  }

  /** Time in which the client waits for the broker does not count against it. */
  setClientsTurn(isClientsTurn: boolean, now: Instant): void {
    this.#taken = this.takenUntil(now);
    this.#at = now;
    this.#isClientsTurn = isClientsTurn;
  }

  /** In microseconds. */
  takenUntil(now: Instant): number {
    return this.#taken + (this.#isClientsTurn ? now - this.#at : 0);
  }

  isSlow(now: Instant): boolean {
    return this.#isClientsTurn && this.#pace.isSlow(this.takenUntil(now));
  }

  /** Whether the complete request may begin. Call `arrived` then, and `ended` after its response. */
  mayBegin(bytes: number, isAppend: boolean): boolean {
    this.#runsIn = isAppend ? this.#sizeClass.appends : this.#sizeClass.others;
    return this.#runsIn.maybeGrow(this.#running, bytes);
  }

  arrived(): void {
    this.#sizeClass.uploads.delete(this);
    this.#sizeClass.arriving.release(this.share);
  }

  /** Also gives up its place in the queue, if the request has not begun. */
  ended(): void {
    this.#runsIn?.release(this.#running);
  }
}
