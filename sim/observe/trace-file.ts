// Writes a run as a file for other programs: in the format of ShiViz, whose space-time diagrams
// show how events depend on each other, or as NDJSON. Each event has the vector clock of its node
// (Fidge, Mattern 1988).

import type { NodeId } from "../../src/core/base/ids.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";
import type { EventFormatter, FormattedEvent } from "./event-formatter.ts";
import { WorkFormatter } from "./work-formatter.ts";

type VectorClock = ReadonlyMap<string, number>;

/** The host of events that belong to no node. */
const RUN_HOST = "run";

/**
 * The first line of a ShiViz file describes the format of events, the second separates several
 * runs.
 */
export const SHIVIZ_PARSER = "(?<host>\\S*) (?<time>\\S*) (?<clock>{.*})\\n(?<event>.*)";

export type TraceForm = "shiviz" | "ndjson";

/** NDJSON if the file name ends so, else the format of ShiViz. */
export function formOf(file: string): TraceForm {
  return file.endsWith(".ndjson") ? "ndjson" : "shiviz";
}

/** An observer that passes the lines of a trace file to `write`, each with its line end. */
export function traceInto(form: TraceForm, write: (text: string) => void): EventFormatter {
  const clocks = new VectorClocks();
  if (form === "shiviz") write(`${SHIVIZ_PARSER}\n\n`);
  return new WorkFormatter((formatted) => {
    const host = formatted.node ?? RUN_HOST;
    const clock = clocks.tick(host, formatted);
    write(form === "shiviz" ? encodeShiviz(host, clock, formatted) : encodeRow(clock, formatted));
  });
}

class VectorClocks {
  readonly #now = new Map<string, VectorClock>();
  /** The clock that each message carries. A duplicate is the same message. */
  readonly #sent = new WeakMap<RaftMessage, VectorClock>();

  /** Adds an event to the clock of its host. */
  tick(host: NodeId | typeof RUN_HOST, { kind, message }: FormattedEvent): VectorClock {
    const clock = new Map(this.#now.get(host));
    const known = kind === "take" && message !== undefined ? this.#sent.get(message) : undefined;
    for (const [other, count] of known ?? [])
      clock.set(other, Math.max(clock.get(other) ?? 0, count));
    clock.set(host, (clock.get(host) ?? 0) + 1);
    this.#now.set(host, clock);
    if (kind === "send" && message !== undefined) this.#sent.set(message, clock);
    return clock;
  }
}

function encodeClock(clock: VectorClock): string {
  return JSON.stringify(Object.fromEntries([...clock].sort(([a], [b]) => (a < b ? -1 : 1))));
}

function encodeShiviz(
  host: string,
  clock: VectorClock,
  { at, kind, what }: FormattedEvent,
): string {
  const time = (at / 1_000_000).toFixed(6);
  // Texts of errors may contain line breaks.
  return `${host} ${time} ${encodeClock(clock)}\n${kind} ${what.replace(/\s+/g, " ")}\n`;
}

function encodeRow(clock: VectorClock, { at, node, kind, what }: FormattedEvent): string {
  const row = { at, node, kind, what };
  return `${JSON.stringify(row).slice(0, -1)},"clock":${encodeClock(clock)}}\n`;
}
