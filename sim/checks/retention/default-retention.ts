// Checks that the default topic does not keep records that are too old or too many. retention.ts
// checks that none are removed too young.

import { type EntryHead, FRAME_HEADER_BYTES } from "../../../src/base/entry.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { mayFoundAgain, type Plan } from "../../plan/plan.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import type { Finding } from "../violation.ts";
import { clockErrorMs } from "./retention.ts";

/** How long a leader may take to apply the limit. */
const PATIENCE_MS = 3000;
/** A leader checks ages at most once a second. */
const LOOK_MS = 1400;
/** Whole segments are removed, and nodes may begin them at different entries. */
const SEGMENTS = 2;
/** Larger steps of a clock may stop retention by age for a while. */
const STEP_MS_MAX = 60_000;

/** Finds whole segments of records that are too old, at `nowMs`, under a leader of `leadingMs`. */
export function findOldRecords(
  plan: Plan,
  log: readonly EntryHead[],
  nowMs: number,
  leadingMs: number,
): Finding | null {
  const { retentionMs, segmentBytesMax } = plan.options;
  const isDisturbed = plan.mishaps.some((each) => {
    if (each.kind === "wall-step") return Math.abs(each.byMs) > STEP_MS_MAX;
    return each.kind === "shorten-retention";
  });
  if (retentionMs === null || isDisturbed || leadingMs < PATIENCE_MS) return null;
  if (mayFoundAgain(plan)) return null;
  const overdue = findOverdue(plan, log, nowMs - leadingMs, retentionMs);
  if (overdue !== null) return overdue;
  const startOffset = log.reduce((start, head) => Math.max(start, startOf(head)), 0);
  const oldBefore = WALL_AT_START_MS + nowMs - retentionMs - PATIENCE_MS - clockErrorMs(plan);
  let bytes = 0;
  for (const { offset, count, timestamp, bodyLength } of log) {
    if (offset + count <= startOffset) continue;
    if (timestamp >= oldBefore) return null;
    bytes += FRAME_HEADER_BYTES + bodyLength;
    if (bytes <= SEGMENTS * segmentBytesMax) continue;
    const first = `the log may keep records for ${retentionMs} ms`;
    const ageMs = Math.round(WALL_AT_START_MS + nowMs - timestamp);
    const second = `from offset ${startOffset} on it has ${bytes} bytes that are ${ageMs} ms old`;
    return { property: "retention-applied", facts: [first, second], node: null };
  }
  return null;
}

/**
 * Finds a pause without entries or faults in which records outlived their limit. The last records
 * of a log expire, too, although they fill no segment.
 */
function findOverdue(
  plan: Plan,
  log: readonly EntryHead[],
  ledFromMs: number,
  retentionMs: number,
): Finding | null {
  const { mishaps, healAtMs, calmAtMs = healAtMs } = plan;
  if (mishaps.some(({ kind, atMs }) => kind === "disk-filled" || atMs >= calmAtMs)) return null;
  const errorMs = clockErrorMs(plan);
  let startOffset = 0;
  for (const [nth, head] of log.entries()) {
    startOffset = Math.max(startOffset, startOf(head));
    const fromMs = Math.max(head.timestamp - WALL_AT_START_MS, ledFromMs, calmAtMs);
    const toMs = Math.min((log[nth + 1]?.timestamp ?? 0) - WALL_AT_START_MS, healAtMs);
    const pauseMs = Math.round(toMs - fromMs);
    if (pauseMs <= retentionMs + LOOK_MS + errorMs || head.offset + head.count <= startOffset)
      continue;
    const first = `the log may keep records for ${retentionMs} ms`;
    const second = `those up to entry ${head.index} stay for ${pauseMs} ms under one leader`;
    return { property: "retention-applied", facts: [first, second], node: null };
  }
  return null;
}

/** Whether a leader may trim the default topic by itself. */
export function hasRetention({ options, mishaps }: Plan): boolean {
  const isShortened = mishaps.some(({ kind }) => kind === "shorten-retention");
  return isShortened || options.retentionBytes !== null || options.retentionMs !== null;
}

/** An operator requested a trim when the log was committed up to `afterIndex`. */
export interface AskedTrim {
  readonly startOffset: number;
  readonly afterIndex: number;
}

/** Finds a committed trim that goes further than all that operators had requested before. */
export function findUnaskedTrim(
  plan: Plan,
  log: readonly EntryHead[],
  asked: readonly AskedTrim[],
): Finding | null {
  // A restored log has the trims of an earlier cluster, and the records that it lacks are trimmed.
  if (hasRetention(plan) || mayFoundAgain(plan) || !plan.bounded) return null;
  const trim = log.find((head) => {
    const start = startOf(head);
    if (start === 0) return false;
    return !asked.some((each) => each.afterIndex < head.index && each.startOffset >= start);
  });
  if (trim === undefined) return null;
  const first = "the log has no limits, and no operator had asked for such a trim";
  const second = `the committed entry ${trim.index} trims the records before ${startOf(trim)}`;
  return { property: "trim-agreed", facts: [first, second], node: null };
}

/** Judges the `bytes` of a node's segments with records that it does not know to be trimmed. */
export function findTooManyBytes(
  { options }: Plan,
  node: NodeId,
  bytes: number,
  isMember: boolean,
): Finding | null {
  const { retentionBytes, segmentBytesMax } = options;
  // A removed node does not hear of later trims.
  if (retentionBytes === null || !isMember) return null;
  // Whole segments are removed, and the last one stays.
  if (bytes <= retentionBytes + 3 * segmentBytesMax) return null;
  const first = `the log may have ${retentionBytes} bytes, in segments of ${segmentBytesMax}`;
  const second = `${node} has ${bytes} bytes that are not trimmed`;
  return { property: "retention-applied", facts: [first, second], node };
}

/** Where the entry lets the default topic begin; 0 if it is no trim of it. */
function startOf({ control }: EntryHead): number {
  return control?.kind === "trim" && control.partition === undefined ? control.startOffset : 0;
}
