// The primitive types of Kafka's protocol. The reader checks every length and count against the
// bytes that are left before it allocates anything. The writer passes large byte fields on as they
// are. The codecs in generated/ call the method that has the name of a field's type.

import { assert } from "../../../core/base/assert.ts";
import {
  concat,
  EMPTY_BYTES,
  putId,
  readI64,
  readU32,
  writeU16,
  writeU32,
  writeU64,
} from "../../../core/base/encoding/bytes.ts";
import { allocateInSlab } from "../../../core/base/encoding/slab.ts";
import { decodeUtf8, encodeUtf8, utf8Length } from "../../../core/base/encoding/utf8.ts";
import { putVarint } from "../../../core/base/encoding/varint.ts";
import { type Api, NO_UUID } from "./schema.ts";

/** The elements of all arrays in one request. It is more than a cluster has partitions. */
export const ELEMENTS_MAX = 250_000;
const STRING_BYTES_MAX = 0x7fff;

/** Shorter fields are copied, which is cheaper than one more part for the socket. */
const SHARED_BYTES_MIN = 512;
const CHUNK_BYTES_MIN = 256;
const CHUNK_BYTES_MAX = 64 * 1024;

/** The bytes of a length before flexible versions: 2 for strings, 4 for everything else. */
type LengthBytes = 2 | 4;

const NO_ELEMENTS: readonly never[] = [];

/**
 * A placeholder for an array of a response. Its elements are built only during encoding, so those of a
 * long response are never all in memory. `make` must not depend on mutable state.
 */
export class LazyList extends Array<never> {
  readonly make: () => readonly unknown[];

  private constructor(make: () => readonly unknown[]) {
    super();
    this.make = make;
  }

  static for<Element>(make: () => readonly Element[]): readonly Element[] {
    return new LazyList(make);
  }
}

export class MalformedMessage extends Error {
  override readonly name = "MalformedMessage";
}

/** Throws MalformedMessage. */
export class Reader {
  /** Flexible versions have varints as lengths, and tagged fields after each structure. */
  isFlexible = false;
  readonly #bytes: Uint8Array;
  #at = 0;
  #elements = 0;
  readonly #elementsMax: number;

  constructor(bytes: Uint8Array, elementsMax: number = ELEMENTS_MAX) {
    this.#elementsMax = elementsMax;
    this.#bytes = bytes;
  }

