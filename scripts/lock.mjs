// Lets one process at a time install or build in a working tree. The others wait, and then find
// nothing to do.
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { step } from "./steps.mjs";

const lock = path.join(path.dirname(import.meta.dirname), "dist", ".building");
/** The file is empty between its holder's open and write, or for good if the write has failed. */
const EMPTY_MS_MAX = 10_000;

export async function withLock(work) {
  mkdirSync(path.dirname(lock), { recursive: true });
  await step(`waiting for another install or build; if none runs, delete ${lock}`, async () => {
    while (!tryLock()) await sleep(20);
  });
  try {
    return await work();
  } finally {
    rmSync(lock, { force: true });
  }
}

function tryLock() {
  try {
    writeFileSync(lock, String(process.pid), { flag: "wx" });
    return true;
  } catch (error) {
    if (error.code !== "EEXIST") throw error;
    if (isAbandoned()) rmSync(lock, { force: true });
    return false;
  }
}

function isAbandoned() {
  try {
    const holder = Number(readFileSync(lock, "utf8"));
    if (holder === 0) return Date.now() - statSync(lock).mtimeMs > EMPTY_MS_MAX;
    process.kill(holder, 0);
    // A container that starts again gives out the same process ids.
    return holder === process.pid;
  } catch (error) {
    return error.code === "ESRCH";
  }
}
