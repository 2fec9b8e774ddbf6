// Answers how much disk space the partitions take. That reads a table of every file, so requests
// that arrive during one measurement share the next.

import { assertOnlyLive } from "../../base/assert.ts";
import type { Fault } from "../../base/faults.ts";
import type { Instant, RequestId } from "../../base/ids.ts";
import type { Live } from "../live.ts";
import type { Offloading } from "../offload/offloading.ts";
import type { OutputDraft } from "../output.ts";
import type { Replica } from "../replica.ts";

export class Sizes {
  readonly #replica: Replica;
  readonly #output: OutputDraft;
  readonly #offloading: Pick<Offloading, "sizes">;
  readonly #waiting = new Set<RequestId>();
  #isMeasuring = false;

  constructor(replica: Replica, output: OutputDraft, offloading: Pick<Offloading, "sizes">) {
    this.#offloading = offloading;
    this.#replica = replica;
    this.#output = output;
  }

  request(now: Instant, requestId: RequestId): void {
    this.#waiting.add(requestId);
    this.#maybeMeasure(now);
  }

  /** False if no such request waits. */
  refuse(requestId: RequestId, fault: Fault): boolean {
    if (!this.#waiting.delete(requestId)) return false;
    this.#output.answer({ kind: "fault", requestId, fault });
    return true;
  }

  refuseAll(fault: Fault): void {
    for (const requestId of this.#waiting) this.refuse(requestId, fault);
  }

  #maybeMeasure(now: Instant): void {
    if (this.#isMeasuring || this.#waiting.size === 0) return;
    this.#isMeasuring = true;
    const asked = [...this.#waiting];
    this.#replica.measure(now, (result, then) => {
      const offloaded = this.#offloading.sizes();
      for (const requestId of asked) {
        if (result.kind === "failed") this.refuse(requestId, result.fault);
        else if (this.#waiting.delete(requestId)) {
          const { sizes, diskSizes } = result;
          this.#output.answer({ kind: "sizes", requestId, sizes, diskSizes, offloaded });
        }
      }
      this.#isMeasuring = false;
      this.#maybeMeasure(then);
    });
  }

  checkBounds(live: Live): void {
    assertOnlyLive("requests for sizes", this.#waiting, live.isOpen);
  }
}
