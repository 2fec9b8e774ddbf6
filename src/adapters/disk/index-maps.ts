// Chooses the kind of index memory (CAIRN_INDEX): mapped by the kernel, or a plain copy.

import { FileIndex, type IndexKind, type IndexMaps } from "./file-index.ts";
import { type LoadedMmap, loadMmap, MappedIndex } from "./mapped-index.ts";

export type IndexSetting = IndexKind | "auto";

export interface ChosenIndex {
  readonly maps: IndexMaps;
  /** Why "auto" did not get the mapped index; null if it did, or if "file" was chosen. */
  readonly fallback: string | null;
}

/** Throws an Error for the operator if "mmap" is requested and not available. */
export function chooseIndex(setting: IndexSetting, load: () => LoadedMmap = loadMmap): ChosenIndex {
  if (setting === "file") return { maps: new FileIndex(), fallback: null };
  const loaded = load();
  if (loaded.kind === "loaded") return { maps: new MappedIndex(loaded.mmap), fallback: null };
  if (setting === "mmap") {
    throw new Error(`CAIRN_INDEX=mmap needs the addon, unlike auto and file: ${loaded.why}`);
  }
  return { maps: new FileIndex(), fallback: loaded.why };
}
