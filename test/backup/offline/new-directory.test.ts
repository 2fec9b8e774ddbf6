// A restore may replace the files of a directory only if they hold nothing.

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fillDirectory } from "../../../src/backup/offline/new-directory.ts";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import { checkpointFile, indexFile, storeFile } from "../../../src/core/log/format/file-names.ts";
import { SEGMENT_HEADER_BYTES } from "../../../src/core/log/format/segment-header.ts";

const [FIRST, LATER] = [1 as LogIndex, 90 as LogIndex];
const OF_AN_EMPTY_LOG = ["manifest", "hard-state", "reserve", storeFile(FIRST), indexFile(FIRST)];
const OTHERS = [storeFile(LATER), checkpointFile(LATER), "archive-0", "catalogue", "notes.txt"];
const STORE_BYTES = 200_000;

const directory = fc.record({
  own: fc.subarray(OF_AN_EMPTY_LOG),
  others: fc.oneof(fc.constant([]), fc.subarray(OTHERS, { maxLength: 2 })),
  /** Where the first store has a byte that is not zero. */
  written: fc.option(fc.integer({ min: SEGMENT_HEADER_BYTES, max: STORE_BYTES - 1 }), { freq: 2 }),
  content: fc.constantFrom("log" as const, "log" as const, "backup" as const),
  fails: fc.boolean(),
});

function filesIn(folder: string): Record<string, string> {
  const names = readdirSync(folder).filter((name) => !name.startsWith("."));
  const read = (name: string) => readFileSync(path.join(folder, name), "latin1");
  return Object.fromEntries(names.map((name) => [name, read(name)]));
}

test("a directory is filled completely if it holds nothing, and is otherwise left as it was", async () => {
  const outcomes = new Set<boolean>();
  await fc.assert(
    fc.property(directory, async ({ own, others, written, content, fails }) => {
      const root = mkdtempSync(path.join(tmpdir(), "cairn-new-directory-"));
      const into = path.join(root, "data");
      mkdirSync(into);
      const store = Buffer.alloc(STORE_BYTES).fill(7, 0, SEGMENT_HEADER_BYTES);
      if (written !== null) store[written] = 1;
      for (const name of [...own, ...others])
        writeFileSync(path.join(into, name), name === storeFile(FIRST) ? store : name);
      const before = filesIn(into);
      const fill = async (folder: string) => {
        writeFileSync(path.join(folder, "manifest"), "new");
        if (fails) throw new Error("the backup is damaged");
      };
      const isFilled = await fillDirectory(into, content, fill).then(
        () => true,
        () => false,
      );
      const after = filesIn(into);
      rmSync(root, { recursive: true });
      const hasEntries = written !== null && own.includes(storeFile(FIRST));
      const holdsNothing =
        others.length === 0 && (content === "log" ? !hasEntries : own.length === 0);
      expect(isFilled).toBe(holdsNothing && !fails);
      expect(after).toEqual(isFilled ? { manifest: "new" } : before);
      outcomes.add(isFilled);
    }),
  );
  expect(outcomes.size).toBe(2);
});
