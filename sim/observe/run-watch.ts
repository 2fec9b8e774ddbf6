// The global observer of all runs, if they are watched for endless loops (sim/explain/hang-watch.ts).
// It is global so that another thread can call it, and the builds of mutants find it.

import type { Computer, Stage } from "./observer.ts";

export const RUN_WATCH: unique symbol = Symbol.for("cairn.sim.watch");

/** A run of Cairn's nodes, or of a user's protocol. */
export interface WatchedRun extends Pick<Stage, "plan" | "now"> {
  readonly nodes: readonly Pick<Computer, "name" | "isInTurn">[];
}

export interface RunWatcher {
  attach(run: WatchedRun): void;
  afterTurn(): void;
  fuzzerStepped(): void;
}

export function runWatcher(): RunWatcher | undefined {
  return Reflect.get(globalThis, RUN_WATCH);
}
