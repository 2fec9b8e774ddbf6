// Recovers the frames before the newest checkpoint of a log with an archive. What is damaged is taken
// from the other directories, pack by pack. If none has it, a named topic keeps its other records, with
// a gap between their offsets. `default` cannot have gaps, so it begins after its last lost record.

import { hasTopicRecords } from "../../../api/backup-format/files.ts";
import { DEFAULT_PARTITION, type LogIndex } from "../../../core/base/ids.ts";
import {
  type Entry,
  type PartitionSpan,
  partitionOf,
  recordCount,
} from "../../../core/entries/entry.ts";
import type { ArchiveGap } from "../../../core/log/archive/gaps.ts";
import {
  type ArchiveSummary,
  type IndexRange,
  joined,
  mayJoin,
  type StartOf,
} from "../../../core/log/archive/summary.ts";
import type { Checkpoint } from "../../../core/log/format/checkpoint.ts";
import { describeSpan, placeSpans } from "../../../core/state/placed-spans.ts";
import { PRODUCERS_MAX } from "../../../core/state/producers.ts";
import { startsIn } from "../../../core/state/starts.ts";
import { State } from "../../../core/state/state.ts";
import { describeRange, type FoundFrames, framesOf } from "../archived-frames.ts";
import { describeTrims, FrameRuns, type TopicTrim } from "../base-records.ts";
import type { NewLog } from "../new-log.ts";
import { finish } from "../procedure.ts";
import { baseOf } from "../salvage/base.ts";
import { MissingRecords } from "./missing-records.ts";
import type { SurveyedLog } from "./survey.ts";

export class RecoveredArchive {
  readonly #chosen: SurveyedLog;
  readonly #others: readonly SurveyedLog[];
  readonly #startOf: StartOf;
  /** The newest checkpoint, adjusted so that it refers to no lost record. */
  base: Checkpoint;
  summary: ArchiveSummary;
  /** Trims that move a partition's start past lost records, where readers could not skip them. */
  trims: readonly TopicTrim[] = [];
  /** What no directory has, as text for people. */
  losses: readonly string[] = [];
  /** The records outside `default`. */
  topicRecords = 0;

  private constructor(chosen: SurveyedLog, found: readonly SurveyedLog[], base: Checkpoint) {
    const { summary } = chosen.log;
    this.#chosen = chosen;
    this.#others = found.filter((each) => each !== chosen);
    this.#startOf = startsIn(base.state);
    this.base = base;
    this.summary = { ...summary, asOf: Math.max(summary.asOf, this.base.at.index) as LogIndex };
  }

  /** Reads all frames, to learn what is lost. Null if the chosen log has no archive. */
  static async survey(
    chosen: SurveyedLog,
    found: readonly SurveyedLog[],
  ): Promise<RecoveredArchive | null> {
    const { checkpoint } = chosen.opened;
    if (!chosen.hasArchive || checkpoint === null) return null;
    const archive = new RecoveredArchive(chosen, found, checkpoint);
    await archive.#survey();
    return archive;
  }

