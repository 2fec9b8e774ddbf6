// Every command that the manual or an alert names exists, with its flags. This also covers the
// commands that no test runs.

import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { SETTINGS } from "../../src/agent/config/settings.ts";
import { createProgram } from "../../src/cli/commands.ts";

const program = createProgram({ version: "0", mainFile: "", settings: { SETTINGS } });
const pages = readdirSync("docs", { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".md"))
  .map((name) => `docs/${name}`);

function mistakesIn(text: string): string[] {
  const lines = text.replaceAll("\\\n", "").match(/(?<=(?:^ *|`|\| )cairn )[a-z][^`|#\n]*/gm) ?? [];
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
