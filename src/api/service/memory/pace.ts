// The one rule for slow clients, for requests and responses of every protocol: a client is slow once
// it is a second behind a pace of 1 MB/s. When memory is short, slow clients give way first.

import { millis } from "../../../core/base/ids.ts";

const SLACK = millis(1000);
const MICROS_PER_BYTE = 1;

/** The pace of one request or response. Times are microseconds of any one clock. */
export class TransferPace {
  #slowAfter: number;

  /** `unseenBytes` will move without a report, as those of a response in a socket do. */
  constructor(now: number, unseenBytes = 0) {
    this.#slowAfter = now + SLACK + unseenBytes * MICROS_PER_BYTE;
  }

  /** A fast start earns no credit for a later stall. */
  moved(bytes: number, now: number): void {
    this.#slowAfter = Math.min(this.#slowAfter + bytes * MICROS_PER_BYTE, now + SLACK);
  }

  isSlow(now: number): boolean {
    return now > this.#slowAfter;
  }
}
