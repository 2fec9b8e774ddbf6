// Every command's help fits a screen and has an example, and every setting of an agent is a flag.

import type { Command } from "commander";
import { describe, expect, test } from "vitest";
import * as settings from "../../src/agent/config/settings.ts";
import { SETTINGS } from "../../src/agent/config/settings.ts";
import { createProgram } from "../../src/cli/commands.ts";

function withOutput(): { program: Command; written: () => string; complaints: () => string } {
  const program = createProgram({ version: "1.2.3", mainFile: "main.js", settings });
  let out = "";
  let complained = "";
  const all = (command: Command): Command[] => [command, ...command.commands.flatMap(all)];
  for (const command of all(program)) {
    command.configureOutput({
      writeOut: (text) => {
        out += text;
      },
      writeErr: (text) => {
        complained += text;
      },
      getOutHelpWidth: () => 80,
    });
  }
  return { program, written: () => out, complaints: () => complained };
}

const paths = (() => {
  const names = (command: Command, above: string[]): string[][] =>
    command.commands.flatMap((each) => {
      const path = [...above, each.name()];
      return [path, ...names(each, path)];
    });
  return [[], ...names(createProgram({ version: "1", mainFile: "main.js", settings }), [])];
})();

async function helpOf(args: readonly string[]): Promise<string> {
  const { program, written } = withOutput();
  await expect(program.parseAsync([...args], { from: "user" })).rejects.toMatchObject({
    exitCode: 0,
  });
  return written();
}

describe("help", () => {
  // The simulator's help is the simulator's own (test/sim/commands/main.test.ts).
  test.each(
    paths.filter(([name]) => name !== "sim").map((path) => [path.join(" "), path] as const),
  )("of `cairn %s` fits a screen, and has an example", async (_name, path) => {
    const help = await helpOf([...path, "--help"]);
    const lines = help.trimEnd().split("\n");
    expect(lines.length, help).toBeLessThanOrEqual(24);
    for (const line of lines) expect(line.length, line).toBeLessThanOrEqual(80);
    expect(help).toMatch(/^Example.*:\n {2}\S/m);
  });

  test("lists each command under exactly one task", async () => {
    const rows = [...(await helpOf(["--help"])).matchAll(/^ {2}[A-Z].* {2}(.+)$/gm)];
    const listed = rows.flatMap(([, names = ""]) => names.split(", "));
    expect(listed.sort()).toEqual(
      paths
        .filter((path) => path.length === 1)
        .flat()
        .sort(),
    );
  });

  test("names every command, and explains each in one line with --help-all", async () => {
    const [short, whole] = [await helpOf(["--help"]), await helpOf(["--help-all"])];
    for (const [name, ...below] of paths) {
      if (name === undefined || below.length > 0) continue;
      expect(short).toMatch(new RegExp(`^ .*\\b${name}\\b`, "m"));
      expect(whole).toMatch(new RegExp(`^  ${name} .{20,}$`, "m"));
    }
    expect(short).toContain("Exit codes: 0 done, 1 failed, 64 wrong");
  });

  test.each(
    paths.filter(([name]) => name !== "sim").map((path) => [path.join(" "), path] as const),
  )(
    "of `cairn %s` has every flag with --help-all, and says so if it leaves one out",
    async (_name, path) => {
      const { program } = withOutput();
      const command = path.reduce(
        (above, name) => above.commands.find((each) => each.name() === name) ?? above,
        program,
      );
      const hidden = command.options.filter(({ hidden, long }) => hidden && long !== "--help-all");
      if (hidden.length > 0) expect(await helpOf([...path, "--help"])).toContain("--help-all");
      const whole = await helpOf([...path, "--help-all"]);
      expect(whole).toContain(`Usage: ${["cairn", ...path].join(" ")} `);
      for (const { flags } of hidden) expect(whole).toContain(`  ${flags} `);
    },
  );

  test("of agent has every setting with --help-all", async () => {
    const whole = await helpOf(["agent", "--help-all"]);
    for (const key of SETTINGS.keys()) expect(whole, key).toContain(`--${key} `);
  });
});

describe("a mistake on the command line", () => {
  test.each([
    [["nope"], "cairn: unknown command 'nope'"],
    [["agent", "--nope"], "cairn: unknown option '--nope'"],
    [["agent", "stray"], "cairn: too many arguments"],
    [["produce", "--addr"], "cairn: option '--addr <LIST>' argument missing"],
    [["certs", "node"], "cairn: missing required argument 'NAME'"],
  ])("%j gets one line that names it", async (args, line) => {
    const { program, complaints } = withOutput();
    await expect(program.parseAsync(args, { from: "user" })).rejects.toMatchObject({
      name: "CommanderError",
    });
    expect(complaints()).toContain(line);
  });
});
