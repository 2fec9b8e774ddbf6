// Recovers a log that has lost its end, because bytes became corrupt or the disk lost confirmed
// writes. Checks whether the log can be cut there, so that peers can send the missing entries
// again, and prepares the cut. src/core/raft/lost-entries.ts decides when the log is complete again.
//
// Nothing is changed before everything was read twice with the same result, and a third time as if
// the log were cut. Then, each step durable before the next: the hard state records the loss, and
// the cut as a truncation in progress; checkpoints of lost entries and the clean-stop mark are
// removed; opening continues as after an interrupted truncation.

import type { LogIndex } from "../../base/ids.ts";
import { isFull } from "../disk-space.ts";
import { type Flow, type FlowOperation, perform } from "../flow.ts";
import { indexOfCheckpoint, isLeftover, MANIFEST_FILE } from "../format/file-names.ts";
import { type HardStateSlot, type SlotNumber, withLoss, writeSlots } from "../format/hard-state.ts";
import { encodeManifest, type Manifest } from "../format/manifest.ts";
import { replaceFile } from "../replace-file.ts";
import { findCheckpoints } from "./checkpoint-files.ts";
import { type FileNames, LostEnd, Refused } from "./refusal.ts";
import { type RecoveryFacts, readSegments } from "./segment-recovery.ts";

/**
 * Decides where to cut the log. The loss must be found again, the rest of the log must open without
 * it, and the host must agree; otherwise returns null. A cut also removes checkpoints. If a corrupt
 * entry was tolerated only because one of these covered it, the log is cut at that entry.
 */
export function* findCut(facts: RecoveryFacts, lost: LostEnd): Flow<LostEnd | null> {
  if (facts.options.mayRepair === undefined) return null;
  const again = yield* lossIn(facts);
  if (again === null || !isSame(again, lost)) return null;
  for (let cut = lost; ;) {
    const left = yield* lookBefore(facts, cut);
    if (typeof left === "boolean") return left ? cut : null;
    if (left.from >= cut.from) return null;
    cut = left;
  }
}

/**
 * Reads the log as if it were cut at `lost`. Returns whether the host accepts it, or the earlier
 * loss that this reveals.
 */
function* lookBefore(facts: RecoveryFacts, lost: LostEnd): Flow<boolean | LostEnd> {
  const files: FileNames = new Set([...facts.files].filter((file) => !isCut(file, lost.from)));
  const checkpoints = yield* findCheckpoints(files, { tails: facts.options.tails });
  const state = withLoss(facts.state, lost.from);
  try {
    const { tail } = yield* readSegments({ ...facts, files, checkpoints, state });
    const { identity } = facts;
    const left = { identity, checkpoint: checkpoints.newest, tail, lacks: "end" } as const;
    return facts.options.mayRepair?.(left) === true;
  } catch (thrown) {
    if (thrown instanceof LostEnd) return thrown;
    if (thrown instanceof Refused) return false;
    throw thrown;
  }
}

function* lossIn(facts: RecoveryFacts): Flow<LostEnd | null> {
  try {
    yield* readSegments(facts);
  } catch (thrown) {
    if (thrown instanceof LostEnd) return thrown;
    if (!(thrown instanceof Refused)) throw thrown;
  }
  return null;
}

function isSame(one: LostEnd, other: LostEnd): boolean {
  const { file, position, what } = one.damage;
  const { damage, from } = other;
  const isThere = file === damage.file && position === damage.position;
  return isThere && what === damage.what && one.from === from;
}

/** A checkpoint of lost entries does not apply to the entries that will replace them. */
function isCut(file: string, from: LogIndex): boolean {
  const index = indexOfCheckpoint(file);
  return index !== null && index >= from;
}

/** Records the loss and the cut. From now on the log is recovering, even if this opening fails. */
export function* beginCut(slot: SlotNumber, state: HardStateSlot): Flow<void> {
  // The slot that counts is written last: it stays valid until the other one is durable.
  yield* perform(...writeSlots(state, [slot === 0 ? 1 : 0]));
  yield* perform(...writeSlots(state, [slot]));
}

/**
 * Completes the parts of a cut other than the segments: removes the clean-stop mark and the
 * checkpoints of lost entries. This happens while the cut is still recorded; later they would look
 * like another loss. Updates `files`, and returns the current manifest.
 */
export function* completeCut(
  manifest: Manifest,
  { truncateFrom, hardState }: HardStateSlot,
  files: Set<string>,
): Flow<Manifest> {
  if (truncateFrom === null || hardState.loss === undefined) return manifest;
  const voided = [...files].filter((file) => isCut(file, truncateFrom) || isLeftover(file));
  if (voided.length > 0) {
    yield* perform(...voided.map((file): FlowOperation => ({ kind: "unlink", file })));
    yield* perform({ kind: "sync-dir" });
  }
  for (const file of voided) files.delete(file);
  if (manifest.cleanStop === null) return manifest;
  const running: Manifest = { identity: manifest.identity, cleanStop: null };
  try {
    yield* replaceFile(MANIFEST_FILE, [encodeManifest(running)]);
    return running;
  } catch (thrown) {
    if (!isFull(thrown)) throw thrown;
    // The mark stays. It no longer counts, because the cut has raised the hard state's sequence.
    return manifest;
  }
}
