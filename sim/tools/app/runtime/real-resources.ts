// Notices when a simulated program uses a real timer, file, socket or thread. Those never answer
// during a run, so the error of a run that hangs names them.
//
// One case is so common that it is repaired instead. A CommonJS module that has taken `setTimeout` out
// of node:timers/promises before the run holds the real function, which nobody can replace. Its timer
// is therefore given a virtual twin that calls the same callback.

import { createHook } from "node:async_hooks";
import type { EventLoop } from "../../../programs/event-loop.ts";

/** The resources of async_hooks that wait for the system or for another thread. */
const REAL_IO = /^(FS|FILEHANDLE|TCP|UDP|GETADDRINFO|ZLIB|PROCESS|WORKER|PBKDF2|SCRYPT)/;
/** Enough to reach from the hook to the function that has set the timer. */
const STACK_FRAMES = 12;

/** Undocumented fields of Node.js. A timer that lacks them is only reported. */
interface RealTimer extends Pick<NodeJS.Timeout, "hasRef"> {
  readonly _onTimeout?: ((...args: unknown[]) => void) | null;
  readonly _onImmediate?: ((...args: unknown[]) => void) | null;
  readonly _timerArgs?: unknown[];
  readonly _argv?: unknown[];
  readonly _idleTimeout?: number;
  readonly _repeat?: number | null;
}

const real = { clearTimeout, clearImmediate };

/** Call it inside the run. The returned function gives a sentence for each kind that was used. */
export function watchRealResources(loop: EventLoop): () => string[] {
  const io = new Set<string>();
  let hasTimer = false;
  const init = (_id: number, type: string, _trigger: number, resource: object): void => {
    if (type === "PROMISE") return;
    if (REAL_IO.test(type)) io.add(type);
    const isTimer = (type === "Timeout" || type === "Immediate") && "hasRef" in resource;
    if (isTimer && !maybeAdopt(resource as RealTimer, loop)) hasTimer = true;
  };
  const hook = createHook({ init }).enable();
  loop.atEnd(() => hook.disable());
  return () =>
    [
      io.size > 0 &&
        `Real files, sockets and threads never answer, and it has used ${[...io].join(", ")}.`,
      hasTimer &&
        "A real timer was set, which never fires in a run. If your code keeps a copy of " +
          "setTimeout from before the run, call the global function instead. " +
          "To wait for a state, use the tool `until`.",
    ].filter((sentence) => sentence !== false);
}

/** Other real timers stay real: test runners keep the global functions for their own timeouts. */
function maybeAdopt(timer: RealTimer, loop: EventLoop): boolean {
  const isImmediate = "_onImmediate" in timer;
  // Node.js removes the callback when a signal aborts the wait.
  const callback = () => (isImmediate ? timer._onImmediate : timer._onTimeout);
  if (!callback() || !currentStack().includes("node:timers/promises")) return false;
  const ring = (): void => {
    if (!callback()) clearInterval(twin);
    callback()?.(...(timer._timerArgs ?? timer._argv ?? []));
  };
  const twin = (timer._repeat ? setInterval : setTimeout)(ring, timer._idleTimeout);
  loop.atEnd(() => (isImmediate ? real.clearImmediate : real.clearTimeout)(timer as never));
  return true;
}

function currentStack(): string {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = STACK_FRAMES;
  const { stack = "" } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return stack;
}
