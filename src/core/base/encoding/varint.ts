// Protobuf's variable-length integers from 0 to 2^53-1, and a reader of protobuf messages that
// never reads beyond their end.

import { isCount } from "../ids.ts";
import { encodeUtf8, putAscii } from "./utf8.ts";

/** The number of bytes of `value` as a varint. */
export function varintLength(value: number): number {
  let length = 1;
  let rest = value;
  while (rest >= 128) {
    rest = Math.floor(rest / 128);
    length++;
  }
  return length;
}

/** Writes `value` at `at` and returns the position after it. */
export function putVarint(bytes: Uint8Array, at: number, value: number): number {
  let rest = value;
  let next = at;
  while (rest >= 128) {
    bytes[next++] = (rest % 128) | 128;
    rest = Math.floor(rest / 128);
  }
  bytes[next++] = rest;
  return next;
}

/** The longest encoding of a uint64. */
const VARINT_BYTES_MAX = 10;
/** The limit of other protobuf libraries, too. */
const GROUP_DEPTH_MAX = 100;

/** Reads one field after another. After an invalid byte `ok` is false and stays so. */
export class FieldReader {
  readonly bytes: Uint8Array;
  readonly end: number;
  at: number;
  ok = true;

  constructor(bytes: Uint8Array, at = 0, end = bytes.length) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  get done(): boolean {
    return !this.ok || this.at >= this.end;
  }

  /** Reads a varint, padded or not. Not ok if it is incomplete or larger than 2^53-1. */
  varint(): number {
    // PERF: most are tags and short lengths. This part is small enough for V8 to inline.
    if (this.at < this.end) {
      const only = this.bytes[this.at] as number;
      if (only < 128) {
        this.at++;
        return only;
      }
    }
    return this.#longVarint();
  }

  #longVarint(): number {
    const second = this.at + 1 < this.end ? (this.bytes[this.at + 1] as number) : 128;
    if (second < 128) {
      this.at += 2;
      return ((this.bytes[this.at - 2] as number) & 127) | (second << 7);
    }
    let value = 0;
    let scale = 1;
    for (let length = 0; length < VARINT_BYTES_MAX; length++) {
      if (this.at >= this.end) break;
      const byte = this.bytes[this.at++] as number;
      value += (byte & 127) * scale;
      if (byte < 128) return isCount(value) ? value : this.#fail();
      scale *= 128;
    }
    return this.#fail();
  }

  /** Reads a length-delimited field as a view. */
  view(): Uint8Array {
    const length = this.pass();
    return this.bytes.subarray(this.at - length, this.at);
  }

  /** Passes over a length-delimited field. Returns its length: 0 if it is incomplete. */
  pass(): number {
    const length = this.varint();
    if (!this.ok || length > this.end - this.at) return this.#fail();
    this.at += length;
    return length;
  }

  /** A reader for a nested message. */
  nested(): FieldReader {
    const length = this.pass();
    return new FieldReader(this.bytes, this.at - length, this.at);
  }

  /** Reads a varint of any size. Returns whether it is not 0. */
  flag(): boolean {
    let bits = 0;
    for (let length = 0; length < VARINT_BYTES_MAX; length++) {
      if (this.at >= this.end) break;
      const byte = this.bytes[this.at++] as number;
      bits |= byte & 127;
      if (byte < 128) return bits !== 0;
    }
    this.#fail();
    return false;
  }

  /** Skips the value of an unknown field, given its tag: field number * 8 + wire type. */
  skip(tag: number): void {
    const wireType = tag & 7;
    if (wireType === 0) this.flag();
    else if (wireType === 1) this.#advance(8);
    else if (wireType === 2) this.pass();
    else if (wireType === 3) this.#skipGroup(tag);
    else if (wireType === 5) this.#advance(4);
    else this.#fail();
  }

  /** Groups are deprecated but legal; each ends with a tag of its own number and wire type 4. */
  #skipGroup(start: number): void {
    const ends = [start + 1];
    while (ends.length > 0) {
      const tag = this.varint();
      if (!this.ok || tag < 8) {
        this.#fail();
        return;
      }
      if (tag === ends.at(-1)) ends.pop();
      else if ((tag & 7) !== 3) this.skip(tag);
      else if (ends.push(tag + 1) > GROUP_DEPTH_MAX) this.#fail();
    }
  }

  #advance(count: number): void {
    if (count > this.end - this.at) this.#fail();
    else this.at += count;
  }

  #fail(): number {
    this.ok = false;
    return 0;
  }
}

/** Writes varints and length-delimited fields, as FieldReader reads them, into growing bytes. */
export class FieldWriter {
  #bytes = new Uint8Array(256);
  #at = 0;

  varint(value: number): void {
    this.#grow(VARINT_BYTES_MAX);
    this.#at = putVarint(this.#bytes, this.#at, value);
  }

  view(field: Uint8Array): void {
    this.varint(field.length);
    this.#grow(field.length);
    this.#bytes.set(field, this.#at);
    this.#at += field.length;
  }

  /** Writes UTF-8. PERF: a group can have ten thousand names, and ASCII needs no array for each. */
  text(text: string): void {
    const [start, { length }] = [this.#at, text];
    this.varint(length);
    this.#grow(length);
    if (length === 0 || putAscii(this.#bytes.subarray(this.#at, this.#at + length), text)) {
      this.#at += length;
      return;
    }
    this.#at = start;
    this.view(encodeUtf8(text));
  }

  get length(): number {
    return this.#at;
  }

  /** Everything that was written, as a view. */
  written(): Uint8Array {
    return this.#bytes.subarray(0, this.#at);
  }

  #grow(more: number): void {
    if (this.#at + more <= this.#bytes.length) return;
    const larger = new Uint8Array(Math.max(this.#at + more, 2 * this.#bytes.length));
    larger.set(this.written());
    this.#bytes = larger;
  }
}
