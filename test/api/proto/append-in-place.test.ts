// Records that are rearranged in their request give the same body as decoded and encoded ones.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { decodeAppendInPlace, roomFor } from "../../../src/api/proto/append-in-place.ts";
import {
  APPEND_RECORDS_MAX,
  decodeAppendRequest,
  encodeAppendRequest,
} from "../../../src/api/proto/cairn-append.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import { FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import {
  encodeBatch,
  isUnmarkedEmpty,
  type NewRecord,
} from "../../../src/core/entries/record-batch.ts";
import { cases } from "../../effort.ts";

const PLAIN = {
  gzip: null,
  producerId: 7,
  epoch: 1,
  sequence: 300,
  expectedEndOffset: null,
  fencingToken: "token",
};

const requestOf = (records: readonly NewRecord[]) => encodeAppendRequest({ records, ...PLAIN });
const hex = (bytes?: Uint8Array | null) => (bytes ? Buffer.from(bytes).toString("hex") : null);
/** Comparing bytes with `toEqual` is slow. */
const textOf = (decoded: object) =>
  JSON.stringify(decoded, (_, value) => (value instanceof Uint8Array ? hex(value) : value));

/** As a server gets a long request: at the end of a buffer that was not zeroed. */
function decodeWithRoom(request: Uint8Array) {
  const room = roomFor(request.length);
  const memory = new Uint8Array(room + request.length).fill(0xee);
  memory.set(request, room);
  return { memory, decoded: decodeAppendInPlace(memory.subarray(room), room) };
}

/** Returns whether the records were rearranged. */
function expectSameAsDecoded(request: Uint8Array, hasRoom: boolean): boolean {
  const given = Uint8Array.from(request);
  const expected = decodeAppendRequest(Uint8Array.from(request));
  const decoded = hasRoom ? decodeWithRoom(request).decoded : decodeAppendInPlace(given);
  expect(hex(given)).toBe(hex(request));
  if (isFault(decoded) || decoded.batch === undefined) {
    expect(textOf(decoded)).toBe(textOf(expected));
    return false;
  }
  if (isFault(expected)) throw new Error(`accepted: ${expected.what}`);
  const { batch, ...rest } = decoded;
  const { records } = expected;
  expect(rest).toEqual({ ...expected, records: [] });
  const sizes = records.map(({ value, key, headers = [] }) =>
    headers.reduce(
      (sum, header) => sum + header.name.length + header.value.length,
      value.length + (key?.length ?? 0),
    ),
  );
  expect({ ...batch, bytes: hex(batch.bytes), firstKey: hex(batch.firstKey) }).toEqual({
    bytes: hex(encodeBatch(records, FRAME_HEADER_BYTES)),
    count: records.length,
    recordBytes: sizes.reduce((a, b) => Math.max(a, b)),
    totalBytes: sizes.reduce((a, b) => a + b),
    isKeyed: records.every(({ key }) => key !== undefined),
    firstKey: hex(records[0]?.key),
    hasOneKey: new Set(records.map(({ key }) => hex(key))).size === 1,
  });
  return true;
}

const bytes = fc
  .tuple(fc.constantFrom(0, 1, 2, 63, 65, 127, 128, 300), fc.nat(2))
  .map(([length, first]) => Uint8Array.from({ length }, (_, at) => first + 7 * at));
const recordsWith = (name: fc.Arbitrary<string>) =>
  fc.array(
    fc.record(
      {
        value: bytes,
        key: bytes,
        headers: fc.array(fc.record({ name, value: bytes }), { maxLength: 3 }),
      },
      { requiredKeys: ["value"] },
    ),
    { minLength: 1, maxLength: 8 },
  );

test("usual records are rearranged, and give the same body", async () => {
  await fc.assert(
    fc.property(
      recordsWith(fc.constantFrom("", "a", "trace")),
      fc.boolean(),
      (records, hasRoom) => {
        const isUsual = !records.some(isUnmarkedEmpty);
        expect(expectSameAsDecoded(requestOf(records), hasRoom)).toBe(isUsual);
      },
    ),
    { numRuns: cases(300) },
  );
});

test("a request with changed, added or missing bytes is read as by the other decoder", async () => {
  const byte = fc.oneof(fc.constantFrom(0, 0x0a, 0x12, 0x1a, 0x80), fc.nat(255));
  const change = fc.tuple(
    fc.oneof(fc.nat(24), fc.nat()),
    fc.nat(1),
    fc.array(byte, { maxLength: 2 }),
  );
  const records = recordsWith(fc.constantFrom("a", "größe"));
  await fc.assert(
    fc.property(records, fc.array(change, { maxLength: 2 }), (some, changes) => {
      const request = [...requestOf(some)];
      for (const [at, removed, added] of changes)
        request.splice(at % request.length, removed, ...added);
      expectSameAsDecoded(Uint8Array.from(request), true);
    }),
    { numRuns: cases(1000) },
  );
});

test.each([
  ["a padded length", "0a040a810061"],
  ["a padded length of a key", "0a041281006b"],
  ["a key before its value", "0a0612016b0a0161"],
  ["two values", "0a060a01610a0162"],
  ["an unknown field", "0a050a01614801"],
  ["a header without a value", "0a051a030a0161"],
  ["a header whose name is not UTF-8", "0a071a050a01ff1200"],
  ["a record after another field", "0a030a016110070a030a0162"],
  ["a value that ends after its record", "0a030a02610a00"],
  ["records and gzip", "0a030a01613a0100"],
])("a request with %s goes to the other decoder", (_, request) => {
  expect(expectSameAsDecoded(Buffer.from(request, "hex"), true)).toBe(false);
});

test("the limits of records and headers hold", () => {
  const value = new Uint8Array(0);
  const many = (length: number) => requestOf(Array.from({ length }, () => ({ value })));
  expect(expectSameAsDecoded(many(APPEND_RECORDS_MAX), true)).toBe(true);
  expect(decodeAppendInPlace(many(APPEND_RECORDS_MAX + 1))).toMatchObject({ code: "malformed" });
  const headers = Array.from({ length: APPEND_RECORDS_MAX + 1 }, () => ({ name: "", value }));
  expect(decodeAppendInPlace(requestOf([{ value, headers }]))).toMatchObject({ code: "malformed" });
});

function bodyOf(request: Uint8Array) {
  const { memory, decoded } = decodeWithRoom(request);
  if (isFault(decoded) || decoded.batch === undefined) throw new Error("no batch");
  return { memory, body: decoded.batch.bytes };
}

test.each([128, 256, 1024])("records of %i bytes stay in the memory of their request", (size) => {
  const request = requestOf(Array.from({ length: 1000 }, () => ({ value: Buffer.alloc(size, 1) })));
  const { memory, body } = bodyOf(request);
  expect(body.buffer).toBe(memory.buffer);
});

test("a small batch does not keep a large request in memory", () => {
  const unknownField = Buffer.concat([Buffer.from("7aa08d06", "hex"), Buffer.alloc(100_000)]);
  const { body } = bodyOf(Buffer.concat([requestOf([{ value: Buffer.alloc(200) }]), unknownField]));
  expect(body.buffer.byteLength).toBeLessThan(unknownField.length);
});
