// Restores each backup to a time of its history, and reads the result as a consumer of committed
// records does. It must see nothing that was not committed then. It must see every record of that
// time, unless compaction has removed it or the restore has reported it as lost. Of the records that
// the backup has, it must see all of a transaction or none.

import { makesCompacted } from "../../../src/api/backup-format/files.ts";
import { OfflineLog } from "../../../src/backup/offline/offline-log.ts";
import type { RestoredLog } from "../../../src/backup/restore.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { Failure } from "../../../src/core/base/failure.ts";
import type { LogIndex, NodeId } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import {
  type AbortList,
  abortedRangeIn,
  decodeAbortList,
  findRange,
} from "../../../src/core/entries/abort-list.ts";
import {
  bodyOf,
  type Entry,
  type EntryHead,
  isEmptied,
  isMarker,
  type PartitionSpan,
  spanOf,
} from "../../../src/core/entries/entry.ts";
import {
  type BlockRecords,
  type Directory,
  decodeBlock,
  decodeDirectory,
} from "../../../src/core/offload/object-format.ts";
import type { StoreOperation } from "../../../src/core/ports/object-store.ts";
import { State } from "../../../src/core/state/state.ts";
import type { BackupFacts, HistoryCall } from "../../clients/history.ts";
import { restoredDisk, smallOptions } from "../../cluster/restored-disk.ts";
import { describeValue } from "../../observe/format.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import type { SimObject, SimStore } from "../../world/sim-store.ts";
import { onQuickDisk } from "../disk/quick-log.ts";
import { isSameHead, printOf } from "../raft/lineage.ts";
import type { CheckFinding } from "../violation.ts";
import { describeCall } from "./client-log.ts";

const ID = "1".repeat(32);
const IDENTITY = { clusterId: ID, nodeName: "restored" as NodeId, instanceId: ID };

/** Backups: a transaction counts as ended this long after its timeout. */
const ABORT_DELAY_MS = 10_000;
const TIMES_MAX = 12;

export interface RestoreContext {
  /** All committed entries, in order. */
  readonly committed: readonly EntryHead[];
  readonly producersMax: number;
  readonly store: SimStore | null;
  /** No restore goes to an earlier time. */
  readonly earliestMs?: number;
}

/** The first violation, or null. */
export function checkRestores(
  calls: readonly HistoryCall[],
  context: RestoreContext,
): CheckFinding | null {
  const complete: BackupFacts[] = [];
  for (const call of calls) {
    const { facts } = call;
    if (facts?.kind !== "backup" || facts.files.length === 0 || facts.damage !== null) continue;
    for (const untilMs of timesOf(facts, context.committed)) {
      if (untilMs < (context.earliestMs ?? 0)) continue;
      const what = validateRestore(facts, untilMs, complete, context);
      if (what !== null)
        return {
          property: "restore-to-a-time",
          facts: [describeCall(call), what],
          node: facts.node,
        };
    }
    complete.push(facts);
  }
  return null;
}

/**
 * Says which records of that time do not come back from the first backup after it, together with the one
 * before; null if all do, or if there is no such backup. Compacted topics and transactions are left out.
 */
export function findUnrestored(
  calls: readonly HistoryCall[],
  untilMs: number,
  context: RestoreContext,
): string | null {
  const backups = calls
    .flatMap(({ facts }) => (facts?.kind === "backup" && facts.files.length > 0 ? facts : []))
    .sort((a, b) => a.cut.index - b.cut.index);
  const backup = backups.find(({ cut }) => cut.timestamp > untilMs);
  if (backup === undefined) return null;
  const older = backups.findLast(({ cut }) => cut.timestamp <= untilMs);
  const then = context.committed.filter(({ timestamp }) => timestamp <= untilMs);
  const state = State.empty(Number.MAX_SAFE_INTEGER);
  for (const head of then) state.append(head);
  state.commit(then.length as LogIndex, () => undefined);
  // Without an archive, a bucket continues the older backup's files with the newer one's entries.
  const isContinued =
    backup.frames === undefined && (backup.base?.at.index ?? 0) <= (older?.cut.index ?? -1);
  const restored = isContinued ? [...(older?.frames ?? []), ...(older?.heads ?? [])] : [];
  let refusal = "";
  try {
    const { image } = restoreTo(untilMs, backup, backups, context);
    restored.push(...batchesIn(image, context.producersMax, context.store).visible);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    if (isContinued) restored.push(...backup.heads);
    else refusal = `: ${error.message}`;
  }
  const indexes = new Set(restored.map(({ index }) => index));
  const lost = then.find((head) => {
    const span = spanOf(head);
    if (span === null || head.transaction !== undefined || state.isTrimmed(head)) return false;
    const topic = state.topics.get(state.topics.placeOf(span.id)?.topic ?? "");
    return topic?.settings.cleanup === "delete" && !indexes.has(head.index);
  });
  if (lost === undefined) return null;
  return `the next backup, of ${backup.node} up to entry ${backup.cut.index}, does not bring back ${printOf(lost)}${refusal}`;
}

