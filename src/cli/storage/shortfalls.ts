// What a restored log lacks of what was asked for. Commands put it into their last line and their JSON.

import { endsBefore, type RestoredLog } from "../../backup/restore.ts";
import { describeLosses } from "../../backup/rewind/losses.ts";
import { CommandError } from "../../terminal/exit.ts";

export interface Shortfall {
  /** The time up to which the log was restored: the wanted one, or else that of the backup. */
  readonly time: string;
  /** False if `mayBeLost` has anything. */
  readonly complete: boolean;
  readonly mayBeLost: readonly string[];
}

/** With `topic`, it leaves out what concerns only other topics. */
export function shortfallOf(
  restored: RestoredLog,
  untilMs: number | null,
  topic?: string,
): Shortfall {
  const { manifest, check, damaged, rewound, reconfigured } = restored;
  const isWanted = (name: string | undefined) => topic === undefined || name === topic;
  const [missing = [], doubtful = [], hidden = [], compacted = []] = (
    ["missing", "doubtful", "hidden", "compacted"] as const
  ).map((kind) => restored[kind].filter((gap) => isWanted(gap.topic)));
  const losses = describeLosses({
    ...{ missing, doubtful, hidden, compacted, rewound: topic === undefined ? rewound : [] },
    reconfigured: reconfigured.filter(isWanted),
    ...(restored.mayLackTopics && topic === undefined && { mayLackTopics: true }),
  });
  const mayBeLost = losses.map(([what, ...places]) => what + places.join(";").replace(/ +/g, " "));
  const isShort = untilMs !== null && endsBefore(restored, untilMs);
  if (isShort) mayBeLost.unshift(`records that were appended after ${manifest.time} are missing`);
  const lost = check.missingIn(isWanted);
  if (lost !== null) mayBeLost.push(lost);
  if (damaged.length > 0)
    mayBeLost.push(`offloaded objects that cannot be read: ${damaged.length}`);
  const time = untilMs === null || isShort ? manifest.time : new Date(untilMs).toISOString();
  return { time, complete: mayBeLost.length === 0, mayBeLost };
}

/** The last line of a result, if anything may be lost. The details are above it. */
export function remindOfLosses({ length }: readonly unknown[]): string[] {
  return length === 0 ? [] : ["The result is incomplete: see above for what may be lost."];
}

/** Ends a restore that lacks something with the exit code 1. `outcome` says what it has left behind. */
export function failIfIncomplete(mayBeLost: readonly string[], outcome: string): void {
  if (mayBeLost.length === 0) return;
  throw new CommandError([
    "the restore is incomplete:",
    ...mayBeLost.map((what) => `  ${what}`),
    `${outcome}; --allow-missing accepts such a loss`,
  ]);
}
