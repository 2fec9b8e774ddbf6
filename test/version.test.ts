// The chart, the changelog and the manual name the package's version, and marks for old code and data
// name the right builds.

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

test("code for old programs serves only the last release, and readers of old data name their build", () => {
  const builds = found(/^\| (\d\S+) \| `[0-9a-f]{7,}` \|/gm, "docs/reference/versions.md");
  const files = ["src", "sim", "bench"].flatMap((folder) => filesIn(folder, /\.(tsx?|md)$/));
  const others = found(/\bCOMPAT (\S*\w)/g, ...files).filter((build) => build !== builds.at(-1));
  expect(others).toEqual([]);
  const readers = found(/\bOLD DATA (\S*\w)/g, ...files);
  expect(readers).not.toEqual([]);
  expect(readers.filter((build) => !builds.includes(build))).toEqual([]);
});
