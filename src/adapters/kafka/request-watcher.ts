// Records Kafka requests in the metrics and the debug log of gRPC calls. The method is
// `kafka/Produce`, and the code is OK or the first error in the response.

import type { Logger } from "pino";
import type { RequestWatcher } from "../../api/kafka/broker/connection.ts";
import { Disconnect } from "../../api/kafka/broker/handler.ts";
import { ERROR } from "../../api/kafka/protocol/error-codes.ts";
import type { Metrics } from "../telemetry/metrics.ts";

export interface Observers {
  readonly metrics: Metrics | null;
  readonly logger: Logger;
}

const NAMES = new Map<number, string>(
  Object.entries(ERROR).map(([name, code]) => [code, name.replace(/[A-Z]/g, "_$&").toUpperCase()]),
).set(ERROR.none, "OK");

/** Null if nothing would be recorded. */
export function watcherOf({ metrics, logger }: Observers): RequestWatcher | null {
  if (metrics === null && !logger.isLevelEnabled("debug")) return null;
  return ({ subject, origin: { method, peer, requestId } }) => {
    const begunMs = performance.now();
    metrics?.rpcStarted.inc({ method });
    metrics?.rpcInFlight.inc({ method });
    return (reply) => {
      const ms = Math.round((performance.now() - begunMs) * 1000) / 1000;
      const code = codeOf(reply);
      metrics?.rpcInFlight.dec({ method });
      metrics?.rpcHandled.inc({ method, code });
      metrics?.rpcSeconds.observe({ method }, ms / 1000);
      logger.debug({ method, subject, peer, requestId, code, ms }, "call");
    };
  };
}

function codeOf(reply: unknown): string {
  if (reply === undefined) return "INTERNAL";
  if (reply instanceof Disconnect) return "UNAVAILABLE";
  return NAMES.get(firstErrorIn(reply)) ?? "UNKNOWN";
}

function firstErrorIn(value: unknown): number {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return 0;
  const { errorCode = 0 } = value as { errorCode?: number };
  return Object.values(value).reduce<number>((code, part) => code || firstErrorIn(part), errorCode);
}
