// The steps of docs/test/simulate-your-own.md: the first program fails as the page shows, and the
// corrected one passes.

import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { withSeed } from "../../effort.ts";
import { repository, useFolder } from "../e2e/program.ts";

const page = readFileSync(path.join(repository, "docs/test/simulate-your-own.md"), "utf8");
const [program = "", corrected = "", , property = ""] = [
  ...page.matchAll(/```js\n([\s\S]*?)```/g),
].map((match) => match[1]);
// Inside the repository, where "cairnlog/sim" is this very package.
const folder = useFolder(true);

function run(name: string, text: string, ...args: string[]): string {
  writeFileSync(path.join(folder, name), withSeed(text));
  const { stdout, stderr } = spawnSync(process.execPath, [name, ...args], {
    cwd: folder,
    encoding: "utf8",
  });
  return stdout + stderr;
}

test("the first program has the bug that the page explains", () => {
  const printed = run("register.mjs", program).split("\n");
  const shown = /```\n(The smallest plan[\s\S]*?)```/.exec(page)?.[1]?.trim().split("\n") ?? [];
  expect(shown.length).toBeGreaterThan(20);
  for (const line of shown) if (line.trim() !== "...") expect(printed).toContain(line);
});

test("the corrected program has none", () => {
  const [before = "", after = ""] = program.split(/class Register[\s\S]*?\n}\n/);
  const text = `${before}${corrected}${after}`;
  expect(run("register.mjs", text, "--seeds", "100")).toBe("PASS 100 seeds: from 1 to 100\n");
});

test("the property test is a program", () => {
  const protocol = program.slice(0, program.indexOf("process.exitCode"));
  expect(run("property.mjs", `${protocol}\n${property}`)).toContain("Property failed after");
});
