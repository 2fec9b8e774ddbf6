// Copies one part of a log (parts.ts) into a new one, entry by entry. Corrupt entries are
// taken from another directory if one has them, and skipped otherwise. Also creates the checkpoint
// that covers everything before the part, from the entries themselves.

import { hasTopicRecords } from "../../../api/backup-format/files.ts";
import { EMPTY_BYTES } from "../../../core/base/encoding/bytes.ts";
import { grouped } from "../../../core/base/encoding/counts.ts";
import { Failure } from "../../../core/base/failure.ts";
import type { LogIndex, Offset } from "../../../core/base/ids.ts";
import {
  type Entry,
  type EntryHead,
  type EntryKind,
  partitionOf,
  recordCount,
} from "../../../core/entries/entry.ts";
import type { Checkpoint } from "../../../core/log/format/checkpoint.ts";
import { isFrameOf, isVersionOf } from "../../../core/log/repair/corrupt-entries.ts";
import { PRODUCERS_MAX } from "../../../core/state/producers.ts";
import { encodeStateAt, State } from "../../../core/state/state.ts";
import { ProgressBar } from "../../../terminal/terminal.ts";
import { describeTrims, outstanding, trimsOfAll } from "../base-records.ts";
import type { NewLog } from "../new-log.ts";
import { OfflineLogError } from "../offline-log.ts";
import { finish } from "../procedure.ts";
import type { RecoveredArchive } from "./archive.ts";
import type { LogPart } from "./parts.ts";
import type { SurveyedLog } from "./survey.ts";

/** The state after a lost entry of these kinds is unknown. */
const INDISPENSABLE: Partial<Record<EntryKind, string>> = {
  transaction: "decided a transaction",
  expiry: "removed a producer",
  offload: "changed the list of offloaded objects",
};

/** An entry that is corrupt in the chosen log, and the directory that has it intact. */
export interface Filled {
  readonly entry: Entry;
  readonly from: string;
}

/**
 * Looks for the corrupt entries of `chosen` in the other directories: the frame must match exactly,
 * unless compaction has removed other records from it.
 */
export async function filledFrom(
  chosen: SurveyedLog,
  found: readonly SurveyedLog[],
): Promise<ReadonlyMap<LogIndex, Filled>> {
  const filled = new Map<LogIndex, Filled>();
  for (const head of chosen.corruptEntries) {
    for (const { log, directory } of found) {
      const entry = await entryIn(log, head.index);
      if (entry === null) continue;
      if (!isFrameOf(head, entry.frame) && !isVersionOf(head, entry.frame)) continue;
      filled.set(head.index, { entry, from: directory });
      break;
    }
  }
  return filled;
}

async function entryIn(log: SurveyedLog["log"], index: LogIndex): Promise<Entry | null> {
  try {
    // Reads from the archive if that directory has moved the entry there.
    const [entry] =
      index < log.status.startIndex
        ? (await log.frames({ after: (index - 1) as LogIndex, last: index })).entries
        : await log.entries(index, index);
    return entry?.index === index ? entry : null;
  } catch (error) {
    // It is trimmed or corrupt there, too.
    if (error instanceof OfflineLogError && error.refusal === null) return null;
    throw error;
  }
}

/** Reads the part to count the records of topics, which its offsets do not show. */
export async function withTopicRecords(
  { log, corruptEntries }: SurveyedLog,
  part: LogPart,
  archive: RecoveredArchive | null,
): Promise<LogPart> {
  const first = Math.max(part.firstIndex, (archive?.base.at.index ?? 0) + 1) as LogIndex;
  let topicRecords = first > part.firstIndex ? (archive?.topicRecords ?? 0) : 0;
  for (let next = first; next <= part.lastIndex;) {
    const corrupt = corruptEntries.find(({ index }) => index >= next);
    const heads =
      corrupt?.index === next
        ? [corrupt]
        : await log.entries(next, before(corrupt, part.lastIndex));
    for (const head of heads) if (hasTopicRecords(head)) topicRecords += recordCount(head);
    next = (next + heads.length) as LogIndex;
  }
  return { ...part, topicRecords };
}

export class PartCopy {
  readonly #source: SurveyedLog;
  readonly #filled: ReadonlyMap<LogIndex, Filled>;
  readonly #part: LogPart;
  readonly #archive: RecoveredArchive | null;
  readonly #progress: ProgressBar;
  /** The index before the first entry that is copied. */
  readonly #begin: number;
  #state = State.empty(PRODUCERS_MAX);
  /** The lost records that lie between offloaded ones and the new local start, as text for people. */
  gaps: readonly string[] = [];

  constructor(
    source: SurveyedLog,
    filled: ReadonlyMap<LogIndex, Filled>,
    part: LogPart,
    archive: RecoveredArchive | null,
  ) {
    this.#archive = archive;
    this.#source = source;
    this.#filled = filled;
    this.#part = part;
    this.#begin = (archive?.base ?? source.begin)?.at.index ?? source.opened.base.index;
    this.#progress = new ProgressBar("copying", part.lastIndex - this.#begin);
  }

  /** After the entries that were copied. */
  get state(): State {
    return this.#state;
  }

