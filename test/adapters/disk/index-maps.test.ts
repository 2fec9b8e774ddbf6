// The choice of an index, and what a mapping survives.

import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { FileDisk } from "../../../src/adapters/disk/file-disk.ts";
import type { IndexKind } from "../../../src/adapters/disk/file-index.ts";
import { chooseIndex } from "../../../src/adapters/disk/index-maps.ts";
import { MAP_BYTES_MAX } from "../../../src/adapters/disk/mapped-index.ts";
import { startChild } from "../child-program.ts";
import { HAS_MMAP, INDEX_KINDS } from "./index-kinds.ts";

describe("an index", () => {
  let directory: string;
  let file: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "cairn-index-"));
    file = join(directory, "index");
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  test("is of the chosen kind, and the disk reports it", () => {
    const kindOf = (setting: IndexKind | "auto"): string => {
      return new FileDisk({ directory, index: chooseIndex(setting).maps }).indexKind;
    };
    for (const kind of INDEX_KINDS) expect(kindOf(kind)).toBe(kind);
    if (HAS_MMAP) expect(kindOf("auto")).toBe("mmap");
  });

  test("is a plain file if the addon does not load, with the reason", () => {
    const absent = () => ({ kind: "absent", why: "no such addon" }) as const;
    expect(chooseIndex("file", absent).fallback).toBeNull();
    const { maps, fallback } = chooseIndex("auto", absent);
    expect([maps.kind, fallback]).toEqual(["file", "no such addon"]);
    expect(() => chooseIndex("mmap", absent)).toThrow(/CAIRN_INDEX=mmap.*no such addon/);
  });

  if (HAS_MMAP) {
    test("that is mapped keeps what was flushed through a kill -9, and nothing else", async () => {
      const length = 3 * 4096 + 12;
      writeFileSync(file, new Uint8Array(length));
      const writer = startChild("map-writer.ts", file, String(length));
      expect(await writer.line()).toBe("written");
      await writer.kill();
      const expected = new Uint8Array(length);
      expected.set([1, 2, 3]);
      expect(Buffer.compare(readFileSync(file), expected)).toBe(0);
    });
  }

  test("is refused with both sizes if the file is not the expected one", async () => {
    writeFileSync(file, new Uint8Array(100));
    const fd = openSync(file, "r+");
    for (const setting of INDEX_KINDS) {
      const { maps } = chooseIndex(setting);
      await expect(maps.map("index", fd, 200)).rejects.toThrow(/has 100 bytes instead of 200/);
      await expect(maps.flush("index", fd)).rejects.toThrow(/not mapped/);
    }
    if (HAS_MMAP) {
      const { maps } = chooseIndex("mmap");
      await expect(maps.map("index", fd, 0)).rejects.toThrow(/cannot be mapped/);
      await expect(maps.map("index", fd, MAP_BYTES_MAX + 1)).rejects.toThrow(/cannot be mapped/);
    }
    closeSync(fd);
  });

  test("follows a rename of its file, and releases the file that it replaces", async () => {
    writeFileSync(file, new Uint8Array(8));
    const fd = openSync(file, "r+");
    for (const setting of INDEX_KINDS) {
      const { maps } = chooseIndex(setting);
      const view = await maps.map("old", fd, 8);
      maps.renamed("old", "new");
      view[0] = 5;
      await maps.flush("new", fd);
      expect(readFileSync(file)[0]).toBe(5);
      await expect(maps.flush("old", fd)).rejects.toThrow(/not mapped/);
      maps.renamed("never mapped", "new");
      await expect(maps.flush("new", fd)).rejects.toThrow(/not mapped/);
    }
    closeSync(fd);
  });
});
