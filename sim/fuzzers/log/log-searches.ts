// Draws the searches for records that exceed the limits of their partitions, for the log's solo
// run, and checks the trims that they find. Limits are drawn at the sizes and ages that the
// segments have, so that a count that is wrong by one changes the result.

import type { LogIndex, Offset, WallMs } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import type { LogEvent, LogMeasured } from "../../../src/core/log/protocol.ts";
import type {
  PartitionExcess,
  PartitionLimits,
} from "../../../src/core/log/retention/retention.ts";
import { demand, demandAll } from "../expectations.ts";
import {
  bytesOf,
  type Entries,
  endOf,
  type LogModel,
  PARTITIONS,
  pointAt,
  trimOf,
} from "./log-model.ts";

interface Search {
  readonly partitions: readonly PartitionLimits[];
  readonly now: WallMs;
  /** The last entry of each segment when the search began. */
  readonly ends: readonly LogIndex[];
  readonly durableIndex: LogIndex;
  /** The term in which the node leads; null if it does not. Only a leader uses the result. */
  readonly term: number | null;
}

export class LogSearches {
  readonly #model: LogModel;
  #search: Search | null = null;
  /** Each search comes with a measurement of the partitions' sizes. */
  #measuring: Search | null = null;

  constructor(model: LogModel) {
    this.#model = model;
  }

  get isBusy(): boolean {
    return this.#search !== null || this.#measuring !== null;
  }

  draw(prng: Prng, ends: readonly LogIndex[], durableIndex: LogIndex, mayLead: boolean): LogEvent {
    const { entries, decided, time, term } = this.#model;
    const now = (time + prng.pick([0, 5000])) as WallMs;
    const drawEnd = () => prng.pick(prng.chance(1, 2) ? ends.slice(-2) : ends);
    const partitions = PARTITIONS.map((partition): PartitionLimits => {
      const newer = entries.slice(drawEnd()).filter((each) => each.partition?.id === partition);
      const age = now - pointAt(entries, prng.pick([drawEnd(), entries.length])).timestamp;
      const what = prng.below(5);
      return {
        partition,
        bytesMax: what < 3 ? Math.max(1, bytesOf(newer) + prng.below(2)) : null,
        ageMsMax: what > 1 ? Math.max(1, age - prng.below(2)) : null,
        startOffset: decided.starts.get(partition) ?? (0 as Offset),
        since: trimOf(entries, decided, partition).keptFrom,
      };
    });
    const isLeader = mayLead && pointAt(entries).term === term;
    this.#search = { partitions, now, ends, durableIndex, term: isLeader ? term : null };
    this.#measuring = this.#search;
    return { kind: "retain", readId: 0, partitions, now };
  }

  measured(result: LogMeasured, mayFail: boolean): void {
    const search = this.#measuring;
    demand(search !== null, "a measurement is answered once");
    this.#measuring = null;
    if (search.term !== this.#model.term || mayFail) return;
    demand(result.kind === "sizes", "a measurement fails only because of a fault", { result });
    const { entries, decided } = this.#model;
    for (const id of PARTITIONS) {
      const own = entries.filter(({ partition }) => partition?.id === id);
      const start = decided.starts.get(id) ?? 0;
      const kept = own.filter(
        ({ index, partition }) => index <= search.durableIndex && (partition?.offset ?? 0) >= start,
      );
      const size = result.sizes.get(id) ?? 0;
      const isRight = size >= bytesOf(kept) && size <= bytesOf(own);
      demand(isRight, "a partition's size has each kept entry once", {
        id,
        size,
        keptBytes: bytesOf(kept),
      });
    }
  }

  /** `mayMiss`: a fault may have ended the search. */
  found(excess: readonly PartitionExcess[], mayMiss: boolean, wasFull: boolean): void {
    const search = this.#search;
    demand(search !== null, "a search is answered once");
    this.#search = null;
    if (search.term !== this.#model.term) return;
    for (const limits of search.partitions) {
      const { partition } = limits;
      const trim = excess.find((each) => each.partition === partition);
      if (trim !== undefined) demandHarmless(this.#model.entries, search.now, limits, trim);
      if (mayMiss) continue;
      const start = Math.max(
        trim?.startOffset ?? 0,
        this.#model.decided.starts.get(partition) ?? 0,
      );
      const due = dueStart(this.#model.entries, search, limits, wasFull);
      demand(start >= due, "a search finds all segments beyond a limit", { limits, start, due });
    }
  }
}

function demandHarmless(
  entries: Entries,
  now: WallMs,
  limits: PartitionLimits,
  trim: PartitionExcess,
): void {
  const own = entries.filter(({ partition }) => partition?.id === limits.partition);
  const kept = own.filter(({ partition }) => (partition?.offset ?? 0) >= trim.startOffset);
  const last = own[own.length - kept.length - 1]?.index ?? 0;
  const isAtEnd = endOf(entries, limits.partition, last) === trim.startOffset;
  demandAll(
    { isAtEnd, removesRecords: trim.startOffset > limits.startOffset },
    "a trim removes whole entries",
    {
      trim,
    },
  );
  const next = kept[0]?.index ?? entries.length + 1;
  demand(trim.keptFrom <= next, "no record that a trim keeps is before keptFrom", { trim, next });
  const { bytesMax, ageMsMax } = limits;
  const isTooMuch = bytesMax !== null && bytesOf(kept) >= bytesMax;
  // Log time may have been set back. An entry is at least as old as those after it.
  const isTooOld =
    ageMsMax !== null && entries.slice(last - 1).some((each) => now - each.timestamp > ageMsMax);
  demand(isTooMuch || isTooOld, "a trim removes only records beyond a limit", { limits, trim });
}

/** The records before this offset are too old, or in segments that exceed the size limit. */
export function dueStart(
  entries: Entries,
  { ends, durableIndex, now }: Pick<Search, "ends" | "durableIndex" | "now">,
  limits: PartitionLimits,
  wasFull: boolean,
): number {
  const { partition: id, bytesMax, ageMsMax } = limits;
  const written = ends.at(-1) ?? 0;
  const own = entries.filter(({ partition, index }) => partition?.id === id && index <= written);
  // A full disk takes entries that are not durable out of their segment.
  const durable = own.filter(({ index }) => index <= durableIndex);
  const young = entries.find(({ timestamp }) => ageMsMax === null || now - timestamp <= ageMsMax);
  const end = ends.findLast((last, nth) => {
    // Entries that wait for the disk count for the age of the active segment.
    const newest = nth === ends.length - 1 ? entries.length : last;
    if (young === undefined || young.index > newest) return true;
    return bytesMax !== null && bytesOf(durable.filter(({ index }) => index > last)) >= bytesMax;
  });
  const expired = Math.min((young?.index ?? 1) - 1, durableIndex);
  return endOf(wasFull ? durable : own, id, Math.max(end ?? 0, expired));
}
