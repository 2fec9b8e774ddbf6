// Calls listeners once in each round of the event loop, without ever causing one. An immediate that is
// not referenced lets the loop sleep, and runs when something else has woken it.

import timers from "node:timers";

/** The real one. If a test's fake timers took a single immediate, no round would be seen again. */
const { setImmediate } = timers;

const listeners: (() => void)[] = [];

/** The listener stays until the process ends. PERF: it runs thousands of times a second. */
export function onEachRound(listener: () => void): void {
  if (listeners.push(listener) === 1) awaitRound();
}

function awaitRound(): void {
  setImmediate(round).unref();
}

function round(): void {
  awaitRound();
  for (const listener of listeners) listener();
}
