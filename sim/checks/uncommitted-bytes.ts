// Checks that a leader accepts no more uncommitted records than its limit allows, and than fit into
// the reserve of a full disk. Otherwise the trim that makes room could wait behind them for ever.

import { recordCount } from "../../src/base/entry.ts";
import type { LogIndex } from "../../src/base/ids.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { DiskWatch } from "./disk-watch.ts";
import type { Report } from "./violation.ts";

/** PERF: fewer uncommitted entries are usual, and are not added up. */
const ENTRIES_A_LOOK = 8;

export class UncommittedBytes {
  readonly #bytesMax: number;
  readonly #report: Report;
  /** By place: the last durable entry at the last look. */
  readonly #lookedAt: number[] = [];

  constructor({ options }: Plan, report: Report) {
    this.#bytesMax = Math.min(options.uncommittedBytesMax, options.reserveEntriesBytes);
    this.#report = report;
  }

  afterTurn({ name, place, raft }: Computer, disk: Pick<DiskWatch, "find">): void {
    if (raft?.role !== "leader") return;
    const { commitIndex, durableIndex, term } = raft;
    if (durableIndex - Math.max(commitIndex, this.#lookedAt[place] ?? 0) < ENTRIES_A_LOOK) return;
    this.#lookedAt[place] = durableIndex;
    let bytes = 0;
    // A single batch may exceed the limit, so the first entry does not count.
    for (let index = commitIndex + 2; index <= durableIndex; index++) {
      const framed = disk.find(index as LogIndex);
      if (framed?.head.term === term && recordCount(framed.head) > 0)
        bytes += framed.end - framed.position;
    }
    if (bytes <= this.#bytesMax) return;
    const first = `${name} may accept ${this.#bytesMax} bytes of records that are not committed`;
    this.#report({ property: "bounded", facts: [first, `it has ${bytes}`], node: name });
  }
}
