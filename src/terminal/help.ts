// `--help` fits on one screen and leaves out rare flags; `--help-all` shows all.

import { Option, Command as PlainCommand } from "commander";
import { alignColumns } from "./table.ts";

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

/** The names of commands, by the task that they serve. */
export type Tasks = Readonly<Record<string, readonly string[]>>;

/** Groups the program's help by task. --help names the commands, and --help-all explains each. */
export function addHelpByTask(root: PlainCommand, tasks: Tasks): PlainCommand {
  const formatHelp = (): string => {
    const lines =
      root.getOptionValue("helpAll") === true ? explainCommands(root, tasks) : listCommands(tasks);
    return `Usage: ${root.name()} ${root.usage()}\n\n${root.description()}\n${lines.join("\n")}\n`;
  };
  return root
    .configureHelp({ formatHelp })
    .option("--help-all", "explain every command")
    .on("option:help-all", () => root.help());
}

function listCommands(tasks: Tasks): string[] {
  const rows = Object.entries(tasks).map(([task, names]) => [`  ${task}`, names.join(", ")]);
  return ["", "Commands (--help-all explains each):", ...alignColumns(rows)];
}

function explainCommands({ commands }: PlainCommand, tasks: Tasks): string[] {
  const summaries = new Map(
    commands.map((each) => [each.name(), each.summary() || each.description()]),
  );
  const width = Math.max(...commands.map((each) => each.name().length));
  const explain = (name: string): string => `  ${name.padEnd(width)}  ${summaries.get(name)}`;
  return Object.entries(tasks).flatMap(([task, names]) => ["", `${task}:`, ...names.map(explain)]);
}
