// Reads a backup into a log: that of a new cluster, or the empty one of a node that joins the
// backup's own cluster. Disks, files and the time come from the caller, so the simulator runs this too.

import { hasTopicRecords } from "../api/backup-format/files.ts";
import { BACKUP_MANIFEST_FILE, type BackupManifest } from "../api/backup-format/manifest.ts";
import type { BackupSource } from "../api/backup-format/source.ts";
import { parseUtcText } from "../core/base/encoding/utc.ts";
import { Failure } from "../core/base/failure.ts";
import type { Term, WallMs } from "../core/base/ids.ts";
import { nameOf } from "../core/entries/cluster-members.ts";
import { type LogPoint, pointAfter } from "../core/entries/entry.ts";
import { type Founding, termAfterLoss } from "../core/entries/founding.ts";
import { hardStateUpTo } from "../core/log/format/hard-state.ts";
import type { LogOptions } from "../core/log/protocol.ts";
import type { Disk } from "../core/ports/disk.ts";
import type { State } from "../core/state/state.ts";
import type { BackupCheck } from "./check.ts";
import { findNewer, type NewerRecords } from "./newer-records.ts";
import {
  type DamagedObject,
  DamagedObjectsError,
  dropMissing,
  findDamaged,
  type NeededObjects,
  type ObjectCheck,
  objectsNeededBy,
} from "./objects.ts";
import { LogCopy } from "./offline/log-copy.ts";
import type { NewEnd, NewLog } from "./offline/new-log.ts";
import { OfflineLog } from "./offline/offline-log.ts";
import { type GapSizes, type OffsetGaps, planGaps } from "./offline/offset-gaps.ts";
import { forEach, type Procedure } from "./offline/procedure.ts";
import {
  adviseTime,
  describeGap,
  describeLosses,
  type LostOffsets,
  noLosses,
  type RewindLosses,
} from "./rewind/losses.ts";
import { PointInTime, type RewindTime, type TakeContent } from "./rewind/point-in-time.ts";

export interface VerifiedBackup {
  readonly manifest: BackupManifest;
  readonly check: BackupCheck;
}

/** Checks every file in order, then the manifest. Throws a Failure that says what is wrong. */
export function* readBackup(
  source: BackupSource,
  check: BackupCheck,
  take?: TakeContent,
): Procedure<VerifiedBackup> {
  let manifest: BackupManifest | null = null;
  yield* forEach(source.files, function* ({ name, bytes }) {
    if (manifest !== null) throw new Failure(`${name} comes after ${BACKUP_MANIFEST_FILE}`);
    if (name === BACKUP_MANIFEST_FILE) manifest = check.end(bytes);
    else {
      const content = check.file(name, bytes);
      if (take !== undefined) yield* take(content);
    }
    return true;
  });
  if (manifest !== null) return { manifest, check };
  throw new Failure(`it is incomplete: ${BACKUP_MANIFEST_FILE}, the last file, is missing`);
}

export interface RestoreSources {
  readonly source: BackupSource;
  /** The entries up to this one are from a backup that ended before `until`. */
  readonly olderIndex?: number | undefined;
  /** That backup, if `source` has archived the entries after it. */
  readonly earlier?: BackupSource | undefined;
}

export interface RestoreOptions {
  readonly until: RewindTime | null;
  /** Undefined: that of the backup's member with the new node's name, if there is one. */
  readonly address: string | undefined;
  readonly now: () => number;
  readonly newCheck: () => BackupCheck;
  readonly objects: ObjectCheck;
  /** Whether to go on without offloaded records that cannot be restored. */
  readonly allowsMissing: boolean;
  readonly gapSizes: GapSizes;
}

export interface RestoredLog extends VerifiedBackup, Omit<RewindLosses, "trims"> {
  readonly end: NewEnd & { readonly gaps: OffsetGaps };
  /** The state after the last restored entry. */
  readonly state: State;
  /** After the last restored entry. */
  readonly point: LogPoint;
  /** The objects that the new cluster borrows. */
  readonly objects: NeededObjects | null;
  /** The objects that cannot be read. */
  readonly damaged: readonly DamagedObject[];
  readonly newer: NewerRecords | null;
  readonly suspended?: SuspendedAccess;
}

