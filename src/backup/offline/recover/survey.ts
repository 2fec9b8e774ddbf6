// Compares the directories of a cluster that has lost its quorum: how far each log goes, what
// cannot be read, who could vote, which log is the most complete, and what may be missing from it.
// Changes nothing in them.

import { readdir, readFile } from "node:fs/promises";
import path from "node:path";
import { OverlayDisk } from "../../../adapters/disk/overlay-disk.ts";
import { freeze } from "../../../core/base/encoding/bytes.ts";
import { describeError } from "../../../core/base/failure.ts";
import type { Damage } from "../../../core/base/faults.ts";
import {
  type LogIndex,
  type MemberId,
  NO_INDEX,
  type Offset,
  type Term,
} from "../../../core/base/ids.ts";
import { type Membership, memberId, nameOf } from "../../../core/entries/cluster-members.ts";
import type { EntryHead, LogPoint } from "../../../core/entries/entry.ts";
import { type Checkpoint, decodeCheckpoint } from "../../../core/log/format/checkpoint.ts";
import {
  ARCHIVE_MANIFESTS,
  baseOfSeal,
  CATALOGUE_FILE,
  indexOfCheckpoint,
  MANIFEST_FILE,
} from "../../../core/log/format/file-names.ts";
import { decodeManifest } from "../../../core/log/format/manifest.ts";
import type { Identity, IncompleteLog, LogOpened } from "../../../core/log/protocol.ts";
import { jointOutcome } from "../../../core/raft/quorum.ts";
import { PRODUCERS_MAX } from "../../../core/state/producers.ts";
import { replay } from "../../../core/state/replay.ts";
import { State } from "../../../core/state/state.ts";
import type { TopicEntry } from "../../../core/state/topic.ts";
import { framesOf } from "../archived-frames.ts";
import { OfflineLog, OfflineLogError } from "../offline-log.ts";
import { offlineOptions } from "../offline-options.ts";

/** A directory whose log can be opened. */
export interface DirectorySurvey {
  readonly directory: string;
  readonly identity: Identity;
  readonly member: MemberId;
  /** The term of its hard state. */
  readonly term: Term;
  readonly end: LogPoint;
  /** The last membership in its log, committed or not. */
  readonly membership: Membership;
  /** Offset of the first record that readers may have. */
  readonly startOffset: Offset;
  /** Entries whose bodies are corrupt there, ascending. */
  readonly corruptEntries: readonly EntryHead[];
  /**
   * Why its log ends earlier than it once did, because everything after is damaged; otherwise null.
   */
  readonly lost: Damage | null;
  /** Whether parts of its archive cannot be read. */
  readonly hasGaps?: boolean;
  /** Which of its oldest files are missing; null if none are. */
  readonly missing: Damage | null;
}

/** A survey with its open log. */
export interface SurveyedLog extends DirectorySurvey {
  readonly log: OfflineLog;
  readonly hasArchive: boolean;
  /** If files are missing: the first checkpoint after them, with which the log can begin. */
  readonly begin: Checkpoint | null;
  /** The first entry that topics need; null if the log has never had a topic. */
  readonly keptFrom: LogIndex | null;
  /** At the end of the log. */
  readonly topics: readonly TopicEntry[];
  readonly opened: LogOpened;
  readonly close: () => Promise<void>;
}

export interface Unusable {
  readonly directory: string;
  readonly why: string;
}

/**
 * Opens the log with changes kept in memory, and reports what it has. Seals are ignored and every
 * byte is read, so that all corruption is known before anything is decided.
 */
export async function survey(directory: string): Promise<SurveyedLog | Unusable> {
  try {
    return await surveyDirectory(directory);
  } catch (error) {
    return { directory, why: describeError(error) };
  }
}

export const isUsable = (found: SurveyedLog | Unusable): found is SurveyedLog => "log" in found;

/** A log may lack its oldest files only if it cannot be opened otherwise. */
async function surveyDirectory(directory: string): Promise<SurveyedLog> {
  const identity = await identityOf(directory);
  try {
    return await surveyAs(directory, identity, ({ lacks }) => lacks !== "start");
  } catch (error) {
    if (!(error instanceof OfflineLogError) || error.refusal?.kind !== "damaged") throw error;
    return await surveyAs(directory, identity, () => true);
  }
}

async function surveyAs(
  directory: string,
  identity: Identity,
  mayRepair: (left: IncompleteLog) => boolean,
): Promise<SurveyedLog> {
  const disk = new OverlayDisk(directory, isSeal);
  try {
    const options = { ...offlineOptions(identity), mayRepair, mayRepairOnline: () => true };
    const { log, opened } = await OfflineLog.open(disk, options);
    const { end, hardState } = opened;
    const state = replay(PRODUCERS_MAX, opened);
    if (state === null)
      throw new Error("its checkpoint is of a version that this build cannot read");
    state.commit(end.index, () => undefined);
    const { startOffset } = state;
    const membership = (await membershipAfter(directory, end.index)) ?? state.membership;
    const member = memberId(identity.nodeName, identity.instanceId);
    const found = { directory, identity, member, term: hardState.term, end, membership };
    const { corruptEntries } = log;
    const { missing, base } = opened;
    const names = await readdir(directory);
    const hasArchive = ARCHIVE_MANIFESTS.some((name) => names.includes(name));
    let hasGaps = false;
    for await (const { lost } of hasArchive
      ? framesOf(log, { after: log.summary.origin.index, last: base.index })
      : []) {
      hasGaps ||= lost.length > 0;
    }
    return {
      ...found,
      startOffset,
      topics: state.topics.all,
      keptFrom: state.topics.keptFrom,
      corruptEntries,
      missing,
      hasArchive,
      hasGaps,
      begin: missing === null || hasArchive ? null : await checkpointFrom(directory, base.index),
      lost: opened.lost,
      log,
      opened,
      close: () => disk.close(),
    };
  } catch (error) {
    await disk.close();
    throw error;
  }
}

