// scripts/install.mjs with the real npm, in a small project whose packages are local tarballs.

import { execFileSync, spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { beforeEach, expect, test } from "vitest";
import { Running, repository, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();
let project = "";
const inside = (...names: string[]) => path.join(project, ...names);
const INSTALLING = "installing the dependencies";

/** Makes this version of the package `tool` a dev dependency. Its install script would fail. */
function lock(version: string, node = ">=26"): void {
  const tool = { name: "tool", version, scripts: { install: "exit 1" } };
  writeFileSync(inside("package", "package.json"), JSON.stringify(tool));
  execFileSync("tar", ["czf", `${version}.tgz`, "package"], { cwd: project });
  const resolved = `file:${version}.tgz`;
  const own = { name: "project", devDependencies: { tool: resolved } };
  const scripts = {
    use: "node scripts/install.mjs && node -p \"require('tool/package.json').version\"",
  };
  const locked = { version, resolved, dev: true, hasInstallScript: true };
  const packages = { "": own, "node_modules/tool": locked };
  writeFileSync(inside("package.json"), JSON.stringify({ ...own, scripts, engines: { node } }));
  writeFileSync(inside("package-lock.json"), JSON.stringify({ lockfileVersion: 3, packages }));
}

const use = (env = {}) =>
  new Running("npm", ["run", "--silent", "use"], { cwd: project, env }).ended;
const installed = (version: string) => ({
  code: 0,
  stdout: `${version}\n`,
  stderr: expect.stringContaining(INSTALLING),
});

beforeEach(() => {
  project = mkdtempSync(path.join(folder, "a project-"));
  mkdirSync(inside("package"));
  for (const name of ["install.mjs", "lock.mjs", "steps.mjs"])
    cpSync(path.join(repository, "scripts", name), inside("scripts", name));
  lock("1.0.0");
});

test("the first command installs, and the next only if the lock file has changed", async () => {
  expect(await use()).toMatchObject(installed("1.0.0"));
  expect((await use()).stderr).not.toContain(INSTALLING);
  lock("2.0.0");
  expect(await use()).toMatchObject(installed("2.0.0"));
});

test("an older Node.js is refused before anything is installed", async () => {
  lock("1.0.0", ">=999");
  const stderr = expect.stringContaining("needs Node.js 999 or newer");
  expect(await use()).toMatchObject({ code: 1, stderr });
  expect(existsSync(inside("node_modules"))).toBe(false);
});

test("NODE_ENV=production does not leave out the dev dependencies", async () => {
  expect(await use({ NODE_ENV: "production" })).toMatchObject(installed("1.0.0"));
});

test("what pnpm has installed is refused, and stays", async () => {
  mkdirSync(inside("node_modules", ".pnpm"), { recursive: true });
  expect(await use()).toMatchObject({ code: 1, stderr: expect.stringContaining("needs npm") });
  expect(existsSync(inside("node_modules", ".pnpm"))).toBe(true);
});

test("one of three commands that start together installs", async () => {
  const runs = await Promise.all([use(), use(), use()]);
  expect(runs.map(({ stdout }) => stdout)).toEqual(["1.0.0\n", "1.0.0\n", "1.0.0\n"]);
  expect(runs.filter(({ stderr }) => stderr.includes(INSTALLING))).toHaveLength(1);
});

test.each([".package-lock.json", "tool"])(
  "an install that was killed, and has left its lock but not %s, is repeated",
  async (missing) => {
    await use();
    rmSync(inside("node_modules", missing), { recursive: true });
    writeFileSync(inside("dist", ".building"), String(spawnSync("true").pid));
    expect(await use()).toMatchObject(installed("1.0.0"));
  },
);

test("a failed install stops the command, and the next one tries again", async () => {
  const whole = readFileSync(inside("package-lock.json"));
  writeFileSync(inside("package-lock.json"), "<<<<<<<");
  const stderr = expect.stringContaining("the dependencies were not installed");
  expect(await use()).toMatchObject({ code: 1, stdout: "", stderr });
  writeFileSync(inside("package-lock.json"), whole);
  expect(await use()).toMatchObject(installed("1.0.0"));
});
