// Checks completed backups: each contains the committed log at least up to the last record that was
// acknowledged before it began, its base state matches the entries before it, and no backup was
// refused without a reason.

import { makesCompacted } from "../../../src/api/backup-format/files.ts";
import type { FaultCode } from "../../../src/core/base/faults.ts";
import type { LogIndex, NodeId } from "../../../src/core/base/ids.ts";
import {
  type EntryHead,
  LOG_START,
  type LogPoint,
  pointAfter,
  spanOf,
} from "../../../src/core/entries/entry.ts";
import { State } from "../../../src/core/state/state.ts";
import type { BackupFacts, HistoryCall } from "../../clients/history.ts";
import { isSameHead, printOf } from "../raft/lineage.ts";
import type { CheckFinding } from "../violation.ts";
import { ackedOffset, describeCall } from "./client-log.ts";

/** A backup may fail for these reasons. */
const REASONS: ReadonlySet<FaultCode> = new Set([
  "backup-ended",
  "cancelled",
  "damaged",
  "deadline-exceeded",
  "disk-failed",
  "disk-full",
  "not-leader",
  "not-serving",
  "overloaded",
]);

export interface BackupContext {
  /** All committed entries, in order. */
  readonly committed: readonly EntryHead[];
  readonly producersMax: number;
  /** Whether a call may reach another cluster, as after a restore. */
  readonly hasOthers?: boolean;
  /** Compares a state at `index` with the committed log (replicated-state.ts). */
  applied(node: NodeId, index: LogIndex, state: ReturnType<State["encodeCommitted"]>): void;
}

/** The first violation, or null. */
export function checkBackups(
  calls: readonly HistoryCall[],
  context: BackupContext,
): CheckFinding | null {
  for (const call of calls) {
    if (call.question.kind !== "backup") continue;
    const { facts } = call;
    if (facts?.kind === "fault" && facts.code === "other-cluster" && context.hasOthers) continue;
    if (facts?.kind === "fault" && !REASONS.has(facts.code)) {
      return found(
        call,
        "this is no reason to refuse a backup: the records that it needs stay on the disk",
      );
    }
    if (call.outcome !== "ok" || facts?.kind !== "backup") continue;
    const what = brokenCopy(facts, context.committed) ?? missing(call, facts, calls);
    if (what !== null) return found(call, what);
    const lacking = facts.skippedTo === undefined ? restore(facts, context) : null;
    if (lacking !== null) return found(call, lacking);
  }
  return null;
}

/** Where the backup differs from the committed log; null if nowhere. */
function brokenCopy(facts: BackupFacts, committed: readonly EntryHead[]): string | null {
  const { base, heads, cut, damage } = facts;
  if (damage !== null) return `its files cannot be read: ${damage}`;
  const at = base?.at ?? LOG_START;
  const before = at.index === 0 ? LOG_START : pointOf(committed, at.index);
  if (!isSame(at, before)) return `its base is at ${describe(at)}, the log has ${describe(before)}`;
  const start = facts.skippedTo ?? at.index;
  const last = start + heads.length;
  if (last !== cut.index) return `it ends at index ${last} and should end at index ${cut.index}`;
  for (const [nth, head] of heads.entries()) {
    const own = committed[start + nth];
    if (own === undefined) return `it contains index ${head.index}, where nothing is committed`;
    if (!isSameHead(own, head)) {
      return `it has ${printOf(head)}, the committed log ${printOf(own)}`;
    }
  }
  return null;
}

/** An append that was acknowledged before the backup began, but is not in the backup. */
function missing(
  call: HistoryCall,
  { endOffset }: BackupFacts,
  calls: readonly HistoryCall[],
): string | null {
  for (const other of calls) {
    const offset = ackedOffset(other);
    if (offset === null || other.question.kind !== "append" || other.end >= call.start) continue;
    if (offset + other.question.records.length > endOffset) {
      return `it ends at offset ${endOffset}; before it began: ${describeCall(other)}`;
    }
  }
  return null;
}

/**
 * The state in the backup must be the one that the entries produce. Returns which records that
 * state offers although they are before the base; null if there are none.
 */
function restore(
  { node, base, heads, cut, frames }: BackupFacts,
  context: BackupContext,
): string | null {
  const { producersMax } = context;
  const state =
    base === null ? State.empty(producersMax) : State.restore(producersMax, base.at, base.state);
  if (state === null) return null;
  for (const head of heads) state.append(head);
  state.commit(cut.index, () => undefined);
  context.applied(node, cut.index, state.encodeCommitted());
  const { index, endOffset } = base?.at ?? LOG_START;
  if (frames !== undefined) return lackingFrame(frames, context.committed, index, state);
  if (state.startOffset < endOffset)
    return `it keeps the records from offset ${state.startOffset}, and has those from ${endOffset}`;
  const { keptFrom } = state.topics;
  if (keptFrom === null || keptFrom > index) return null;
  return `it keeps records of topics from entry ${keptFrom}, and begins after entry ${index}`;
}

/** The frames are committed ones, and include all up to `baseIndex` that readers of `state` need. */
function lackingFrame(
  frames: readonly EntryHead[],
  committed: readonly EntryHead[],
  baseIndex: LogIndex,
  state: State,
): string | null {
  const wrong = frames.find((head) => !isSameHead(committed[head.index - 1] as EntryHead, head));
  if (wrong !== undefined) return `it has the frame ${printOf(wrong)}, which is not committed`;
  const indexes = new Set(frames.map(({ index }) => index));
  const compacted = new Set(
    committed
      .filter(makesCompacted)
      .map(({ control }) => (control?.kind === "topic" ? control.change.name : "")),
  );
  const lacking = committed.slice(0, baseIndex).find((head) => {
    if (head.kind === "abort-list") return !indexes.has(head.index) && !state.isTrimmed(head);
    const span = spanOf(head);
    if (span === null || indexes.has(head.index) || state.isTrimmed(head)) return false;
    const isLast = span.offset + span.count === state.topics.committedRecords(span.id).endOffset;
    return isLast || !compacted.has(state.topics.placeOf(span.id)?.topic ?? "");
  });
  return lacking === undefined ? null : `it lacks the records of ${printOf(lacking)}`;
}

function pointOf(committed: readonly EntryHead[], index: LogIndex): LogPoint | null {
  const head = committed[index - 1];
  return head === undefined ? null : pointAfter(head);
}

function isSame(a: LogPoint, b: LogPoint | null): boolean {
  return b !== null && describe(a) === describe(b);
}

function describe(point: LogPoint | null): string {
  if (point === null) return "nothing there";
  return `${point.index}@${point.term}, offset ${point.endOffset}, time ${point.timestamp}`;
}

function found(call: HistoryCall, second: string): CheckFinding {
  const node = call.question.kind === "backup" ? call.question.node : null;
  return { property: "backup-whole", facts: [describeCall(call), second], node };
}
