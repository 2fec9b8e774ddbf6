// What systemd expects of a service: a message when it is ready, and a priority before each line of its log.

import { execFile } from "node:child_process";
import { fstatSync } from "node:fs";
import { promisify } from "node:util";

const RETRY_MS = 10_000;

/**
 * Does nothing outside a unit with `Type=notify`. Node.js cannot send to the socket itself. The unit
 * waits without a timeout, so a failure is retried.
 */
export function notifyReady(failed: (error: Error) => void): void {
  if (!process.env["NOTIFY_SOCKET"]) return;
  const notify = async (): Promise<unknown> =>
    promisify(execFile)("systemd-notify", ["--ready"], { timeout: RETRY_MS });
  notify().catch((error: NodeJS.ErrnoException) => {
    failed(error);
    if (error.code !== "ENOENT") setTimeout(notifyReady, RETRY_MS, failed).unref();
  });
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
