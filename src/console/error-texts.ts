// Turns the error of a call into the text that the page shows.

import { CairnError } from "../client/client.ts";
import { ALL_GROUPS } from "../client/dead-letters/replay.ts";
import { remedyOf } from "../client/errors.ts";
import { describeError } from "../terminal/exit.ts";
import type { Monitor } from "./monitor.ts";

export async function explainError(monitor: Monitor, error: unknown): Promise<string> {
  const text = describeError(error).replace(ALL_GROUPS, 'the option "Append to the source"');
  if (!(error instanceof CairnError) || remedyOf(error) === "give-up") return text;
  // The client names the last member that it has tried, which may be the only one that is up.
  const cluster = await monitor.cluster().catch(() => null);
  const lost = cluster?.findings.find(({ code }) => code === "majority-lost");
  if (lost === undefined) return text;
  const doubt = error.isOutcomeUnknown
    ? " This change may still take effect when they return."
    : "";
  return `${lost.what}.${doubt}`;
}
