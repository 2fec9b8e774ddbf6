// Finds out whether the state of a user's machine depends on the clock. All nodes of a run apply an
// entry within milliseconds, so their snapshots may agree even then. A machine that has read the clock
// therefore gets the same entries again after the run, in other years. One that only logs the time passes.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import { type StateMachine, takeSnapshot } from "../../../src/core/state/state-machine.ts";
import type { Place } from "../../../src/core/state/topic-state.ts";
import { copyPieces, joinPieces, restorePieces } from "./machine-snapshots.ts";

export const CLOCK_ADVICE =
  "A real node may apply an entry years later, so take the time from `head.timestamp`, or from a command's `timeMs`.";

/** All fields of a date differ after this time. */
export const STEP_MS: number = (((400 * 24 + 7) * 60 + 13) * 60 + 17) * 1000 + 123;
/** One lies before every entry. The others also give a test such as "is it a weekend" both answers. */
const SHIFTS_MS = [-1, 1, 2, 3].map((steps) => steps * STEP_MS);
const SHOWN_BYTES = 300;
/** So many equal bytes are shown before the first difference. */
const LEADING_BYTES = 60;

/** One call of `apply`. */
export interface AppliedStep {
  readonly args: readonly [EntryHead, FrozenBytes, Place | undefined];
  /** In words. */
  readonly records: string;
  /** Whether a snapshot follows it. */
  readonly isCompared: boolean;
}

export interface SnapshotSample {
  readonly crc: number;
  /** Its beginning. */
  readonly excerpt: string;
  /** Null once they have been dropped to save memory. */
  bytes: Uint8Array | null;
}

export interface ClockVerdict {
  /** How the state depends on the clock; null if that was not seen. */
  readonly dependence: string | null;
  /** Two replays with the same clock differ, so a difference between clocks means nothing. */
  readonly isUnchecked: boolean;
}

interface ReplayParts {
  make(): StateMachine;
  readonly log: readonly AppliedStep[];
  /** Equal states may have different snapshots, so `snapshot` may note when it was called. */
  readonly mayStampSnapshots: boolean;
}

type Replay = (SnapshotSample & { readonly records: string })[];

/** Notices and moves the program's clocks while a machine's code runs. */
export class MachineClock {
  wasRead = false;
  #aheadMs: number | null = null;

  /** Call it whenever somebody reads a clock. */
  readAheadMs(): number {
    this.wasRead ||= this.#aheadMs !== null;
    return this.#aheadMs ?? 0;
  }

  run<Result>(task: () => Result, aheadMs = 0): Result {
    const before = this.#aheadMs;
    this.#aheadMs = aheadMs;
    try {
      return task();
    } finally {
      this.#aheadMs = before;
    }
  }

  /** Call it inside the run, once the program has ended. */
  check(parts: ReplayParts): ClockVerdict {
    for (const aheadMs of this.wasRead ? SHIFTS_MS : []) {
      const [now, then] = [this.#replay(parts, 0), this.#replay(parts, aheadMs)];
      const at = firstDifference(now, then);
      if (at < 0) continue;
      const repeats = (first: Replay, ms: number) =>
        firstDifference(first, this.#replay(parts, ms)) < 0;
      if (!repeats(now, 0) || !repeats(then, aheadMs))
        return { dependence: null, isUnchecked: true };
      // A replay keeps the bytes of its last samples only.
      const records = now[at]?.records;
      const log = parts.log.slice(0, parts.log.findIndex((step) => step.records === records) + 1);
      const [one, other] = [0, aheadMs].map((ms) => this.#replay({ ...parts, log }, ms)[at]);
      const [first, second] = contrastSamples(one, other);
      const days = Math.trunc(Math.abs(aheadMs) / 86_400_000);
      const dependence = [
        `The state machine reads the clock, and its state after ${records} depends on it:`,
        `  applied now: ${first}`,
        `  applied ${days} days ${aheadMs < 0 ? "earlier" : "later"}: ${second}`,
        `${CLOCK_ADVICE} Keep a node's own measurements out of the snapshot.`,
      ].join("\n");
      return { dependence, isUnchecked: false };
    }
    return { dependence: null, isUnchecked: false };
  }

  /** Its snapshots, before and after each restore. An exception ends it, as it would stop a node. */
  #replay({ make, log, mayStampSnapshots }: ReplayParts, aheadMs: number): Replay {
    const samples: Replay = [];
    let machine: StateMachine | undefined;
    const snapshotAfter = (records: string, of: StateMachine): Uint8Array[] => {
      const snapshot = this.run(
        () => copyPieces(takeSnapshot(of)),
        mayStampSnapshots ? 0 : aheadMs,
      );
      samples.push({ ...sampleOf(joinPieces(snapshot)), records });
      return snapshot;
    };
    const step = ({ args, records, isCompared }: AppliedStep): void => {
      machine ??= make();
      machine.apply(...args);
      if (!isCompared && records !== log.at(-1)?.records) return;
      const snapshot = snapshotAfter(records, machine);
      const restored = make();
      restorePieces(restored, snapshot);
      snapshotAfter(records, restored);
    };
    for (const applied of log) {
      for (const sample of samples.slice(-2)) sample.bytes = null;
      try {
        this.run(() => step(applied), aheadMs);
      } catch (error) {
        samples.push({ ...sampleOf(Buffer.from(`it throws ${error}`)), records: applied.records });
        break;
      }
    }
    return samples;
  }
}

function firstDifference(one: Replay, other: Replay): number {
  return one.findIndex(({ crc }, at) => crc !== other[at]?.crc);
}

export function sampleOf(snapshot: Uint8Array): SnapshotSample {
  return { crc: crc32c(snapshot), excerpt: showFrom(snapshot, 0), bytes: snapshot };
}

/** An excerpt of each, around the first byte in which they differ. */
export function contrastSamples(one?: SnapshotSample, other?: SnapshotSample): [string, string] {
  const [first, second] = [one?.bytes, other?.bytes];
  if (!first || !second || Math.max(first.length, second.length) <= SHOWN_BYTES)
    return [one?.excerpt ?? "nothing", other?.excerpt ?? "nothing"];
  let at = 0;
  while (at < first.length && first[at] === second[at]) at++;
  const from = Math.max(0, at - LEADING_BYTES);
  return [showFrom(first, from), `${showFrom(second, from)}; they first differ at byte ${at}`];
}

function showFrom(snapshot: Uint8Array, from: number): string {
  const part = Buffer.from(snapshot.subarray(from, from + SHOWN_BYTES));
  const isText = !part.some((byte) => byte < 9 || (byte > 13 && byte < 32));
  const shown = part.toString(isText ? "utf8" : "hex");
  if (part.length === snapshot.length) return shown;
  const [before, after] = [from > 0 ? "…" : "", from + part.length < snapshot.length ? "…" : ""];
  return `${before}${shown}${after} (${snapshot.length} bytes)`;
}