/** The users of the log, and the number of its rules. */
export interface SuspendedAccess {
  readonly users: readonly string[];
  readonly rules: number;
}

/** What a new cluster with this state suspends. Null unless the log's users and rules are enabled. */
export function suspendedIn(state: State): SuspendedAccess | null {
  const { mode, credentials, rules } = state.access.latest.all();
  if (mode === "off") return null;
  return { users: [...new Set(credentials.map(({ user }) => user))], rules: rules.length };
}

const ALLOW_MISSING = "to restore without these records, add --allow-missing";

/** Fills the log of a new cluster. The caller ends it with the result's `end`. */
export function* restoreInto(
  log: NewLog,
  { source, olderIndex = 0, earlier }: RestoreSources,
  options: RestoreOptions,
): Procedure<RestoredLog> {
  const { until, address, now, newCheck } = options;
  const read =
    earlier &&
    function* (take: TakeContent) {
      return (yield* readBackup(earlier, newCheck(), take)).check.state;
    };
  const older = { index: olderIndex, read };
  const cut = until && new PointInTime(until, older, (kept) => log.take(kept));
  const whole = yield* readBackup(source, newCheck(), (content) => (cut ?? log).take(content));
  const { manifest, check } = whole;
  const { point } = cut ?? check;
  const {
    state,
    losses: all,
    offloaded,
  } = cut
    ? yield* cut.end(check, backupTime(whole), options.objects.open)
    : { state: check.state, losses: { ...noLosses(), trims: check.trims }, offloaded: new Set() };
  const { trims, ...losses } = all;
  // `allowsMissing` accepts losses by compaction. They must not rule out --exact, which alone gets the
  // transactions at the advised time right.
  const unaccepted = options.allowsMissing ? { ...losses, compacted: [] } : losses;
  if (until?.isExact)
    expectExact(unaccepted, until, point.index === check.point.index ? whole : null);
  const lacking = [...losses.missing, ...losses.doubtful].filter(({ topic }) =>
    offloaded.has(topic),
  );
  if (lacking.length > 0 && !options.allowsMissing) throw refusalOfTime(lacking);
  const { controls, gaps, ...objects } = yield* checkObjects(state, options);
  losses.missing.push(...gaps);
  yield* log.appendControls([...trims, ...controls]);
  const term = termAfterLoss(Math.max(manifest.term, manifest.lastTerm), now() as WallMs);
  const { clusterId, nodeName, instanceId, time } = manifest;
  const { index: lastIndex, term: lastTerm, endOffset } = point;
  const backup = { time, clusterId, nodeName, instanceId, lastIndex, lastTerm, endOffset };
  const record = {
    version: 1,
    backup: { ...backup, ...(until && { until: until.text }) },
    to: { ...log.identity, term },
  };
  // The backup has no state of a user's state machine at its end. The next start applies the log.
  const at = check.point;
  const isKnown = point.index === at.index && !manifest.hasMachine && at.index > manifest.baseIndex;
  const checkpoint = isKnown ? { at, state: check.state.encodeCommitted() } : null;
  const name = log.identity.nodeName;
  const member = check.state.membership.members.find(({ id }) => nameOf(id) === name);
  const known = name === nodeName ? manifest.address : member?.address;
  const last = { state: check.state, timeMs: parseUtcText(time) || check.point.timestamp };
  const skipped = planGaps(state, log.use, last, now(), options.gapSizes);
  const end = { term, address: address ?? known ?? "", record, checkpoint, gaps: skipped };
  const newer = yield* findNewer(state, lastIndex, options.objects);
  const suspended = suspendedIn(state);
  return {
    ...whole,
    end,
    state,
    point,
    newer,
    ...(suspended && { suspended }),
    ...losses,
    ...objects,
  };
}

