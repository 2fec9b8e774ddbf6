// Finds the test files that try the same cases however high CAIRN_EFFORT is. `npm run test:deep`
// leaves them out, because the steps of `.ci/run` run them already.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import path from "node:path";

const TESTS = import.meta.dirname;
const USES_EFFORT = /"fast-check"|CAIRN_EFFORT/;
const RELATIVE_IMPORT = /from "(\.[^"]+\.ts)"/g;

/** Whether the file, or a helper in test/ that it imports, draws random cases. */
function isRandom(file: string, seen = new Set<string>()): boolean {
  if (!file.startsWith(TESTS + path.sep) || seen.has(file) || !existsSync(file)) return false;
  seen.add(file);
  const source = readFileSync(file, "utf8");
  if (USES_EFFORT.test(source)) return true;
  return [...source.matchAll(RELATIVE_IMPORT)].some(([, name = ""]) =>
    isRandom(path.resolve(path.dirname(file), name), seen),
  );
}

/** The paths begin with "test/". */
export function fixedTestFiles(): string[] {
  return readdirSync(TESTS, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".test.ts") && !isRandom(path.join(TESTS, file)))
    .map((file) => `test/${file}`);
}
