// Records Kafka requests in the metrics and the debug log of gRPC calls. The method is
// `kafka/Produce`, and the code is OK or the first error in the response.

import type { Logger } from "pino";
import type { RequestResult, RequestWatcher } from "../../api/kafka/broker/exchange.ts";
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
    return (result) => {
      const ms = Math.round((performance.now() - begunMs) * 1000) / 1000;
      const code = nameResult(result);
      metrics?.rpcInFlight.dec({ method });
      metrics?.rpcHandled.inc({ method, code });
      metrics?.rpcSeconds.observe({ method }, ms / 1000);
      logger.debug({ method, subject, peer, requestId, code, ms }, "call");
    };
  };
}

function nameResult(result: RequestResult): string {
  if (result === undefined) return "INTERNAL";
  if (result instanceof Disconnect) return "UNAVAILABLE";
  return NAMES.get(result) ?? "UNKNOWN";
}
