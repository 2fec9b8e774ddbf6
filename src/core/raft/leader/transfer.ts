// The state of a leadership transfer (thesis, 3.10): the successor, the time limit, and the answer
// to the request. It outlives the leader's role, because a transfer has completed only when the
// successor's first message arrives. leadership-transfer.ts begins transfers.

import { assert } from "../../base/assert.ts";
import type { Instant, MemberId, Term } from "../../base/ids.ts";
import type { Outbox } from "../outbox.ts";
import type { TransferVerdict } from "../protocol.ts";

export interface Transfer {
  /** Null if the leader itself wants to hand over. */
  readonly transferId: number | null;
  readonly to: MemberId;
  /** The term of the leader that hands over. */
  readonly term: Term;
  readonly until: Instant;
}

export class Transfers {
  readonly #outbox: Outbox;
  #current: Transfer | null = null;
  /** The successor said that it cannot lead. */
  #isDeclined = false;

  constructor(outbox: Outbox) {
    this.#outbox = outbox;
  }

  get current(): Transfer | null {
    return this.#current;
  }

  begin(transfer: Transfer): void {
    assert(this.#current === null, "one transfer at a time");
    this.#current = transfer;
    this.#isDeclined = false;
  }

  /** The successor cannot lead: the transfer fails with the next `follow`. */
  decline(): void {
    this.#isDeclined = true;
  }

  /**
   * Ends the transfer if the successor leads, if another server leads, or if it has failed. Returns
   * whether it failed while the old leader may still lead: declined or timed out.
   */
  follow(now: Instant, term: Term, leader: MemberId | null): boolean {
    const transfer = this.#current;
    if (transfer === null) return false;
    if (term > transfer.term && leader !== null) {
      if (leader === transfer.to) this.complete();
      else this.abort("another-leader");
      return false;
    }
    if (this.#isDeclined) {
      this.abort("cannot-lead");
      return true;
    }
    if (now < transfer.until) return false;
    this.abort("timed-out");
    return true;
  }

  complete(): void {
    const transferId = this.#current?.transferId ?? null;
    this.#current = null;
    if (transferId !== null) this.#outbox.transferVerdict({ kind: "completed", transferId });
  }

  abort(why: Extract<TransferVerdict, { kind: "aborted" }>["why"]): void {
    const transferId = this.#current?.transferId ?? null;
    this.#current = null;
    if (transferId !== null) this.#outbox.transferVerdict({ kind: "aborted", transferId, why });
  }
}
