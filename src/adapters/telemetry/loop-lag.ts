// The series nodejs_eventloop_lag_*_seconds. The library would sample them with a timer, a hundred times
// a second. Here each round of the event loop is a sample: an event waits for as long as its round is busy.

import { createHistogram, performance, type RecordableHistogram } from "node:perf_hooks";
import { Gauge, type Registry } from "@prometheus-io/client";
import { onEachRound } from "../loop-rounds.ts";

type Statistic = (micros: RecordableHistogram) => number;

const STATISTICS: Record<string, readonly [string, Statistic]> = {
  min: ["minimum", ({ min }) => min],
  max: ["maximum", ({ max }) => max],
  mean: ["mean", ({ mean }) => mean],
  stddev: ["standard deviation", ({ stddev }) => stddev],
  p50: ["50th percentile", (micros) => micros.percentile(50)],
  p90: ["90th percentile", (micros) => micros.percentile(90)],
  p99: ["99th percentile", (micros) => micros.percentile(99)],
};

/** An interval so long that the metrics library never samples. It has no switch for that. */
export const NO_SAMPLING_MS = 2 ** 31 - 1;

/** A process has one event loop, so all registries share this. */
let rounds: RecordableHistogram | null = null;

/** Replaces these series of the library's default metrics. Each scrape begins them anew. */
export function replaceLoopLag(registry: Registry): void {
  rounds ??= measureRounds();
  const micros = rounds;
  const gauges = Object.entries(STATISTICS).map(([suffix, [what, statistic]], at) => {
    const name = `nodejs_eventloop_lag_${suffix}_seconds`;
    const help = `The ${what} of the time that a round of the event loop was busy.`;
    registry.removeSingleMetric(name);
    const gauge = new Gauge({ name, help, registers: [registry], ...(at === 0 && { collect }) });
    return { gauge, statistic };
  });
  function collect(): void {
    for (const { gauge, statistic } of gauges)
      gauge.set(micros.count === 0 ? 0 : statistic(micros) / 1e6);
    micros.reset();
  }
}

function measureRounds(): RecordableHistogram {
  const micros = createHistogram();
  const busyMs = (): number => performance.now() - performance.nodeTiming.idleTime;
  let lastMs = busyMs();
  onEachRound(() => {
    const beforeMs = lastMs;
    lastMs = busyMs();
    micros.record(Math.max(1, Math.round(1000 * (lastMs - beforeMs))));
  });
  return micros;
}
