// What systemd expects of a service: a message when it is ready, and a priority before each line of its log.

import { execFile } from "node:child_process";
import { fstatSync } from "node:fs";
import { promisify } from "node:util";

/** Does nothing outside a unit with `Type=notify`. Node.js cannot send to the socket itself. */
export async function notifyReady(): Promise<void> {
  if (process.env["NOTIFY_SOCKET"]) await promisify(execFile)("systemd-notify", ["--ready"]);
}

/** Whether standard output is the journal. Programs with other outputs inherit the variable, too. */
export function isJournalOutput(): boolean {
  const stream = process.env["JOURNAL_STREAM"];
  if (stream === undefined) return false;
  const { dev, ino } = fstatSync(1, { bigint: true });
  return stream === `${dev}:${ino}`;
}

/** By pino's level. The journal removes them, and takes a line without one as `info`. */
export const JOURNAL_PREFIXES: Readonly<Record<number, string>> = {
  20: "<7>",
  40: "<4>",
  50: "<3>",
  60: "<2>",
};
