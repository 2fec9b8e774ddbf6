// Makes a new log of everything that is intact in the directory of a single node: first a plan that
// lists what is lost, then the copy. Files and disks come from the caller, so the simulator runs this too.

import type { BackupSource } from "../../../api/backup-format/source.ts";
import { Failure } from "../../../core/base/failure.ts";
import { ARCHIVE_LEVEL } from "../../../core/base/features.ts";
import { type LogIndex, NO_INDEX, type Offset, type PartitionId } from "../../../core/base/ids.ts";
import { listedSpanOf } from "../../../core/entries/abort-list.ts";
import { type Member, memberId, nameOf } from "../../../core/entries/cluster-members.ts";
import { type Entry, LOG_START, type PartitionSpan } from "../../../core/entries/entry.ts";
import { firstTermOf } from "../../../core/entries/founding.ts";
import { isLive } from "../../../core/log/archive/runs.ts";
import { type ArchiveSummary, EMPTY_SUMMARY } from "../../../core/log/archive/summary.ts";
import type { Checkpoint } from "../../../core/log/format/checkpoint.ts";
import { idOfArchived } from "../../../core/log/format/file-names.ts";
import { PRODUCERS_MAX } from "../../../core/state/producers.ts";
import { startsIn } from "../../../core/state/starts.ts";
import { State } from "../../../core/state/state.ts";
import type { NewLog } from "../new-log.ts";
import type { Procedure } from "../procedure.ts";
import { ListGaps, RebuiltAborts } from "./aborts.ts";
import { BackupFill } from "./backup-fill.ts";
import { baseOf } from "./base.ts";
import { longestRun } from "./default-run.ts";
import { type DamagedDirectory, type DamagedFiles, lostStart, readDirectory } from "./directory.ts";
import { Gaps } from "./gaps.ts";
import { LogWalk, type TakeFound, type WalkedEntry } from "./log-walk.ts";
import { StateReplay } from "./replay.ts";

/** A backup that was verified. */
export interface FillingBackup {
  /** The state at its end. The salvage may change it. */
  readonly state: State;
  /** The instance of the node that it was taken from. */
  readonly instanceId: string;
  open(): Procedure<BackupSource>;
}

export interface SalvagePlan {
  readonly directory: DamagedDirectory;
  readonly self: Member;
  /** The state with which the new log begins, and its checkpoint. */
  readonly state: State;
  readonly base: Checkpoint;
  /** Empty if every durable frame is intact, and backups have their checkpoint. */
  readonly damagedFiles: readonly string[];
  /** The lost offsets. In a compacted topic, and at the end of a partition, some may have had no record. */
  readonly gaps: readonly PartitionSpan[];
  /** Where `default` ended. The new log may end it earlier (default-run.ts). */
  readonly defaultEndOffset: Offset;
  /** Where transactions are hidden whose outcome is lost. */
  readonly hidden: readonly PartitionSpan[];
  /** What the state may lack, as text for people. Empty if it is exact. */
  readonly notes: readonly string[];
  /** Users and rules stay in force unless a change of them may be lost. */
  readonly keepsAccess: boolean;
  /** The number of entries that the backup supplies. */
  readonly filledCount: number;
  /** About the size of the new log. */
  readonly bytes: number;
  /** The same without packs. */
  readonly unpackedBytes: number;
  /** Writes the checkpoint and the frames. The caller ends the log. */
  copy(to: NewLog): Procedure;
}

/**
 * "members": the log has other members, or had them when it was last written. "needs-all": a state
 * machine needs every record, or the log is too old to have gaps. "no-state": neither a checkpoint
 * nor the first entry is left.
 */
export type NoSalvage = "members" | "needs-all" | "no-state";

