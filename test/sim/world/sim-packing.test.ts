import { expect, test } from "vitest";
import { recordsIn, SIM_PACKING } from "../../../sim/clients/sim-packing.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { FRAME_HEADER_BYTES, GZIP_CODEC } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";

test("a simulated client reads a record that is longer than its compressed batch", () => {
  const value = new Uint8Array(1000).fill(7);
  const { bytes } = draftOf([{ value }], 0 as WallMs);
  const body = SIM_PACKING.pack(bytes.subarray(FRAME_HEADER_BYTES));
  expect(body.length).toBeLessThan(value.length);
  const frame = concat([bytes.subarray(0, FRAME_HEADER_BYTES), body]);
  expect(recordsIn(frame, GZIP_CODEC).map((record) => [...record.value])).toEqual([[...value]]);
});
