// Finds the frames in an archive file by their checksums alone. It knows neither the manifest nor
// the tables, so a bug in them is not repeated here.

import { viewOf } from "../../../src/core/base/encoding/bytes.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import { decodeFrame, FRAME_LIMITS, FRAME_VERSION } from "../../../src/core/log/format/frame.ts";

/** The place of an entry in its file. */
export interface Framed {
  readonly head: EntryHead;
  readonly position: number;
  readonly end: number;
}

export function isArchiveFile(file: string): boolean {
  return file.endsWith(".archive");
}

export function framesIn(bytes: Uint8Array): Framed[] {
  const [frames, view] = [[] as Framed[], viewOf(bytes)];
  for (let at = 0; at >= 0; at = bytes.indexOf(FRAME_VERSION, at)) {
    const found = decodeFrame(bytes, at, FRAME_LIMITS, view);
    if (found.kind === "entry" && found.entry.kind !== "marker")
      frames.push({ head: found.entry, position: at, end: at + found.length });
    at += found.kind === "entry" ? found.length : 1;
  }
  return frames;
}
