// The checker of restored topics excuses only the records that an operator has trimmed.

import { expect, test } from "vitest";
import { findWholeRun } from "../../sim/programs/topic-restorer.ts";

const whole = [0, 1, 2, 3, 4, 5].map((nth) => ({
  partition: nth % 2,
  offset: Math.floor(nth / 2),
  text: `a ${nth}`,
}));
const trims = [0, 1].map((partition) => ({ partition, endOffset: 3 }));
const second = whole.filter(({ partition }) => partition === 1);

test("a restored topic may lack what was trimmed", () => {
  expect(findWholeRun(whole, [])).toBe("a");
  expect(findWholeRun(second, trims.slice(0, 1))).toBe("a");
  expect(findWholeRun([], trims)).toBe("");
});

test("it may lack nothing else, and have nothing of another run", () => {
  expect(findWholeRun([], [])).toBeNull();
  expect(findWholeRun(second, trims.slice(1))).toBeNull();
  expect(findWholeRun(second, [{ partition: 0, endOffset: 2 }])).toBeNull();
  expect(findWholeRun([...second, { partition: 0, offset: 0, text: "b 0" }], trims)).toBeNull();
  expect(findWholeRun([...whole, { partition: 0, offset: 3, text: "a 6" }], trims)).toBeNull();
});
