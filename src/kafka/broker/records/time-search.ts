// Finds a record by its own time. Such times are in no order, and the log has an index only of the
// times of appends. But a record is at most `aheadMsMax` ahead of its append, so a search of a long
// partition begins that much before the wanted time, and reads on from there.

import { type Entry, spanOf } from "../../../base/entry.ts";
import { maxTimestampOf, recordsIn } from "../../../base/entry-records.ts";
import type { Fault } from "../../../base/faults.ts";
import type { Offset, WallMs } from "../../../base/ids.ts";
import { timeOf } from "../../../base/record-batch.ts";
import type { TopicPlace } from "../../../base/topics.ts";
import { faultOf } from "../../../service/node-requests.ts";
import type { FoundPartition } from "../../../state/topic-state.ts";
import type { Call } from "../handler.ts";
import { aheadMsMax } from "./partitions.ts";

export interface TimedOffset {
  readonly offset: number;
  readonly timestamp: number;
  readonly leaderEpoch: number;
}

const NONE: TimedOffset = { offset: -1, timestamp: -1, leaderEpoch: -1 };
/** A partition of up to this many records is searched from its start. */
const SHORT_RECORDS_MAX = 10_000;

export class TimeSearch {
  readonly #call: Call;
  readonly #topic: TopicPlace;
  readonly #partition: FoundPartition;

  constructor(call: Call, topic: TopicPlace, partition: FoundPartition) {
    this.#call = call;
    this.#topic = topic;
    this.#partition = partition;
  }

  /** The first record with this time or a later one. */
  async first(time: number): Promise<TimedOffset | Fault> {
    let found = NONE;
    const fault = await this.#scan(this.#startFor(time), (entry) => {
      if (maxTimestampOf(entry, this.#call.packing) < time) return false;
      found = this.#recordsOf(entry).find(({ timestamp }) => timestamp >= time) ?? NONE;
      return found !== NONE;
    });
    return fault ?? found;
  }

  /** The first record with the highest time. */
  async latest(): Promise<TimedOffset | Fault> {
    const { startOffset, endOffset } = this.#partition;
    let highest = -1;
    const visit = (entry: Entry) => {
      const isPartlyTrimmed = (spanOf(entry) ?? entry).offset < startOffset;
      if (!isPartlyTrimmed) highest = Math.max(highest, maxTimestampOf(entry, this.#call.packing));
      else
        for (const { timestamp } of this.#recordsOf(entry)) highest = Math.max(highest, timestamp);
      return false;
    };
    // The last batch shows how far back a higher time can be.
    const last = { from: Math.max(startOffset, endOffset - 1) as Offset };
    const fault =
      (await this.#scan(last, visit)) ?? (await this.#scan(this.#startFor(highest), visit));
    return fault ?? (highest < 0 ? NONE : this.first(highest));
  }

  #startFor(time: number): Start {
    const { startOffset: from, endOffset } = this.#partition;
    const notBefore = Math.min(
      time - aheadMsMax(this.#partition),
      Number.MAX_SAFE_INTEGER,
    ) as WallMs;
    return endOffset - from <= SHORT_RECORDS_MAX || notBefore <= 0 ? { from } : { from, notBefore };
  }

  /** Visits entries until `visit` returns true, or the partition ends. */
  async #scan(start: Start, visit: (entry: Entry) => boolean): Promise<Fault | null> {
    const { service, caller } = this.#call;
    const { id: partition, endOffset } = this.#partition;
    const bytesMax = service.options.fetchBytesMax;
    for (let next = start; next.from < endOffset; ) {
      const answer = await service.node.ask(caller, {
        kind: "fetch",
        topic: this.#topic,
        partition,
        ...next,
        bytesMax,
        wait: false,
      });
      if (answer.kind === "fetched") {
        if (answer.entries.some(visit)) break;
        const last = answer.entries.at(-1) as Entry;
        const { offset, count } = spanOf(last) ?? last;
        next = { from: (offset + count) as Offset };
        continue;
      }
      const fault = faultOf(answer);
      if (fault.code !== "offset-out-of-range") return fault;
      if (fault.offset >= fault.startOffset) break;
      next = { from: fault.startOffset };
    }
    return null;
  }

  #recordsOf(entry: Entry): TimedOffset[] {
    const { offset: first } = spanOf(entry) ?? entry;
    return (recordsIn(entry, this.#call.packing) ?? [])
      .map((record) => ({
        offset: first + record.offsetDelta,
        timestamp: timeOf(record, entry.timestamp),
        leaderEpoch: entry.term,
      }))
      .filter(({ offset }) => offset >= this.#partition.startOffset);
  }
}

interface Start {
  readonly from: Offset;
  readonly notBefore?: WallMs;
}
