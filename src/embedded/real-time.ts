// Finds out whether a real node can work in this process. In a simulation, or under the fake timers
// of a test, its timers never fire, and its callers would wait for ever without a word.

/** The simulator sets this global during a run. It is a name, so that every copy of Cairn finds it. */
export const IS_SIMULATED = "__cairnlogIsSimulated";

/** What @sinonjs/fake-timers adds to a function that it replaces, also in Vitest and Jest. */
interface FakeClock {
  readonly attachedInterval?: unknown;
  readonly tickMode?: { readonly mode: string };
}

/** Throws if a node cannot start. Fake timers that advance by themselves are fine, and so is a fake `Date`. */
export function checkRealTime(caller: string): void {
  if (IS_SIMULATED in globalThis) {
    const remedy = 'Take a simulated node from the tool `embed`, as in await embed("n0")';
    throw new Error(`${caller}: real files and sockets never answer in a simulation. ${remedy}`);
  }
  if (standsStill(setTimeout) || standsStill(setImmediate)) throw fakeTimersError(caller);
}

/** Call it when a node starts. The returned function tells whether fake timers have broken it since. */
export function watchRealTime(): () => boolean {
  const { hrtime } = process;
  return () =>
    standsStill(setImmediate) || (process.hrtime !== hrtime && "clock" in process.hrtime);
}

export function fakeTimersError(caller: string): Error {
  const remedy = "Turn them off while a node runs, or use the virtual time of simulateApp";
  return new Error(`${caller}: fake timers are on, and nodes need real ones. ${remedy}`);
}

function standsStill(setTimer: { readonly name: string; readonly clock?: FakeClock }): boolean {
  const { name, clock } = setTimer;
  // The mocks of node:test are private methods.
  if (clock === undefined) return name.startsWith("bound #");
  return clock.attachedInterval === undefined && (clock.tickMode?.mode ?? "manual") === "manual";
}
