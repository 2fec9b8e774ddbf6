// The arguments of `cairn settings set`.

import { expect, test } from "vitest";
import { changesOf } from "../../src/cli/settings.ts";

test("a setting with two values is refused", () => {
  const two = "topic-partitions=2";
  expect(changesOf([two, two])).toEqual({ "topic-partitions": 2 });
  expect(() => changesOf([two, "topic-partitions=3"])).toThrow("can be given only once");
});
