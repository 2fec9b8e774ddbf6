// Every codec against protobufjs, which reads the same .proto files, and on encodings that are
// legal but unusual.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { Prng } from "../../src/base/prng.ts";
import { decodeBatch, encodeBatch } from "../../src/entries/record-batch.ts";
import { Malformed } from "../../src/proto/fields.ts";
import { newRecords } from "./both-sides.ts";
import { DECODERS, PLAIN_CODECS, randomMessage } from "./messages.ts";
import { oddly } from "./odd-encoding.ts";
import { messageType } from "./reference-proto.ts";

const ROUNDS = 200;

/** Comparable: byte arrays of any class as numbers, and without properties that are null. */
function shown(value: unknown): unknown {
  if (value instanceof Malformed) return "malformed";
  if (value instanceof Uint8Array) return Array.from(value);
  if (Array.isArray(value)) return value.map(shown);
  if (typeof value !== "object" || value === null) return value;
  const entries = Object.entries(value).filter(([, each]) => each !== null && each !== undefined);
  return Object.fromEntries(entries.map(([key, each]) => [key, shown(each)]));
}

function theirReading(name: string, bytes: Uint8Array): unknown {
  const type = messageType(name);
  return shown(type.toObject(type.decode(bytes), { longs: Number, defaults: true }));
}

describe("a message reads the same on both sides", () => {
  test.each(Object.entries(PLAIN_CODECS))("%s", (name, { encode, decode }) => {
    const prng = new Prng(name);
    for (let round = 0; round < ROUNDS; round++) {
      const bytes = randomMessage(name, prng);
      const read = decode(bytes);
      expect(shown(read)).toEqual(theirReading(name, bytes));
      expect(theirReading(name, encode(read as never))).toEqual(theirReading(name, bytes));
    }
  });
});

describe("unusual encodings are read like usual ones", () => {
  test.each(Object.entries(DECODERS))("%s", (name, decode) => {
    const prng = new Prng(name);
    for (let round = 0; round < ROUNDS; round++) {
      const bytes = randomMessage(name, prng);
      const odd = oddly(messageType(name), bytes, prng);
      const hex = Buffer.from(odd).toString("hex");
      expect(shown(decode(odd)), hex).toEqual(shown(decode(bytes)));
    }
  });

  test("the body of a batch", () => {
    const type = messageType("cairn.v1.RecordBatch");
    fc.assert(
      fc.property(fc.array(newRecords, { minLength: 1 }), fc.string(), (records, seed) => {
        const bytes = encodeBatch(records);
        const odd = oddly(type, bytes, new Prng(seed));
        expect(shown(decodeBatch(odd))).toEqual(shown(decodeBatch(bytes)));
      }),
    );
  });
});

test.each(Object.entries(DECODERS))("no bytes make the decoder of %s throw", (_name, decode) => {
  fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => void decode(bytes)));
});
