// When the parts of a node that appends do not concern are called, and when they are left alone.

import { expect, test } from "vitest";

import { type Instant, NEVER } from "../../src/base/ids.ts";
import { Background, type Part } from "../../src/node/duties/duties.ts";

/** A part that counts how often it is asked for its deadline. */
class Counted implements Part {
  due = NEVER;
  awaitsEntries = false;
  asked = 0;

  get deadline(): Instant {
    this.asked++;
    return this.due;
  }

  alarm(): void {}

  stop(): void {}
}

test("parts that nothing concerns are asked for their deadline once", () => {
  const [one, other] = [new Counted(), new Counted()];
  const background = new Background([one, other]);
  other.due = 7 as Instant;
  background.rest();
  expect([background.deadline, background.deadline, background.deadline]).toEqual([7, 7, 7]);
  expect([one.asked, other.asked, background.isAwake]).toEqual([1, 1, false]);
});

test("a part that was woken may have another deadline", () => {
  const part = new Counted();
  const background = new Background([part]);
  background.rest();
  expect(background.deadline).toBe(NEVER);
  background.wake();
  part.due = 5 as Instant;
  expect(background.deadline).toBe(5);
  part.due = 3 as Instant;
  expect(background.deadline).toBe(3);
});

test("no part sleeps while one of them waits for entries", () => {
  const [one, other] = [new Counted(), new Counted()];
  const background = new Background([one]);
  background.addFirst(other);
  other.awaitsEntries = true;
  background.rest();
  expect(background.isAwake).toBe(true);
  other.awaitsEntries = false;
  background.rest();
  expect(background.isAwake).toBe(false);
});
