#!/usr/bin/env node
// Builds a released commit from this repository's history, and prints the path of its command:
// `released.mjs f8b141d1`. The build stays in .cairn/released, so only the first call takes time.
// Exit code 2: the clone lacks the commit.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";

const root = path.dirname(import.meta.dirname);
const [commit = ""] = process.argv.slice(2);
if (!/^[0-9a-f]{7,40}$/.test(commit)) {
  console.error("usage: released.mjs COMMIT");
  process.exit(64);
}

const folder = path.join(root, ".cairn", "released", commit);
const stamp = path.join(folder, "built");
if (!existsSync(stamp)) {
  // In a container, the clone often belongs to another user.
  const git = ["-c", `safe.directory=${root}`, "-C", root];
  if (spawnSync("git", [...git, "cat-file", "-e", `${commit}^{commit}`]).status !== 0) {
    console.error(`this clone lacks the commit ${commit}; run \`git fetch --unshallow\``);
    process.exit(2);
  }
  // Test files run in parallel, so each caller builds in its own folder, and the first one wins.
  const own = `${folder}.${process.pid}`;
  mkdirSync(own, { recursive: true });
  const run = (program, ...args) => execFileSync(program, args, { cwd: own, stdio: [0, 2, 2] });
  try {
    run("git", ...git, "archive", "--output", path.join(own, "source.tar"), commit);
    run("tar", "-xf", "source.tar");
    // The package builds itself when it is installed.
    run("npm", "ci", "--no-audit", "--no-fund", "--prefer-offline");
    writeFileSync(path.join(own, "built"), "");
    renameSync(own, folder);
  } catch (error) {
    if (!existsSync(stamp)) throw error;
  } finally {
    rmSync(own, { recursive: true, force: true });
  }
}
console.log(path.join(folder, "dist", "src", "main.js"));
