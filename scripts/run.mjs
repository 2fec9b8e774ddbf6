#!/usr/bin/env node
// Runs a source file after installing the dependencies: `run.mjs sim/fuzz.ts --minutes 5`. With
// `--build` before the file, it also brings dist/ up to date, for programs that start the command.
//
// The entry is imported into this very process, and package.json says `exec node`, so nothing is
// between npm and the program: signals sent to npm reach it, and the exit status is its own.
import { enableCompileCache } from "node:module";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "./build.mjs";
import { install } from "./install.mjs";

const echoMs = 200;

/**
 * 1. Ctrl-C in a terminal interrupts npm and, being in the same group, this process.
 * 2. npm passes its own interrupt on to this process, within the millisecond.
 * 3. A program that takes a second Ctrl-C for "now, at once" would take one for two.
 */
function ignoreEchoedInterrupts() {
  const emit = process.emit;
  let last = Number.NEGATIVE_INFINITY;
  process.emit = function emitOnce(name, ...rest) {
    if (name === "SIGINT") {
      const now = performance.now();
      if (now - last < echoMs) {
        return true;
      }
      last = now;
    }
    return emit.call(this, name, ...rest);
  };
}

const root = path.dirname(import.meta.dirname);
const needsBuild = process.argv[2] === "--build";
const [entry, ...args] = process.argv.slice(needsBuild ? 3 : 2);
if (entry === undefined) {
  console.error("usage: run.mjs [--build] FILE [arguments]");
  process.exitCode = 2;
} else if (await (needsBuild ? build() : install())) {
  const file = path.resolve(root, entry);
  // The cache keeps the sources without their types. Child processes inherit the variable.
  process.env.NODE_COMPILE_CACHE ??= path.join(root, "node_modules/.cache/node");
  enableCompileCache();
  ignoreEchoedInterrupts();
  process.setSourceMapsEnabled(true);
  process.argv = [process.execPath, file, ...args];
  await import(pathToFileURL(file).href);
} else {
  process.exitCode = 1;
}
