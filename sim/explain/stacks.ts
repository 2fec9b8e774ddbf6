// Rewrites the frames of a stack so that they name source files, as paths from the repository's root.
// It reads the source maps itself: a process that loads them all starts a third slower.

import { readFileSync } from "node:fs";
import { SourceMap } from "node:module";
import { fileURLToPath } from "node:url";
import { isFrame } from "../observe/format.ts";

const PLACE = /((?:file:\/\/)?\/[^()]+):(\d+):(\d+)/;

/** Facts that are not frames stay as they are. Frames inside Node.js are left out. */
export function withSourceLines(facts: readonly string[]): string[] {
  return facts
    .filter((fact) => !isFrame(fact) || PLACE.test(fact.replace(/node:\S+/, "")))
    .map((fact) => (isFrame(fact) ? fact.replace(PLACE, sourcePlace) : fact));
}

function sourcePlace(_: string, url: string, line: string, column: string): string {
  const file = url.startsWith("file:") ? fileURLToPath(url) : url;
  const short = /.*\/dist\/(.*)/.exec(file)?.[1] ?? /.*\/((?:src|sim)\/.*)/.exec(file)?.[1] ?? file;
  const sourceLine = lineInSource(file, Number(line), Number(column));
  return sourceLine === null ? `${short}:${line}` : `${short.replace(/js$/, "ts")}:${sourceLine}`;
}

/** Null if the file has no source map, as in a bundle. */
function lineInSource(file: string, line: number, column: number): number | null {
  try {
    const map = new SourceMap(JSON.parse(readFileSync(`${file}.map`, "utf8")));
    const entry = map.findEntry(line - 1, column - 1);
    return "originalLine" in entry ? entry.originalLine + 1 : null;
  } catch {
    return null;
  }
}
