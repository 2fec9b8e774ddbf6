// Measures how long each workload stands still during a fault.

import { type Row, row } from "../../../../bench/row.ts";
import { SECOND } from "../time.ts";

/** The workloads in each column of the table of pauses. */
const COLUMNS = {
  probe: ["probe"],
  producers: ["produce", "transaction"],
  consumers: ["group", "reader", "rack", "cold"],
  pipeline: ["pipeline"],
} as const;

export type Workload = (typeof COLUMNS)[keyof typeof COLUMNS][number];
export const WORKLOADS: readonly Workload[] = Object.values(COLUMNS).flat();

/** A piece of work that a client has finished. */
interface Beat {
  readonly begunMs: number;
  readonly finishedMs: number;
}

/** Beats that are closer than this are not kept. */
const RESOLUTION_MS = 100;

export interface Pause {
  /** The longest time without a beat. */
  readonly longestMs: number;
  /** How long after the healing it finished work that was begun after the healing. */
  readonly resumedMs: number;
  readonly hasResumed: boolean;
}

export class Pauses {
  readonly #beats = new Map<Workload, Map<string, Beat[]>>();

  /** A workload with several parts, such as partitions, is as slow as its slowest. */
  beat(workload: Workload, part: string, begunMs: number, finishedMs = Date.now()): void {
    const parts = this.#beats.get(workload) ?? new Map<string, Beat[]>();
    const beats = parts.get(part) ?? [];
    this.#beats.set(workload, parts.set(part, beats));
    const last = beats.at(-1);
    const isNew =
      last === undefined ||
      Math.max(finishedMs - last.finishedMs, begunMs - last.begunMs) > RESOLUTION_MS;
    if (isNew) beats.push({ begunMs, finishedMs });
  }

  get notBegun(): Workload[] {
    return WORKLOADS.filter((workload) => !this.#beats.has(workload));
  }

  measure(beganMs: number, healedMs: number, nowMs = Date.now()): Map<Workload, Pause> {
    const pauses = new Map<Workload, Pause>();
    for (const workload of WORKLOADS) {
      const parts = [...(this.#beats.get(workload)?.values() ?? [])];
      const ofParts = parts.map((beats) => pauseIn(beats, beganMs, healedMs, nowMs));
      pauses.set(workload, {
        longestMs: Math.max(0, ...ofParts.map(({ longestMs }) => longestMs)),
        resumedMs: Math.max(0, ...ofParts.map(({ resumedMs }) => resumedMs)),
        hasResumed: ofParts.every(({ hasResumed }) => hasResumed),
      });
    }
    return pauses;
  }
}

function pauseIn(beats: readonly Beat[], beganMs: number, healedMs: number, nowMs: number): Pause {
  let longestMs = 0;
  let lastMs = beganMs;
  for (const { begunMs, finishedMs } of beats.filter((beat) => beat.finishedMs >= beganMs)) {
    longestMs = Math.max(longestMs, finishedMs - lastMs);
    lastMs = finishedMs;
    if (begunMs >= healedMs) return { longestMs, resumedMs: lastMs - healedMs, hasResumed: true };
  }
  longestMs = Math.max(longestMs, nowMs - lastMs);
  return { longestMs, resumedMs: nowMs - healedMs, hasResumed: false };
}

export interface Measured {
  /** Similar faults share a row. */
  readonly row: string;
  readonly pauses: ReadonlyMap<Workload, Pause>;
}

/** The cells of the table of the longest pauses, in seconds. It leaves out the rows without a fault. */
export function listLongestPauses(rows: readonly string[], faults: readonly Measured[]): Row[] {
  return rows.flatMap((name) => {
    const same = faults.filter((fault) => fault.row === name);
    if (same.length === 0) return [];
    const cell = (column: string, value: number): Row => ({
      ...row("chaos", name, value, ""),
      column,
    });
    const longestOf = (workload: Workload) =>
      same.map(({ pauses }) => pauses.get(workload)?.longestMs ?? 0);
    const cells = Object.entries<readonly Workload[]>(COLUMNS).map(([column, workloads]) =>
      cell(column, Math.round(Math.max(...workloads.flatMap(longestOf)) / SECOND)),
    );
    return [cell("times", same.length), ...cells];
  });
}
