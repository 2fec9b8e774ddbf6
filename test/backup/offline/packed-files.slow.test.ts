// Reads of a whole file whose packs are a hundred times smaller than their frames.

import path from "node:path";
import { expect, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { DirectoryFiles } from "../../../src/backup/offline/damaged-files.ts";
import { finish } from "../../../src/backup/offline/procedure.ts";
import { FileScan } from "../../../src/backup/offline/salvage/file-scan.ts";
import { planSalvage, type SalvagePlan } from "../../../src/backup/offline/salvage/salvage.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { scanFrames } from "../../../src/core/log/archive/runs.ts";
import { idOfArchived } from "../../../src/core/log/format/file-names.ts";
import { temporaryFolder } from "../../cli/temporary.ts";
import { PackedNode } from "../packed-node.ts";

const MIB = 1024 * 1024;
const folder = temporaryFolder();
const node = new PackedNode("127.0.0.1:1", { options: { segmentBytesMax: 4 * MIB } });
node.create("t", { "kafka.compression.type": "gzip" });
node.put("t", ...Array<string>(17).fill(`k=${"v".repeat(MIB / 4)}`));
node.pack();
const name = node.packs[0]?.file ?? "";
const fileId = idOfArchived(name) ?? 0;

test("a table is rebuilt in steps of a megabyte of frames", () => {
  const bytes = freeze(node.image.get(name) as Uint8Array);
  let reads = 0;
  // biome-ignore lint/correctness/useYield: the bytes are in memory
  function* read(position: number) {
    reads++;
    return freeze(bytes.subarray(position));
  }
  const key = { fileId, codecs: REAL_PACKING };
  const { value: table } = scanFrames(read, { bytes: bytes.length, runBytes: 0, key }).next();
  expect(table).toMatchObject({ facts: { runs: 4 } });
  expect(reads).toBeGreaterThanOrEqual(4);
});

test("a salvage holds a megabyte of frames at a time", async () => {
  const files = await DirectoryFiles.open(node.copyTo(path.join(folder, "scanned")));
  const file = { name, after: 0, last: Infinity, isSegment: false, salt: null, guide: "" };
  const pieces = await finish(new FileScan(files, { ...file, packsOf: fileId }).next());
  await files.close();
  expect(pieces?.filter((piece) => "packedBytes" in piece)).toHaveLength(4);
});

test("a salvage expects the size that the topic's setting will give the new log", async () => {
  const planOf = async (directory: string) => {
    const files = await DirectoryFiles.open(node.copyTo(path.join(folder, directory)));
    return (await finish(planSalvage(files, null)).finally(() => files.close())) as SalvagePlan;
  };
  const compressed = await planOf("gzip");
  expect(compressed.bytes).toBeLessThan(MIB);
  expect(compressed.unpackedBytes).toBeGreaterThan(4 * MIB);
  node.configure("t", { "kafka.compression.type": "producer" });
  node.node.wait(1000);
  expect((await planOf("producer")).bytes).toBeGreaterThan(4 * MIB);
});
