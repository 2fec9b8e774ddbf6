// Applies each write to the log's end in memory, and then hands it to the writer. So an append, a
// truncation or an installation counts for reads and for later writes before it is on the disk.

import { assert } from "../base/assert.ts";
import { type LogIndex, NO_INDEX, type Term, type WallMs, type WriteId } from "../base/ids.ts";
import {
  brokenLink,
  type Entry,
  FRAME_HEADER_BYTES,
  type LogPoint,
  type LogWrite,
  pointAfter,
} from "../entries/entry.ts";
import type { Sees } from "./context.ts";
import { FRAME_BODY_BYTES_MAX } from "./format/frame.ts";
import type { Maintenance } from "./maintenance/maintenance.ts";
import type { LogEvent } from "./protocol.ts";
import type { LogReader } from "./reads/reader.ts";
import { NO_TOPICS } from "./retention/trimmed.ts";
import type { LogWriter } from "./writer.ts";

interface TailParts
  extends Sees<
    "lifecycle" | "bounds" | "segments" | "resident" | "termRuns" | "corruptEntries" | "hardState"
  > {
  readonly reader: Pick<LogReader, "truncated" | "segmentsChanged">;
  readonly maintenance: Pick<Maintenance, "newestIndex" | "beginInstall">;
  readonly writer: Pick<LogWriter, "enqueue" | "roll">;
}

export class Tail {
  readonly #parts: TailParts;
  /** The last entry that had records of a topic. It may have been truncated since. */
  #lastOfTopic: LogIndex;
  /** The term of the last requested hard state, durable or not. */
  #term: Term;
  #lastWriteId = 0 as WriteId;

  constructor(parts: TailParts) {
    this.#parts = parts;
    this.#lastOfTopic = parts.segments.active.hasTopics ? parts.bounds.end.index : NO_INDEX;
    this.#term = parts.hardState.current.hardState.term;
  }

  /** No entry of the active segment after this one has records of a topic. */
  get lastOfTopic(): LogIndex {
    return Math.min(this.#lastOfTopic, this.#parts.bounds.end.index) as LogIndex;
  }

  write(write: LogWrite): void {
    assert(write.writeId > this.#lastWriteId, "write ids grow", write.writeId, this.#lastWriteId);
    this.#lastWriteId = write.writeId;
    if (write.install !== undefined) this.#install(write.install.at, write);
    if (write.truncateFrom !== null) this.#truncate(write.truncateFrom, write.writeId);
    // A log that is no longer open neither stores nor acknowledges the write. It still truncates,
    // because the replaced entries must not be read.
    if (!this.#parts.lifecycle.isOpen) return;
    if (write.hardState !== null) {
      const { term } = write.hardState;
      assert(term >= this.#term, "term went back", term, this.#term);
      this.#term = term;
    }
    for (const entry of write.entries) this.#append(entry);
    this.#parts.writer.enqueue(write);
  }

  /** Ends the active segment if a trim has left none of its records, so that it can be removed. */
  rollIfTrimmed({ before, keptFrom = NO_TOPICS }: Extract<LogEvent, { kind: "trim" }>): void {
    const { bounds, segments, writer } = this.#parts;
    const { endOffset } = bounds.end;
    if (before < endOffset || keptFrom <= this.lastOfTopic) return;
    if (segments.active.hasRecords(endOffset)) writer.roll();
  }

  #append(entry: Entry): void {
    const { bounds, resident, termRuns } = this.#parts;
    const { term, bodyLength, frame } = entry;
    const broken = brokenLink(bounds.end, entry);
    assert(broken === null, broken ?? "", entry.index, bounds.end.index);
    assert(term <= this.#term, "entry of a term that was not persisted", term, this.#term);
    assert(entry.kind !== "marker", "a marker is node-local");
    assert(bodyLength <= FRAME_BODY_BYTES_MAX, "body is too long", bodyLength);
    const length = FRAME_HEADER_BYTES + bodyLength;
    assert(frame.length === length, "frame has another length", frame.length, length);
    resident.append(entry);
    termRuns.append(entry);
    if (entry.partition !== undefined) this.#lastOfTopic = entry.index;
    bounds.end = pointAfter(entry);
  }

  #truncate(from: LogIndex, writeId: WriteId): void {
    const { bounds, resident, termRuns, corruptEntries, reader, maintenance } = this.#parts;
    if (from > bounds.end.index) return;
    const { newestIndex } = maintenance;
    assert(from > newestIndex, "a checkpoint is never truncated", from, newestIndex);
    bounds.cut(writeId, this.#pointBefore(from));
    resident.truncate(from);
    termRuns.truncate(from);
    corruptEntries.forget((index) => index >= from);
    reader.truncated();
  }

  /** From now on the log is empty and begins after `at`. */
  #install(at: LogPoint, { writeId, truncateFrom }: LogWrite): void {
    const { bounds, resident, termRuns, corruptEntries, reader, maintenance } = this.#parts;
    assert(truncateFrom === null, "an installation truncates nothing besides");
    assert(at.index > maintenance.newestIndex, "an installation goes forward", at.index);
    bounds.cut(writeId, at);
    resident.reset((at.index + 1) as LogIndex);
    termRuns.reset();
    corruptEntries.forget(() => true);
    maintenance.beginInstall(at);
    reader.segmentsChanged();
  }

  /** The log position before the entry `from`, found without reading the disk. */
  #pointBefore(from: LogIndex): LogPoint {
    const { bounds, segments, resident, termRuns } = this.#parts;
    const { start } = bounds;
    const index = (from - 1) as LogIndex;
    assert(index >= start.index, "truncated before the log's start", from, start.index);
    if (index === start.index) return start;
    if (index >= resident.firstIndex) return pointAfter(resident.at(index));
    const endOffset =
      from >= resident.firstIndex ? resident.at(from).offset : segments.of(from).offsetOf(from);
    // The writer reads the time from the disk. Until then it is 0, so that any entry may follow.
    return { index, term: termRuns.at(index), endOffset, timestamp: 0 as WallMs };
  }
}
