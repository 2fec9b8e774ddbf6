// For tests that need luck to reach their situation. Any change of timing shifts all later events of a
// run, so no test may own a seed: it tries seeds until one reaches the situation.

/** A situation that one seed in four reaches is then missed once in 100,000 times. */
const SEEDS_MAX = 40;

class Missed extends Error {}

/** Inside `trySeeds`: if these assertions fail, the next seed is tried. */
export function situation(assertions: () => void): void {
  try {
    assertions();
  } catch (cause) {
    throw new Missed("the situation was not reached", { cause });
  }
}

/**
 * Calls `attempt` with `first`, then with `first-2` and so on, until it reaches its `situation`. Any
 * other failure ends the test. So assertions before the situation must hold for every seed, and those
 * after it for the first seed that reaches it.
 */
export async function trySeeds<Result>(
  first: string,
  attempt: (seed: string) => Result | Promise<Result>,
): Promise<Result> {
  const later = Array.from({ length: SEEDS_MAX - 1 }, (_, nth) => `${first}-${nth + 2}`);
  let missed: unknown;
  for (const seed of [first, ...later]) {
    try {
      return await attempt(seed);
    } catch (error) {
      if (!(error instanceof Missed)) throw new Error(`seed "${seed}": ${error}`, { cause: error });
      missed = error.cause;
    }
  }
  throw new Error(`none of ${SEEDS_MAX} seeds reaches the situation`, { cause: missed });
}
