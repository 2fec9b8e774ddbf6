// The records that were ever committed to each partition. Trims, compaction and offloading do not
// shorten this copy, so a check that reads it needs no exception for them.

import { type EntryHead, isMarker } from "../../../src/core/entries/entry.ts";
import { timeOf } from "../../../src/core/entries/record-batch.ts";
import type { LoggedRecord } from "../../clients/history.ts";
import { recordsIn } from "../../clients/sim-packing.ts";
import type { CommittedLog } from "../raft/committed-log.ts";
import type { PartitionModel } from "./topic-model.ts";

export class TopicContents {
  readonly #committed: CommittedLog;
  readonly #frames = new Map<string, Uint8Array>();

  constructor(committed: CommittedLog) {
    this.#committed = committed;
  }

  wrote(head: EntryHead, frame: Uint8Array): void {
    if (head.kind !== "topic-records" || head.isCompacted === true || isMarker(head)) return;
    if (!this.#frames.has(keyOf(head))) this.#frames.set(keyOf(head), frame.slice());
  }

  /** Without open and aborted transactions. A restored log lacks the records of its backup. */
  of({ batches, ordinal: partition, starts }: PartitionModel): LoggedRecord[] {
    const start = starts.at(-1)?.value ?? 0;
    return batches.flatMap(({ index, offset: first, timestamp, transaction }) => {
      const head = this.#committed.at(index);
      const frame = head && this.#frames.get(keyOf(head));
      if (!head || !frame || transaction?.isCommit === false) return [];
      return recordsIn(frame, head.codec).map((view) => {
        const offset = first + view.offsetDelta;
        return {
          ...view,
          partition,
          offset,
          time: timeOf(view, timestamp),
          isTrimmed: offset < start,
        };
      });
    });
  }

  /** The first offset from `from` on whose record has this time or a later one and is not trimmed. */
  firstAt(partition: PartitionModel, wanted: number, from = 0): number {
    const isInGap = (at: number) =>
      partition.gaps.some(({ offset, end }) => offset <= at && at < end);
    const found = this.of(partition).find(
      ({ offset, time, isTrimmed }) =>
        offset >= from && time >= wanted && !isTrimmed && !isInGap(offset),
    );
    return found?.offset ?? Infinity;
  }
}

function keyOf({ index, bodyCrc }: EntryHead): string {
  return `${index} ${bodyCrc}`;
}
