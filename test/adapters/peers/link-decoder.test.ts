// The cutting of a byte stream into frames, however the bytes arrive.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { LinkDecoder } from "../../../src/adapters/peers/link-decoder.ts";
import { concat, equalBytes, type FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { cases } from "../../effort.ts";

function streamOf(frames: readonly Uint8Array[]): Uint8Array {
  return concat(
    frames.flatMap((frame) => {
      const prefix = new Uint8Array(4);
      new DataView(prefix.buffer).setUint32(0, frame.length);
      return [prefix, frame];
    }),
  );
}

function framesIn(decoder: LinkDecoder, chunk: Uint8Array): FrozenBytes[] {
  decoder.push(chunk);
  const frames: FrozenBytes[] = [];
  for (;;) {
    const next = decoder.next();
    if (next === null) return frames;
    if ("kind" in next) throw new Error(`oversized: ${next.length}`);
    frames.push(next);
  }
}

/** As toEqual, but in no time. */
function expectEqual(received: readonly Uint8Array[], sent: readonly Uint8Array[]): void {
  expect(received.map((frame) => frame.length)).toEqual(sent.map((frame) => frame.length));
  expect(equalBytes(concat(received), concat(sent))).toBe(true);
}

const pinnedBy = (frame: Uint8Array): number => frame.buffer.byteLength;

describe("the link decoder", () => {
  const prng = new Prng("link decoder");

  test("frames that arrive one byte at a time are complete", () => {
    const sent = [0, 1, 5, 0, 300, 70_000].map((size) => prng.bytes(size));
    const decoder = new LinkDecoder(100_000);
    const received = [...streamOf(sent)].flatMap((byte) => framesIn(decoder, Uint8Array.of(byte)));
    expectEqual(received, sent);
  });

  test("frames are the same however the stream is cut", async () => {
    const sizes = fc.array(fc.nat({ max: 9000 }), { maxLength: 12 });
    const cuts = fc.array(fc.nat(), { maxLength: 20 });
    await fc.assert(
      fc.property(sizes, cuts, (frameSizes, cutSeeds) => {
        const sent = frameSizes.map((size) => prng.bytes(size));
        const stream = streamOf(sent);
        const at = cutSeeds.map((seed) => seed % (stream.length + 1)).sort((a, b) => a - b);
        const decoder = new LinkDecoder(10_000);
        const received = [0, ...at].flatMap((start, index) =>
          framesIn(decoder, stream.slice(start, at[index] ?? stream.length)),
        );
        expectEqual(received, sent);
        for (const frame of received) expect(pinnedBy(frame)).toBeLessThanOrEqual(2 * frame.length);
      }),
      { numRuns: cases(200) },
    );
  });

  test("frames are the same if the socket reads into the decoder's space", async () => {
    const sizes = fc.array(fc.oneof(fc.nat(9), fc.nat(70_000)), { maxLength: 6 });
    const reads = fc.array(fc.integer({ min: 1, max: 40_000 }), { minLength: 1 });
    await fc.assert(
      fc.property(sizes, reads, (frameSizes, counts) => {
        const sent = frameSizes.map((size) => prng.bytes(size));
        const stream = streamOf(sent);
        const decoder = new LinkDecoder(100_000);
        for (let [at, nth] = [0, 0]; at < stream.length; nth++) {
          const space = decoder.space();
          const read = stream.subarray(at, at + Math.min(space.length, counts[nth] ?? 20_000));
          space.set(read);
          decoder.filled(space, read.length);
          at += read.length;
        }
        expectEqual(framesIn(decoder, new Uint8Array(0)), sent);
      }),
    );
  });

  test("the rest of a long frame is read into its own memory", () => {
    const decoder = new LinkDecoder(100_000);
    decoder.push(streamOf([new Uint8Array(60_000)]).subarray(0, 1004));
    const space = decoder.space();
    decoder.filled(space, 59_000);
    expect((decoder.next() as FrozenBytes).buffer).toBe(space.buffer);
  });

  test("a small frame does not pin the chunk it came in", () => {
    const chunk = streamOf([prng.bytes(5000), prng.bytes(60_000)]);
    const [small] = framesIn(new LinkDecoder(100_000), chunk);
    expect(small).toHaveLength(5000);
    expect(small && pinnedBy(small)).toBe(5000);
  });

  test("frames are plain bytes even when chunks are Buffers", () => {
    const chunk = Buffer.from(streamOf([prng.bytes(10), prng.bytes(8000)]));
    for (const frame of framesIn(new LinkDecoder(10_000), chunk)) {
      expect(frame.constructor).toBe(Uint8Array);
    }
  });

  test("a frame at the limit passes, and one beyond is refused by its length alone", () => {
    const decoder = new LinkDecoder(10);
    expect(framesIn(decoder, streamOf([prng.bytes(10)]))).toHaveLength(1);
    decoder.push(Uint8Array.of(0, 0, 0, 11));
    expect(decoder.next()).toEqual({ kind: "oversized", length: 11 });
    expect(decoder.next()).toEqual({ kind: "oversized", length: 11 });
    const other = new LinkDecoder(10);
    other.push(Uint8Array.of(0xff, 0xff, 0xff, 0xff, 1));
    expect(other.next()).toEqual({ kind: "oversized", length: 0xffff_ffff });
  });
});
