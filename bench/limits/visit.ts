// What the benchmark finds at one limit.

import type { Cost } from "./probe.ts";

export const PHASES = ["a tenth", "at it", "past it", "start"] as const;

export interface Visit {
  readonly title: string;
  reached: number;
  readonly costs: Partial<Record<(typeof PHASES)[number], Cost>>;
  readonly problems: string[];
}
