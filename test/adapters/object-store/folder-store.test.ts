import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { FolderStore } from "../../../src/adapters/object-store/folder-store.ts";
import { openOffloadStore } from "../../../src/adapters/object-store/open.ts";
import { temporaryFolder } from "../../cli/temporary.ts";

const folder = path.join(temporaryFolder(), "store");

test("a folder that vanishes during a write is away, and is not created again", async () => {
  const store = new FolderStore(folder);
  await store.prepare();
  const watch = {
    signal: new AbortController().signal,
    moved: () => existsSync(folder) && renameSync(folder, `${folder}-away`),
  };
  await expect(store.write("writer/4/object", [Uint8Array.of(1)], watch)).rejects.toThrow("ENOENT");
  expect(existsSync(folder)).toBe(false);
  await expect(store.read("writer/4/other", 0, 1, watch)).rejects.toThrow("ENOENT");
});

test("a folder that fails at the start is prepared by a later write", async () => {
  const late = `${folder}-late`;
  writeFileSync(late, "not a folder");
  (
    await openOffloadStore({ address: late, named: "", endpoint: null, keyFile: null }, true)
  ).close();
  const store = new FolderStore(late);
  await expect(store.prepare()).rejects.toThrow("ENOTDIR");
  rmSync(late);
  const watch = { signal: new AbortController().signal, moved: () => undefined };
  await store.write("object", [Uint8Array.of(1)], watch);
  expect(await store.read("object", 0, 1, watch)).toEqual(Uint8Array.of(1));
});
