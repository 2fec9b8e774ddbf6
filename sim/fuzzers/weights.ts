// Draws a fuzzer's next input from a table that names each input and its weight.

import type { Prng } from "../../src/core/base/prng.ts";

/** The weights are whole numbers. A name is drawn with a probability in proportion to its weight. */
export function drawWeighted<Name extends string>(
  prng: Prng,
  weights: Readonly<Record<Name, number>>,
): Name {
  const names = Object.keys(weights) as Name[];
  return prng.pick(names.flatMap((name) => Array<Name>(weights[name]).fill(name)));
}
