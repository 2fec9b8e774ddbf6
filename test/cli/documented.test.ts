// Every command that the manual or an alert names exists, with its flags. This also covers the
// commands that no test runs. And every flag is in the reference.

import { readdirSync, readFileSync } from "node:fs";
import type { Command } from "commander";
import { expect, test } from "vitest";
import { makeCommand as makeShrinkCommand } from "../../sim/commands/shrink-main.ts";
import { makeCommand as makeSimCommand } from "../../sim/main.ts";
import { SETTINGS } from "../../src/agent/config/settings.ts";
import { createProgram } from "../../src/cli/commands.ts";
import { lookUp } from "../../src/cli/docs.ts";

const program = createProgram({ version: "0", mainFile: "", settings: { SETTINGS } });
const pages = readdirSync("docs", { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".md"))
  .map((name) => `docs/${name}`);

function mistakesIn(text: string): string[] {
  const lines =
    text.replaceAll("\\\n", "").match(/(?<=(?:^ *|`|\| |set -C; )cairn )[a-z][^`|#\n]*/gm) ?? [];
  return lines.filter((line) => !isKnown(line.trim().split(/ +/)));
}

function isKnown(words: readonly string[]): boolean {
  // The simulator parses its own flags.
  if (words[0] === "sim") return true;
  let command = program;
  const flags: (string | undefined)[] = ["--help", "--help-all"];
  for (const word of words) {
    const below = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
    if (below === undefined) {
      if (/^[a-z]/.test(word) && command.registeredArguments.length === 0) return false;
      break;
    }
    command = below;
    flags.push(...command.options.map(({ long }) => long));
  }
  return words.every((word) => !word.startsWith("--") || flags.includes(word.split("=")[0]));
}

test.each(["README.md", "CHANGELOG.md", "deploy/helm/monitoring/alerts.yaml", ...pages])(
  "the commands in %s exist",
  (page) => {
    expect(mistakesIn(readFileSync(page, "utf8"))).toEqual([]);
  },
);

test("an unknown command, subcommand or flag is found", () => {
  const text = "`cairn statuses`, `cairn admin grow`, `cairn status --json`\ncairn status --jason";
  expect(mistakesIn(text)).toEqual(["statuses", "admin grow", "status --jason"]);
});

/** The flags of a command, and of those below it, that have no row in its section. */
function flagsWithoutRow(name: string, command: Command): string[] {
  const sectionOf = (anchor: string): string => {
    const { text, warning } = lookUp(`commands#${anchor}`, "docs");
    return warning ?? text.split(/\n#+ /)[0] ?? "";
  };
  const own = sectionOf(name.replaceAll(" ", "-"));
  const rows = own + (own.includes("(#connection-flags)") ? sectionOf("connection-flags") : "");
  const settings = own.includes("(settings.md)") ? lookUp("settings", "docs").text : "";
  const hasRow = (flag: string): boolean =>
    new RegExp(`^\\| \`(-\\w, )?${flag}[ \`]`, "m").test(rows) ||
    new RegExp(`\`${flag.slice(2)}[ \`]`).test(settings);
  const flags = command.options
    .map(({ long = "" }) => long)
    .filter((flag) => flag !== "--help-all");
  return [
    ...flags.filter((flag) => !hasRow(flag)).map((flag) => `${name} ${flag}`),
    ...command.commands.flatMap((below) => flagsWithoutRow(`${name} ${below.name()}`, below)),
  ];
}

test("the reference has every flag; `npm run docs` adds a new one", () => {
  expect([
    ...program.commands.flatMap((command) => flagsWithoutRow(`cairn ${command.name()}`, command)),
    ...flagsWithoutRow("cairn sim", makeSimCommand()),
    ...flagsWithoutRow("cairn sim shrink", makeShrinkCommand()),
  ]).toEqual([]);
});

test("a flag without a row is found", () => {
  const command = makeShrinkCommand().option("--see");
  expect(flagsWithoutRow("cairn sim shrink", command)).toEqual(["cairn sim shrink --see"]);
});
