// The entry point of `npm run sim` and `cairn sim`. A single run takes a tenth longer if it loads a
// thousand separate modules, so it uses the bundled copy of main.ts.

import { existsSync } from "node:fs";
import { moduleFile, projectFile } from "../src/adapters/project-files.ts";

/**
 * These arguments prefer the separate modules, which only a clone has. Their stack traces name the
 * source files, and mutants share them.
 */
const UNBUNDLED = /^(shrink|mirror|--verbose|--seeds|--mutant)(=|$)/;

async function findMain(args: readonly string[]): Promise<URL> {
  const separate = moduleFile("sim/main.ts");
  if (existsSync(separate) && args.some((arg) => UNBUNDLED.test(arg))) return separate;
  if (import.meta.filename.endsWith(".ts")) {
    const { build } = await import(projectFile("scripts/build.mjs").href);
    if (!(await build())) process.exit(1);
  }
  return projectFile("dist/bundle/library/sim-main.js");
}

const args = process.argv.slice(2);
const { main }: typeof import("./main.ts") = await import((await findMain(args)).href);
process.exitCode = await main(args);
