// Ends work when an AbortSignal is aborted.

import { TIMER_MS_MAX } from "./client-time.ts";
import { CairnError } from "./errors.ts";

/** A function, because the compiler assumes that `signal.aborted` does not change. */
export function isAborted(signal: AbortSignal | null | undefined): boolean {
  return signal?.aborted === true;
}

export function aborted(signal: AbortSignal, facts: CairnError["facts"] = {}): CairnError {
  const { reason: cause } = signal;
  // `close` ends loops and transactions through their signals.
  if (cause instanceof CairnError && cause.code === "closed")
    return new CairnError("closed", cause.message, { facts });
  return new CairnError("cancelled", "aborted", { facts, cause });
}

/** Whether it is the signal of `AbortSignal.timeout`, and its time is over. */
export function hasTimedOut(signal: AbortSignal | undefined): boolean {
  return signal?.reason?.name === "TimeoutError";
}

interface Listener {
  /** What to do when the signal is aborted. */
  readonly acts: Set<() => void>;
  readonly listen: () => void;
}

const listeners = new WeakMap<AbortSignal, Listener>();

/**
 * Calls `act` when `signal` is aborted, unless the returned function is called before. A signal may
 * be passed to any number of calls: adding one listener for each would take longer with every
 * call, and Node warns about more than ten.
 */
export function onAbort(signal: AbortSignal, act: () => void): () => void {
  if (signal.aborted) return () => undefined;
  const { acts, listen } = listeners.get(signal) ?? listenTo(signal);
  // Not `act` itself, which may be added twice.
  const added = () => act();
  acts.add(added);
  return () => {
    if (!acts.delete(added) || acts.size > 0 || signal.aborted) return;
    listeners.delete(signal);
    signal.removeEventListener("abort", listen);
  };
}

/** Aborts `controller` for the same reason as `signal`, unless the returned function is called before. */
export function abortWith(signal: AbortSignal, controller: AbortController): () => void {
  const abort = () => controller.abort(signal.reason);
  if (signal.aborted) abort();
  return onAbort(signal, abort);
}

function listenTo(signal: AbortSignal): Listener {
  const acts = new Set<() => void>();
  const listen = () => {
    listeners.delete(signal);
    for (const act of acts) act();
  };
  const listener = { acts, listen };
  listeners.set(signal, listener);
  signal.addEventListener("abort", listen, { once: true });
  return listener;
}

/** Settles like `work`, or rejects as "cancelled" as soon as `signal` is aborted. */
export function unlessAborted<Result>(
  work: Promise<Result>,
  signal: AbortSignal | undefined,
  facts: CairnError["facts"] = {},
): Promise<Result> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    const abort = () => reject(aborted(signal, facts));
    if (signal.aborted) abort();
    const settled = onAbort(signal, abort);
    work.then(resolve, reject).finally(settled);
  });
}

/** Waits until `begin` calls its argument or a signal is aborted. `begin` returns what cancels it. */
export async function untilAborted(
  signals: readonly AbortSignal[],
  begin: (end: () => void) => () => void,
): Promise<void> {
  if (signals.some(isAborted)) return;
  let cancels: (() => void)[] = [];
  await new Promise<void>((end) => {
    cancels = [begin(end), ...signals.map((signal) => onAbort(signal, end))];
  });
  for (const cancel of cancels) cancel();
}

/**
 * Runs `work` with a signal that is aborted after `ms` or when `given` is, whichever comes first.
 * Unlike AbortSignal.timeout, its timer ends with the work, and the simulator's fake timers govern it.
 */
export async function within<Result>(
  ms: number,
  given: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const over = new AbortController();
  const end = () => over.abort();
  const timer = setTimeout(end, Math.min(ms, TIMER_MS_MAX));
  if (given?.aborted === true) end();
  const settled = given === undefined ? null : onAbort(given, end);
  try {
    return await work(over.signal);
  } finally {
    clearTimeout(timer);
    settled?.();
  }
}

/** Ctrl-C reaches every process of the terminal, and npm then passes its own signal on as well. */
export const SAME_SIGNAL_MS = 1000;

/**
 * Returns a controller that is also aborted with `given`, and by these signals of the process. A
 * signal that repeats within a second is ignored. After that, a second Ctrl-C ends the process at once.
 */
export function stopperOf(
  given: AbortSignal | undefined,
  processSignals: readonly string[],
  stop = new AbortController(),
): AbortController {
  const settled = given && onAbort(given, () => stop.abort());
  const removers = processSignals.map((name) =>
    onProcessSignal(name, () => {
      const stopIgnoring = onProcessSignal(name, () => undefined);
      setTimeout(stopIgnoring, SAME_SIGNAL_MS).unref();
      stop.abort();
    }),
  );
  onAbort(stop.signal, () => {
    settled?.();
    for (const remove of removers) remove();
  });
  if (isAborted(given)) stop.abort();
  return stop;
}

/** Adds a listener, and returns the function that removes it. */
export function onProcessSignal(name: string, listener: () => void): () => void {
  // Node.js takes more than ten listeners for a leak, but a program may have any number of workers.
  const allow = (more: number) => {
    const most = process.getMaxListeners();
    if (most > 0) process.setMaxListeners(most + more);
  };
  allow(1);
  process.on(name, listener);
  return () => {
    if (!process.listeners(name as NodeJS.Signals).includes(listener)) return;
    process.off(name, listener);
    allow(-1);
  };
}
