// Loads test files without Vitest's runner, which would take seconds for each mutant. A test file
// that imports "vitest" gets this module: Vitest's `expect`, and functions that collect its tests.

import { readFileSync } from "node:fs";
import { registerHooks, stripTypeScriptTypes } from "node:module";
import path from "node:path";
import { format } from "node:util";

type Body = (...values: never[]) => unknown;
type Tests = Map<string, () => unknown>;

const ROOT = new URL("../../../../../", import.meta.url);
const testsByFile = new Map<string, Tests>();
let loading = { file: "", titles: [] as string[], tests: new Map() as Tests };

export let expect: typeof import("vitest").expect;

/** The tests of a file by title. Each throws if it fails. */
export async function loadTests(file: string): Promise<Tests> {
  if (testsByFile.size === 0) await replaceVitest();
  if (!testsByFile.has(file)) {
    loading = { file, titles: [], tests: new Map() };
    await import(new URL(file, ROOT).href);
    testsByFile.set(file, loading.tests);
  }
  return testsByFile.get(file) as Tests;
}

export function describe(title: string, body: Body): void {
  loading.titles.push(title);
  body();
  loading.titles.pop();
}

export function test(title: string, body: Body): void {
  const { file, titles, tests } = loading;
  const full = [...titles, title].join(" > ");
  tests.set(tests.has(full) ? `${full} (${tests.size})` : full, () => {
    expect.setState({ testPath: path.join(import.meta.dirname, "../../../../..", file) });
    return body();
  });
}

test.each = (rows: readonly unknown[]) => (title: string, body: Body) => {
  for (const row of rows) {
    const values = (rows.every(Array.isArray) ? row : [row]) as never[];
    const shown = values.slice(0, title.match(/%[sdifjo]/g)?.length ?? 0);
    test(format(title, ...shown), () => body(...values));
  }
};

export const it: typeof test = test;

async function replaceVitest(): Promise<void> {
  ({ expect } = await import("vitest"));
  expect.extend({
    toMatchFileSnapshot(received: string, name: string) {
      const file = path.join(path.dirname(expect.getState().testPath ?? ""), name);
      return { pass: received === readFileSync(file, "utf8"), message: () => `${name} differs` };
    },
  });
  registerHooks({
    resolve(specifier, context, next) {
      if (specifier === "vitest") return next(import.meta.url, context);
      if (!specifier.endsWith(".ts")) return next(specifier, context);
      const file = new URL(specifier, context.parentURL).href.slice(ROOT.href.length);
      const built = file.startsWith("test/") ? file : `dist/${file.replace(/ts$/, "js")}`;
      return next(new URL(built, ROOT).href, context);
    },
    // Node.js strips no types below node_modules, where the copy is.
    load(url, context, next) {
      if (!url.endsWith(".ts")) return next(url, context);
      const source = stripTypeScriptTypes(readFileSync(new URL(url), "utf8"));
      return { format: "module", source, shortCircuit: true };
    },
  });
  await import(new URL("test/effort.ts", ROOT).href);
  const fc = await import("fast-check");
  fc.configureGlobal({ ...fc.readConfigureGlobal(), endOnFailure: true });
}
