#!/usr/bin/env node
// Adds to dist/ what loaders other than Node.js need: a CommonJS copy (.cjs, .d.cts) of everything
// that the package exports, beside each built file. Jest cannot require an ES module. Node.js can,
// and the condition "module-sync" in package.json keeps it to one copy of each module.
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "./build.mjs";
import { moduleOf } from "./bundle.mjs";

const root = path.dirname(path.dirname(fileURLToPath(import.meta.url)));
const dist = path.join(root, "dist");
const RELATIVE_IMPORT = /(?<=\b(?:from |import |import\()")(\.[^"]+)\.ts(?=")/g;

/** Needs the dev dependencies and a finished dist/. */
export async function writeCommonJs() {
  const { exports } = JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"));
  const entries = Object.values(exports).filter((entry) => typeof entry === "object");
  for (const name of readdirSync(dist, { recursive: true }))
    if (/\.(cjs|d\.cts)$/.test(name)) rmSync(path.join(dist, name));
  writeDeclarations(entries.map((entry) => path.join(root, entry.types)));
  const { build: convert } = await import("rolldown");
  await convert({
    input: entries.map(moduleOf),
    platform: "node",
    external: (name) => !name.startsWith(".") && !path.isAbsolute(name),
    output: {
      dir: dist,
      format: "cjs",
      strict: true,
      exports: "named",
      // Some modules find files by their own place.
      preserveModules: true,
      preserveModulesRoot: dist,
      virtualDirname: "src/commonjs",
      entryFileNames: "[name].cjs",
      dynamicImportInCjs: false,
      comments: false,
    },
  });
}

/**
 * With `#private` in its declaration, TypeScript takes a class as unlike every copy of it. Without,
 * a client of `cairnlog` is also one of `cairnlog-client`.
 */
function writeDeclarations(entries) {
  const files = new Set(entries);
  for (const file of files) {
    const built = readFileSync(file, "utf8");
    const text = built.replace(/^ +#private;\r?\n/gm, "");
    if (text !== built) writeFileSync(file, text);
    writeFileSync(file.replace(/\.ts$/, ".cts"), text.replace(RELATIVE_IMPORT, "$1.cjs"));
    for (const [, name] of text.matchAll(RELATIVE_IMPORT)) {
      const imported = path.join(file, "..", `${name}.d.ts`);
      if (existsSync(imported)) files.add(imported);
    }
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  if (await build()) await writeCommonJs();
  else process.exitCode = 1;
}
