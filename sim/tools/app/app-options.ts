// The options that `simulateApp` and `exploreApp` share, with their defaults and checks.

import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import type { MachineOptions } from "./app-machines.ts";
import { type AppPlan, regressionPlanOf } from "./app-plan.ts";
import type { App } from "./app-tools.ts";

export interface AppOptions<M extends StateMachine = StateMachine> extends MachineOptions<M> {
  /** The virtual time that the program may take after the last fault. Default five minutes. */
  readonly limitMs?: number;
  /**
   * How long the program may compute, in real time, before virtual time must pass. A loop without
   * promises gets three times as long, and then ends the process. Default five seconds.
   */
  readonly busyLimitMs?: number;
  /** A timeout of the program that the simulator cannot see, such as a lease. Long faults outlast it. */
  readonly longestTimeoutMs?: number;
  /** False leaves out the second run, which checks that the plan determines the run. */
  readonly runsTwice?: boolean;
  /** False leaves out the checkers of Cairn's own safety, which saves time and memory. */
  readonly checksCluster?: boolean;
  /** An SVG file into which the run is drawn, whether it passes or fails. */
  readonly draw?: string;
}

export interface RunSettings {
  readonly limitMs: number;
  readonly busyLimitMs: number;
  readonly longestTimeoutMs: number;
  readonly checksCluster: boolean;
  readonly own: AppOptions;
  /** Whether the visits of timers get their sites, which costs a stack trace each. */
  readonly namesSites?: boolean;
  /** Whether what the program prints also reaches the real console. */
  readonly isEchoed?: boolean;
}

export const APP_OPTIONS: readonly (keyof AppOptions)[] = [
  "limitMs",
  "busyLimitMs",
  "longestTimeoutMs",
  "runsTwice",
  "checksCluster",
  "draw",
  "machine",
  "caches",
  "invariant",
];
const LIMIT_MS = 300_000;
const BUSY_LIMIT_MS = 5000;

/** Throws if an argument is wrong. */
export function settingsOf(app: App, options: AppOptions): RunSettings {
  const {
    limitMs = LIMIT_MS,
    busyLimitMs = BUSY_LIMIT_MS,
    longestTimeoutMs = 0,
    checksCluster = true,
    machine,
    caches = [],
    invariant,
  } = options;
  if (typeof app !== "function") throw new TypeError("the program must be a function");
  if ((machine ?? invariant) !== undefined && typeof machine !== "function")
    throw new TypeError("machine must be a function that makes one, such as () => new Stock()");
  if (!Array.isArray(caches) || !caches.every((name) => typeof name === "string"))
    throw new TypeError('caches must be a list of the names of fields, such as ["#index"]');
  for (const [name, ms] of Object.entries({ limitMs, busyLimitMs, longestTimeoutMs }))
    if (!Number.isFinite(ms) || ms < 0)
      throw new RangeError(`${name} must be 0 or more, not ${ms}`);
  return { limitMs, busyLimitMs, longestTimeoutMs, checksCluster, own: options };
}

export function replayCallOf(plan: AppPlan, options: AppOptions): string {
  return `await simulateApp(${JSON.stringify(regressionPlanOf(plan))}, app${argumentOf(options)})`;
}

/** The options that a replay needs, as source code. Functions appear by the option's name. */
function argumentOf(options: AppOptions): string {
  const names = [
    "limitMs",
    "busyLimitMs",
    "longestTimeoutMs",
    "runsTwice",
    "checksCluster",
    "machine",
    "caches",
    "invariant",
  ] as const;
  const fields = names
    .filter((name) => options[name] !== undefined)
    .map((name) =>
      typeof options[name] === "function" ? name : `"${name}":${JSON.stringify(options[name])}`,
    );
  return fields.length === 0 ? "" : `, {${fields}}`;
}