  int8(): number {
    return ((this.#bytes[this.#advance(1)] as number) << 24) >> 24;
  }

  int16(): number {
    return (this.int8() << 8) | (this.int8() & 0xff);
  }

  int32(): number {
    return readU32(this.#bytes, this.#advance(4)) | 0;
  }

  /** Rounded beyond 2^53. */
  int64(): number {
    return readI64(this.#bytes, this.#advance(8));
  }

  uint16(): number {
    return this.int16() & 0xffff;
  }

  float64(): number {
    return new DataView(new Uint8Array(this.view(8)).buffer).getFloat64(0);
  }

  bool(): boolean {
    return this.int8() !== 0;
  }

  uuid(): string {
    return this.view(16).toHex();
  }

  string(isNullable = false): string | null {
    const length = this.#length(2, isNullable);
    if (length <= 0) return length === 0 ? "" : null;
    const text = length > STRING_BYTES_MAX ? null : decodeUtf8(this.view(length));
    if (text === null) throw new MalformedMessage("a string is too long or not UTF-8");
    return text;
  }

  bytes(isNullable = false): Uint8Array | null {
    const view = this.records(isNullable);
    return view && (view.length === 0 ? EMPTY_BYTES : new Uint8Array(view));
  }

  records(isNullable = false): Uint8Array | null {
    const length = this.#length(4, isNullable);
    return length < 0 ? null : this.view(length);
  }

  /** Returns an array of the right length, for the caller to fill. */
  array(isNullable = false): unknown[] | null {
    const length = this.#length(4, isNullable);
    if (length < 0) return null;
    this.#expectElements(length);
    return new Array(length);
  }

  view(length: number): Uint8Array {
    return this.#bytes.subarray(this.#advance(length), this.#at);
  }

  /** Skips the tagged fields that end a struct or a header. Returns its argument. */
  end<Struct>(struct?: Struct): Struct | undefined {
    if (!this.isFlexible) return struct;
    const count = this.#varint();
    this.#expectElements(count);
    for (let left = count; left > 0; left--) {
      this.#varint();
      this.#advance(this.#varint());
    }
    return struct;
  }

  /** Negative for null. */
  #length(width: LengthBytes, isNullable: boolean): number {
    const length = this.isFlexible ? this.#varint() - 1 : width === 2 ? this.int16() : this.int32();
    if (length < 0 && !isNullable) throw new MalformedMessage("a required field is null");
    return length;
  }

  /** Each element takes at least one byte. */
  #expectElements(count: number): void {
    if (count > this.#bytes.length - this.#at) throw new MalformedMessage("an array is truncated");
    this.#elements += count;
    if (this.#elements > this.#elementsMax)
      throw new MalformedMessage(`more than ${this.#elementsMax} elements`);
  }

  #varint(): number {
    let value = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.int8();
      value |= (byte & 127) << shift;
      if (byte >= 0) return value >>> 0;
    }
    throw new MalformedMessage("a varint is too long");
  }

  /** Returns the position of the next `count` bytes. */
  #advance(count: number): number {
    const at = this.#at;
    if (count > this.#bytes.length - at) throw new MalformedMessage("a field is truncated");
    this.#at += count;
    return at;
  }
}

/** Writes one message, with its size before it. A value that is undefined is written as zero or empty. */
export class Writer {
  isFlexible = false;
  /** The first error code that was written, for metrics. */
  errorCode = 0;
  readonly #parts: Uint8Array[] = [];
  #chunk = allocateInSlab(CHUNK_BYTES_MIN);
  /** The chunk's bytes before this position are in `#parts`. */
  #start = 0;
  #at = 4;

  int8(value = 0): void {
    const at = this.#advance(1);
    this.#chunk[at] = value;
  }

  int16(value = 0): void {
    const at = this.#advance(2);
    writeU16(this.#chunk, at, value);
  }

  int32(value = 0): void {
    const at = this.#advance(4);
    writeU32(this.#chunk, at, value);
  }

  int64(value = 0): void {
    const at = this.#advance(8);
    writeU64(this.#chunk, at, value);
  }

  uint16(value = 0): void {
    this.int16(value);
  }

  float64(value = 0): void {
    const view = new DataView(new ArrayBuffer(8));
    view.setFloat64(0, value);
    this.raw(new Uint8Array(view.buffer));
  }

  bool(value = false): void {
    this.int8(value ? 1 : 0);
  }

  uuid(value: string = NO_UUID): void {
    const at = this.#advance(16);
    putId(this.#chunk, at, value);
  }

  string(text: string | null = "", isNullable = false): void {
    const length = text === null ? -1 : utf8Length(text);
    assert(length <= STRING_BYTES_MAX, "a string fits its length field", length);
    this.#length(2, length, isNullable);
    if (text === null) return;
    if (length !== text.length || length >= SHARED_BYTES_MIN) this.raw(encodeUtf8(text));
    else {
      const start = this.#advance(length);
      for (let at = 0; at < length; at++) this.#chunk[start + at] = text.charCodeAt(at);
    }
  }

  bytes(bytes: Uint8Array | null = EMPTY_BYTES, isNullable = false): void {
    this.#length(4, bytes?.length ?? -1, isNullable);
    if (bytes !== null) this.raw(bytes);
  }

  records(parts?: Uint8Array | readonly Uint8Array[] | null, isNullable = false): void {
    if (parts == null || parts instanceof Uint8Array) this.bytes(parts, isNullable);
    else {
      this.#length(4, lengthOf(parts), isNullable);
      for (const part of parts) this.raw(part);
    }
  }

  /** Writes the length, and returns the elements for the caller to write. */
  array<Element>(
    given: readonly Element[] | null = NO_ELEMENTS,
    isNullable = false,
  ): readonly Element[] {
    const elements = given instanceof LazyList ? (given.make() as readonly Element[]) : given;
    this.#length(4, elements?.length ?? -1, isNullable);
    return elements ?? NO_ELEMENTS;
  }

  /** Writes bytes without a length. They must not change until the message is sent. */
  raw(bytes: Uint8Array): void {
    if (bytes.length < SHARED_BYTES_MIN) {
      const at = this.#advance(bytes.length);
      this.#chunk.set(bytes, at);
      return;
    }
    this.#endPart();
    this.#parts.push(bytes);
  }

  /** Ends a struct or a header. Its tagged fields follow. Their number and their tags are below 128. */
  end(taggedCount = 0): void {
    if (this.isFlexible) this.int8(taggedCount);
  }

  tagged(tag: number, write: (writer: Writer) => void): void {
    if (!this.isFlexible) return;
    const field = new Writer();
    field.isFlexible = true;
    write(field);
    const bytes = concat(field.finish()).subarray(4);
    this.int8(tag);
    this.#varint(bytes.length);
    this.raw(bytes);
  }

  finish(): Uint8Array[] {
    this.#endPart();
    writeU32(this.#parts[0] as Uint8Array, 0, lengthOf(this.#parts) - 4);
    return this.#parts;
  }

  /** -1 stands for null. A field that may not be null is written as empty instead. */
  #length(width: LengthBytes, given: number, isNullable: boolean): void {
    const length = isNullable ? given : Math.max(0, given);
    if (this.isFlexible) this.#varint(length + 1);
    else if (width === 2) this.int16(length);
    else this.int32(length);
  }

  #varint(value: number): void {
    const at = this.#advance(5);
    this.#at = putVarint(this.#chunk, at, value);
  }

  /** Returns the position of the next `count` bytes. It may replace the chunk. */
  #advance(count: number): number {
    if (this.#at + count > this.#chunk.length) {
      this.#endPart();
      this.#chunk = allocateInSlab(Math.min(4 * this.#chunk.length, CHUNK_BYTES_MAX));
      this.#start = 0;
      this.#at = 0;
    }
    this.#at += count;
    return this.#at - count;
  }

  #endPart(): void {
    if (this.#at > this.#start) this.#parts.push(this.#chunk.subarray(this.#start, this.#at));
    this.#start = this.#at;
  }
}

function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, part) => sum + part.length, 0);
}

export function isFlexible({ flexibleSince }: Api, version: number): boolean {
  return flexibleSince !== null && version >= flexibleSince;
}

export function findCodec<Codec>(codecs: Readonly<Record<number, Codec>>, api: Api): Codec {
  const codec = codecs[api.key];
  assert(codec !== undefined, "npm run codecs has generated each API's codecs", api.key);
  return codec;
}
