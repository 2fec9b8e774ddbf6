// Delays the end of a process that does not handle its signals, until its workers have committed and left
// their groups. The signal then ends the process, as it would have without them.

import { onProcessSignal, SAME_SIGNAL_MS } from "../abort-signals.ts";

const SIGNALS = ["SIGTERM", "SIGINT", "SIGUSR2"] as const;

/** The promise of each running worker, by the controller that stops it. */
const running = new Map<AbortController, Promise<void>>();
let exiting: Promise<void> | null = null;

/** Settles like `ended`, but not while the process is about to exit. */
export async function stopBeforeExit(stop: AbortController, ended: Promise<void>): Promise<void> {
  if (running.size === 0) for (const name of SIGNALS) process.prependListener(name, onSignal);
  running.set(stop, ended);
  try {
    await ended;
  } finally {
    running.delete(stop);
    if (running.size === 0) stopListening();
    await exiting;
  }
}

function onSignal(name: NodeJS.Signals): void {
  // Leaves the signal to other listeners, if there are any. It unregisters first, because some of them
  // exit only if they are the last.
  process.off(name, onSignal);
  if (process.listenerCount(name) > 0) return;
  const stopIgnoring = onProcessSignal(name, () => undefined);
  const timer = setTimeout(stopIgnoring, SAME_SIGNAL_MS);
  for (const stop of running.keys()) stop.abort();
  exiting = Promise.allSettled(running.values()).then(() => {
    clearTimeout(timer);
    stopIgnoring();
    stopListening();
    process.kill(process.pid, name);
  });
}

function stopListening(): void {
  for (const name of SIGNALS) process.off(name, onSignal);
}
