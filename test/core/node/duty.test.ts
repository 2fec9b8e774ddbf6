// When the duties of a node that appends do not concern are called, and when they are left alone.

import { expect, test } from "vitest";

import { type Instant, NEVER } from "../../../src/core/base/ids.ts";
import { Duties, type Duty } from "../../../src/core/node/duty.ts";

/** A duty that counts how often it is asked for its deadline. */
class Counted implements Duty {
  due = NEVER;
  awaitsEntries = false;
  asked = 0;

  get deadline(): Instant {
    this.asked++;
    return this.due;
  }
}

test("duties that nothing concerns are asked for their deadline once", () => {
  const [one, other] = [new Counted(), new Counted()];
  const duties = new Duties();
  duties.start(0 as Instant, [one, other]);
  other.due = 7 as Instant;
  duties.rest();
  expect([duties.deadline, duties.deadline, duties.deadline]).toEqual([7, 7, 7]);
  expect([one.asked, other.asked, duties.isAwake]).toEqual([1, 1, false]);
});

test("a duty that was woken may have another deadline", () => {
  const duty = new Counted();
  const duties = new Duties();
  duties.start(0 as Instant, [duty]);
  duties.rest();
  expect(duties.deadline).toBe(NEVER);
  duties.wake();
  duty.due = 5 as Instant;
  expect(duties.deadline).toBe(5);
  duty.due = 3 as Instant;
  expect(duties.deadline).toBe(3);
});

test("no duty sleeps while one of them waits for entries", () => {
  const [one, other] = [new Counted(), new Counted()];
  const duties = new Duties();
  duties.start(0 as Instant, [other, one]);
  other.awaitsEntries = true;
  duties.rest();
  expect(duties.isAwake).toBe(true);
  other.awaitsEntries = false;
  duties.rest();
  expect(duties.isAwake).toBe(false);
});
