// The Telemetry port as log lines, one per notice. The agent configures the logger.

import type { Logger } from "pino";

import type { Notice } from "../../core/base/notice.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";

/** Keys that pino writes itself. A fact with such a name gets an underscore. */
const PINO_KEYS: ReadonlySet<string> = new Set(["level", "time", "pid", "hostname", "name", "msg"]);

export class PinoTelemetry implements Telemetry {
  readonly #logger: Logger;

  /** `logger` may be a child logger with fields for every line. */
  constructor(logger: Logger) {
    this.#logger = logger;
  }

  notice({ level, what, facts }: Notice): void {
    if (!this.#logger.isLevelEnabled(level)) return;
    const line: Record<string, string | number | boolean | null> = {};
    for (const [key, fact] of Object.entries(facts)) {
      line[PINO_KEYS.has(key) ? `${key}_` : key] = fact;
    }
    this.#logger[level](line, what);
  }
}
