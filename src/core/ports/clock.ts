// The node's clock and its timer. The adapter is src/adapters/os-clock.ts; the simulator has
// sim/world/sim-clock.ts.

import type { Instant, WallMs } from "../base/ids.ts";

export interface Clock {
  /** Monotonic, from an arbitrary start. */
  now(): Instant;
  /** Wall-clock time. It may jump. */
  wall(): WallMs;
  /**
   * Calls `alarm` once, at or after `at`, and never inside this call. Replaces an earlier alarm.
   *
   * After the alarm is due, sockets are read once before it rings. Otherwise a paused process could
   * depose a leader whose heartbeats wait unread.
   */
  wakeAt(at: Instant): void;
  /**
   * Calls `alarm` soon, after events that have arrived already, and never inside this call. Several
   * calls cause one alarm. It does not make a due `wakeAt` ring earlier.
   */
  wakeSoon(): void;
  attach(inbox: ClockInbox): void;
}

export interface ClockInbox {
  alarm(): void;
  /**
   * The alarm is due; `alarm` follows after sockets were read, which may take long. Until then the
   * node can send heartbeats, but must not conclude that another node is silent.
   */
  fellDue?(): void;
}
