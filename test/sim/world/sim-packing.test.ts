import { expect, test } from "vitest";
import { compressedBody, recordsIn, SIM_PACKING } from "../../../sim/clients/sim-packing.ts";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { concat } from "../../../src/core/base/encoding/bytes.ts";
import type { WallMs } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { FRAME_HEADER_BYTES, GZIP_CODEC } from "../../../src/core/entries/entry.ts";
import {
  COMPRESSION,
  encodeKafkaBody,
  readKafkaRecords,
} from "../../../src/core/entries/kafka-batch.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";

test("a simulated client reads a record that is longer than its compressed batch", () => {
  const value = new Uint8Array(1000).fill(7);
  const { bytes } = draftOf([{ value }], 0 as WallMs);
  const body = SIM_PACKING.pack(bytes.subarray(FRAME_HEADER_BYTES));
  expect(body.length).toBeLessThan(value.length);
  const frame = concat([bytes.subarray(0, FRAME_HEADER_BYTES), body]);
  expect(recordsIn(frame, GZIP_CODEC).map((record) => [...record.value])).toEqual([[...value]]);
});

test.each(Object.entries(COMPRESSION))(
  "real and simulated nodes read a simulated producer's batches with the compression %s",
  (name, compression) => {
    const prng = new Prng(name);
    for (let nth = 0; nth < 100; nth++) {
      const pattern = prng.bytes(prng.pick([1, 3, 20, 300, 3000]));
      const length = nth === 0 ? 150_000 : prng.below(prng.pick([20, 300, 7000]));
      const value = Uint8Array.from({ length }, (_, at) => pattern[at % pattern.length] as number);
      const record = { offsetDelta: 0, timestampDelta: 0, key: null, value, headers: [] };
      const body = compressedBody(encodeKafkaBody([record], 0, { compression }));
      for (const packing of [REAL_PACKING, SIM_PACKING]) {
        const [read] = readKafkaRecords(body, 0, packing, 200_000) ?? [];
        expect(read?.value && Buffer.compare(read.value, value)).toBe(0);
      }
    }
  },
);
