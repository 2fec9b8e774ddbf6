// The steps of which a recovery consists. recovery.ts lists them, and sim/world.ts runs them.

/** What the clusters have to reach within `boundMs`, or the property is violated. */
export interface Goal {
  readonly property: string;
  /** What is still missing, in a sentence; null once the goal is reached. */
  readonly missing: () => string | null;
  readonly boundMs: number;
}

/** A time in which clients ask nothing, and checkers watch what the nodes do by themselves. */
interface Idle {
  readonly idleMicros: number;
}

export type RecoverySteps = Generator<Goal | Idle, void>;
