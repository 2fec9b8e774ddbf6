// Finds the objects that a cluster wrote after a backup, when only the store is left. Their names
// begin with the commit index of their upload, and their directories name the topic and the offsets.

import { Failure } from "../../core/base/failure.ts";
import type { Directory } from "../../core/offload/object-format.ts";
import type { StoreFailure, StoreResult } from "../../core/ports/object-store.ts";
import { awaited, type Procedure } from "./procedure.ts";
import { type ReadableStore, readDirectory } from "./stored-objects.ts";

export interface FoundObject {
  readonly name: string;
  readonly keyId: string;
  readonly directory: Directory;
}

/** The objects below `prefix` that were built after the entry `after`, by folder and oldest first. */
export function* listNewer(
  store: ReadableStore,
  prefix: string,
  after: number,
): Procedure<Map<string, string[]>> {
  const folders = new Map<string, string[]>();
  let token: string | null = null;
  do {
    const page: StoreResult = yield* awaited(store.perform({ kind: "list", prefix, token }));
    if (page.kind !== "listed")
      throw new Failure(`cannot list offloaded objects: ${(page as StoreFailure).what}`);
    for (const { name } of page.objects) {
      const [, folder = "", index = 0] = /^(?:(.*)\/)?(\d{16})-\w+-\w+$/.exec(name) ?? [];
      if (Number(index) <= after) continue;
      if (!folders.has(folder)) folders.set(folder, []);
      folders.get(folder)?.push(name);
    }
    token = page.next;
  } while (token !== null);
  for (const names of folders.values()) names.sort();
  return folders;
}

/** An object does not say which key encrypts it, so each is tried. Returns why it cannot be read. */
export function* openObject(store: ReadableStore, name: string): Procedure<FoundObject | string> {
  const keys = yield* awaited(store.perform({ kind: "keys" }));
  try {
    for (const keyId of new Set([...(keys.kind === "keys" ? keys.keyIds : []), ""])) {
      const directory = yield* readDirectory(store, { name, keyId });
      if (!("reason" in directory)) return { name, keyId, directory };
    }
    return `${name} is damaged, or its key is not in --offload-key-file`;
  } catch (error) {
    if (error instanceof Failure) return `${name}: ${error.message}`;
    throw error;
  }
}
