// Runs a property that a test expects to fail.

import * as fc from "fast-check";

/** Returns the counterexample and the other details of the run, where `fc.assert` would throw. */
export function runDetails<Values>(
  property: fc.Property<Values>,
  parameters: fc.Parameters<Values> = {},
): Promise<fc.RunDetails<Values>> {
  return new Promise((resolve, reject) => {
    const plugins = [() => ({ onAllRunsComplete: resolve })];
    fc.assert(property, { ...parameters, noDefaultPlugins: true, plugins }).catch(reject);
  });
}
