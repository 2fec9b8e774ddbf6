// Measures gossip in virtual time with the LAN timing of stock agents: how soon a crash is
// detected, how fast changes spread and what that costs, by cluster size (SWIM's claims); and how
// often members are wrongly declared failed while some are slow, with and without Lifeguard (the
// experiment of its paper).

import { millis } from "../src/core/base/ids.ts";
import { LAN_PROFILE } from "../src/core/gossip/profiles.ts";
import { ProgressBar } from "../src/terminal/terminal.ts";
import {
  type Detection,
  type FalseFailures,
  falseFailures,
  measureSize,
  type SizeResults,
  WITHOUT_LIFEGUARD,
} from "./gossip-trials.ts";
import { type Row, row } from "./row.ts";

/** Probe intervals until a crashed member is first probed: e/(e-1) (SWIM, section 3.1). */
const SWIM_FIRST_PROBE_S = 1.58;
/** Lifeguard reduces false positives at least by this factor (arXiv 1707.00788, version 1). */
const LIFEGUARD_FACTOR = 50;

const SIZES = [8, 16, 32, 64, 128, 256, 512];
const SLOW = [1, 2, 4, 8, 16, 32];

interface Effort {
  readonly sizes: readonly number[];
  readonly trials: (size: number) => number;
  readonly slowSize: number;
  readonly slow: readonly number[];
  readonly slowSpanMs: number;
}

/** Longer than a suspicion takes among 128 members without Lifeguard, for three slow periods. */
const HELD_MS = 16_384;
const FREE_MS = 4096;

const USUAL: Effort = {
  sizes: SIZES,
  trials: (size) => Math.max(6, Math.min(24, Math.floor(2048 / size))),
  slowSize: 128,
  slow: SLOW,
  slowSpanMs: 3 * (HELD_MS + FREE_MS),
};

const QUICK: Effort = {
  sizes: [8, 32],
  trials: () => 5,
  slowSize: 32,
  slow: [1, 4],
  slowSpanMs: HELD_MS + FREE_MS,
};

interface SlowResults {
  readonly slow: number;
  readonly without: FalseFailures;
  readonly lifeguard: FalseFailures;
}

export async function runGossipBench(quick: boolean): Promise<Row[]> {
  const effort = quick ? QUICK : USUAL;
  const work = workOf(effort);
  const progress = new ProgressBar("gossip", work.total);
  const bySize: [number, SizeResults][] = [];
  for (const size of effort.sizes) {
    const tick = () => {
      work.done += size;
      progress.update(work.done, `${size} members`);
    };
    bySize.push([size, measureSize(size, effort.trials(size), tick)]);
  }
  const slow: SlowResults[] = [];
  for (const count of effort.slow) {
    slow.push(slowOf(effort, count));
    work.done += SLOW_WORK;
    progress.update(work.done, `${count} slow members of ${effort.slowSize}`);
  }
  progress.stop();
  return [
    ...bySize.flatMap(([size, results]) => rowsOfSize(size, results)),
    ...slow.flatMap((results) => rowsOfSlow(effort.slowSize, results)),
  ];
}

/** The number of members whose run takes about as long as this one. */
const SLOW_WORK = 2000;

function workOf({ sizes, trials, slow }: Effort): { done: number; readonly total: number } {
  const members = sizes.reduce((sum, size) => sum + size * trials(size), 0);
  return { done: 0, total: members + slow.length * SLOW_WORK };
}

function slowOf({ slowSize: size, slowSpanMs }: Effort, slow: number): SlowResults {
  const [held, free, span] = [millis(HELD_MS), millis(FREE_MS), millis(slowSpanMs)];
  const setting = { size, slow, held, free, span };
  const seed = `bench/gossip/slow/${slow}`;
  return {
    slow,
    without: falseFailures(seed, setting, WITHOUT_LIFEGUARD),
    lifeguard: falseFailures(seed, setting, LAN_PROFILE),
  };
}

function rowsOfSize(size: number, results: SizeResults): Row[] {
  const { detections, spreadsMs, atRest, withRumors } = results;
  const seconds = (of: (one: Detection) => number) => detections.map((one) => of(one) / 1000);
  const suspected = meanOf(seconds(({ suspectedMs }) => suspectedMs));
  const claim = ["SWIM", SWIM_FIRST_PROBE_S] as const;
  const tell = (what: string, value: number, unit: string) =>
    row("gossip", `${size} members: ${what}`, value, unit);
  return [
    row("gossip", `${size} members: suspected, mean`, suspected, "s", ...claim),
    tell("known, mean", meanOf(seconds(({ knownMs }) => knownMs)), "s"),
    tell("by all, mean", meanOf(seconds(({ knownByAllMs }) => knownByAllMs)), "s"),
    tell("by all, most", Math.max(...seconds(({ knownByAllMs }) => knownByAllMs)), "s"),
    tell("tags known by all, median", medianOf(spreadsMs), "ms"),
    tell("at rest", atRest.packets, "packets/s"),
    tell("at rest, size", atRest.bytes, "bytes/s"),
    tell("with rumors", withRumors.packets, "packets/s"),
  ];
}

function rowsOfSlow(size: number, { slow, without, lifeguard }: SlowResults): Row[] {
  const tell = (what: string, value: number) =>
    row("gossip", `${slow} slow of ${size}: ${what}`, value, "false failures");
  const fewer = factorOf(without.byAll, lifeguard.byAll);
  return [
    tell("without, by all", without.byAll),
    tell("with, by all", lifeguard.byAll),
    row(
      "gossip",
      `${slow} slow of ${size}: fewer`,
      fewer,
      "times",
      "paper: above",
      LIFEGUARD_FACTOR,
    ),
    tell("without, by healthy", without.byHealthy),
    tell("with, by healthy", lifeguard.byHealthy),
  ];
}

/** Without any remaining failure, the factor is at least the previous number. */
const factorOf = (before: number, after: number): number => before / Math.max(1, after);

const meanOf = (values: readonly number[]): number =>
  values.reduce((sum, value) => sum + value, 0) / values.length;

function medianOf(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.ceil(sorted.length / 2) - 1] ?? Number.NaN;
}
