// `--help` fits on one screen and leaves out rare flags and commands; `--help-all` shows all.

import { Option, Command as PlainCommand } from "commander";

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
 * Adds --help-all, which also shows hidden flags (`Option.hideHelp`) and the flags of the commands
 * below. `more` is printed after them. --help mentions it only if it hides a flag.
 */
export function addHelpAll(command: PlainCommand, more = ""): PlainCommand {
  const hasHidden = command.options.some(({ hidden }) => hidden);
  const wholeHelpOf = (each: PlainCommand): string[] => {
    for (const option of each.options) option.hideHelp(option.long === "--help-all");
    return [each.helpInformation(), ...each.commands.flatMap(wholeHelpOf)];
  };
  return command
    .addOption(new Option("--help-all", "list every flag").hideHelp(!hasHidden))
    .on("option:help-all", () => {
      const below = wholeHelpOf(command).slice(1);
      command.addHelpText("after", [more, ...below].join("\n").trimEnd()).help();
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
