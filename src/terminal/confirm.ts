// Asks the user before a command makes a change that cannot be undone.

import { createInterface } from "node:readline";

import { CommandError, EXIT } from "./exit.ts";
import { printNote, renderLine } from "./terminal.ts";

export interface ConfirmFlags {
  readonly yes?: boolean;
}

/**
 * Returns if --yes was given or the user answered yes, and throws a CommandError otherwise.
 * `unasked` begins the error if there is no terminal to ask on.
 */
export async function confirm(
  question: string,
  unasked: string,
  { yes }: ConfirmFlags,
): Promise<void> {
  if (yes === true) return;
  if (process.stdin.isTTY !== true)
    throw new CommandError(`${unasked}: confirm with --yes`, EXIT.usage);
  const answer = await ask(`${renderLine(question)} [y/N] `);
  if (!/^y(es)?$/i.test(answer.trim())) throw new CommandError("nothing was changed");
}

/** Prints the harm that a command will do, if there is any, and then needs the user's consent. */
export async function warnAndAsk(effects: readonly string[], flags: ConfirmFlags): Promise<void> {
  for (const effect of effects) printNote(`warning: ${effect}`);
  if (effects.length > 0) await confirm("Go on?", "nothing was changed", flags);
}

/** Resolves with the typed line, which is empty after Ctrl-C or Ctrl-D. */
function ask(prompt: string): Promise<string> {
  const asking = createInterface({ input: process.stdin, output: process.stderr });
  return new Promise<string>((resolve) => {
    asking.once("close", () => resolve("")).question(prompt, resolve);
  }).finally(() => asking.close());
}
