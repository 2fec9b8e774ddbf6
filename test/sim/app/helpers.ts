// What the tests of simulated programs share.

import { expect, onTestFinished, vi } from "vitest";
import type { AppFailure } from "../../../sim/sim.ts";

export const CALM = { seed: "1", faults: [] };
export const ONCE = { runsTwice: false };

export const failureOf = (run: Promise<unknown>): Promise<AppFailure> =>
  run.then(
    () => expect.unreachable("the run has passed"),
    (error) => error,
  );

/** The returned function gives the warnings of this test so far, one in each line. */
export function watchWarnings(): () => string {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([text]) => text).join("\n");
}
