// The input and output of the decompressors. Snappy and LZ4 both produce two things:
// literal bytes, and copies of earlier output. Both are checked here, so time and memory are bounded
// by the output's limit, whatever sizes a stream declares.

import { viewOf } from "../../base/encoding/bytes.ts";

export type UnpackFailure = "corrupt" | "too-large";

class UnpackError extends Error {}

/** Up to this length a loop is faster than a call into the runtime. */
const LOOP_BYTES_MAX = 32;
/** Like LOOP_BYTES_MAX, for a loop that copies four bytes at once. */
const WORD_LOOP_BYTES_MAX = 256;

export function fail(failure: UnpackFailure): never {
  throw new UnpackError(failure);
}

export function check(condition: boolean): asserts condition {
  if (!condition) fail("corrupt");
}

export class Input {
  readonly bytes: Uint8Array;
  at = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  get left(): number {
    return this.bytes.length - this.at;
  }

  byte(): number {
    return this.bytes[this.skip(1)] as number;
  }

  /** A little-endian integer of `length` bytes. */
  uint(length: number): number {
    const start = this.skip(length);
    let value = 0;
    for (let at = this.at - 1; at >= start; at--) value = value * 256 + (this.bytes[at] as number);
    return value;
  }

  take(length: number): Input {
    return new Input(this.bytes.subarray(this.skip(length), this.at));
  }

  /** Returns the position of the skipped bytes. */
  skip(length: number): number {
    check(length <= this.left);
    this.at += length;
    return this.at - length;
  }
}

export class OutputBuffer {
  bytes: Uint8Array;
  length = 0;
  /** Copies cannot reach before this position. */
  windowStart = 0;
  #view: DataView;
  readonly #bytesMax: number;

  constructor(memory: Uint8Array, bytesMax: number) {
    this.bytes = memory.subarray(0, bytesMax);
    this.#view = viewOf(this.bytes);
    this.#bytesMax = bytesMax;
  }

  literal(input: Input, length: number): void {
    const from = input.skip(length);
    const to = this.#extend(length);
    const source = input.bytes;
    const { bytes } = this;
    if (length > LOOP_BYTES_MAX) bytes.set(source.subarray(from, from + length), to);
    else for (let n = 0; n < length; n++) bytes[to + n] = source[from + n] as number;
  }

  /** Repeats the bytes from `distance` before the end. They may overlap the new ones. */
  copy(distance: number, length: number): void {
    check(distance > 0 && distance <= this.length - this.windowStart);
    if (distance === 1 && length > LOOP_BYTES_MAX) {
      this.fill(this.bytes[this.length - 1] as number, length);
      return;
    }
    let to = this.#extend(length);
    let from = to - distance;
    const { bytes, length: end } = this;
    if (distance >= 4 && length <= WORD_LOOP_BYTES_MAX) {
      const view = this.#view;
      for (; to + 4 <= end; to += 4, from += 4) view.setInt32(to, view.getInt32(from, true), true);
    }
    if (end - to <= LOOP_BYTES_MAX) while (to < end) bytes[to++] = bytes[from++] as number;
    // Each round doubles the repeating part.
    for (; to < end; to += to - from) bytes.copyWithin(to, from, Math.min(to, from + end - to));
  }

  fill(byte: number, length: number): void {
    const to = this.#extend(length);
    this.bytes.fill(byte, to, this.length);
  }

  /** Returns the position of `count` new bytes. It may replace `bytes`. */
  #extend(count: number): number {
    const at = this.length;
    this.length += count;
    if (this.length > this.bytes.length) {
      if (this.length > this.#bytesMax) fail("too-large");
      const larger = new Uint8Array(Math.min(4 * this.length, this.#bytesMax));
      larger.set(this.bytes);
      this.bytes = larger;
      this.#view = viewOf(larger);
    }
    return at;
  }
}

export type Decompressor = (input: Input, output: OutputBuffer) => void;

/** The result is a view of `memory` if it fits there. */
export function decompress(
  decompressor: Decompressor,
  packed: Uint8Array,
  bytesMax: number,
  memory: Uint8Array = new Uint8Array(Math.min(4 * packed.length, bytesMax)),
): Uint8Array | UnpackFailure {
  const output = new OutputBuffer(memory, bytesMax);
  return orFailure(() => {
    decompressor(new Input(packed), output);
    return output.bytes.subarray(0, output.length);
  });
}

export function orFailure(unpack: () => Uint8Array): Uint8Array | UnpackFailure {
  try {
    return unpack();
  } catch (error) {
    if (error instanceof UnpackError) return error.message as UnpackFailure;
    throw error;
  }
}
