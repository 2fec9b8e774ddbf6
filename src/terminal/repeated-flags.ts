// Commander keeps only the last value of a repeated flag, although a second value looks like an
// addition. This finds the flags that would lose a value.

import type { Command } from "commander";

/**
 * Call it once all commands have been added. After parsing, the returned function names the flags that
 * got different values and do not collect them.
 */
export function watchRepeatedFlags(root: Command): () => string[] {
  const repeated = new Set<string>();
  const watch = (command: Command): void => {
    for (const option of command.options) {
      const values = new Set<unknown>();
      command.on(`option:${option.name()}`, (value: unknown) => {
        const collects = Array.isArray(command.getOptionValue(option.attributeName()));
        if (!collects && values.add(value).size > 1) repeated.add(`--${option.name()}`);
      });
    }
    command.commands.forEach(watch);
  };
  watch(root);
  return () => [...repeated];
}
