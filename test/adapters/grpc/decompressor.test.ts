// A server decompresses one message at a time, and not on the main thread.

import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { MessageDecompressor } from "../../../src/adapters/grpc/decompressor.ts";

test("a message is taken only when those before it are done, however they ended", async () => {
  const decompressor = new MessageDecompressor();
  const messages = [gzipSync(Buffer.alloc(100_001)), null, Buffer.from("no gzip"), gzipSync("a")];
  let taken = 0;
  const results = messages.map((message) =>
    decompressor.decompress("gzip", 100_000, () => {
      taken++;
      return message;
    }),
  );
  // Work on the main thread would be done after these microtasks.
  for (let n = 0; n < 100; n++) await Promise.resolve();
  expect(taken).toBe(1);
  expect(await Promise.all(results)).toMatchObject([
    { code: 8 },
    null,
    { code: 13 },
    Buffer.from("a"),
  ]);
});
