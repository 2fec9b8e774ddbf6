// Keeps account of a search: which faults are due at which points, and which have struck there.
// Processes that run the same function and differ only in a number share their points.

import { plural } from "../../../../src/core/base/encoding/counts.ts";
import { type AppFault, isTimer, POINTS } from "../app-plan.ts";
import type { AppOutcome } from "../app-run.ts";
import type { Visit } from "../visits.ts";

/** What a search has covered of one process, or of several equal ones. */
export interface ProcessCoverage {
  /** `main` is the test itself. Only faults of the cluster are aimed at its points. */
  readonly processes: readonly string[];
  /** The number of distinct points that it has reached. */
  readonly points: number;
  /** How many faults apply at those points, one of each kind, and how many of them have struck. */
  readonly due: number;
  readonly struck: number;
  /** The others, such as "crash just before a commit". */
  readonly missed: readonly string[];
}

/** One kind of fault at one distinct point. */
export interface CoverageGoal {
  readonly role: string;
  /** In words. */
  readonly point: string;
  readonly kind: AppFault["kind"];
}

const MISSED_SHOWN = 3;

export const keyOf = ({ role, point, kind }: CoverageGoal): string => `${role}\n${point}\n${kind}`;

export class Coverage {
  /** By the name of the process. A role is named after its first process. */
  readonly #roles = new Map<string, string>([["main", "main"]]);
  readonly #rolesBySource = new Map<string, string>();
  readonly #due = new Map<string, CoverageGoal>();
  readonly #struck = new Set<string>();
  /** The roles that a fault has met at their work. Even an idle consumer has handovers. */
  readonly #met = new Set<string>();
  /** Whether a fault has struck at any point. */
  hasMetAny = false;

  /** Call it with every run that has passed. */
  add({ services, visits }: AppOutcome): void {
    for (const { name, source } of services) {
      const key = `${name.replace(/\d+/g, "")}\n${source}`;
      if (!this.#rolesBySource.has(key)) this.#rolesBySource.set(key, name);
      this.#roles.set(name, this.#rolesBySource.get(key) as string);
    }
    for (const [visit, point] of pointsOf(visits)) {
      if (visit.struck === undefined) continue;
      const role = this.roleOf(visit);
      this.hasMetAny = true;
      if (!visit.point.endsWith("handover")) this.#met.add(role);
      if (point !== null) this.markStruck({ role, point, kind: visit.struck });
    }
  }

  roleOf({ process }: Visit): string {
    return this.#roles.get(process) ?? process;
  }

  /** False if it was due already. */
  markDue({ role, point, kind }: CoverageGoal): boolean {
    const goal = { role, point, kind };
    if (this.#due.has(keyOf(goal))) return false;
    this.#due.set(keyOf(goal), goal);
    return true;
  }

  markStruck(goal: CoverageGoal): void {
    this.#struck.add(keyOf(goal));
  }

  /** The spawned processes that no fault has met at their work. */
  get unmet(): ProcessCoverage[] {
    return this.report.filter(
      ({ processes: [role = ""] }) => role !== "main" && !this.#met.has(role),
    );
  }

  get report(): ProcessCoverage[] {
    return [...new Set(this.#roles.values())].flatMap((role) => {
      const goals = [...this.#due.values()].filter((goal) => goal.role === role);
      if (role === "main" && goals.length === 0) return [];
      const missed = goals.filter((goal) => !this.#struck.has(keyOf(goal)));
      return {
        processes: [...this.#roles.keys()].filter((name) => this.#roles.get(name) === role),
        points: new Set(goals.map(({ point }) => point)).size,
        due: goals.length,
        struck: goals.length - missed.length,
        missed: missed.map(({ kind, point }) => `${kind} ${point}`),
      };
    });
  }
}

/**
 * Names the point of each visit. The topic of an append is known only once it is stored, so the point
 * before an append that never was has no name.
 */
export function pointsOf(visits: readonly Visit[]): [Visit, string | null][] {
  const nextTopics = new Map<string, string | undefined>();
  const nameOf = ({ process, point, site }: Visit): string | null => {
    if (point === "mark") return `${POINTS.mark} "${site}"`;
    if (isTimer(point)) return `${POINTS[point]} (${site ?? "of a client library"})`;
    if (!point.endsWith("append")) return POINTS[point];
    if (point === "after-append") nextTopics.set(process, site);
    return nextTopics.has(process) ? `${POINTS[point]} to ${nextTopics.get(process)}` : null;
  };
  return visits
    .toReversed()
    .map((visit): [Visit, string | null] => [visit, nameOf(visit)])
    .reverse();
}

export function describeCoverage({
  processes,
  points,
  due,
  struck,
  missed,
}: ProcessCoverage): string[] {
  const faults = processes[0] === "main" ? "faults of the cluster" : "faults";
  const more = missed.length > MISSED_SHOWN ? [`    and ${missed.length - MISSED_SHOWN} more`] : [];
  return [
    `  ${processes.join(", ")}: ${struck} of ${due} ${faults} struck at ${plural(points, "point")}`,
    ...missed.slice(0, MISSED_SHOWN).map((goal) => `    not struck: ${goal}`),
    ...more,
  ];
}
