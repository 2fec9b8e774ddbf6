// The modules behind an agent's metrics. They load Prometheus' library, so only an agent with metrics imports them.

export { MeasuredDisk } from "../adapters/disk/measured-disk.ts";
export { CountingTelemetry, Metrics } from "../adapters/telemetry/metrics.ts";
export { MetricsServer } from "../adapters/telemetry/metrics-server.ts";
export { NodeMetrics } from "../adapters/telemetry/node-metrics.ts";
