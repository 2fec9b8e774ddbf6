// The signals that stop a process, and SIGHUP. The first signal stops it in order, a second one at
// once.

import { closeSync } from "node:fs";
import { constants } from "node:os";
import { isatty } from "node:tty";

import { printNote } from "./terminal.ts";

/**
 * Ctrl-C interrupts all processes of the terminal. If npx started this one, npx also passes its own
 * interrupt on, a moment later. That second signal does not mean "at once".
 */
const SAME_SIGNAL_MS = 1000;

/**
 * The signals that would end the process without a line in its log. SIGUSR1 is not among them,
 * because it starts Node's debugger, and neither are those of a crash.
 */
const STOPS = ["SIGTERM", "SIGINT", "SIGQUIT", "SIGUSR2", "SIGALRM", "SIGXCPU", "SIGPWR"] as const;

/** Calls `requested` once with the signal's name. A second signal ends the process. */
export function onStopSignal(requested: (why: string) => void): void {
  let firstMs: number | null = null;
  const handle = (signal: string) => {
    if (firstMs === null) {
      firstMs = performance.now();
      requested(signal);
    } else if (performance.now() - firstMs > SAME_SIGNAL_MS) {
      printNote("cairn: second signal: exiting now");
      process.exit(1);
    }
  };
  for (const signal of STOPS) process.on(signal, () => handle(signal));
}

/**
 * The first process of a container gets only signals that it handles, so Ctrl-C and `docker stop`
 * would do nothing. These handlers end it as other processes end, unless there are further
 * handlers.
 */
export function exitOnSignalsAsFirstProcess(): void {
  if (process.pid !== 1) return;
  for (const signal of ["SIGHUP", "SIGINT", "SIGTERM"] as const) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(128 + constants.signals[signal]);
    });
  }
}

/**
 * Calls `closed` when the terminal closes. Under nohup this must not happen. Node.js no longer
 * ignores SIGHUP there, but none of the streams is a terminal, which is how it is recognized here.
 */
export function onTerminalClosed(closed: () => void): void {
  const hasTerminal = [process.stdin, process.stdout, process.stderr].some(({ isTTY }) => isTTY);
  process.on("SIGHUP", () => {
    if (hasTerminal) closed();
  });
}

/**
 * Node.js restores the settings of its terminals at exit, and aborts if one of them is gone. It
 * skips closed descriptors.
 */
export function surviveClosedTerminal(): void {
  const terminals = [0, 1, 2].filter((fd) => isatty(fd));
  process.on("exit", () => {
    for (const fd of terminals) if (!isatty(fd)) closeSync(fd);
  });
}
