import { createHash, createHmac, randomBytes } from "node:crypto";
import { expect, test } from "vitest";

import { hashInThread } from "../../../src/adapters/object-store/hash-thread.ts";
import { hashOf } from "../../../src/adapters/object-store/object-cipher.ts";

const MIB = 1024 * 1024;
const content = randomBytes(17 * MIB);

test.each([0, 8 * MIB, 17 * MIB])("a thread's hashes of %i bytes are right", async (length) => {
  const [bytes, key] = [content.subarray(0, length), randomBytes(32)];
  const parts = [bytes.subarray(0, 7), bytes.subarray(7, 5 * MIB), bytes.subarray(5 * MIB)];
  const mac = createHmac("sha256", key).update(bytes).digest();
  expect(await hashInThread("md5", parts)).toEqual(createHash("md5").update(bytes).digest());
  expect(await hashInThread("sha256", parts, key)).toEqual(mac);
  expect(await hashOf("sha256", parts, key)).toEqual(mac);
});

test("a thread that fails rejects instead of hanging", async () => {
  await expect(hashInThread("unknown", [content])).rejects.toThrow(/digest/i);
});
