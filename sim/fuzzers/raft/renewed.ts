// Short runs, one after the other, for a part that should often start from a new situation.

import type { Prng } from "../../../src/core/base/prng.ts";

interface Stepping {
  step(): void;
}

/** `count` independent runs, each of which begins anew after `steps`. */
export function renewed(
  count: number,
  steps: number,
  Run: new (prng: Prng) => Stepping,
  prng: Prng,
): (Stepping & { end(): void })[] {
  return Array.from({ length: count }, (_, nth) => {
    const own = prng.fork(`renewed ${nth}`);
    let [run, taken] = [new Run(own), 0];
    const step = (): void => {
      if (++taken % steps === 0) run = new Run(own);
      run.step();
    };
    return { step, end: () => undefined };
  });
}
