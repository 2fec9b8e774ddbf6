// Every codec against protobufjs, which reads the same .proto files, and on encodings that are
// legal but unusual.

import * as fc from "fast-check";
import type protobuf from "protobufjs";
import { describe, expect, test } from "vitest";
import { isFault } from "../../../src/core/base/faults.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { decodeBatch, encodeBatch } from "../../../src/core/entries/record-batch.ts";
import { newRecords } from "./both-sides.ts";
import { DECODERS, GENERATED_CODECS, randomMessage } from "./messages.ts";
import { oddly } from "./odd-encoding.ts";
import { messageType } from "./reference-proto.ts";

const ROUNDS = 200;

/** Comparable: byte arrays of any class as numbers, and without properties that are null. */
function shown(value: unknown): unknown {
  // A `Finding` has a code, too, but is only ever a part of another message.
  if (isFault(value) && value.code === "malformed") return "malformed";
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

/** What a generated codec should make of a message that protobufjs has decoded. */
function expected(type: protobuf.Type, theirs: Record<string, unknown>): unknown {
  const fields = type.fieldsArray.map(({ name, resolvedType }) => {
    const convert = (value: unknown) => {
      if (value === undefined || resolvedType === null) return value;
      if ("fieldsArray" in resolvedType) return expected(resolvedType, value as typeof theirs);
      const word = resolvedType.valuesById[value as number]?.replace(/^[A-Z]+_/, "").toLowerCase();
      if (resolvedType.name !== "Consistency" || value !== 0) return word ?? "malformed";
      return type.name === "FetchRequest" ? "local" : "linearizable";
    };
    const value = theirs[name];
    return [name, Array.isArray(value) && resolvedType ? value.map(convert) : convert(value)];
  });
  const isOneof = type.oneofsArray.some(({ oneof }) => oneof.length > 1);
  const kind = isOneof ? { kind: Object.keys(theirs)[0] ?? "malformed" } : {};
  return shown({ ...kind, ...Object.fromEntries(fields) });
}

describe("a generated codec reads and writes a message as protobufjs does", () => {
  test.each(Object.entries(GENERATED_CODECS))("%s", (name, { encode, decode }) => {
    const prng = new Prng(name);
    const theirs = (bytes: Uint8Array) =>
      expected(messageType(name), theirReading(name, bytes) as Record<string, unknown>);
    let wellFormed = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const bytes = randomMessage(name, prng);
      const read = decode(bytes);
      if (JSON.stringify(theirs(bytes)).includes('"malformed"')) {
        expect(read).toMatchObject({ code: "malformed" });
        continue;
      }
      wellFormed++;
      expect(shown(read)).toEqual(theirs(bytes));
      expect(theirs(encode(read as never))).toEqual(theirs(bytes));
    }
    expect(wellFormed).toBeGreaterThan(ROUNDS / 10);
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

  test("the body of a batch", async () => {
    const type = messageType("cairn.v1.RecordBatch");
    await fc.assert(
      fc.property(fc.array(newRecords, { minLength: 1 }), fc.string(), (records, seed) => {
        const bytes = encodeBatch(records);
        const odd = oddly(type, bytes, new Prng(seed));
        expect(shown(decodeBatch(odd))).toEqual(shown(decodeBatch(bytes)));
      }),
    );
  });
});

test.each(Object.entries(DECODERS))(
  "no bytes make the decoder of %s throw",
  async (_name, decode) => {
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => void decode(bytes)));
  },
);
