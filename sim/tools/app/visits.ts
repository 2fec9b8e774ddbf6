// A visit is one arrival of a process at a point. Runs record their visits, and faults wait for them.

import { type AppFault, type AppPoint, strikesCluster } from "./app-plan.ts";

export interface Visit {
  /** Since the start of the program. */
  readonly ms: number;
  readonly process: string;
  readonly point: AppPoint;
  /** The name of a mark, the topic of a stored append, or the lines that have set a timer. */
  readonly site: string | undefined;
  /** Whether faults of processes can strike it. They never strike `main`. */
  readonly isTarget: boolean;
  readonly hearsSigterm: boolean;
  /** The fault that has begun here. */
  struck?: AppFault["kind"];
}

/** A fault of a sweep. The plan of its outcome has the `nth` that strikes the same visit. */
export interface SweptFault extends AppFault {
  /** Only visits of this site count for `nth`. */
  readonly only?: Pick<Visit, "site">;
}

export function canStrike(kind: AppFault["kind"], visit: Visit): boolean {
  // For any other process it would be one more crash.
  if (kind === "deploy" && !visit.hearsSigterm) return false;
  return strikesCluster({ kind }) || visit.isTarget;
}

/** Whether the visit counts for the `nth` of a fault in a plan. */
export function isCounted({ kind, at, mark, process }: AppFault, visit: Visit): boolean {
  if (at !== visit.point || (mark !== undefined && mark !== visit.site)) return false;
  return (typeof process !== "string" || process === visit.process) && canStrike(kind, visit);
}
