// A changelog as Connect and Streams keep them: compressed batches in a compacted topic. The test
// mostly waits, because compaction begins minutes after a segment is closed.

import { expect, test } from "vitest";
import { cairn } from "../../../e2e/program.ts";
import { read, usePrograms, write } from "./programs.ts";

const { bootstrap, folder: cwd } = await usePrograms();
const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"];
const FORMAT = "%o %k %S %s %h %T";

test("compaction thins batches of every codec, and keeps empty values and recent tombstones", async () => {
  const create = "topics create keys --cleanup compact";
  expect(await cairn(create.split(" "), { cwd })).toMatchObject({ code: 0 });
  for (const codec of CODECS) {
    const old = "old".repeat(100);
    // A partition with 1,000 new records is compacted sooner.
    const lines = [
      ...Array(250).fill(`kept:${old}`),
      `empty:${old}`,
      "kept:new",
      "empty:",
      `deleted:${old}`,
    ];
    await write(
      bootstrap,
      "keys",
      lines.map((line) => `${codec}-${line}`),
      "-z",
      codec,
      "-Ha=1",
      "-Xlinger.ms=500",
    );
    await write(bootstrap, "keys", [`${codec}-deleted:`], "-Z");
  }
  const kept = (await read(bootstrap, "keys", FORMAT)).filter((line) => !line.includes("old"));
  expect(kept).toHaveLength(3 * CODECS.length);

  const closeSegmentAndRead = async () => {
    await write(bootstrap, "default", ["x".repeat(300_000)]);
    return read(bootstrap, "keys", FORMAT);
  };
  await expect.poll(closeSegmentAndRead, { timeout: 500_000, interval: 10_000 }).toEqual(kept);
});
