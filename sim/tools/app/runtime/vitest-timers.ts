// Lets `expect.poll`, `vi.waitFor` and `vi.waitUntil` wait in virtual time. They use timers that
// Vitest has saved under an undocumented symbol. Without that symbol, they are reported as real timers.

import type { EventLoop } from "../../../programs/event-loop.ts";

const SYMBOL_NAME = "vitest:SAFE_TIMERS";

/** Call it inside the run, once the global timers are virtual. */
export function provideVitestTimers(loop: EventLoop, warn: (text: string) => void): void {
  const symbols = Object.getOwnPropertySymbols(globalThis);
  for (const symbol of symbols.filter(({ description }) => description === SYMBOL_NAME)) {
    const saved: object = Reflect.get(globalThis, symbol);
    for (const name of ["setInterval", "clearTimeout", "clearInterval"] as const)
      loop.replace(saved, name, globalThis[name]);
    loop.replace(saved, "setTimeout", (task: () => void, ms = 0) =>
      setTimeout(() => {
        // A pause between two polls passes `resolve`, which is native.
        if (ms > 0 && !`${task}`.includes("[native code]")) warn(describeTimeout(ms));
        task();
      }, ms),
    );
  }
}

function describeTimeout(ms: number): string {
  return `Vitest stops waiting after ${ms / 1000} s of virtual time. To outlast faults, pass { timeout: 300_000 } or use \`until\``;
}
