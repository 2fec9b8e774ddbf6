// The free space that records may not use.

import { expect, test } from "vitest";
import { Headroom } from "../../../src/core/log/headroom.ts";

const MIB = 1024 * 1024;

function measured(segmentBytesMax: number, checkpointBytes: number, freeBytes: number) {
  const flows: unknown[] = [];
  const parts = {
    options: { workBytes: 8 * MIB, segmentBytesMax, indexEntriesMax: 64, preallocateBytes: 0 },
    segments: { active: { end: 0, count: 0, storeFileBytes: 0 }, ended: [], storeBytes: 0 },
    archive: { files: [], bytes: 0 },
    space: { reserve: { bytes: 0, wholeBytes: 0 } },
    reports: { next: {} },
    runner: { start: (flow: unknown) => flows.push(flow) },
  };
  const headroom = new Headroom(parts as never, checkpointBytes);
  const flow = headroom.measure();
  flow.next();
  flow.next([{ kind: "space", freeBytes, totalBytes: 1024 * MIB }]);
  return { headroom, flows };
}

function headroomOf(segmentBytesMax: number, checkpointBytes: number): number {
  const { headroom } = measured(segmentBytesMax, checkpointBytes, 512 * MIB);
  return headroom.figures?.headroomBytes ?? Number.NaN;
}

test.each([
  [64, 2],
  [2, 6],
])("with segments of %i MiB it has room for %i checkpoints", (segmentMib, count) => {
  expect(headroomOf(segmentMib * MIB, MIB) - headroomOf(segmentMib * MIB, 0)).toBe(count * MIB);
});

test.each([
  [10, 0, 1],
  [10, 1, 0],
  [512, 0, 0],
])(
  "with %i MiB free, a checkpoint of 1 MiB after one of %i MiB begins %i measurements",
  (freeMib, formerMib, count) => {
    const { headroom, flows } = measured(64 * MIB, formerMib * MIB, freeMib * MIB);
    headroom.noteCheckpoint(MIB);
    headroom.maybeMeasure();
    expect(flows).toHaveLength(count);
  },
);
