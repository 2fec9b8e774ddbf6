// The commands of the README work. The demo and the development cluster have their own tests.

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";

import { applies } from "../mutants/catalogue.ts";
import { useFolder } from "./program.ts";

const root = fileURLToPath(new URL("../../../", import.meta.url));
const readme = readFileSync(path.join(root, "README.md"), "utf8");
const shellBlocks = [...readme.matchAll(/```sh\n([\s\S]*?)```/g)].map((match) => match[1] ?? "");
const commands = shellBlocks
  .flatMap((block) => block.trim().split("\n"))
  .map((line) => line.replace(/\s+#.*$/, ""));

const folder = useFolder();
const sim = (flags: readonly string[]) =>
  spawnSync(process.execPath, [path.join(root, "dist/sim/start.js"), ...flags], {
    encoding: "utf8",
    cwd: folder,
  });

describe("the README", () => {
  test("names only scripts that exist", () => {
    const { scripts } = JSON.parse(readFileSync(path.join(root, "package.json"), "utf8")) as {
      scripts: Record<string, string>;
    };
    const named = [...readme.matchAll(/npm run ([a-z:]+)/g)].map((match) => match[1] ?? "");
    expect(named.length).toBeGreaterThan(1);
    for (const name of named) expect(scripts).toHaveProperty(name);
  });

  const runnable = commands.filter(
    (line) => !line.includes("--mutant") || applies("ack-before-fsync"),
  );
  test.each(runnable.filter((line) => line.startsWith("npm run sim -- ")))("%s works", (line) => {
    const flags = line.trim().replace("npm run sim -- ", "").split(" ");
    const { stdout, status } = sim(flags);
    const last = stdout.trimEnd().split("\n").at(-1);
    if (flags.includes("--mutant")) {
      // A bug was put in and found: the command ends as any failing run does.
      expect(last).toMatch(/^KILLED ack-before-fsync by seed \d+/);
      expect(status).toBe(1);
      return;
    }
    expect(last).toMatch(/^PASS /);
    expect(status).toBe(0);
  });
});
