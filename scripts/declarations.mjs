// Copies the declarations that the package's exports reach into dist/types. The compiler's own files
// stay as they are: they are inputs of the next project, so a change would make it compile again.
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";

const dist = path.join(path.dirname(import.meta.dirname), "dist");
const types = path.join(dist, "types");
const RELATIVE_IMPORT = /(?<=\b(?:from |import |import\()")(\.[^"]+)\.ts(?=")/g;

/** `modules` are the compiled modules of the exports, relative to dist/. */
export function writeDeclarations(modules) {
  rmSync(types, { recursive: true, force: true });
  const stems = new Set(modules.map((file) => file.replace(/\.js$/, "")));
  for (const stem of stems) {
    // With `#private` in its declaration, TypeScript takes a class as unlike every copy of it.
    // Without, a client of `cairnlog` is also one of `cairnlog-client`.
    const built = readFileSync(path.join(dist, `${stem}.d.ts`), "utf8");
    const text = built.replace(/^ +#private;\r?\n/gm, "");
    mkdirSync(path.join(types, stem, ".."), { recursive: true });
    writeFileSync(path.join(types, `${stem}.d.ts`), text);
    for (const [, name] of text.matchAll(RELATIVE_IMPORT)) {
      const imported = path.join(stem, "..", name);
      if (existsSync(path.join(dist, `${imported}.d.ts`))) stems.add(imported);
    }
  }
}