/**
 * The first readable one at or after `index`; there must be one, or the log would not have opened.
 */
async function checkpointFrom(directory: string, index: LogIndex): Promise<Checkpoint> {
  for (const file of (await readdir(directory)).sort()) {
    if ((indexOfCheckpoint(file) ?? -1) < index) continue;
    const found = decodeCheckpoint(freeze(await readFile(path.join(directory, file))));
    if (found !== null) return found;
  }
  throw new Error(`no checkpoint can be read from entry ${index} on`);
}

/** A log that has lost its end may have had other members since, which a checkpoint still shows. */
async function membershipAfter(directory: string, index: LogIndex): Promise<Membership | null> {
  const later = (await readdir(directory)).filter((file) => (indexOfCheckpoint(file) ?? 0) > index);
  for (const file of later.sort().reverse()) {
    const found = decodeCheckpoint(freeze(await readFile(path.join(directory, file))));
    const state = found && State.restore(PRODUCERS_MAX, found.at, found.state);
    if (state !== null) return state.membership;
  }
  return null;
}

const isSeal = (file: string): boolean => file === CATALOGUE_FILE || baseOfSeal(file) !== null;

async function identityOf(directory: string): Promise<Identity> {
  const decoded = decodeManifest(await readFile(path.join(directory, MANIFEST_FILE)));
  if (decoded.kind === "newer") throw new Error(`format ${decoded.found}: run the newer build`);
  if (decoded.kind === "malformed") throw new Error(`${MANIFEST_FILE}: ${decoded.what}`);
  return decoded.manifest.identity;
}

/** The log with which a candidate would win among these (Raft paper, section 5.4.1). */
export function greatest<Found extends DirectorySurvey>(
  found: readonly [Found, ...Found[]],
): Found {
  return found.reduce((a, b) => (isUpToDate(a, b) ? a : b));
}

/** Whether `other` would vote for `one`. */
function isUpToDate({ end: one }: DirectorySurvey, { end: other }: DirectorySurvey): boolean {
  return one.term === other.term ? one.index >= other.index : one.term > other.term;
}

/** A term later than any that these directories have seen. */
export function laterTerm(found: readonly DirectorySurvey[]): Term {
  return (Math.max(...found.map(({ term, end }) => Math.max(term, end.term))) + 1) as Term;
}

/**
 * Whether the members for which `has` is true are a quorum; in a joint membership, of both halves.
 */
export function areQuorum(membership: Membership, has: (id: MemberId) => boolean): boolean {
  return jointOutcome(membership, (id) => (has(id) ? "granted" : null)) === "won";
}

/**
 * Whether these directories, with the members for which `answers` is true, can elect a leader by
 * themselves: a quorum must vote for a node with all entries intact. A node that has lost its log's
 * end does not vote.
 */
export function canElectLeader(
  membership: Membership,
  found: readonly DirectorySurvey[],
  answers: (id: MemberId) => boolean,
): boolean {
  const voting = found.filter(({ lost }) => lost === null);
  const follows = (leader: DirectorySurvey | null) => (id: MemberId) => {
    const own = voting.find(({ member }) => member === id);
    return answers(id) || (own !== undefined && (leader === null || isUpToDate(leader, own)));
  };
  // How far the logs of running members go is not known here.
  if (membership.voters.some(answers)) return areQuorum(membership, follows(null));
  const fromStart = voting.filter(({ missing, hasGaps }) => missing === null && hasGaps !== true);
  const candidates = fromStart.filter(({ corruptEntries, member }) => {
    return corruptEntries.length === 0 && membership.voters.includes(member);
  });
  return candidates.some((leader) => areQuorum(membership, follows(leader)));
}

/**
 * What may be lost after the end of the chosen log, as text for people; empty if nothing
 * acknowledged can be. The greatest log at hand has everything that was committed, unless the
 * members that are not at hand form a quorum (Raft paper, 5.4.3). A log that has lost its end does
 * not count as at hand.
 */
export function possibleLoss(chosen: DirectorySurvey, found: readonly DirectorySurvey[]): string[] {
  const { membership, end } = chosen;
  const isAtHand = (id: MemberId): boolean => {
    return found.some(({ member, lost }) => member === id && lost === null);
  };
  if (!areQuorum(membership, (id) => !isAtHand(id))) return [];
  const gone = membership.members.filter(({ id }) => !isAtHand(id)).map(({ id }) => nameOf(id));
  const ofDefault = end.endOffset > 0 ? ` (in default, from offset ${end.endOffset} on)` : "";
  return [
    `records of any topic after entry ${end.index}${ofDefault}, if ${gone.join(" and ")} acknowledged any`,
    "changes of the membership that only they have",
  ];
}

/** Whether there is anything to make a cluster of. */
export const hasLog = ({ end }: DirectorySurvey): boolean => end.index > NO_INDEX;