/** `others` are complete backups, of which the last one before that time is used too. */
function restoreTo(
  untilMs: number,
  backup: BackupFacts,
  others: readonly BackupFacts[],
  { producersMax, store: sim }: RestoreContext,
): ReturnType<typeof restoredDisk> {
  const baseIndex = backup.frames === undefined ? 0 : (backup.base?.at.index ?? 0);
  const earlier = others.findLast(({ cut }) => cut.timestamp <= untilMs && cut.index < baseIndex);
  // The run is over, and the cluster may have deleted objects of the backup by now.
  const store = sim && { perform: (get: StoreOperation) => sim.perform(get, sim.versions) };
  const as = { identity: IDENTITY, address: "", nowMs: 0, producersMax, store, untilMs, earlier };
  return restoredDisk(backup, as);
}

/** A random time, and times at which an archived batch has just outlived its transaction's timeout. */
function timesOf({ cut, frames = [] }: BackupFacts, committed: readonly EntryHead[]): number[] {
  const all = committed.slice(0, cut.index);
  // After log time was set back, a time does not name one place in the log.
  if (all.length === 0 || all.some((head, nth) => head.timestamp < (all[nth - 1]?.timestamp ?? 0)))
    return [];
  const prng = new Prng(`restore ${cut.index} ${cut.timestamp}`);
  const timeouts = timeoutsIn(all);
  const edges = frames
    .filter(({ transaction }) => transaction === "records")
    .map((head) => head.timestamp + (timeouts.get(head.producerId) ?? 0) + ABORT_DELAY_MS + 1)
    .filter((time) => time < cut.timestamp);
  return [prng.pick(all).timestamp, ...prng.shuffled([...new Set(edges)])].slice(0, TIMES_MAX);
}

/** The longest timeout that each producer has had. */
function timeoutsIn(all: readonly EntryHead[]): Map<number, number> {
  const inits = all.flatMap(({ control }) =>
    control?.kind === "transaction" && control.change.kind === "init" ? control.change : [],
  );
  const longest = (id: string) =>
    Math.max(...inits.map((init) => (init.id === id ? init.timeoutMs : 0)));
  return new Map(inits.map(({ id, newProducerId }) => [newProducerId, longest(id)]));
}

/** What is wrong with a restore of `backup`; null if nothing. `others` are the complete backups. */
function validateRestore(
  backup: BackupFacts,
  untilMs: number,
  others: readonly BackupFacts[],
  context: RestoreContext,
): string | null {
  const { committed, producersMax, store: sim } = context;
  const all = committed.slice(0, backup.cut.index);
  try {
    const { image, result } = restoreTo(untilMs, backup, others, context);
    if (result.damaged.length > 0) return `a restore needs ${describeValue(result.damaged)}`;
    const then = all.filter(({ timestamp }) => timestamp <= untilMs);
    const what = difference(batchesIn(image, producersMax, sim), then, all, result, untilMs);
    return what && `a restore to the time ${untilMs}, after entry ${then.length}, ${what}`;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    // The backup does not reach back so far, and the restore says so.
    return error.reason === "bad-input" ? null : `a restore fails: ${error.message}`;
  }
}