  /**
   * Copies the part, after a checkpoint of everything before it. Returns a checkpoint of its end,
   * or the newest one with the user's state machine; null if none can be made.
   */
  async run(to: NewLog): Promise<Checkpoint | null> {
    const { log, opened, begin } = this.#source;
    const { lastIndex } = this.#part;
    const firstIndex = Math.max(this.#part.firstIndex, this.#begin + 1) as LogIndex;
    const base = this.#archive?.base ?? (begin === null ? await log.base() : trimmedTo(begin));
    if (base !== null) this.#state = stateOf(base);
    const isFromStart = firstIndex === this.#begin + 1;
    const archive = isFromStart ? this.#archive : null;
    if (archive !== null) await archive.copy(to);
    else if (isFromStart && base !== null)
      await finish(to.take({ kind: "checkpoint", checkpoint: base }));
    if (!isFromStart) {
      this.#checkSkipped();
      await this.#walk((this.#begin + 1) as LogIndex, (firstIndex - 1) as LogIndex, null);
      const made = this.#baseBefore();
      await finish(to.take({ kind: "checkpoint", checkpoint: made }));
      this.#state = stateOf(made);
    }
    const trims = archive?.trims ?? trimsOfAll(this.#state);
    await this.#walk(firstIndex, lastIndex, to);
    this.#progress.stop();
    this.#checkTopics();
    const needed = outstanding(trims, this.#state);
    await finish(to.appendControls(needed));
    const { offload } = this.#state.topics;
    const afterObjects = needed.filter((control) => offload.isIn(partitionOf({ control })));
    this.gaps = describeTrims(afterObjects, this.#state);
    const checkpoint = archive?.base ?? opened.checkpoint;
    if (checkpoint === null || machineIn(checkpoint) === 0) {
      return { at: this.#state.committed, state: this.#state.encodeCommitted() };
    }
    return checkpoint.at.index <= lastIndex ? checkpoint : null;
  }

  #checkSkipped(): void {
    const lost = this.#source.corruptEntries.find(({ kind, index }) => {
      const isSkipped =
        index > this.#begin && index < this.#part.firstIndex && !this.#filled.has(index);
      return isSkipped && kind in INDISPENSABLE;
    });
    if (lost === undefined) return;
    throw new Failure([
      `the lost entry ${lost.index} may have ${INDISPENSABLE[lost.kind]}`,
      "choose an earlier --part, restore a backup, or read the records with `cairn log dump --values`",
    ]);
  }

  /** Partitions are numbered as they are created. After a lost creation, topics would be mixed up. */
  #checkTopics(): void {
    for (const { name, partitions, createdIndex, changedIndex } of this.#source.topics) {
      if (createdIndex > this.#part.lastIndex) continue;
      const copied = this.#state.topics.partitionsOf(name);
      // Entries after the part may have added more.
      const isChangedLater = changedIndex > this.#part.lastIndex && copied.length > 0;
      const expected = isChangedLater ? partitions.slice(0, copied.length) : partitions;
      if (copied.join() === expected.join()) continue;
      throw new Failure([
        `a lost entry created partitions, so the records of the topic ${name} cannot be identified`,
        "choose an earlier --part, restore a backup, or read them with `cairn log dump --values`",
      ]);
    }
  }

  /** Reads entry by entry; those that no directory has are passed by their headers. */
  async #walk(from: LogIndex, last: LogIndex, to: NewLog | null): Promise<void> {
    const { log, corruptEntries } = this.#source;
    for (let next = from; next <= last;) {
      const corrupt = corruptEntries.find(({ index }) => index >= next);
      const entries = corrupt?.index === next ? [] : await log.entries(next, before(corrupt, last));
      const filled = this.#filled.get(next)?.entry;
      const passed: readonly EntryHead[] = corrupt?.index === next ? [filled ?? corrupt] : entries;
      if (to !== null) await finish(to.append(filled === undefined ? entries : [filled]));
      for (const head of passed) this.#state.append(head);
      next = (next + passed.length) as LogIndex;
      this.#state.commit((next - 1) as LogIndex, () => undefined);
      this.#state.release((next - 1) as LogIndex);
      const done = next - 1 - this.#begin;
      this.#progress.update(done, `entry ${grouped(next - 1)} of ${grouped(last)}`);
    }
  }

  /**
   * The checkpoint for a log that lacks an entry before its start. Producers and offsets are in the
   * headers. What only a body says comes from the newest checkpoint, which covers every such entry
   * (segment-recovery.ts); changes in between are repeated by the part itself.
   */
  #baseBefore(): Checkpoint {
    const { at, ...state } = this.#state.stateAt(this.#state.committed.index);
    const { checkpoint } = this.#source.opened;
    const isLater = checkpoint !== null && checkpoint.at.index >= at.index;
    const later = isLater ? stateOf(checkpoint).stateAt(checkpoint.at.index) : state;
    const { membership, fence, cursors, access } = later;
    const startOffset = Math.max(state.startOffset, at.endOffset) as Offset;
    const stateHere = { ...state, at, membership, fence, cursors, access, startOffset };
    return { at, state: encodeStateAt(stateHere, EMPTY_BYTES) };
  }
}

function before(corrupt: EntryHead | undefined, last: LogIndex): LogIndex {
  return Math.min(last, (corrupt?.index ?? Number.MAX_SAFE_INTEGER) - 1) as LogIndex;
}

function stateOf({ at, state }: Checkpoint): State {
  const restored = State.restore(PRODUCERS_MAX, at, state);
  if (restored === null) throw new OfflineLogError("a checkpoint is of a newer version");
  return restored;
}

/** The base of a log whose earlier records are lost: for readers they look trimmed. */
function trimmedTo(checkpoint: Checkpoint): Checkpoint {
  const { at } = checkpoint;
  const state = stateOf(checkpoint);
  const machine = state.takeMachine();
  const { at: _, startOffset, ...rest } = state.stateAt(at.index);
  const trimmed = { ...rest, at, startOffset: Math.max(startOffset, at.endOffset) as Offset };
  return { at, state: encodeStateAt(trimmed, machine) };
}

/** Bytes of a user's state machine in this checkpoint. */
export const machineIn = (checkpoint: Checkpoint): number =>
  stateOf(checkpoint).takeMachine().length;
