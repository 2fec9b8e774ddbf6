// An agent's observability: metrics on a port of their own, traces through the process's
// OpenTelemetry SDK if there is one, and a log line per call at level debug.

import type { Logger } from "pino";
import { LogWatcher, MetricsWatcher, TraceWatcher } from "../adapters/grpc/call-watchers.ts";
import type { CallWatcher } from "../adapters/grpc/grpc-interceptor.ts";
import { isAlive } from "../adapters/grpc/grpc-standard.ts";
import type { Observers } from "../adapters/kafka/request-watcher.ts";
import type { OffloadStore } from "../adapters/object-store/offload-store.ts";
import type { Metrics } from "../adapters/telemetry/metrics.ts";
import type { MetricsServer } from "../adapters/telemetry/metrics-server.ts";
import type { NodeSources } from "../adapters/telemetry/node-metrics.ts";
import type { Disk } from "../core/ports/disk.ts";
import type { Telemetry } from "../core/ports/telemetry.ts";
import { CommandError, describeError } from "../terminal/exit.ts";
import type { AgentConfig } from "./config/config.ts";
import { isLoopback } from "./config/member-names.ts";

export type MetricsParts = typeof import("./metrics-parts.ts");

interface Probes {
  readonly isReady: () => boolean;
  readonly hasEndedCertificate: () => boolean;
  /** /livez fails until this is true. */
  readonly hasStarted: () => boolean;
}

export class AgentMetrics {
  /** The observers of client calls. */
  readonly watchers: readonly CallWatcher[];
  readonly observers: Observers;
  readonly #address: AgentConfig["metricsAddr"];
  readonly #isLocalOnly: boolean;
  readonly #parts: MetricsParts | null;
  readonly #metrics: Metrics | null;
  #server: MetricsServer | null = null;

  /** `parts` is null if no address is set. */
  constructor(
    { metricsAddr: address, metricsLocalOnly }: AgentConfig,
    parts: MetricsParts | null,
    version: string,
    logger: Logger,
  ) {
    this.#parts = parts;
    this.#address = address;
    this.#isLocalOnly = metricsLocalOnly;
    this.#metrics = parts && new parts.Metrics(version);
    this.observers = { metrics: this.#metrics, logger };
    const counting = this.#metrics === null ? [] : [new MetricsWatcher(this.#metrics)];
    this.watchers = [...counting, new TraceWatcher(version), new LogWatcher(logger)];
  }

  /** Returns the telemetry, counted if there are metrics. */
  counted(telemetry: Telemetry): Telemetry {
    const [parts, metrics] = [this.#parts, this.#metrics];
    return parts && metrics ? new parts.CountingTelemetry(metrics, telemetry) : telemetry;
  }

  /** Returns the disk, measured if there are metrics. */
  measured(disk: Disk): Disk {
    const [parts, metrics] = [this.#parts, this.#metrics];
    return parts && metrics ? new parts.MeasuredDisk(disk, metrics) : disk;
  }

  /** Counts the requests to the store if there are metrics. */
  watch(store: OffloadStore): void {
    const metrics = this.#metrics;
    if (metrics === null) return;
    store.onRequest = ({ kind: operation, isFailed, bytes, ms }) => {
      metrics.storeRequests.inc({ operation, result: isFailed ? "failed" : "ok" });
      metrics.storeSeconds.observe({ operation }, ms / 1000);
      if (bytes > 0)
        metrics.storeBytes.inc({ direction: operation === "put" ? "written" : "read" }, bytes);
    };
  }

  /** Serves the metrics if an address is set. Throws a CommandError if it cannot listen. */
  async listen(sources: NodeSources, probes: Probes, telemetry: Telemetry): Promise<void> {
    const [address, parts, metrics] = [this.#address, this.#parts, this.#metrics];
    if (address === null || parts === null || metrics === null) return;
    const node = new parts.NodeMetrics(metrics.registry, sources);
    this.#server = new parts.MetricsServer({
      ...address,
      mayScrape: (host) => !this.#isLocalOnly || isLoopback(host),
      metrics: () => {
        node.collect();
        return metrics.text();
      },
      isReady: probes.isReady,
      conditions: () => [
        ...(sources.host.status().conditions ?? []),
        ...(probes.hasEndedCertificate() ? (["certificate-ends"] as const) : []),
      ],
      isAlive: () => probes.hasStarted() && isAlive(sources.host.status()),
    });
    try {
      await this.#server.listen();
    } catch (error) {
      throw new CommandError(`metrics-addr: ${describeError(error)}`);
    }
    const facts = { address: `${address.host}:${address.port}` };
    telemetry.notice({ level: "info", what: "listening-for-metrics", facts });
  }

  close(): void {
    this.#server?.close();
  }
}