type ReportedLosses = Pick<RestoredLog, "missing" | "doubtful" | "hidden" | "mayLackTopics">;

/** How the restored batches differ from the log of that time, beyond what the restore has reported. */
export function difference(
  { visible, stored }: Batches,
  then: readonly EntryHead[],
  all: readonly EntryHead[],
  { missing, doubtful, hidden, mayLackTopics }: ReportedLosses,
  untilMs: number,
): string | null {
  const state = State.empty(Number.MAX_SAFE_INTEGER);
  const undecided = new Map<number, EntryHead[]>();
  const decided = new Set<number>();
  const transactions: EntryHead[][] = [];
  const settle = (producerId: number, isCommitted: boolean) => {
    const batches = isCommitted ? (undecided.get(producerId) ?? []) : [];
    for (const { index } of batches) decided.add(index);
    transactions.push(batches);
    undecided.delete(producerId);
  };
  for (const head of then) {
    const change = head.control?.kind === "transaction" ? head.control.change : null;
    state.append(head);
    if (head.transaction === "records")
      undecided.set(head.producerId, [...(undecided.get(head.producerId) ?? []), head]);
    else if (spanOf(head) !== null && !isMarker(head)) decided.add(head.index);
    for (const producerId of undecided.keys()) {
      if (state.transactions.isOpen(producerId)) continue;
      settle(producerId, change?.kind === "end" && change.outcome === "commit");
    }
  }
  state.commit(then.length as LogIndex, () => undefined);
  const wrong = visible.find((head) => {
    return !decided.has(head.index) || !isSameHead(then[head.index - 1] as EntryHead, head);
  });
  if (wrong !== undefined) return `shows ${printOf(wrong)}, which was not committed then`;
  const shown = new Set(visible.map(({ index }) => index));
  const kept = new Set(stored.map(({ index }) => index));
  for (const batches of transactions) {
    const one = batches.find(
      (head) => kept.has(head.index) && !shown.has(head.index) && !state.isTrimmed(head),
    );
    if (one === undefined) continue;
    const other = batches.find(({ index }) => kept.has(index) && shown.has(index));
    if (other !== undefined)
      return `shows ${printOf(other)}, but hides ${printOf(one)} of the same transaction`;
    if (isEndKnown(one, stored, all, untilMs))
      return `hides ${printOf(one)}, although its end is known`;
  }
  const compacted = all.filter(makesCompacted).map(({ control }) => {
    return control?.kind === "topic" ? control.change.name : "";
  });
  const unnamed = mayLackTopics ? findDeletedTopics(all.slice(then.length)) : [];
  const lost = then.find((head) => {
    if (!decided.has(head.index) || shown.has(head.index)) return false;
    if (state.isTrimmed(head) && !isOffloaded(state, head)) return false;
    const { id, offset, count } = spanOf(head) as PartitionSpan;
    const { topic = "", partition } = state.topics.placeOf(id) ?? {};
    if (unnamed.includes(topic) && !kept.has(head.index)) return false;
    const isReported = [...missing, ...doubtful, ...hidden].some((gap) => {
      // Of a deleted topic the restore may know only the name.
      const isHere =
        gap.topic === topic && (gap.partition === partition || gap.endOffset === Infinity);
      return isHere && gap.startOffset < offset + count && offset < gap.endOffset;
    });
    return !isReported && (kept.has(head.index) || !compacted.includes(topic));
  });
  return lost === undefined ? null : `lacks ${printOf(lost)}, and does not report that`;
}

function findDeletedTopics(heads: readonly EntryHead[]): string[] {
  return heads.flatMap(({ control }) =>
    control?.kind === "topic" && control.change.kind === "delete" ? control.change.name : [],
  );
}

/**
 * Whether a marker, a new epoch or the end of its timeout follows a batch, and no trim or deletion
 * has taken outcomes away.
 */