/** `whole` is the backup, if all its entries are restored. */
function expectExact(
  losses: Omit<RewindLosses, "trims">,
  until: RewindTime,
  whole: VerifiedBackup | null,
): void {
  const lines: string[] = describeLosses(losses).flat();
  if (whole !== null && endsBefore(whole, until.ms))
    lines.push(`the backup is of ${whole.manifest.time}, so later records are missing`);
  if (lines.length === 0) return;
  if (losses.compacted.length > 0)
    lines.push("--allow-missing accepts what compaction has removed");
  const what = `--exact: ${until.text} cannot be restored exactly. Without --exact,`;
  throw new Failure([what, ...lines, ...adviseTime(losses)], "bad-input");
}

export function endsBefore(backup: VerifiedBackup, ms: number): boolean {
  return ms > backupTime(backup);
}

function backupTime({ manifest, check }: VerifiedBackup): number {
  return Math.max(parseUtcText(manifest.time), check.point.timestamp);
}

/** An object that was stored after the cut cannot be used, because it may have later records too. */
function refusalOfTime(lacking: readonly LostOffsets[]): Failure {
  const lines = [
    "--until: these records may be of that time, but are neither in the backup nor in earlier objects:",
    ...lacking.map(describeGap),
    "at its own time, which `cairn backup list` shows, a backup restores everything that it had",
    ALLOW_MISSING,
  ];
  return new Failure(lines, "bad-input");
}

function* checkObjects(state: State, { objects: check, allowsMissing }: RestoreOptions) {
  const needs = objectsNeededBy(state);
  const damaged = needs === null ? [] : yield* findDamaged(needs, check);
  if (needs === null || damaged.length === 0 || check.open === null)
    return { objects: needs, damaged, controls: [], gaps: [] };
  if (!allowsMissing) throw new DamagedObjectsError(needs, damaged, ALLOW_MISSING);
  const { controls, gaps, names } = yield* dropMissing(
    state,
    damaged,
    yield* check.open(needs.address),
  );
  const left = damaged.filter(({ name }) => !names.has(name));
  return { objects: objectsNeededBy(state, names), damaged: left, controls, gaps };
}

export interface JoiningBackup {
  readonly source: BackupSource;
  /** The cluster whose backup it is. */
  readonly founding: Founding;
  readonly lastTerm: number;
  /** The backup has no archive, and one of its topics may be compacted. */
  readonly mayCompact: boolean;
}

/**
 * Fills the empty log of a node that joins, and returns its end. The node keeps its own identity, term
 * and vote: this is the log that the leader would have sent, from another place.
 *
 * The members may have removed a tombstone since the backup. With an archive they notice that, and
 * replace the node's frames. Without one, if a topic is compacted, the node loads only the entries
 * before the first record of a topic.
 *
 * After an error the log is not closed: the next opening recovers it as after a crash.
 */
export function* loadInto(
  disk: Disk,
  options: LogOptions,
  { source, founding, lastTerm, mayCompact }: JoiningBackup,
  check: BackupCheck,
): Procedure<LogPoint> {
  const { log, opened } = yield* OfflineLog.opening(disk, { ...options, isClusterIdDerived: true });
  if (opened.end.index > 0) throw new Failure("the log is not empty");
  const hardState = hardStateUpTo(opened.hardState, lastTerm as Term);
  yield* log.writing({ hardState, founding, truncateFrom: null, entries: [] });
  const copy = new LogCopy(log);
  let end = check.point;
  yield* forEach(source.files, function* ({ name, bytes }) {
    if (name === BACKUP_MANIFEST_FILE) {
      const { hasMachine, baseIndex } = check.end(bytes);
      // Without it the next start would read the whole log. A user's machine is not part of it.
      if (end.index > baseIndex && !hasMachine)
        log.checkpoint({ at: end, state: check.state.encodeCommitted() });
      return false;
    }
    const content = check.file(name, bytes);
    if (mayCompact && content.kind === "entries" && content.entries.some(hasTopicRecords)) {
      const entries = content.entries.slice(0, content.entries.findIndex(hasTopicRecords));
      const last = entries.at(-1);
      if (last === undefined) return false;
      yield* copy.take({ kind: "entries", entries });
      end = pointAfter(last);
      return false;
    }
    yield* copy.take(content);
    end = check.point;
    return true;
  });
  yield* log.closing();
  return end;
}
