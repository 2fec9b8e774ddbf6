// Messages keep their bytes and their order however they are joined.

import { expect, test } from "vitest";
import { FramedMessages, frameAll, partsOf } from "../../../src/adapters/grpc/framed-messages.ts";

const messagesOf = (...sizes: number[]) => sizes.map((size) => Buffer.alloc(size, size));

test("messages in one buffer are one message each", () => {
  const messages = messagesOf(3, 0, 70_000, 1);
  expect(new FramedMessages(frameAll(messages), messages.length).apart()).toEqual(messages);
});

test("short messages are joined, and long or framed ones are not copied", () => {
  const [before, inside, after] = [messagesOf(3, 0, 20_000, 7), messagesOf(1, 2), messagesOf(4, 5)];
  const framed = new FramedMessages(frameAll(inside), inside.length);
  const parts = partsOf([...before, framed, ...after]);
  expect(Buffer.concat(parts)).toEqual(frameAll([...before, ...inside, ...after]));
  expect(parts).toHaveLength(6);
  expect(parts[2]).toBe(before[2]);
  expect(parts[4]).toBe(framed.bytes);
});
