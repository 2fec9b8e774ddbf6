// Assertions across the parts of a serving node, which hold between two turns. A stale value or a
// job that never ends does harm only if a rare event follows, so the simulator checks them often
// (Node.checkTurn). They compare memory with memory: no disk, peer or client can make one fail.

import { assert } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import type { NodeMemory } from "./memory.ts";

/** Raft, the state and the log describe the same entries. */
export function assertPartsAgree({ log, raft, end, committed, mayPin }: NodeMemory): void {
  const { lastIndex, lastTerm, endOffset, commitIndex } = raft.status();
  assert(raft.startIndex === log.start.index, "Raft and the log begin together", raft.startIndex);
  for (const point of [log.end, end]) {
    const isSame =
      point.index === lastIndex && point.term === lastTerm && point.endOffset === endOffset;
    assert(isSame, "Raft, the log and the state end together", lastIndex, point.index);
  }
  assert(committed.index === commitIndex, "the state has what Raft has committed", commitIndex);
  let last = lastIndex;
  for (const { term, firstIndex } of log.termRuns.toReversed()) {
    if (last <= log.start.index) break;
    const first = Math.max(firstIndex, log.start.index + 1) as LogIndex;
    assert(
      raft.termAt(first) === term && raft.termAt(last) === term,
      "Raft and the log have the same terms",
      term,
    );
    last = (firstIndex - 1) as LogIndex;
  }
  const { end: position = 0, storeFileBytes = 0 } = log.segments.at(-1) ?? {};
  assert(position <= storeFileBytes, "preallocation begins after the entries", position);
  assert(!log.isPinned || mayPin, "files are pinned only for a backup or a transfer");
}

/** Fails if work is unfinished. Call it when the disk is idle, because nothing would resume that work. */
export function assertNothingWaits(memory: NodeMemory, isFull: boolean): void {
  const { log, raft, appliedIndex, committed, checkpointAwaits, readsAgain } = memory;
  const { space, work, segments, corruptEntries } = log;
  assert(!raft.isDiskStuck || isFull, "Raft knows that the disk answers");
  assert(!isFull || space.hasWaiters || space.lacksReserve, "a full log waits for room");
  assert(!space.wantsReserve || work["writing"] === true, "a log restores its reserve");
  if (isFull || space.lacksReserve) return;
  for (const name in work) assert(!work[name], "work of the log waits only for the disk", name);
  if (!readsAgain) {
    assert(
      (appliedIndex ?? Infinity) >= committed.index,
      "committed entries are applied",
      appliedIndex,
    );
    assert(checkpointAwaits === null, "a checkpoint waits only for reads", checkpointAwaits);
  }
  const active = segments.at(-1);
  assert(
    active?.lastIndex === log.end.index && !active.isSealed,
    "the log ends in an open segment",
  );
  assert(
    (active.setBackTo ?? log.end.timestamp) === log.end.timestamp,
    "only the last entry of a segment sets time back",
  );
  const corruptCount = segments.reduce((sum, segment) => sum + segment.corruptCount, 0);
  assert(
    corruptCount === corruptEntries.length,
    "segments count their corrupt entries",
    corruptCount,
  );
}
