// When a node copies packed files again, and what becomes of their size.

import { expect, test } from "vitest";
import { Prng } from "../../../../src/core/base/prng.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { PackedNode } from "../../../backup/packed-node.ts";

const ADDRESS = "127.0.0.1:1";
const GZIP = { "kafka.compression.type": "gzip" } as const;

const archiveFilesOf = (node: PackedNode) =>
  [...node.image.keys()].filter((name) => name.endsWith(".archive")).sort();

test("a file whose frames only begin compressibly is copied once", () => {
  const node = new PackedNode(ADDRESS, { options: { segmentBytesMax: 256 * 1024 } });
  node.create("images", GZIP);
  node.create("small");
  node.put("small", ...Array<string>(10).fill("k=v"));
  const prng = new Prng("images");
  for (let nth = 0; nth < 10; nth++) {
    const value = new Uint8Array(prng.bytes(60_000)).fill(0, 0, 4000);
    node.putDraft("images", (now) => draftOf([{ value }], now));
  }
  node.pack();
  const files = archiveFilesOf(node);
  node.create("newer", GZIP);
  node.node.wait(5000);
  expect(archiveFilesOf(node), "after a new topic").toEqual(files);
  node.node.restart();
  node.node.wait(5000);
  expect(archiveFilesOf(node), "after a restart").toEqual(files);
});

test("a codec that is set later compresses the large frames of packed files", () => {
  const node = new PackedNode(ADDRESS);
  node.create("t");
  node.put("t", ...Array<string>(10).fill("k=v"), `k=${"v".repeat(5000)}`);
  node.archive();
  node.pack();
  const frames = node.framesOf("t");
  const packedCount = () => node.packs.reduce((sum, { span }) => sum + span.count, 0);
  expect(packedCount()).toBe(10);
  node.configure("t", GZIP);
  node.node.wait(5000);
  expect([packedCount(), node.framesOf("t")]).toEqual([11, frames]);
});

test.each([
  ["gzip", "producer", 5000],
  ["gzip", "uncompressed", 5000],
  ["producer", "uncompressed", 1000],
] as const)("a change from %s to %s does not make old records grow", (before, after, bytes) => {
  const node = new PackedNode(ADDRESS);
  node.create("t", { "kafka.compression.type": before });
  node.produceEach("t", ...Array<string>(20).fill(`k=${"v".repeat(bytes)}`));
  node.archive();
  node.pack();
  const [frames, old] = [node.framesOf("t"), node.packs];
  node.configure("t", { "kafka.compression.type": after });
  node.trim("t", 1);
  node.node.wait(150_000);
  const [first] = node.packs.filter(({ span }) => span.offset === 1);
  expect(first?.length).toBeLessThanOrEqual(old.find(({ span }) => span.offset === 0)?.length ?? 0);
  expect(node.framesOf("t")).toEqual(frames.slice(1));
});
