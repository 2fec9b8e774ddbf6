// The primitive types of Kafka's protocol. The reader checks every length and count against the
// bytes that are left before it allocates anything. The writer passes large byte fields on as they
// are.

import { assert } from "../../../core/base/assert.ts";
import {
  concat,
  readI64,
  readU32,
  writeU16,
  writeU32,
  writeU64,
} from "../../../core/base/encoding/bytes.ts";
import { allocateInSlab } from "../../../core/base/encoding/slab.ts";
import { putVarint } from "../../../core/base/encoding/varint.ts";

/** The elements of all arrays in one request. It is more than a cluster has partitions. */
export const ELEMENTS_MAX = 250_000;
export const STRING_BYTES_MAX = 0x7fff;

/** Shorter fields are copied, which is cheaper than one more part for the socket. */
const SHARED_BYTES_MIN = 512;
const CHUNK_BYTES_MIN = 256;
const CHUNK_BYTES_MAX = 64 * 1024;

/**
 * The bytes of a length before flexible versions: 2 for strings, 4 for everything else. In all
 * versions, 1 byte says whether an optional struct is null.
 */
export type LengthBytes = 1 | 2 | 4;

export class MalformedMessage extends Error {
  override readonly name = "MalformedMessage";
}

/** Throws MalformedMessage. */
export class Reader {
  version = 0;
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

  /** Negative for null. */
  length(width: LengthBytes): number {
    if (width === 1) return this.int8();
    if (this.isFlexible) return this.#varint() - 1;
    return width === 2 ? this.int16() : this.int32();
  }

  view(length: number): Uint8Array {
    return this.#bytes.subarray(this.#advance(length), this.#at);
  }

  /** Call it before reading the elements of an array. Each takes at least one byte. */
  expectElements(count: number): void {
    if (count > this.#bytes.length - this.#at) throw new MalformedMessage("an array is truncated");
    this.#elements += count;
    if (this.#elements > this.#elementsMax)
      throw new MalformedMessage(`more than ${this.#elementsMax} elements`);
  }

  skipTaggedFields(): void {
    if (!this.isFlexible) return;
    const count = this.#varint();
    this.expectElements(count);
    for (let left = count; left > 0; left--) {
      this.#varint();
      this.#advance(this.#varint());
    }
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

/** Writes one message, with its size before it. */
export class Writer {
  version = 0;
  isFlexible = false;
  /** The first error code that was written, for metrics. */
  errorCode = 0;
  readonly #parts: Uint8Array[] = [];
  #chunk = allocateInSlab(CHUNK_BYTES_MIN);
  /** The chunk's bytes before this position are in `#parts`. */
  #start = 0;
  #at = 4;

  noteError(struct: object): void {
    this.errorCode ||= (struct as { readonly errorCode?: number }).errorCode ?? 0;
  }

  int8(value: number): void {
    const at = this.#advance(1);
    this.#chunk[at] = value;
  }

  int16(value: number): void {
    const at = this.#advance(2);
    writeU16(this.#chunk, at, value);
  }

  int32(value: number): void {
    const at = this.#advance(4);
    writeU32(this.#chunk, at, value);
  }

  int64(value: number): void {
    const at = this.#advance(8);
    writeU64(this.#chunk, at, value);
  }

  /** -1 for null. */
  length(width: LengthBytes, length: number): void {
    assert(width === 4 || length <= STRING_BYTES_MAX, "a string fits its length field", length);
    if (width === 1) this.int8(length);
    else if (this.isFlexible) {
      const at = this.#advance(5);
      this.#at = putVarint(this.#chunk, at, length + 1);
    } else if (width === 2) this.int16(length);
    else this.int32(length);
  }

  /** The bytes must not change until the message is sent. */
  bytes(bytes: Uint8Array): void {
    if (bytes.length < SHARED_BYTES_MIN) {
      const at = this.#advance(bytes.length);
      this.#chunk.set(bytes, at);
      return;
    }
    this.#endPart();
    this.#parts.push(bytes);
  }

  /** Ends a struct. Its tagged fields follow. Their number and their tags are below 128. */
  taggedCount(count: number): void {
    if (this.isFlexible) this.int8(count);
  }

  tagged(tag: number, write: (writer: Writer) => void): void {
    if (!this.isFlexible) return;
    const field = Object.assign(new Writer(), { version: this.version, isFlexible: true });
    write(field);
    const bytes = concat(field.finish()).subarray(4);
    this.int8(tag);
    // Unlike other lengths, this one is not raised by 1.
    this.length(4, bytes.length - 1);
    this.bytes(bytes);
  }

  finish(): Uint8Array[] {
    this.#endPart();
    writeU32(this.#parts[0] as Uint8Array, 0, lengthOf(this.#parts) - 4);
    return this.#parts;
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

export function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, part) => sum + part.length, 0);
}
