// The chart, the changelog and the manual name the package's version, and compatibility markers name
// a build that is still supported.

import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

const textOf = (file: string): string => readFileSync(file, "utf8");
const { version } = JSON.parse(textOf("package.json")) as { version: string };

/** The distinct values of the pattern's first group in these files. */
function found(pattern: RegExp, ...files: string[]): string[] {
  const matches = files.flatMap((file) => [...textOf(file).matchAll(pattern)]);
  return [...new Set(matches.map(([, value = ""]) => value))];
}

function filesIn(folder: string, ending: RegExp): string[] {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" });
  return names.filter((name) => ending.test(name)).map((name) => `${folder}/${name}`);
}

test("all files name the package's version", () => {
  expect(JSON.parse(textOf("package-lock.json")).version).toBe(version);
  expect(found(/^(?:version|appVersion): (.+)$/gm, "deploy/helm/Chart.yaml")).toEqual([version]);
  expect(found(/^## (\d.*)$/gm, "CHANGELOG.md")[0]).toBe(version);
  const inCommands = /(?:cairnlog-|\/cairn:)(\d\S*?)(?:\.tgz|\s)/g;
  expect(found(inCommands, ...filesIn("docs", /\.md$/))).toEqual([version]);
});

test("each compatibility marker names a build in the manual's table", () => {
  const builds = found(/^\| (\d\S+) \| `[0-9a-f]{7,}` \|/gm, "docs/reference/versions.md");
  const marked = found(/\bCOMPAT (\S*\w)/g, ...filesIn("src", /\.(ts|md)$/));
  expect(marked).not.toEqual([]);
  expect(marked.filter((build) => !builds.includes(build))).toEqual([]);
});