  async #survey(): Promise<void> {
    const [runs, missing] = [new FrameRuns(), new MissingRecords()];
    for await (const found of this.#all()) {
      runs.add(found.entries);
      missing.add(found);
      for (const entry of found.entries.filter(hasTopicRecords))
        this.topicRecords += recordCount(entry);
    }
    const before = stateIn(this.base);
    const gaps = missing.ofNamedTopics(before);
    if (gaps.length > 0) this.base = this.#baseWith(gaps);
    const state = stateIn(this.base);
    const isOfDefault = (control: TopicTrim) => partitionOf({ control }) === DEFAULT_PARTITION;
    this.trims = [
      ...runs.trims(state, missing.lost.length > 0).filter(isOfDefault),
      ...runs.trims(state).filter((trim) => !isOfDefault(trim)),
    ];
    const compacted = state.topics.compacted.filter(({ partitions }) =>
      gaps.some(({ id }) => partitions.includes(id)),
    );
    this.losses = [
      ...missing.lost.map((range) => `${describeRange(range)}, damaged in every directory`),
      ...placeSpans(state, gaps).map((span) => `${describeSpan(span)}, which readers will skip`),
      ...describeTrims(this.trims, state).map(
        (where) => `records ${where}, up to a gap; the intact ones stay only in the old directory`,
      ),
      ...compacted.map(({ name }) => `values and tombstones of ${name} in those entries`),
    ];
  }

  #baseWith(gaps: readonly PartitionSpan[]): Checkpoint {
    const state = stateIn(this.base);
    const machine = state.takeMachine();
    const run = { startOffset: state.startOffset, endOffset: this.base.at.endOffset };
    const unchanged = {
      run,
      aborts: { rangesOf: <Ranges>(ranges: Ranges) => ranges },
      isTableStale: false,
    };
    return baseOf(state, { ...unchanged, gaps, originIndex: this.summary.origin.index }, machine);
  }

  async copy(to: NewLog): Promise<void> {
    await finish(to.take({ kind: "summary", summary: this.summary }));
    await finish(to.take({ kind: "checkpoint", checkpoint: this.base }));
    for await (const { entries, through } of this.#all())
      await finish(to.take({ kind: "frames", entries, through }));
  }

  #all(): AsyncGenerator<FoundFrames> {
    const range = { after: this.summary.origin.index, last: this.base.at.index };
    return this.#frames(this.#chosen, this.#others, range);
  }

  async *#frames(
    { log }: SurveyedLog,
    others: readonly SurveyedLog[],
    range: ArchiveGap,
  ): AsyncGenerator<FoundFrames> {
    for await (const found of framesOf(log, range, this.#startOf)) {
      const [first] = found.lost;
      if (first === undefined) yield found;
      // Streams a wholly unreadable range from the others, because it may be as large as a file.
      else if (first.only === undefined) yield* this.#supplied(others, first);
      else yield await this.#filled(others, found);
    }
  }

  /** Yields the frames of a gap from the other directories. */
  async *#supplied(others: readonly SurveyedLog[], gap: ArchiveGap): AsyncGenerator<FoundFrames> {
    const other = others.find((each) => this.#canSupply(each, gap));
    if (other === undefined) {
      yield { entries: [], through: gap.last, lost: [gap] };
      return;
    }
    this.summary = { ...joined(this.summary, other.log.summary), origin: this.summary.origin };
    const rest = others.filter((each) => each !== other);
    yield* this.#frames(other, rest, gap);
  }

  /** Fills the holes in `found` with frames from the other directories. */
  async #filled(others: readonly SurveyedLog[], found: FoundFrames): Promise<FoundFrames> {
    const [entries, lost]: [Entry[], ArchiveGap[]] = [[...found.entries], []];
    for (const hole of found.lost) {
      for await (const supplied of this.#supplied(others, hole)) {
        entries.push(...supplied.entries);
        lost.push(...supplied.lost);
      }
    }
    return { entries: entries.sort((a, b) => a.index - b.index), through: found.through, lost };
  }

  /** Whether that log has the committed entries of the range, and lacks nothing that is needed. */
  #canSupply({ log, opened, end }: SurveyedLog, range: IndexRange): boolean {
    const { summary } = log;
    const own = this.#chosen.end;
    // Logs that end in the same term agree as far as both go (Raft paper, 5.3).
    const agreed = end.term === own.term ? end.index : (opened.checkpoint?.at.index ?? 0);
    const isInReach = summary.origin.index <= range.after && range.last <= agreed;
    return (
      isInReach && summary.asOf <= own.index && mayJoin(this.#chosen.log.summary, summary, range)
    );
  }
}

function stateIn({ at, state }: Checkpoint): State {
  return State.restore(PRODUCERS_MAX, at, state) as State;
}
