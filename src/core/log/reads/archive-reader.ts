// Decides whether a read begins in the archive, and if so answers it from there. One answer comes
// either from the archive or from the log, never from both.

import { DEFAULT_PARTITION, type LogIndex, type Offset } from "../../base/ids.ts";
import type { FetchedBatch } from "../../entries/joining/joined-batch.ts";
import type { ArchiveFile } from "../archive/manifest.ts";
import { ArchiveRows, filesFrom, findTime, readRows } from "../archive/reads.ts";
import type { Flow } from "../flow.ts";
import { type LogReadAnswer, MISSING, outOfRange, type Read, type ReadContext } from "./context.ts";
import type { Lookup } from "./lookup.ts";
import type { LogPartitionReader } from "./partition-reader.ts";
import { findOffset, type RowPlace } from "./rows.ts";

type RecordRead = Read<"offset" | "timestamp" | "last" | "partition" | "partition-time">;

export class ArchiveReader {
  readonly #log: ReadContext;
  readonly #lookup: Lookup;
  readonly #partitions: LogPartitionReader;

  constructor(log: ReadContext, lookup: Lookup, partitions: LogPartitionReader) {
    this.#log = log;
    this.#lookup = lookup;
    this.#partitions = partitions;
  }

  /** Null if the read begins in the log. */
  *read({ from, last, bytesMax, joins }: RecordRead): Flow<LogReadAnswer<FetchedBatch> | null> {
    const { archive, bounds, options } = this.#log;
    const { start, end } = bounds;
    const { origin } = archive;
    const id = "partition" in from ? from.partition : DEFAULT_PARTITION;
    const since = Math.max("since" in from ? from.since : 0, origin.index + 1) as LogIndex;
    if (since > start.index) return null;
    let place: RowPlace<ArchiveFile> | null;
    if ("at" in from) {
      if (start.timestamp < from.at && last >= start.index) return null;
      const isSetBack =
        last > start.index &&
        (yield* this.#lookup.first({ kind: "timestamp", at: from.at }, last)) !== start.index + 1;
      if (isSetBack) return null;
      // Entries that the log has lost may have set log time back, too.
      if (bounds.lacksStart || archive.isInstalling) return MISSING;
      place = yield* findTime(archive, id, since, from.at);
    } else {
      const offset =
        from.kind === "last"
          ? (Math.max(
              origin.endOffset,
              (yield* this.#lookup.endOffsetOf(last)) - from.count,
            ) as Offset)
          : from.offset;
      const isInLog =
        from.kind === "partition"
          ? yield* this.#partitions.reaches(id, offset)
          : offset >= start.endOffset;
      if (isInLog) return null;
      if (archive.isInstalling) return MISSING;
      const source = new ArchiveRows(archive.reader);
      place = yield* findOffset(source, filesFrom(archive, since), id, since, offset);
    }
    if (place === null) return null;
    const entries = yield* readRows(
      archive,
      place,
      { lastIndex: last, bytesMax },
      options.sizes,
      joins,
    );
    // `default` is never compacted, so a record before the first one that was found is trimmed.
    const first = entries[0]?.kind === "joined" ? undefined : entries[0]?.offset;
    if (from.kind === "offset" && first !== undefined && first > from.offset)
      return outOfRange(from.offset, { ...start, endOffset: first }, end);
    return { kind: "entries", entries };
  }
}
