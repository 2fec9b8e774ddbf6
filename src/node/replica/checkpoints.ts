// Decides when the state is saved as a checkpoint. A checkpoint is due after each sealed segment. It
// may then wait twice: for the user's state machine to reach its index, and for the disk to.
// A large state is encoded in steps, between which the node goes on.

import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../../base/encoding/bytes.ts";
import { after, type Instant, type LogIndex, millis, NEVER, NO_INDEX } from "../../base/ids.ts";
import type { LogEvent } from "../../log/protocol.ts";
import { encodeStateAt, type StateAt } from "../../state/state.ts";
import type { Steps } from "../../state/steps.ts";
import type { Storage } from "./storage.ts";

/** About 10 ms of work. */
export const STEP_BYTES = 131_072;
const PAUSE = millis(1);

export class Checkpoints {
  readonly #replica: Storage;
  readonly #segmentBytesMax: number;
  readonly #taken: () => void;
  #isDue = false;
  #index: LogIndex = NO_INDEX;
  /** The checkpoint at `#index`, while it pauses between two steps. */
  #paused: { readonly steps: Steps<StateAt>; readonly until: Instant } | null = null;
  /** The state of a checkpoint that waits until the user's state machine has applied as much. */
  #awaited: StateAt | null = null;
  /** A checkpoint with the user's state machine that waits until its entries are durable here. */
  #held: Extract<LogEvent, { kind: "checkpoint" }> | null = null;
  /** The user's state machine may have applied the entries up to here. */
  #applicableIndex = NO_INDEX;

  /** `taken` is called when a checkpoint is on its way to the log. */
  constructor(replica: Storage, segmentBytesMax: number, taken: () => void) {
    this.#replica = replica;
    this.#segmentBytesMax = segmentBytesMax;
    this.#taken = taken;
  }

  /** The state was restored from a checkpoint or snapshot at this index. */
  restored(index: LogIndex): void {
    this.#index = index;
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
    return this.#paused?.until ?? NEVER;
  }

  alarm(): void {
    if (this.#paused !== null && this.#paused.until <= this.#replica.now)
      this.#step(this.#paused.steps);
  }

  /** True if a checkpoint was begun. */
  maybeTake(): boolean {
    const isDue = this.#isDue || this.#replica.log.awaitsCheckpoint;
    if (!isDue || (this.#paused ?? this.#awaited ?? this.#held) !== null) return false;
    // The user's state machine may already have applied entries that are not durable here. A disk
    // that is always behind would never get a checkpoint if this waited for it.
    const index = Math.max(this.stableIndex, this.#applicableIndex) as LogIndex;
    if (index <= this.#index) return false;
    this.#isDue = false;
    this.#index = index;
    this.#step(this.#replica.state.stepsTo(index));
    return true;
  }

  #step(steps: Steps<StateAt>): void {
    for (let bytes = 0; bytes < STEP_BYTES; ) {
      const step = steps.next();
      if (step.done) {
        this.#paused = null;
        this.#awaited = step.value;
        if (!this.#replica.hasMachine) this.finish(EMPTY_BYTES);
        return;
      }
      bytes += step.value;
    }
    this.#paused = { steps, until: after(this.#replica.now, PAUSE) };
  }

  /** The last entry of the newest checkpoint, which may not be durable yet. */
  get index(): LogIndex {
    return this.#index;
  }

  /** Takes a checkpoint soon, unless nothing was committed since the last one. */
  request(): void {
    this.#isDue = true;
  }

  /** Takes a checkpoint at once, even if entries are in flight. */
  take(): void {
    this.request();
    this.maybeTake();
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
    const isNear = this.#replica.log.backlogBytes <= this.#segmentBytesMax / 2;
    const index = isNear ? this.#replica.state.committed.index : this.stableIndex;
    if (index > this.#applicableIndex) this.#applicableIndex = index;
    return this.#applicableIndex;
  }

  /** `machine` is the user's state machine as of `awaitedIndex`. */
  finish(machine: FrozenBytes): void {
    const awaited = this.#awaited;
    assert(awaited !== null, "a checkpoint is finished once");
    this.#awaited = null;
    const state = encodeStateAt(awaited, machine);
    this.#held = { kind: "checkpoint", at: awaited.at, state };
    this.maybeWrite();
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
