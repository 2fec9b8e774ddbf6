// `--help` fits on one screen and leaves out rare flags and commands; `--help-all` shows all.

import { Command as PlainCommand } from "commander";

/** A command with notes and examples below the flags in its help. */
export class Command extends PlainCommand {
  override createCommand(name?: string): Command {
    return new Command(name);
  }

  notes(text: string): this {
    return this.addHelpText("after", `\n${text}`);
  }
}

/**
 * Adds --help-all to a command with hidden flags (`Option.hideHelp`). `more` is printed after them.
 */
export function addHelpAll(command: PlainCommand, more = ""): PlainCommand {
  return command.option("--help-all", "list every flag").on("option:help-all", () => {
    for (const option of command.options) option.hideHelp(false);
    command.addHelpText("after", more).help();
  });
}

/** Adds --help-all to the program. --help explains the `everyday` commands and lists the others. */
export function addHelpAllCommands(root: PlainCommand, everyday: readonly string[]): PlainCommand {
  // One line per command. The help of a group lists its arguments.
  const subcommandTerm = (command: PlainCommand) => command.name();
  const isEveryday = (command: PlainCommand) => everyday.includes(command.name());
  const others = root.commands.filter((command) => !isEveryday(command)).map(subcommandTerm);
  const isWhole = () => root.getOptionValue("helpAll") === true;
  return root
    .configureHelp({
      subcommandTerm,
      visibleCommands: ({ commands }) => commands.filter((each) => isWhole() || isEveryday(each)),
      visibleOptions: () => [],
    })
    .addHelpText("after", () =>
      isWhole() ? "" : `\nOthers, explained by --help-all:\n${wrapWords(others, "  ")}`,
    )
    .option("--help-all", "explain every command")
    .on("option:help-all", () => root.help());
}

/** Joins words into lines of at most 80 columns. */
function wrapWords(words: readonly string[], indent: string): string {
  const lines: string[] = [];
  for (const word of words) {
    const longer = `${lines.at(-1) ?? ""} ${word}`;
    if (lines.length > 0 && indent.length + longer.length <= 80) lines[lines.length - 1] = longer;
    else lines.push(word);
  }
  return lines.map((line) => `${indent}${line}`).join("\n");
}
