// Decides when the state is saved as a checkpoint. A checkpoint is due after each sealed segment. It
// may then wait twice: for the user's state machine to reach its index, and for the disk to.
// A large state is encoded in steps, between which the node goes on. It is also saved less often:
// after a large checkpoint, the next one waits until the log has grown by ten times its size.

import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../../base/encoding/bytes.ts";
import { after, type Instant, type LogIndex, millis, NEVER, NO_INDEX } from "../../base/ids.ts";
import type { LogSizes } from "../../base/log-sizes.ts";
import type { CheckpointTail } from "../../log/format/checkpoint.ts";
import type { LogEvent } from "../../log/protocol.ts";
import { encodeInSteps } from "../../state/checkpoint.ts";
import type { StateAt } from "../../state/state.ts";
import type { Steps } from "../../state/steps.ts";
import type { Storage } from "./storage.ts";

/** About 10 ms of work. */
export const STEP_BYTES = 131_072;
const PAUSE = millis(1);

/** A checkpoint of this size or more is followed by a rest. */
const LARGE_BYTES = 1 << 20;
const LOG_BYTES_PER_BYTE = 10;
/** A rest also ends by time, so that a quiet cluster frees its trimmed records. */
const REST_BYTES_PER_MS = 50;
/** A start keeps the headers of all entries after the last checkpoint in memory. */
const REST_ENTRIES_MAX = 1_000_000;

/** The user's state machine in a checkpoint. */
export interface SavedMachine {
  readonly bytes: FrozenBytes;
  readonly tail?: CheckpointTail;
}

interface Rest {
  readonly until: Instant;
  readonly rowCount: number;
  segmentsLeft: number;
}

export class Checkpoints {
  readonly #replica: Storage;
  readonly #segmentBytesMax: number;
  readonly #largeBytes: number;
  readonly #restEntriesMax: number;
  readonly #taken: () => void;
  /** The size of the last one since the start. */
  bytes = 0;
  /** The size of the restored one without its tail. */
  loadedBytes = 0;
  #isDue = false;
  #rest: Rest | null = null;
  #index: LogIndex = NO_INDEX;
  /** The checkpoint at `#index`, while it pauses between two steps. */
  #paused: { readonly steps: Steps<void>; readonly until: Instant } | null = null;
  /** The state of a checkpoint that waits until the user's state machine has applied as much. */
  #awaited: StateAt | null = null;
  /** A checkpoint with the user's state machine that waits until its entries are durable here. */
  #held: Extract<LogEvent, { kind: "checkpoint" }> | null = null;
  /** The user's state machine may have applied the entries up to here. */
  #applicableIndex = NO_INDEX;

  /** `taken` is called when a checkpoint is on its way to the log. */
  constructor(replica: Storage, segmentBytesMax: number, taken: () => void, sizes: LogSizes = {}) {
    this.#restEntriesMax = sizes.restEntriesMax ?? REST_ENTRIES_MAX;
    this.#largeBytes = sizes.largeCheckpointBytes ?? LARGE_BYTES;
    this.#replica = replica;
    this.#segmentBytesMax = segmentBytesMax;
    this.#taken = taken;
  }

  /** The state was restored from a checkpoint or snapshot at this index. */
  restored(index: LogIndex, loadedBytes: number): void {
    this.loadedBytes = loadedBytes;
    this.#index = index;
    this.#rest = null;
    this.#paused = null;
    this.#awaited = null;
    this.#held = null;
  }

  /**
   * The last entry that is committed and durable here. A slow or full disk still gets checkpoints
   * up to there: without them its log could not be trimmed.
   */
  get stableIndex(): LogIndex {
    return Math.min(
      this.#replica.state.committed.index,
      this.#replica.log.durableIndex,
    ) as LogIndex;
  }

