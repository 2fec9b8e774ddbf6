// Moments inside a node at which a crash is most likely to reveal a bug. The simulator can end the
// process there. In production there is no such port.

export type CrashPoint =
  /** An election is won, and nothing about it was sent or written yet. */
  | "election-won"
  /** A granted vote is durable, but not sent yet. */
  | "vote-durable"
  /** A leader has committed for the first time in its term, and no other node knows. */
  | "first-commit"
  /** A new segment file exists and is empty. */
  | "segment-roll"
  /** Entries were truncated in memory, but not on disk yet. */
  | "truncation"
  /** A snapshot has replaced the log in memory, but not on disk yet. */
  | "install"
  /** A checkpoint was taken, and nothing of it is written yet. */
  | "checkpoint";

export interface CrashPoints {
  /** The current step has reached a crash point. It continues. */
  reached(point: CrashPoint): void;
  /**
   * Called at the end of a step that reached one. False: the process crashes now, and the output of
   * the step is not performed.
   */
  survives(): boolean;
}
