// The messages of a gRPC stream are the same however its bytes arrive.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { frameAll } from "../../../src/adapters/grpc/framed-messages.ts";
import { MessageDecoder } from "../../../src/adapters/grpc/message-decoder.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { cases } from "../../effort.ts";

const prng = new Prng("message decoder");

test("messages are the same however the stream is cut, and whenever they are read", async () => {
  const sizes = fc.array(fc.oneof(fc.nat(3), fc.nat(300)), { maxLength: 10 });
  const cuts = fc.array(fc.tuple(fc.nat(), fc.boolean()), { maxLength: 30 });
  await fc.assert(
    fc.property(sizes, cuts, (lengths, places) => {
      const sent = lengths.map((length) => Buffer.from(prng.bytes(length)));
      const stream = frameAll(sent);
      const ends = places.map(([at]) => at % (stream.length + 1)).sort((a, b) => a - b);
      const decoder = new MessageDecoder();
      const received: Buffer[] = [];
      for (const [nth, from] of [0, ...ends].entries()) {
        decoder.push(stream.subarray(from, ends[nth]));
        if (places[nth]?.[1] === false) continue;
        for (let next = decoder.next(); next !== null; next = decoder.next()) {
          received.push(Buffer.from(next));
          // The receiver may overwrite a message that has room, and the room.
          const { room } = decoder;
          if (room > 0)
            Buffer.from(next.buffer, next.byteOffset - room, room + next.length).fill(9);
        }
      }
      expect(received).toEqual(sent);
      expect(decoder.bytes).toBe(0);
    }),
    { numRuns: cases(500) },
  );
});

test("a message within one chunk is not copied", () => {
  const chunk = frameAll([Buffer.alloc(9000), Buffer.alloc(10)]);
  const decoder = new MessageDecoder();
  decoder.push(chunk);
  expect(decoder.next()?.buffer).toBe(chunk.buffer);
  expect(decoder.room).toBe(0);
});

test("the length of a message is known before its bytes arrive", () => {
  const decoder = new MessageDecoder();
  decoder.push(Buffer.of(0, 0xff, 0xff, 0xff, 0xff));
  expect([decoder.length, decoder.next()]).toEqual([0xffff_ffff, null]);
});

test("a message that arrives byte by byte does not keep its chunks", () => {
  const stream = frameAll([Buffer.alloc(5000, 1)]);
  const decoder = new MessageDecoder();
  for (let at = 0; at < stream.length - 1; at++) decoder.push(stream.subarray(at, at + 1));
  // Bytes that are still views of the stream change with it.
  stream.fill(2);
  decoder.push(Buffer.of(1));
  expect(decoder.next()?.filter((byte) => byte === 2).length).toBeLessThan(10);
});
