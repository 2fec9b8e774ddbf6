// Recovers the frames before the newest checkpoint of a log with an archive. A damaged range is taken
// from another directory. If none has it, each partition that lacks records begins after them.

import { hasTopicRecords } from "../../../api/backup-format/files.ts";
import type { LogIndex } from "../../../core/base/ids.ts";
import { recordCount } from "../../../core/entries/entry.ts";
import {
  type ArchiveSummary,
  type IndexRange,
  joined,
  mayJoin,
  type StartOf,
} from "../../../core/log/archive/summary.ts";
import type { Checkpoint } from "../../../core/log/format/checkpoint.ts";
import { PRODUCERS_MAX } from "../../../core/state/producers.ts";
import { startsIn } from "../../../core/state/starts.ts";
import { State } from "../../../core/state/state.ts";
import { describeRange, type FoundFrames, framesOf } from "../archived-frames.ts";
import { describeTrims, FrameRuns, type TopicTrim } from "../base-records.ts";
import type { NewLog } from "../new-log.ts";
import { finish } from "../procedure.ts";
import type { SurveyedLog } from "./survey.ts";

export class RecoveredArchive {
  readonly #chosen: SurveyedLog;
  readonly #others: readonly SurveyedLog[];
  readonly #startOf: StartOf;
  readonly base: Checkpoint;
  summary: ArchiveSummary;
  /** Trims that let partitions begin after their lost records. */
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
    const runs = new FrameRuns();
    const ranges: string[] = [];
    for await (const { entries, lost } of this.#all()) {
      runs.add(entries);
      for (const entry of entries.filter(hasTopicRecords)) this.topicRecords += recordCount(entry);
      if (lost !== undefined) ranges.push(describeRange(lost));
    }
    const state = State.restore(PRODUCERS_MAX, this.base.at, this.base.state) as State;
    this.trims = runs.trims(state, ranges.length > 0);
    const compacted = ranges.length === 0 ? [] : state.topics.compacted;
    this.losses = [
      ...ranges.map((range) => `${range}, damaged in every directory`),
      ...describeTrims(this.trims, state).map(
        (where) => `records ${where}, up to a gap; the intact ones stay only in the old directory`,
      ),
      ...compacted.map(({ name }) => `values and tombstones of ${name} in those entries`),
    ];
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
    range: IndexRange,
  ): AsyncGenerator<FoundFrames> {
    for await (const found of framesOf(log, range, this.#startOf)) {
      const { lost } = found;
      const other = lost && others.find((each) => this.#canSupply(each, lost));
      if (lost === undefined || other === undefined) {
        yield found;
        continue;
      }
      this.summary = { ...joined(this.summary, other.log.summary), origin: this.summary.origin };
      yield* this.#frames(
        other,
        others.filter((each) => each !== other),
        lost,
      );
    }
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
