// Finds the file that an operator means, such as the oldest store or the newest checkpoint, and
// what is lost with it.

import { freeze } from "../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../src/core/base/ids.ts";
import {
  baseOfIndex,
  baseOfSeal,
  baseOfStore,
  CATALOGUE_FILE,
  HARD_STATE_FILE,
  indexOfCheckpoint,
} from "../../src/core/log/format/file-names.ts";
import { scanStore } from "../checks/disk/scanned-store.ts";
import type { PlannedFault } from "../plan/plan.ts";
import type { DiskImage } from "../world/disk-view.ts";

export type NamedFile = Extract<PlannedFault, { kind: "lose-file" }>["file"];

/** A store that an operator deleted or cut off. */
export interface LostStore {
  readonly file: string;
  /** The offsets of its first record and after its last one. Equal if it has none. */
  readonly startOffset: number;
  readonly endOffset: number;
}

/** Null if the file is no store, or the last one, whose end is unknown. */
export function lostStoreIn(file: string, image: DiskImage): LostStore | null {
  const isLast = file === fileOf("last-store", [...image.keys()].sort());
  const bytes = image.get(file);
  if (baseOfStore(file) === null || isLast || bytes === undefined) return null;
  const entries = scanStore(freeze(bytes))?.entries ?? [];
  const [first, last] = [entries[0]?.entry, entries.at(-1)?.entry];
  const endOffset = last === undefined ? 0 : last.offset + last.count;
  return { file, startOffset: first?.offset ?? 0, endOffset };
}

/** `names` must be sorted. */
export function fileOf(which: NamedFile, names: readonly string[]): string | null {
  const only = (of: (file: string) => LogIndex | null) => names.filter((file) => of(file) !== null);
  const stores = only(baseOfStore);
  const named = (file: string) => (names.includes(file) ? file : null);
  switch (which) {
    case "first-store":
      return stores[0] ?? null;
    case "middle-store":
      return stores[stores.length >> 1] ?? null;
    case "last-store":
      return stores.at(-1) ?? null;
    case "archive":
    case "archive-table": {
      const files = names.filter((file) =>
        file.endsWith(which === "archive" ? ".archive" : ".table"),
      );
      return files[files.length >> 1] ?? null;
    }
    case "archive-manifest":
      return named("archive-0");
    case "index":
      return only(baseOfIndex)[0] ?? null;
    case "seal":
      return only(baseOfSeal)[0] ?? null;
    case "checkpoint":
      return only(indexOfCheckpoint).at(-1) ?? null;
    case "catalogue":
      return named(CATALOGUE_FILE);
    case "hard-state":
      return named(HARD_STATE_FILE);
  }
}
