// The unit of a disk's size, with and without `frsize`.

import { realpathSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { blockBytesOf } from "../../../src/adapters/disk/block-size.ts";
import { temporaryFolder } from "../../cli/temporary.ts";

const folder = temporaryFolder();

test.each([
  ["virtiofs", {}, 4096],
  ["nfs4", {}, 2 ** 20],
  ["fuse", { frsize: 512 }, 512],
])("%s with a bsize of 1 MiB and %j has blocks of %i bytes", async (type, more, bytes) => {
  const mounts = `${folder}/mounts`;
  writeFileSync(mounts, `a / ext4 rw\nb ${realpathSync(folder)} ${type} rw\nc /else virtiofs rw\n`);
  expect(await blockBytesOf(folder, { bsize: 2 ** 20, ...more }, mounts)).toBe(bytes);
});
