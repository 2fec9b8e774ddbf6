// Tells the operator what a command does to the retries and dead letters of workers.

import type { CairnClient } from "../client/client.ts";
import { type GroupHelpers, helpersOf } from "../client/groups/group-helpers.ts";
import { printNote } from "../terminal/terminal.ts";

/** Prints what `predict` returns, and from then on the client's own warnings of this kind, each once. */
export async function printEffects(
  client: CairnClient,
  predict: (helpers: GroupHelpers) => Promise<readonly string[]> = async () => [],
): Promise<void> {
  const [helpers, printed] = [helpersOf(client), new Set<string>()];
  helpers.warn = (effect) => {
    if (!printed.has(effect)) printNote(`warning: ${effect}`);
    printed.add(effect);
  };
  for (const effect of await predict(helpers)) helpers.warn(effect);
}
