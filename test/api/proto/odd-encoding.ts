// Encodes a message as no library does and every library must read: padded varints, singular fields
// that come twice, messages in two parts, and unknown fields of all kinds, groups too.

import protobuf from "protobufjs";
import type { Prng } from "../../../src/core/base/prng.ts";

interface RawField {
  readonly number: number;
  readonly value: bigint | Uint8Array;
}

const MAP_ENTRY = new protobuf.Type("Entry")
  .add(new protobuf.Field("key", 1, "string"))
  .add(new protobuf.Field("value", 2, "string"));

/** Unknown to all messages: a varint, a fixed64, a fixed32, a text and a group with all of them. */
const UNKNOWN_PLAIN = [
  [...varint(tagOf(1000, 0)), 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
  [...varint(tagOf(1001, 1)), 1, 2, 3, 4, 5, 6, 7, 8],
  [...varint(tagOf(1002, 5)), 1, 2, 3, 4],
  [...varint(tagOf(1003, 2)), 3, 0x08, 0x08, 0x08],
];
const UNKNOWN_GROUP = [
  ...varint(tagOf(1004, 3)),
  ...UNKNOWN_PLAIN.flat(),
  // A group within, of the number of a field that messages have.
  ...[tagOf(1, 3), 0x08, 0x01, tagOf(1, 4)],
  ...varint(tagOf(1004, 4)),
];
const UNKNOWN = [...UNKNOWN_PLAIN, UNKNOWN_GROUP];

/** The same message in another encoding; it must decode to the same. */
export function oddly(type: protobuf.Type, bytes: Uint8Array, prng: Prng): Uint8Array {
  return Uint8Array.from(oddFields(type, bytes, prng).flat());
}

/** One element for each field on the wire. */
function oddFields(type: protobuf.Type, bytes: Uint8Array, prng: Prng): number[][] {
  const encoded: number[][] = [];
  for (const { number, value } of readFields(bytes)) {
    if (prng.chance(1, 3)) encoded.push(prng.pick(UNKNOWN));
    const put = (content: bigint | readonly number[]) =>
      encoded.push(
        typeof content === "bigint"
          ? [...padded(tagOf(number, 0), prng), ...padded(content, prng)]
          : [...padded(tagOf(number, 2), prng), ...padded(content.length, prng), ...content],
      );
    const field = type.fieldsById[number]?.resolve();
    if (field === undefined) throw new Error(`${type.name} has no field ${number}`);
    if (typeof value === "bigint") {
      if (!field.repeated && prng.chance(1, 2)) put(1n);
      put(value);
      continue;
    }
    const message = field.map ? MAP_ENTRY : field.resolvedType;
    if (!(message instanceof protobuf.Type)) {
      if (!field.repeated && prng.chance(1, 2)) put([0x78]);
      put(Array.from(value));
      continue;
    }
    // The body of a batch is not decoded with the message around it: it only comes in parts.
    const isBody = message.name === "RecordBatch";
    const parts = isBody ? readFields(value).map(plainly) : oddFields(message, value, prng);
    const cut = field.repeated || field.map ? parts.length : prng.below(parts.length + 1);
    put(parts.slice(0, cut).flat());
    if (cut < parts.length) put(parts.slice(cut).flat());
  }
  if (prng.chance(1, 3)) encoded.push(prng.pick(UNKNOWN));
  return encoded;
}

function plainly({ number, value }: RawField): number[] {
  if (typeof value === "bigint") return [...varint(tagOf(number, 0)), ...varint(value)];
  return [...varint(tagOf(number, 2)), ...varint(value.length), ...value];
}

/** The fields of a message with varints and length-delimited fields only, as ours all are. */
function readFields(bytes: Uint8Array): RawField[] {
  const reader = protobuf.Reader.create(bytes);
  const fields: RawField[] = [];
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    const value = (tag & 7) === 2 ? reader.bytes() : BigInt(reader.uint64().toString());
    fields.push({ number: tag >>> 3, value });
  }
  return fields;
}

function tagOf(number: number, wireType: number): number {
  return number * 8 + wireType;
}

function varint(value: number | bigint): number[] {
  const bytes: number[] = [];
  let rest = BigInt(value);
  for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return [...bytes, Number(rest)];
}

/** Sometimes with bytes that add nothing. */
function padded(value: number | bigint, prng: Prng): number[] {
  const bytes = varint(value);
  if (prng.chance(1, 2)) return bytes;
  // Tags and lengths have 5 bytes at most, where libraries are strict.
  const room = (typeof value === "bigint" ? 10 : 5) - bytes.length;
  const more = prng.below(room + 1);
  if (more === 0) return bytes;
  const last = bytes.pop() as number;
  return [...bytes, last | 128, ...Array<number>(more - 1).fill(128), 0];
}
