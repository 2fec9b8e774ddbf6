// Finds out how long the running test may take, so that a search can end in time. Vitest keeps the
// test in an undocumented global. With other runners, the test passes `forMs` and `signal` itself.

export interface RunningTest {
  /** The real time until it times out. */
  readonly leftMs: number;
  /** Aborts when it has timed out. */
  readonly signal?: AbortSignal | undefined;
}

interface VitestTask {
  readonly timeout?: number;
  readonly concurrent?: boolean;
  readonly context?: { readonly signal?: AbortSignal };
  readonly result?: {
    readonly startTime?: number;
    readonly retryCount?: number;
    readonly repeatCount?: number;
  };
}

/** Jest does not tell the timeout of a single test, so its default is assumed. */
const JEST_TIMEOUT_MS = 5000;

export function runningTest(): RunningTest {
  const task: VitestTask | undefined = Reflect.get(globalThis, "__vitest_worker__")?.current;
  if (!task?.timeout)
    return { leftMs: "JEST_WORKER_ID" in process.env ? JEST_TIMEOUT_MS : Infinity };
  const { timeout, concurrent, context, result } = task;
  // The start and the signal may then be those of another test, or of an earlier attempt.
  if (concurrent || result?.retryCount || result?.repeatCount) return { leftMs: timeout };
  // Tests often replace `Date`.
  const now = performance.timeOrigin + performance.now();
  return { leftMs: timeout - (now - (result?.startTime ?? now)), signal: context?.signal };
}
