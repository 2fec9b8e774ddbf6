// The manual's line for a mark, in each language: it waits for the tool, and does nothing without it.

import { readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { MarkServer } from "../../../../src/testing/programs/marks.ts";
import { Running, repository, useFolder, useProgram } from "../../e2e/program.ts";
import { requireDriver } from "../kafka/cluster.ts";

useProgram();
const cwd = useFolder();
const page = readFileSync(path.join(repository, "docs/test/crash-testing.md"), "utf8");

test.for([
  ["python", "python3", "mark.py", 'import os, urllib.request\nLINE\nprint("done")'],
  ["js", "node", "mark.mjs", 'LINE\nconsole.log("done")'],
  [
    "go",
    "CGO_ENABLED=0 go run",
    "mark.go",
    'package main\nimport ("net/http"; "os")\nfunc main() {\nLINE\nprintln("done") }',
  ],
  [
    "java",
    "java",
    "Mark.java",
    'import java.net.URI; class Mark { public static void main(String[] a) throws Exception { LINE System.out.println("done"); } }',
  ],
] as const)(
  "%s",
  { timeout: 600_000 },
  async ([language, runner, file, source], { skip, onTestFinished }) => {
    if (language !== "js") requireDriver(`shop-${language}`, skip);
    const [, line = ""] = new RegExp(`\`\`\`${language}\n(.*)`).exec(page) ?? [];
    writeFileSync(
      path.join(cwd, file),
      source.replace("LINE", () => line),
    );
    const run = (env = {}) => new Running("sh", ["-c", `${runner} ${file}`], { cwd, env });
    expect(await run().ended).toMatchObject({ code: 0 });

    const seen: object[] = [];
    const server = new MarkServer(async (name) => {
      await sleep(200);
      seen.push({ name, hasGoneOn: marked.output.includes("done") });
    });
    onTestFinished(() => server.close());
    const marked = run(await server.listen());
    expect(await marked.ended).toMatchObject({ code: 0 });
    expect(seen).toEqual([{ name: "charged", hasGoneOn: false }]);
  },
);