function isEndKnown(
  batch: EntryHead,
  stored: readonly EntryHead[],
  all: readonly EntryHead[],
  untilMs: number,
): boolean {
  const final = State.empty(Number.MAX_SAFE_INTEGER);
  for (const head of all) final.append(head);
  final.commit(all.length as LogIndex, () => undefined);
  const own = stored.filter(({ producerId }) => producerId === batch.producerId);
  if (own.some((head) => final.isTrimmed(head))) return false;
  const { producerId, epoch } = batch;
  const last =
    all.findLast((head) => head.producerId === producerId && head.epoch === epoch) ?? batch;
  const isKnown = final.transactions.all.some((row) => row.producerId === producerId);
  const timeoutMs = timeoutsIn(all).get(producerId) ?? Infinity;
  if (isKnown && last.timestamp + timeoutMs + ABORT_DELAY_MS < untilMs) return true;
  return own.some(
    (head) => head.index > batch.index && (isMarker(head) || head.epoch > batch.epoch),
  );
}

function isOffloaded({ topics }: State, head: EntryHead): boolean {
  const { id, offset, count } = spanOf(head) as PartitionSpan;
  const { startOffset = 0, endOffset = 0 } = topics.offload.partition(id) ?? {};
  return startOffset < offset + count && offset < endOffset;
}

/** The committed batches of all listed objects, even if the state says that they end earlier. */
function offloadedIn(state: State, store: SimStore | null): Entry[] {
  const { offload } = state.topics;
  const rows = offload.topics.flatMap(({ objects }) => objects);
  return rows.flatMap(({ name }) => {
    const { bytes } = (store as SimStore).versions.get(name) as SimObject;
    return (decodeDirectory(bytes) as Directory).blocks.flatMap((block) => {
      const own = freeze(bytes.subarray(block.position, block.position + block.bytes));
      const records = decodeBlock(own, block) as BlockRecords;
      const start = offload.startOf(block.partition);
      return records.entries.filter((entry) => {
        const { offset, count } = entry.partition as PartitionSpan;
        const isShown = !isMarker(entry) && abortedRangeIn(records, entry) === null;
        return isShown && offset + count > start;
      });
    });
  });
}

interface Batches {
  /** What a reader of committed records gets from a directory and its objects. */
  readonly visible: readonly EntryHead[];
  /** All batches and markers in the directory that are not trimmed. */
  readonly stored: readonly EntryHead[];
}

function batchesIn(image: DiskImage, producersMax: number, store: SimStore | null): Batches {
  const entries: Entry[] = [];
  const { result: state } = onQuickDisk(image, function* (disk) {
    const { log, opened } = yield* OfflineLog.opening(disk, smallOptions(IDENTITY));
    for (let after = log.summary.origin.index; after < opened.base.index;) {
      const read = yield* log.reading({ kind: "kept", after }, opened.base.index);
      entries.push(...read.entries);
      after = read.through ?? opened.base.index;
    }
    const { checkpoint } = opened;
    const state = checkpoint
      ? (State.restore(producersMax, checkpoint.at, checkpoint.state) as State)
      : State.empty(producersMax);
    for (let index = opened.base.index + 1; index <= opened.end.index;) {
      const from = { kind: "index", index: index as LogIndex } as const;
      for (const entry of (yield* log.reading(from, opened.end.index)).entries) {
        if (index++ > state.end.index) state.append(entry);
        entries.push(entry);
      }
    }
    state.commit(opened.end.index, () => undefined);
    return state;
  });
  const lists = entries
    .filter(({ kind }) => kind === "abort-list")
    .map((entry) => decodeAbortList(entry, bodyOf(entry)) as AbortList);
  const { ranges } = state.topics;
  const stored = entries.filter(
    (entry) => spanOf(entry) !== null && !isEmptied(entry) && !state.isTrimmed(entry),
  );
  const local = stored.filter((entry) => {
    const span = spanOf(entry) as PartitionSpan;
    if (isMarker(entry)) return false;
    if (entry.transaction === undefined) return true;
    if (ranges.abortedRangeOf(entry) !== null) return false;
    if (!ranges.isListed(span)) return true;
    const list = lists.find(
      ({ id, offset, count }) => id === span.id && span.offset < offset + count,
    );
    return list !== undefined && findRange(list.ranges, entry.producerId, span.offset) === null;
  });
  return { visible: [...offloadedIn(state, store), ...local], stored };
}
