#!/usr/bin/env node
// Builds dist/ incrementally with the native TypeScript compiler; `--tests` checks the tests too.
//
// Owns: calling `tsc -b`, one build at a time in a working tree, removing outputs whose source is
// gone. Does not own: what is compiled and how (tsconfig*.json), the compiled .proto files
// (descriptors.mjs), the bundles (bundle.mjs). Silent unless there is trouble.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { writeBundles } from "./bundle.mjs";
import { writeDescriptors } from "./descriptors.mjs";

const root = path.dirname(path.dirname(fileURLToPath(import.meta.url)));
const dist = path.join(root, "dist");
const outputSuffix = /(\.d\.ts|\.js)(\.map)?$/;

/** Brings dist/ up to date; prints why and returns false when it could not. */
export async function build({ withTests = false } = {}) {
  const compiler = await findCompiler();
  if (compiler === null) {
    return false;
  }
  const release = takeLock();
  try {
    removeOrphans();
    const project = withTests ? "tsconfig.json" : "tsconfig.main.json";
    const run = spawnSync(compiler, ["-b", project], { cwd: root, stdio: ["ignore", 2, 2] });
    if (run.error) {
      console.error(`build: the compiler did not start: ${run.error.message}`);
    }
    if (run.status !== 0) return false;
    await writeBundles();
    return writeDescriptors(root);
  } finally {
    release();
  }
}

/** The native executable itself: going through its Node launcher would cost a second Node start. */
async function findCompiler() {
  const locator = path.join(root, "node_modules/typescript/lib/getExePath.js");
  if (!existsSync(locator)) {
    console.error(
      "build: TypeScript is not installed. Run `npm ci` (with dev dependencies) first.",
    );
    return null;
  }
  try {
    return (await import(pathToFileURL(locator).href)).default();
  } catch (error) {
    console.error(`build: no TypeScript compiler for this platform: ${error.message}`);
    return null;
  }
}

/** Two builds at once would write the same files; the second waits, then finds nothing to do. */
function takeLock() {
  const lock = path.join(dist, ".building");
  mkdirSync(dist, { recursive: true });
  for (let waitedMs = 0; waitedMs < 120_000; waitedMs += 20) {
    try {
      writeFileSync(lock, String(process.pid), { flag: "wx" });
      return () => rmSync(lock, { force: true });
    } catch (error) {
      if (error.code !== "EEXIST") {
        throw error;
      }
      if (!isHolderAlive(lock)) {
        rmSync(lock, { force: true });
      } else {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
      }
    }
  }
  throw new Error(`build: another build has held ${lock} for two minutes`);
}

function isHolderAlive(lock) {
  try {
    const holder = Number(readFileSync(lock, "utf8"));
    // An empty file is a holder between its open and its write.
    return holder === 0 || process.kill(holder, 0);
  } catch (error) {
    return error.code === "EPERM";
  }
}

/** `tsc -b` leaves the outputs of deleted sources behind, and an import of one would still work. */
function removeOrphans() {
  for (const entry of readdirSync(dist, { recursive: true })) {
    if (entry.startsWith("bundle")) continue;
    const stem = entry.replace(outputSuffix, "");
    const isSource = (ending) => existsSync(path.join(root, stem + ending));
    if (stem !== entry && !isSource(".ts") && !isSource(".tsx")) {
      rmSync(path.join(dist, entry), { force: true });
    }
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  process.exitCode = (await build({ withTests: process.argv.includes("--tests") })) ? 0 : 1;
}