/** Reads the whole log, and changes nothing. */
export function* planSalvage(
  files: DamagedFiles,
  backup: FillingBackup | null,
): Procedure<SalvagePlan | NoSalvage> {
  const directory = yield* readDirectory(files);
  if (directory === null) return "members";
  const state = newestState(directory, backup);
  if (state.membership.members.length > 1) return "members";
  if (state.takeMachine().length > 0) return "needs-all";
  const frames = new Frames(directory, backup, state);
  const [replay, gaps, lists] = [new StateReplay(state), new Gaps(state), new ListGaps()];
  const walk = yield* LogWalk.of(
    directory,
    backup?.state.end.index ?? 0,
    state.membership.members[0],
  );
  let hasState = state.end.index > 0;
  let isFirst = true;
  const read = yield* frames.read(walk, (found) => {
    hasState ||= isFirst && found.head.index === 1 && found.entry !== null;
    isFirst = false;
    if (hasState) replay.take(found);
    gaps.take(found);
    lists.take(found);
  });
  if (!hasState) return "no-state";
  replay.finish(read.lostBytes, walk.end);
  const self = soleMemberOf(state, directory) ?? formerSelfIn(state, directory);
  if (self === null || replay.hasLostMembers) return "members";
  if (state.featureLevel < ARCHIVE_LEVEL) return "needs-all";
  const lost = gaps.finish(read.lostBytes + walk.end.lostBytes > 0);
  const unlisted = lists.finish(state);
  const summary = summaryOf(directory, state, read.filled?.partitions ?? new Set());
  const aborts = new RebuiltAborts(unlisted, summary.marks, termOfLastRecovery(state, replay));
  if (unlisted.length > 0) yield* frames.read(walk, (found) => aborts.take(found));

  const { isTableStale, ignored } = replay;
  const originIndex = summary.origin.index;
  const run = longestRun(state, lost, gaps.defaultEndMin);
  const base = baseOf(state, { gaps: lost, run, aborts, isTableStale, originIndex });
  const final = State.restore(PRODUCERS_MAX, base.at, base.state) as State;
  return {
    directory,
    self,
    state: final,
    base,
    damagedFiles: [...walk.damagedFiles, ...(yield* lostStart(directory, state))],
    gaps: lost,
    defaultEndOffset: state.end.endOffset,
    hidden: [...replay.hidden, ...aborts.hidden],
    notes: [...replay.notes],
    keepsAccess: replay.notes.size === 0 && final.access.latest.all().mode === "on",
    filledCount: read.filled?.count ?? 0,
    bytes: gaps.keptBytes + base.state.length,
    unpackedBytes: gaps.unpackedBytes + base.state.length,
    *copy(to: NewLog): Procedure {
      yield* to.take({ kind: "summary", summary });
      yield* to.take({ kind: "checkpoint", checkpoint: base });
      const isKept = keptIn(final, base, originIndex, ignored);
      const again = yield* frames.run(walk, function* (found) {
        const entries = found.flatMap(({ entry }) => (entry && isKept(entry) ? entry : []));
        const through = entries.at(-1)?.index;
        if (through !== undefined) yield* to.take({ kind: "frames", entries, through });
      });
      if (again.digest !== read.digest)
        throw new Failure("the disk has returned other bytes than for the plan; try again");
      yield* to.take({ kind: "frames", entries: [], through: base.at.index });
    },
  };
}

interface Read {
  /** The bytes that are lost after the last frame. */
  readonly lostBytes: number;
  /** Equal if two reads have found the same. */
  readonly digest: number;
  readonly filled: BackupFill | null;
}

/** The frames of the log and the backup together. They can be read several times. */
class Frames {
  readonly #backup: FillingBackup | null;
  readonly #purgedTo: (id: PartitionId) => number;

  constructor(directory: DamagedDirectory, backup: FillingBackup | null, state: State) {
    const marks = new Map(marksOf(directory, state).map(({ id, purgedTo }) => [id, purgedTo]));
    this.#backup = backup;
    this.#purgedTo = (id) => marks.get(id) ?? 0;
  }

  read(walk: LogWalk, visit: (found: WalkedEntry) => void): Procedure<Read> {
    // biome-ignore lint/correctness/useYield: a procedure need not wait
    return this.run(walk, function* (all) {
      for (const found of all) visit(found);
    });
  }

