// Which entries a node keeps in memory. Those that nobody will read are dropped early.

import { expect, test } from "vitest";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { DEFAULT_PLACE } from "../../../src/core/ports/client-requests.ts";
import { runAlone } from "./lone-node.ts";

const MIB = 2 ** 20;

test("a node fills its cache only while clients read, and serves the rest from its files", () => {
  const sizes = { cacheBytesMax: 8 * MIB, segmentBytesMax: 64 * MIB, batchBytesMax: MIB };
  const node = runAlone({ options: sizes });
  const read = (from: number) =>
    node.read({ topic: DEFAULT_PLACE, from, bytesMax: 1, wait: false });
  const cachedAfter = (count: number, afterEach: (offset: number) => unknown) => {
    for (let left = count; left > 0; left--) {
      const draft = draftOf([{ value: new Uint8Array(MIB / 4) }], 5 as WallMs);
      expect(node.ask({ kind: "append", draft, expectedEndOffset: null }).kind).toBe("appended");
      afterEach(node.host.status().endOffset - 1);
    }
    return node.host.log().cachedBytes / MIB;
  };
  expect(cachedAfter(20, () => undefined)).toBeLessThanOrEqual(2);
  expect(read(0)).toMatchObject({ entries: [{ offset: 0, count: 1 }] });
  expect(cachedAfter(40, read)).toBeGreaterThan(7);
  node.wait(2000);
  expect(cachedAfter(1, () => undefined)).toBeLessThanOrEqual(2);
});
