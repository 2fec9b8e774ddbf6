// Renders the parts of docs/reference/commands.md from the definitions that also parse the command
// line: a section for each command, with all its flags and the notes of its help.

import type { Option, Command as PlainCommand } from "commander";
import { makeCommand as makeShrinkCommand } from "../../sim/commands/shrink-main.ts";
import { makeCommand as makeSimCommand } from "../../sim/main.ts";
import { withCluster } from "../../src/cli/commands/shared.ts";
import { createProgram } from "../../src/cli/commands.ts";
import { Command } from "../../src/terminal/help.ts";
import { code, type Row, table, withLinks } from "./markdown.ts";

const CONNECTION_FLAGS = withCluster(new Command()).options;

/** Escapes what Markdown would take for emphasis or HTML. */
const prose = (text: string): string => withLinks(text.replace(/[*<]/g, "\\$&"));

function flagRow({ flags, description, defaultValue, mandatory }: Option): Row {
  const standard = ["string", "number"].includes(typeof defaultValue) ? ` [${defaultValue}]` : "";
  const meaning = `${prose(description)}${standard}${mandatory ? "; required" : ""}`;
  return [code(flags.replace(/[<>]/g, "")), meaning];
}

const flagTable = (options: readonly Option[]): string =>
  table(["flag", "meaning"], options.map(flagRow));

/** What the help prints below the flags. */
function notesOf(command: PlainCommand): string {
  let help = "";
  command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
  const notes = help.slice(command.helpInformation().length).trim();
  return notes.replace(/^Example:\n((?: {2}.*\n?)+)$/, (_, lines: string) =>
    lines.replace(/^ {2}/gm, ""),
  );
}

function section(name: string, command: PlainCommand): string[] {
  const isShared = (option: Option): boolean =>
    CONNECTION_FLAGS.some(({ flags }) => flags === option.flags);
  const isConnecting = command.options.filter(isShared).length === CONNECTION_FLAGS.length;
  const own = command.options.filter(
    (option) => option.long !== "--help-all" && !(isConnecting && isShared(option)),
  );
  const operands = command.registeredArguments.map((each) => {
    const word = `${each.name()}${each.variadic ? "..." : ""}`;
    return each.required ? word : `[${word}]`;
  });
  const sentences = [
    operands.length > 0 && `${code([name, ...operands].join(" "))}:`,
    prose(command.description())
      .replace(/^./, (first) => first.toUpperCase())
      .replace(/\.?$/, "."),
    isConnecting && "Takes the [connection flags](#connection-flags).",
    name === "cairn agent" && "Each [setting](settings.md) is a flag, too.",
  ];
  // A group's example repeats that of one of its commands.
  const notes = command.commands.length > 0 && own.length === 0 ? "" : notesOf(command);
  return [
    `${"#".repeat(name.split(" ").length)} ${name}`,
    sentences.filter(Boolean).join(" "),
    ...(own.length > 0 ? [flagTable(own)] : []),
    ...(notes === "" ? [] : [`\`\`\`text\n${notes}\n\`\`\``]),
    ...command.commands.flatMap((below) => section(`${name} ${below.name()}`, below)),
  ];
}

function sectionsOf(command: PlainCommand): string[] {
  if (command.name() !== "sim") return section(`cairn ${command.name()}`, command);
  // The simulator parses its own flags.
  return [
    ...section("cairn sim", makeSimCommand()),
    ...section("cairn sim shrink", makeShrinkCommand()),
  ].map((block) => block.replaceAll("npm run sim --", "cairn sim"));
}

function overviewRow(command: PlainCommand): Row {
  const name = command.name();
  const below = command.commands.map((each) => code(each.name())).join(", ");
  const summary = command.summary() || command.description();
  return [`[${code(name)}](#cairn-${name})`, below === "" ? summary : `${summary} (${below})`];
}

/** The placeholders of commands.template.md. */
export function commandParts(): Record<string, string> {
  const { commands } = createProgram({ version: "0", mainFile: "", settings: null });
  return {
    commands: table(["command", "purpose"], commands.map(overviewRow)),
    connectionFlags: flagTable(CONNECTION_FLAGS),
    commandSections: commands.flatMap(sectionsOf).join("\n\n"),
  };
}
