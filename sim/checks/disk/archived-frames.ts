// Finds the frames in an archive file by their checksums alone, also those in packs. It knows neither
// the manifest nor the tables, so a bug in them is not repeated here.

import { viewOf } from "../../../src/core/base/encoding/bytes.ts";
import type { Entry, EntryHead } from "../../../src/core/entries/entry.ts";
import { idOfArchived } from "../../../src/core/log/format/file-names.ts";
import {
  decodeFrame,
  FRAME_ALIGNMENT,
  FRAME_LIMITS,
  FRAME_VERSION,
} from "../../../src/core/log/format/frame.ts";
import { packAt, packSalt, unpack } from "../../../src/core/log/packs/pack.ts";
import { SIM_PACKING } from "../../clients/sim-packing.ts";

/** The place of an entry in its file. One in a pack has the place of the pack. */
export interface Framed {
  readonly head: EntryHead;
  readonly position: number;
  readonly end: number;
}

export interface FoundEntry extends Framed {
  readonly head: Entry;
}

export function isArchiveFile(file: string): boolean {
  return file.endsWith(".archive");
}

export function framesIn(file: string, bytes: Uint8Array): FoundEntry[] {
  const [frames, view] = [packedFramesIn(file, bytes), viewOf(bytes)];
  for (let at = 0; at >= 0; at = bytes.indexOf(FRAME_VERSION, at)) {
    const found = decodeFrame(bytes, at, FRAME_LIMITS, view);
    if (found.kind === "entry" && found.entry.kind !== "marker")
      frames.push({ head: found.entry, position: at, end: at + found.length });
    at += found.kind === "entry" ? found.length : 1;
  }
  return frames.sort((a, b) => a.position - b.position);
}

export function packedFramesIn(file: string, bytes: Uint8Array): FoundEntry[] {
  const [frames, id] = [[] as FoundEntry[], idOfArchived(file)];
  for (let position = 0; id !== null && position < bytes.length; position += FRAME_ALIGNMENT) {
    const pack = packAt(bytes, position, packSalt(id, position));
    const unpacked = pack && unpack(pack, SIM_PACKING);
    if (pack === null || unpacked === null) continue;
    for (const at of unpacked.places.subarray(0, -1)) {
      const found = decodeFrame(unpacked.bytes, at, FRAME_LIMITS, unpacked.view);
      if (found.kind === "entry")
        frames.push({ head: found.entry, position, end: position + pack.length });
    }
  }
  return frames;
}
