// What all protobuf codecs share: lengths and writers of fields, and a reader that reports the
// first malformed byte as a value.

import { decodeUtf8 } from "../../core/base/encoding/utf8.ts";
import { FieldReader, putVarint, varintLength } from "../../core/base/encoding/varint.ts";
import { type Malformed, malformed } from "../../core/base/faults.ts";

const UINT32_MAX = 0xffff_ffff;

/**
 * Reads one message field by field. `next` returns the tag of the next known field, or 0 at the end
 * and after the first malformed byte. Unknown fields are skipped.
 */
export class MessageReader {
  readonly #name: string;
  readonly #fields: FieldReader;
  readonly #known: readonly number[];
  #what: string | null = null;
  #tag = 0;

  /** `known` holds the tags (number * 8 + wire type) of the message's fields, in any order. */
  constructor(name: string, fields: FieldReader, known: readonly number[]) {
    this.#name = name;
    this.#fields = fields;
    this.#known = known;
  }

  static over(name: string, bytes: Uint8Array, known: readonly number[]): MessageReader {
    return new MessageReader(name, new FieldReader(bytes), known);
  }

  /** The tag of the next known field, or 0 when there is none. */
  next(): number {
    const fields = this.#fields;
    while (!fields.done && this.#what === null) {
      const tag = fields.varint();
      if (!fields.ok || tag < 8 || tag > UINT32_MAX) {
        return this.#fail("a field number cannot be read");
      }
      this.#tag = tag;
      if (this.#known.includes(tag)) return tag;
      fields.skip(tag);
      if (!fields.ok) return this.#fail("an unknown field is cut off or of no known wire type");
    }
    return 0;
  }

  /** A uint64 up to 2^53-1. */
  uint(): number {
    const value = this.#fields.varint();
    if (!this.#fields.ok) this.#fail("the number is cut off or above 9007199254740991");
    return value;
  }

  /** Any uint64, and so also -1. Those above 2^53-1 become that number. */
  clampedUint(): number {
    const { bytes, at } = this.#fields;
    this.bool();
    const digits = bytes.subarray(at, this.#fields.at);
    return Math.min(
      digits.reduceRight((value, byte) => value * 128 + (byte & 127), 0),
      Number.MAX_SAFE_INTEGER,
    );
  }

  uint32(): number {
    const value = this.uint();
    return value <= UINT32_MAX ? value : this.#fail("the number is above 4294967295");
  }

  bool(): boolean {
    const value = this.#fields.flag();
    if (!this.#fields.ok) this.#fail("the value is cut off");
    return value;
  }

  /** A view of the field's bytes. */
  bytes(): Uint8Array {
    const view = this.#fields.view();
    if (!this.#fields.ok) this.#fail("the field is longer than the message");
    return view;
  }

  string(): string {
    const text = decodeUtf8(this.bytes());
    if (text === null) this.#fail("the text is not UTF-8");
    return text ?? "";
  }

  /** A reader over the message in this field. Pass it to `close` once it is read. */
  message(name: string, known: readonly number[]): MessageReader {
    const nested = this.#fields.nested();
    if (!this.#fields.ok) this.#fail("the field is longer than the message");
    return new MessageReader(name, nested, known);
  }

  /** Takes over the error of a nested reader. */
  close(nested: MessageReader): void {
    this.#what ??= nested.#what;
  }

  /** Reports the field just read as malformed. */
  refuse(what: string): void {
    this.#fail(what);
  }

  /** The first error, or null when the whole message was read. */
  get malformed(): Malformed | null {
    return this.#what === null ? null : malformed(this.#what);
  }

  #fail(what: string): 0 {
    const field = this.#tag === 0 ? "" : ` field ${Math.floor(this.#tag / 8)}`;
    this.#what ??= `${this.#name}${field}, byte ${this.#fields.at}: ${what}`;
    return 0;
  }
}

/** Bytes of a number field with a one-byte tag; proto3 leaves out 0. */
export function uintLength(value: number): number {
  return value === 0 ? 0 : 1 + varintLength(value);
}

/** Bytes of a length-delimited field with a one-byte tag, also when it is empty. */
export function bytesLength(length: number): number {
  return 1 + varintLength(length) + length;
}

/** Writes a number field with a one-byte tag, unless the value is 0; returns the place after it. */
export function putUint(into: Uint8Array, at: number, tag: number, value: number): number {
  if (value === 0) return at;
  into[at] = tag;
  return putVarint(into, at + 1, value);
}

/** Writes the tag and length of a length-delimited field; returns where its bytes begin. */
export function putLength(into: Uint8Array, at: number, tag: number, length: number): number {
  into[at] = tag;
  return putVarint(into, at + 1, length);
}

/** Writes a length-delimited field; returns the place after it. */
export function putBytes(into: Uint8Array, at: number, tag: number, bytes: Uint8Array): number {
  const from = putLength(into, at, tag, bytes.length);
  into.set(bytes, from);
  return from + bytes.length;
}
