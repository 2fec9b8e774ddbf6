// Sizes V8's heap for the memory that the agent has. V8's own defaults follow the machine, and favour
// speed. Its limits are fixed when the process starts, but how fast the heap grows can still be set.

import { setFlagsFromString } from "node:v8";
import { isSmall } from "./config/memory-shares.ts";
import { limitGarbage } from "./garbage-limit.ts";
import { ownMemory } from "./idle-memory.ts";

/**
 * How much the heap may grow before V8 collects garbage in all of it. Received bytes count, too, so
 * by default V8 does this after every 25 MB of records. A higher value than the usual one saves no
 * collection under large appends, and only takes memory.
 */
const GROWING_PERCENT = { usual: 200, small: 50 };

export function sizeHeap(memoryBytes: number, electionTimeoutMs: number): void {
  const percent = GROWING_PERCENT[isSmall(memoryBytes) ? "small" : "usual"];
  setFlagsFromString(`--heap-growing-percent=${percent}`);
  // Cached entries live long, so V8 would create all entries in its old generation. Those of reads
  // would then stay, with their buffers, until a full collection.
  setFlagsFromString("--no-allocation-site-pretenuring");
  if (!isSmall(memoryBytes)) return;
  keepYoungGenerationSmall();
  limitGarbage(memoryBytes, electionTimeoutMs);
}

/** Under load it would grow to 32 MiB, and to more in newer versions of Node.js. */
function keepYoungGenerationSmall(): void {
  const stopGrowth = (): void => setFlagsFromString("--semi-space-growth-factor=1");
  stopGrowth();
  // V8 resets the flag whenever it creates a heap for a thread. The generation may double meanwhile.
  process.on("worker", (worker) => worker.once("online", stopGrowth));
  // Loading the program has already made it grow.
  ownMemory().collect();
}
