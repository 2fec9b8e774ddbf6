// The free space that records may not use.

import { expect, test } from "vitest";
import { Headroom } from "../../../src/core/log/headroom.ts";

const MIB = 1024 * 1024;

function headroomOf(segmentBytesMax: number, checkpointBytes: number): number {
  const parts = {
    options: { workBytes: 8 * MIB, segmentBytesMax, indexEntriesMax: 64, preallocateBytes: 0 },
    segments: { active: { end: 0, count: 0, storeFileBytes: 0 }, ended: [], storeBytes: 0 },
    archive: { files: [], bytes: 0 },
    space: { reserve: { bytes: 0, wholeBytes: 0 } },
    reports: { next: {} },
  };
  const headroom = new Headroom(parts as never, checkpointBytes);
  const flow = headroom.measure();
  flow.next();
  flow.next([{ kind: "space", freeBytes: 512 * MIB, totalBytes: 1024 * MIB }]);
  return headroom.figures?.headroomBytes ?? Number.NaN;
}

test.each([
  [64, 2],
  [2, 6],
])("with segments of %i MiB it has room for %i checkpoints", (segmentMib, count) => {
  expect(headroomOf(segmentMib * MIB, MIB) - headroomOf(segmentMib * MIB, 0)).toBe(count * MIB);
});