  /** The state must stay readable as of this entry. */
  get neededIndex(): LogIndex {
    return Math.min(this.stableIndex, this.#paused === null ? Infinity : this.#index) as LogIndex;
  }

  get deadline(): Instant {
    return this.#paused?.until ?? this.#rest?.until ?? NEVER;
  }

  alarm(): void {
    if (this.#rest !== null && this.#rest.until <= this.#replica.now) this.#rest = null;
    if (this.#paused !== null && this.#paused.until <= this.#replica.now)
      this.#step(this.#paused.steps);
  }

  /** True if a checkpoint was begun. */
  maybeTake(): boolean {
    const isDue = this.#isDue || this.#replica.log.awaitsCheckpoint;
    if (!isDue || (this.#paused ?? this.#awaited ?? this.#held) !== null) return false;
    if (this.#isResting) return false;
    // The user's state machine may already have applied entries that are not durable here. A disk
    // that is always behind would never get a checkpoint if this waited for it.
    const index = Math.max(this.stableIndex, this.#applicableIndex) as LogIndex;
    if (index <= this.#index) return false;
    this.#isDue = false;
    this.#index = index;
    this.#rest = null;
    this.#step(this.#collect(index));
    return true;
  }

  /** A disk that fills and a peer that needs a snapshot cannot wait. Nor need a state that shrank. */
  get #isResting(): boolean {
    const { log, state } = this.#replica;
    if (this.#rest === null || log.room !== "plenty" || log.lacksCheckpoint) return false;
    const hasShrunk = 2 * state.rowCount < this.#rest.rowCount;
    return !hasShrunk && state.committed.index - this.#index < this.#restEntriesMax;
  }

  #step(steps: Steps<void>): void {
    this.#paused = null;
    for (let bytes = 0; bytes < STEP_BYTES;) {
      const step = steps.next();
      if (step.done) return;
      bytes += step.value;
    }
    this.#paused = { steps, until: after(this.#replica.now, PAUSE) };
  }

  *#collect(index: LogIndex): Steps<void> {
    const collected = yield* this.#replica.state.stepsTo(index);
    if (this.#replica.hasMachine) this.#awaited = collected;
    else yield* this.#encode(collected, { bytes: EMPTY_BYTES });
  }

  *#encode(collected: StateAt, { bytes: machine, tail }: SavedMachine): Steps<void> {
    const { rowCount } = this.#replica.state;
    const state = yield* encodeInSteps({ ...collected, machine });
    // Until a tail is written, the last size is the best guess.
    this.#beginRest(
      tail === undefined ? state.length : Math.max(state.length, this.bytes),
      rowCount,
    );
    const counted = tail && (() => this.#count(tail, state.length, rowCount));
    this.#held = { kind: "checkpoint", at: collected.at, state, tail: counted };
    this.maybeWrite();
  }

  *#count(tail: CheckpointTail, headBytes: number, rowCount: number): ReturnType<CheckpointTail> {
    let bytes = headBytes;
    for (const parts of tail()) {
      for (const { length } of parts ?? []) bytes += length;
      yield parts;
    }
    this.#beginRest(bytes, rowCount);
  }

  #beginRest(bytes: number, rowCount: number): void {
    this.bytes = bytes;
    const until = after(this.#replica.now, millis(Math.ceil(bytes / REST_BYTES_PER_MS)));
    const segmentsLeft = Math.ceil((LOG_BYTES_PER_BYTE * bytes) / this.#segmentBytesMax);
    this.#rest = bytes < this.#largeBytes ? null : { until, rowCount, segmentsLeft };
  }

  /** The last entry of the newest checkpoint, which may not be durable yet. */
  get index(): LogIndex {
    return this.#index;
  }

  /** A segment was sealed, so a checkpoint is due. */
  sealed(): void {
    this.#isDue = true;
    if (this.#rest !== null && --this.#rest.segmentsLeft === 0) this.#rest = null;
  }

  /** Takes a checkpoint after the rest, unless nothing was committed since the last one. */
  request(): void {
    this.#isDue = true;
    this.maybeTake();
  }

  /** Takes a checkpoint at once, even if entries are in flight. */
  take(): void {
    this.#rest = null;
    this.request();
  }

  /** Takes a checkpoint without pauses, because the node stops. */
  takeLast(): void {
    const finish = (): void => {
      while (this.#paused !== null) this.#step(this.#paused.steps);
    };
    finish();
    this.take();
    finish();
  }

  /** The index at which a checkpoint waits for the user's state machine; null if none waits. */
  get awaitedIndex(): LogIndex | null {
    return this.#awaited?.at.index ?? null;
  }

  /**
   * The last entry that the user's state machine may apply now. It stays near the disk: a machine
   * cannot go back, so on a full disk no checkpoint could cover the segments between the two.
   */
  applyUpTo(): LogIndex {
    if (this.#paused !== null || this.#awaited !== null) return this.#index;
    const { log, state } = this.#replica;
    // Entries that wait for space may be waiting for the very checkpoint that they would hold up.
    const isNear = log.room !== "full" && log.backlogBytes <= this.#segmentBytesMax / 2;
    const index = isNear ? state.committed.index : this.stableIndex;
    if (index > this.#applicableIndex) this.#applicableIndex = index;
    return this.#applicableIndex;
  }

  /** `machine` is the user's state machine as of `awaitedIndex`. */
  finish(machine: SavedMachine): void {
    const awaited = this.#awaited;
    assert(awaited !== null, "a checkpoint is finished once");
    this.#awaited = null;
    this.#step(this.#encode(awaited, machine));
  }

  /** Hands a finished checkpoint to the log once the entries that it covers are durable. */
  maybeWrite(): void {
    const held = this.#held;
    if (held === null || held.at.index > this.#replica.log.durableIndex) return;
    this.#held = null;
    this.#replica.stepLog(this.#replica.now, held);
    this.#taken();
  }
}
