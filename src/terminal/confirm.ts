// Asks the user before a command makes a change that cannot be undone.

import { createInterface } from "node:readline/promises";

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
  const asking = createInterface({ input: process.stdin, output: process.stderr });
  const answer = await asking.question(`${renderLine(question)} [y/N] `);
  asking.close();
  if (!/^y(es)?$/i.test(answer.trim())) throw new CommandError("nothing was changed");
}

/**
 * Prints the harm that a command will do, if there is any, and asks at a terminal. Elsewhere it goes
 * on, because scripts use these commands without --yes.
 */
export async function warnAndAsk(effects: readonly string[], flags: ConfirmFlags): Promise<void> {
  for (const effect of effects) printNote(`warning: ${effect}`);
  if (effects.length > 0 && process.stdin.isTTY === true) await confirm("Go on?", "", flags);
}
