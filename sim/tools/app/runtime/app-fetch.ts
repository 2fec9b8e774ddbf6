// The global `fetch` of a user's program. A mock stays in place. The one of Node.js would never
// answer, so it is replaced by an error that says what to use.

import type { EventLoop } from "../../../programs/event-loop.ts";

/** A mock may be older than this module, so the real function is recognised by its source. */
const REAL_SOURCE = /internal\/deps\/undici|lazyUndici/;

/** Call it inside the run, with the `fetch` from before the run. */
export function provideFetch(loop: EventLoop, before: typeof fetch): void {
  loop.replace(globalThis, "fetch", REAL_SOURCE.test(`${before}`) ? refuse : before);
}

function refuse(): never {
  throw new Error(
    "fetch is out of reach inside a simulation. Replace globalThis.fetch with a mock, before or inside the run.",
  );
}
