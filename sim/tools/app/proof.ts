// Decides whether a single run that has passed proves what its plan asks for. A written plan whose
// faults all miss proves nothing; lesser gaps cause a warning.

import { warnOfWeakTest } from "../warnings.ts";
import { type AppFault, strikesCluster } from "./app-plan.ts";
import type { AppOutcome } from "./app-run.ts";
import { AIM_MS } from "./faults/strikes.ts";
import { firstWorkMs, hasTarget, ONLY_SPAWNED } from "./late-work.ts";

const POINTS_SHOWN = 20;

export function missedIn({ plan, struck }: AppOutcome): AppFault[] {
  return plan.faults.filter((fault) => !struck.includes(fault));
}

/** Why the run proves nothing; null if it proves something. */
export function whyUnproven(outcome: AppOutcome): string | null {
  const { plan, struck, isMachineIdle } = outcome;
  if (plan.mayMiss === true && struck.length > 0) return null;
  if (isMachineIdle)
    return "The state machine got no record. Append to `default`, or to one of its `topics`.";
  if (plan.mayMiss === true || plan.faults.length === 0 || struck.length > 0) return null;
  return [
    "No fault of the plan has struck, so the run proves nothing.",
    ...describeReach(outcome),
    "If you generate plans whose faults may miss, give them `mayMiss: true`.",
  ].join("\n");
}

/** Warns of bugs that a run cannot see, whatever its faults. */
export function warnOfBlindness({ machineDoubts }: AppOutcome): void {
  for (const doubt of machineDoubts) warnOfWeakTest(doubt);
}

/** A process that was struck may have begun late for that reason. */
function worksOnlyWhenHealed(outcome: AppOutcome): boolean {
  const { awaitedHealingMs, struck } = outcome;
  if (awaitedHealingMs === null || !struck.every(strikesCluster)) return false;
  return (firstWorkMs(outcome) ?? -1) >= awaitedHealingMs;
}

export function warnOfGaps(outcome: AppOutcome): void {
  const { plan, services, visits, struck } = outcome;
  warnOfBlindness(outcome);
  if (plan.mayMiss !== true) {
    for (const fault of missedIn(outcome))
      warnOfWeakTest(`this fault of the plan has not struck: ${JSON.stringify(fault)}`);
    return;
  }
  if (plan.faults.length === 0) return;
  if (!hasTarget(outcome))
    warnOfWeakTest(`no fault of a plan can strike this program. ${ONLY_SPAWNED}`);
  if (worksOnlyWhenHealed(outcome))
    warnOfWeakTest(
      "the program first appends or commits after `healed`, so no fault meets its work. Await `healed` only before you check the result.",
    );
  // The faults themselves may have delayed a process by this much.
  const delayMs = struck.reduce((sum, { forMs }) => sum + forMs, 0);
  for (const { name } of services) {
    const first = visits.find(({ process, point }) => process === name && point !== "clock");
    if (first !== undefined && first.ms >= AIM_MS + delayMs)
      warnOfWeakTest(
        `"${name}" begins its work after drawn faults have stopped waiting. Use exploreApp, which aims at that work.`,
      );
  }
}

/** What the program has offered to the faults. */
function describeReach({ services, visits, endMs }: AppOutcome): string[] {
  const times = new Map<string, number[]>();
  for (const { process, point, site, ms } of visits) {
    const name = `${process}: ${point}${point === "mark" ? ` "${site}"` : ""}`;
    if (!times.has(name)) times.set(name, []);
    times.get(name)?.push(Math.floor(ms));
  }
  const lines = [...times].map(([name, all]) =>
    all.length === 1
      ? `  ${name}, at ${all[0]} ms`
      : `  ${name}, ${all.length} times from ${all[0]} to ${all.at(-1)} ms`,
  );
  return [
    `The program ran for ${Math.floor(endMs)} ms, and reached ${lines.length > 0 ? "these points:" : "no point."}`,
    ...lines.slice(0, POINTS_SHOWN),
    `A fault waits for its point for ${AIM_MS / 1000} s from its atMs.`,
    services.length === 0
      ? ONLY_SPAWNED
      : `The processes are ${services.map(({ name }) => `"${name}"`).join(", ")}.`,
  ];
}
