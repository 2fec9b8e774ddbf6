// Keeps the aborted ranges in the state few. When there are too many, the leader moves those of all
// partitions into abort lists (src/core/entries/abort-list.ts). Only the ranges behind an open transaction
// stay, until it ends.

import { assertAtMost } from "../../base/assert.ts";
import { after, type Instant, millis, NEVER, type PartitionId } from "../../base/ids.ts";
import { abortListDraft } from "../../entries/abort-list.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Leadership } from "../gate.ts";
import type { Live } from "../live.ts";

/** About 4 MB of memory, and 1 MB of a checkpoint. */
const RANGES_MAX = 50_000;
/** About 50 kB, which a reader decodes at once. */
const LIST_RANGES_MAX = 4096;
/** A turn looks at about this many ranges. A partition counts as `PARTITION_COST` more. */
const TURN_RANGES = 10_000;
const PARTITION_COST = 20;
const TURN_PAUSE = millis(20);
const SWEEP_PAUSE = millis(250);

export class AbortLists implements Duty {
  readonly #context: NodeContext;
  /** The partitions that the current sweep has not finished. */
  #left: PartitionId[] = [];
  #next: Instant = NEVER;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get deadline(): Instant {
    return this.#next;
  }

  onLeadershipLost(): void {
    this.#left = [];
    this.#next = NEVER;
  }

  advance(now: Instant): void {
    if (this.#next !== NEVER && now < this.#next) return;
    this.#next = NEVER;
    if (!this.#isDue) return;
    const { replica, gate } = this.#context;
    const leadership = gate.enter();
    if (leadership === null || !this.#isDue) return;
    if (this.#left.length === 0) this.#left = replica.state.topics.ranges.partitions;
    const mayGoOn = this.#sweep(now, leadership) && this.#left.length > 0;
    this.#next = after(now, mayGoOn ? TURN_PAUSE : SWEEP_PAUSE);
  }

  get #isDue(): boolean {
    const { state } = this.#context.replica;
    if (!this.#context.gate.isLeading) return false;
    const { abortedRangesMax = RANGES_MAX } = this.#context.options.logSizes ?? {};
    return this.#left.length > 0 || state.topics.ranges.abortedCount > abortedRangesMax;
  }

  /** Does the work of one turn; false if the log takes no entries now. */
  #sweep(now: Instant, leadership: Leadership): boolean {
    const { replica, options } = this.#context;
    const { listRangesMax = LIST_RANGES_MAX } = options.logSizes ?? {};
    for (let work = 0; work < TURN_RANGES;) {
      const id = this.#left.at(-1);
      if (id === undefined) break;
      if (!leadership.takesMany) return false;
      const { topics } = replica.state;
      const list = topics.ranges.nextList(id, topics.recordsAt(id), listRangesMax);
      work += PARTITION_COST + topics.ranges.producersIn(id) + (list?.ranges.length ?? 0);
      if (list === null) this.#left.pop();
      else if (!leadership.propose(now, abortListDraft(list))) return false;
    }
    return true;
  }

  checkBounds(live: Live): void {
    assertAtMost("partitions to sweep", this.#left, live.isLeading ? live.partitionCount : 0);
  }
}
