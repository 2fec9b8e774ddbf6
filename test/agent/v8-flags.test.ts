// V8 only prints a line for a flag that it does not know, so a new Node.js could switch one off unnoticed.

import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { repository } from "../suites/e2e/program.ts";

const FLAG = /^(.*)\n.*["`](--[a-z][\w-]*)[^"`\n]*["`]/gm;

/** Each flag in a source file that sets any, with the line before it. */
const FLAGS = readdirSync(path.join(repository, "src"), { recursive: true, encoding: "utf8" })
  .filter((file) => file.endsWith(".ts"))
  .map((file) => readFileSync(path.join(repository, "src", file), "utf8"))
  .filter((text) => text.includes("setFlagsFromString"))
  .flatMap((text) => [...text.matchAll(FLAG)])
  .map(([, before = "", flag = ""]) => ({ flag, before }));

const OPTIONS = execFileSync(process.execPath, ["--v8-options"], { encoding: "utf8" });

test("the search finds flags in calls and in lists", () => {
  expect(FLAGS.map(({ flag }) => flag)).toEqual(
    expect.arrayContaining([
      "--expose-gc",
      "--heap-growing-percent",
      "--invocation-count-for-maglev",
    ]),
  );
});

test.each(FLAGS)("$flag has a comment", ({ before }) => {
  expect(before).toMatch(/^\s*\/\/ /);
});

test.each(FLAGS)("this Node.js knows $flag", ({ flag }) => {
  expect(OPTIONS).toContain(`\n  ${flag.replace(/^--no-/, "--")} (`);
});

test.each([256e6, 8e9])("V8 accepts the flags and their values for %d bytes", (bytes) => {
  const program = `
    import { keepHeapSmall, tuneV8 } from "./src/agent/heap-size.ts";
    keepHeapSmall(${bytes}, 1000);
    tuneV8(${bytes});`;
  const words = ["--input-type=module", "--eval", program];
  const ended = spawnSync(process.execPath, words, { cwd: repository, encoding: "utf8" });
  expect(ended).toMatchObject({ status: 0, stdout: "", stderr: "" });
});
