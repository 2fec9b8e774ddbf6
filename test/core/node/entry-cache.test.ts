// Which entries a node keeps in memory. Under a heavy load it drops them early.

import { expect, test } from "vitest";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { DEFAULT_PLACE } from "../../../src/core/ports/client-requests.ts";
import { runAlone } from "./lone-node.ts";

const MIB = 2 ** 20;

test("a node keeps its cache small only under a heavy load, and serves the rest from its files", () => {
  const sizes = { cacheBytesMax: 4 * MIB, segmentBytesMax: 64 * MIB, batchBytesMax: MIB };
  const node = runAlone({ options: sizes });
  const cachedAfter = (count: number, pauseMs: number) => {
    for (let left = count; left > 0; left--) {
      const draft = draftOf([{ value: new Uint8Array(MIB / 4) }], 5 as WallMs);
      expect(node.ask({ kind: "append", draft, expectedEndOffset: null }).kind).toBe("appended");
      node.wait(pauseMs);
    }
    return node.host.log().cachedBytes / MIB;
  };
  expect(cachedAfter(20, 200)).toBeGreaterThan(3.5);
  expect(cachedAfter(60, 40)).toBeLessThanOrEqual(2);
  const read = node.read({ topic: DEFAULT_PLACE, from: 68, bytesMax: 1, wait: false });
  expect(read).toMatchObject({ entries: [{ offset: 68, count: 1 }] });
  node.wait(3000);
  expect(cachedAfter(10, 200)).toBeGreaterThan(3.5);
});
