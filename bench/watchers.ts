// Measures the cost of observing calls: the agent's watchers, around a call that does nothing.

import { Metadata, status as Status } from "@grpc/grpc-js";
import pino from "pino";

import { LogWatcher, MetricsWatcher, TraceWatcher } from "../src/adapters/grpc/call-watchers.ts";
import {
  beginWatches,
  type CallConnection,
  type CallWatcher,
  within,
} from "../src/adapters/grpc/grpc-interceptor.ts";
import { Metrics } from "../src/adapters/telemetry/metrics.ts";
import { type Row, row } from "./row.ts";

const CALLS = 20_000;
const ROUNDS = 9;
const VERSION = "0.0.0";

const CONNECTION: CallConnection = { getPeer: () => "127.0.0.1:1", getAuthContext: () => ({}) };

function nothing(): void {}

/** Tells the watchers what a unary call does: headers, one request, one answer, the status. */
function oneCall(watchers: readonly CallWatcher[], metadata: Metadata): void {
  const begun = { path: "/log.v1.Log/Produce", metadata, call: CONNECTION };
  const watches = beginWatches(watchers, begun);
  within(watches, nothing);
  for (const watch of watches) watch.received?.();
  within(watches, nothing);
  for (const watch of watches) watch.sent?.(1);
  for (const watch of watches) watch.ended(Status.OK);
}

/** Microseconds per call for each set of watchers, measured in turn; the median of the rounds. */
export function measureWatchers(): Row[] {
  const [metrics, logger] = [new Metrics(VERSION), pino({ level: "info" })];
  const [counting, tracing] = [new MetricsWatcher(metrics), new TraceWatcher(VERSION)];
  const logging = new LogWatcher(logger);
  const sets: readonly (readonly [string, readonly CallWatcher[]])[] = [
    ["without watchers, a call", []],
    ["with traces (no SDK) and logs, a call", [tracing, logging]],
    ["with metrics, too, a call", [counting, tracing, logging]],
  ];
  const metadata = new Metadata();
  const seen = sets.map((): number[] => []);
  for (let round = 0; round < ROUNDS; round++) {
    for (const [at, [, watchers]] of sets.entries()) {
      const before = process.cpuUsage();
      for (let count = 0; count < CALLS; count++) oneCall(watchers, metadata);
      const { user, system } = process.cpuUsage(before);
      seen[at]?.push((user + system) / CALLS);
    }
  }
  return sets.map(([what], at) => {
    const sorted = (seen[at] ?? []).sort((a, b) => a - b);
    return row("cluster", what, sorted[Math.floor(sorted.length / 2)] ?? 0, "us");
  });
}