  *run(walk: LogWalk, take: TakeFound): Procedure<Read> {
    let [digest, lastIndex] = [0, 0];
    const counted: TakeFound = (all) => {
      for (const { head, entry } of all) {
        digest = (Math.imul(digest, 31) + head.index + (entry === null ? 0 : 1 + head.bodyCrc)) | 0;
        lastIndex = head.index;
      }
      return take(all);
    };
    if (this.#backup === null) return { lostBytes: yield* walk.run(counted), digest, filled: null };
    const filled = new BackupFill(yield* this.#backup.open(), this.#purgedTo, counted);
    try {
      const lostBytes = yield* walk.run((all) => filled.take(all));
      if (lostBytes > 0) yield* filled.passBefore(Infinity, lostBytes);
      return { lostBytes: lastIndex < walk.end.lastIndex ? lostBytes : 0, digest, filled };
    } finally {
      yield* filled.close();
    }
  }
}

/** The later one of the newest checkpoint and the backup's end; else the state of an empty log. */
function newestState(directory: DamagedDirectory, backup: FillingBackup | null): State {
  const { checkpoint, owner } = directory;
  const own = checkpoint && State.restore(PRODUCERS_MAX, checkpoint.at, checkpoint.state);
  if (checkpoint !== null && own === null)
    throw new Failure("its checkpoint is of a newer version: run the newer build");
  if (backup === null) return own ?? State.empty(PRODUCERS_MAX);
  // The first checkpoint after a recovery or restore is still that of the earlier cluster.
  const founding = own && soleMemberOf(own, directory) && own.membership.founding?.id;
  const isOfCluster = founding != null && founding === backup.state.membership.founding?.id;
  if (backup.instanceId !== owner?.instanceId && !isOfCluster)
    throw new Failure(
      "the backup is of another cluster, or from before this one was recovered or restored",
      "bad-input",
    );
  return own !== null && own.end.index >= backup.state.end.index ? own : backup.state;
}

/** A member that was removed may have a log with one other member. */
function soleMemberOf({ membership }: State, { owner }: DamagedDirectory): Member | null {
  const [self, ...others] = membership.members;
  if (self === undefined || others.length > 0) return null;
  return owner === null || self.id === memberId(nameOf(self.id), owner.instanceId) ? self : null;
}

/** A recovered log begins with the member's earlier instance, and the entry with the new one may be lost. */
function formerSelfIn({ membership }: State, { nodeName }: DamagedDirectory): Member | null {
  const [self, ...others] = membership.members;
  return self !== undefined && others.length === 0 && nameOf(self.id) === nodeName ? self : null;
}

/** 0 if the log was never recovered. A lost entry may have been a recovery. */
function termOfLastRecovery({ membership: { founding } }: State, replay: StateReplay): number {
  if (replay.isTableStale) return Infinity;
  return founding === undefined ? 0 : firstTermOf(founding);
}

/** Without the archive's manifest, any tombstone may have been purged. */
function marksOf(
  { archive, files, durableIndex }: DamagedDirectory,
  state: State,
): ArchiveSummary["marks"] {
  if (archive !== null) return archive.summary.marks;
  if (![...files.sizes.keys()].some((name) => idOfArchived(name) !== null)) return [];
  const { topics } = state;
  const purgedTo = Math.min(durableIndex, state.end.index || durableIndex) as LogIndex;
  return topics.all
    .filter(
      (each) =>
        each.settings.cleanup !== "delete" || topics.offload.wasCompacted(each.createdIndex),
    )
    .flatMap(({ partitions }) => partitions.map((id) => ({ id, cleanTo: NO_INDEX, purgedTo })));
}

function summaryOf(
  directory: DamagedDirectory,
  state: State,
  filled: ReadonlySet<PartitionId>,
): ArchiveSummary {
  const { origin = LOG_START, leaps } = directory.archive?.summary ?? EMPTY_SUMMARY;
  // A backup brings back replaced values, which must go before their tombstones do.
  const marks = marksOf(directory, state)
    .filter(({ id }) => state.topics.exists(id))
    .map(({ id, cleanTo, purgedTo }) => {
      return { id, cleanTo: filled.has(id) ? NO_INDEX : cleanTo, purgedTo };
    });
  return { origin, leaps, marks, asOf: state.end.index };
}

function keptIn(
  { topics }: State,
  base: Checkpoint,
  originIndex: LogIndex,
  ignored: ReadonlySet<number>,
): (entry: Entry) => boolean {
  const startOf = startsIn(base.state);
  return (entry) => {
    const list = listedSpanOf(entry);
    if (entry.index <= originIndex || ignored.has(entry.index)) return false;
    if (entry.offset + entry.count > base.at.endOffset) return false;
    return isLive(entry, startOf) && (list === null || topics.ranges.isListed(list));
  };
}
