// The options that `simulateApp` and `exploreApp` share, with their defaults and checks.

import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import type { MachineOptions } from "./app-machines.ts";
import type { RunSettings } from "./app-run.ts";
import type { App } from "./app-tools.ts";

export interface AppOptions<M extends StateMachine = StateMachine> extends MachineOptions<M> {
  /** The virtual time that the program may take after the last fault. Default five minutes. */
  readonly limitMs?: number;
  /** A timeout of the program that the simulator cannot see, such as a lease. Long faults outlast it. */
  readonly longestTimeoutMs?: number;
  /** False leaves out the second run, which checks that the plan determines the run. */
  readonly runsTwice?: boolean;
  /** False leaves out the checkers of Cairn's own safety, which saves time and memory. */
  readonly checksCluster?: boolean;
  /** An SVG file into which the run is drawn, whether it passes or fails. */
  readonly draw?: string;
}

export const APP_OPTIONS: readonly (keyof AppOptions)[] = [
  "limitMs",
  "longestTimeoutMs",
  "runsTwice",
  "checksCluster",
  "draw",
  "machine",
  "invariant",
];
const LIMIT_MS = 300_000;

/** Throws if an argument is wrong. */
export function settingsOf(app: App, options: AppOptions): RunSettings {
  const {
    limitMs = LIMIT_MS,
    longestTimeoutMs = 0,
    checksCluster = true,
    machine,
    invariant,
  } = options;
  if (typeof app !== "function") throw new TypeError("the program must be a function");
  if ((machine ?? invariant) !== undefined && typeof machine !== "function")
    throw new TypeError("machine must be a function that makes one, such as () => new Stock()");
  for (const [name, ms] of Object.entries({ limitMs, longestTimeoutMs }))
    if (!Number.isFinite(ms) || ms < 0)
      throw new RangeError(`${name} must be 0 or more, not ${ms}`);
  return { limitMs, longestTimeoutMs, checksCluster, own: options };
}
