// The entry point of `npm run sim` and `cairn sim`. A single run would spend a third of its time on
// loading a thousand modules and their source maps, so it uses the bundled copy of main.ts.

import { existsSync } from "node:fs";

/**
 * These arguments prefer the separate modules, which only a clone has: for stack traces by source
 * file, or to share them with mutants.
 */
const UNBUNDLED = /^(shrink|--verbose|--seeds|--mutant)(=|$)/;

const args = process.argv.slice(2);
const hasModules = existsSync(`${import.meta.dirname}/main.js`);
const file =
  hasModules && args.some((arg) => UNBUNDLED.test(arg))
    ? "./main.js"
    : "../bundle/library/sim-main.js";
const { main }: typeof import("./main.ts") = await import(file);
process.exitCode = await main(args);
