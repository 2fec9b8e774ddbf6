// Copies what a user's program prints into the story of the run. A program runs many times, so the
// real console gets the output of one run at most.

import { format } from "node:util";
import type { EventLoop } from "../../../programs/event-loop.ts";

const METHODS = ["log", "info", "debug", "warn", "error"] as const;

/** Call it inside the run. A spy of the test is always called, and keeps its properties. */
export function provideConsole(
  loop: EventLoop,
  isEchoed: boolean,
  tell: (text: string) => void,
): void {
  for (const name of METHODS) {
    const apply = (print: (...args: unknown[]) => void, _: unknown, args: unknown[]): void => {
      tell(format(...args));
      if (isEchoed || "mock" in print || "isSinonProxy" in print) print.apply(console, args);
    };
    loop.replace(console, name, new Proxy(console[name], { apply }));
  }
}
