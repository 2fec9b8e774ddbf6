import { writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { readFully } from "../../../src/adapters/disk/file-transfer.ts";
import { DirectoryFiles } from "../../../src/backup/offline/damaged-files.ts";
import { finish } from "../../../src/backup/offline/procedure.ts";
import { temporaryFolder } from "../../cli/temporary.ts";

const folder = temporaryFolder();

/** Reads 10,000 ones from byte 100 on, while every read of byte 5,000 fails with `code`. */
async function readAcross(code: string): Promise<Uint8Array> {
  writeFileSync(path.join(folder, "file"), Buffer.alloc(12_000, 1));
  const files = await DirectoryFiles.open(folder, async (fd, position, length) => {
    if (position <= 5000 && 5000 < position + length)
      throw Object.assign(new Error(code), { code });
    return readFully(fd, position, length);
  });
  return finish(files.read("file", 100, 10_000)).finally(() => files.close());
}

test("a bad sector costs only its block, which does not look like the end of a file", async () => {
  const expected = Buffer.alloc(10_000, 1).fill(0xff, 4096 - 100, 8192 - 100);
  expect(Buffer.from(await readAcross("EIO")).equals(expected)).toBe(true);
});

test("another error is not taken for damage", async () => {
  await expect(readAcross("ENOMEM")).rejects.toThrow("ENOMEM");
});
