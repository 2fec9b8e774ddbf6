// What nodes and clients agree on about groups that make no progress.

export const REPORTED_STATES = ["running", "retrying", "outage", "paused", "stopped"] as const;
export const REPORTED_ERROR_LENGTH_MAX = 300;

/** What a worker says about itself in its heartbeats. */
export interface WorkerCondition {
  /** "retrying": the record of its last error is unfinished. "stopped": an error has ended it. */
  readonly state: (typeof REPORTED_STATES)[number];
  /** The last error of its handler. Empty if there was none, or if you may not read `errorTopic`. */
  readonly error: string;
  /** The topic of the record that failed; empty if none has. */
  readonly errorTopic: string;
}

/** The partition in which a group with lag has made no progress for the longest time. */
export interface GroupStall {
  /** The topic's name. */
  readonly topic: string;
  /** The partition, counted from 0. */
  readonly partition: number;
  /** Since when, in milliseconds since 1970. At the earliest, when the leader's process started. */
  readonly sinceMs: number;
  /** The state that a worker has reported, or what the cluster sees itself. */
  readonly reason:
    | "outage"
    | "paused"
    | "retrying"
    | "stopped"
    | "transaction"
    | "no-members"
    | "unknown";
  /** False for "no-members", because such a group may only be resting. */
  readonly isStuck: boolean;
  /** The id of the open transaction that holds the partition back. Empty if there is none that you may see. */
  readonly transaction: string;
  /** The worker's last error. Empty if there is none, or if you may not read the record's topic. */
  readonly error: string;
}

/** A stall, with the topic whose readers may see its error. */
export type FoundStall = GroupStall & Pick<WorkerCondition, "errorTopic">;

/** Sorts stuck groups first, and the longest stuck first among them. Others keep their order. */
export function compareStalls(a: GroupStall | undefined, b: GroupStall | undefined): number {
  const since = (stall?: GroupStall) => (stall?.isStuck ? stall.sinceMs : Number.MAX_SAFE_INTEGER);
  return since(a) - since(b);
}
