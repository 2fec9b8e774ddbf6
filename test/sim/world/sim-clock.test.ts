// What the simulated clock does beyond its contract in test/adapters/contract: messages of the same time
// come before an alarm, and a stopped node gets none.

import { expect, test } from "vitest";

import { SimClock, SimWall } from "../../../sim/world/sim-clock.ts";
import { Timeline } from "../../../sim/world/timeline.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";

function makeClock(origin = 0, driftPpm = 0) {
  const timeline = new Timeline();
  const received: string[] = [];
  const wall = new SimWall(timeline, -500);
  const clock = new SimClock(timeline, {
    origin,
    driftPpm,
    wall,
    prng: new Prng("sim clock"),
    rings: () => undefined,
    rang: () => received.push("turn over"),
  });
  clock.attach({ alarm: () => received.push(`alarm at ${clock.now()}`) });
  return { timeline, clock, wall, received };
}

test("an alarm waits for the messages of the same instant, even those that are added later", () => {
  const { timeline, clock, received } = makeClock();
  clock.wakeAt(1000 as Instant);
  const due = timeline.next;
  timeline.at(due, () => received.push("mail"));
  timeline.advanceTo(due);
  expect(received).toEqual(["mail", `alarm at ${due}`, "turn over"]);
});

test("a message between the due time and the alarm may cancel the alarm", () => {
  const { timeline, clock, received } = makeClock();
  clock.wakeAt(1000 as Instant);
  timeline.at(timeline.next, () => clock.wakeAt(9000 as Instant));
  timeline.advanceTo(8000);
  expect(received).toEqual([]);
  timeline.advanceTo(20_000);
  expect(received.length).toBe(2);
});

test("each node's monotonic clock has an origin of its own, and its wall clock may be wrong", () => {
  const exact = makeClock();
  const shifted = makeClock(123_456);
  exact.timeline.advanceTo(5_000_000);
  shifted.timeline.advanceTo(5_000_000);
  expect(exact.clock.now()).toBe(5_000_000);
  expect(shifted.clock.now()).toBe(5_123_456);
  expect(shifted.clock.wall()).toBe(1_893_456_000_000 + 5000 - 500);
});

test("a stopped clock triggers no alarm", () => {
  const { timeline, clock, received } = makeClock();
  clock.wakeAt(1000 as Instant);
  clock.wakeSoon();
  clock.halt();
  timeline.advanceTo(1_000_000);
  expect(received).toEqual([]);
});

test("an alarm during a pause is delivered once, when the process continues", () => {
  const { timeline, clock, received } = makeClock();
  clock.wakeAt(1000 as Instant);
  clock.wakeSoon();
  clock.pause();
  timeline.advanceTo(5000);
  expect(received).toEqual([]);
  timeline.at(7000, () => clock.resume());
  timeline.at(7000, () => received.push("mail of that instant"));
  timeline.advanceTo(8000);
  expect(received).toEqual(["mail of that instant", "alarm at 7000", "turn over"]);
});

test.each([100_000, 37, -1, -100_000])(
  "the alarms of a clock that runs %i ppm too fast follow that clock",
  (ppm) => {
    const { timeline, clock, received } = makeClock(123, ppm);
    timeline.advanceTo(1_000_000);
    expect(clock.now()).toBe(123 + 1_000_000 + ppm);
    clock.wakeAt((clock.now() + 500_000) as Instant);
    const due = timeline.next;
    const lateMax = 400;
    const exact = (500_000 * 1_000_000) / (1_000_000 + ppm);
    expect(due - 1_000_000).toBeGreaterThanOrEqual(Math.floor(exact));
    expect(due - 1_000_000).toBeLessThan(exact + lateMax);
    timeline.advanceTo(due);
    expect(received.length).toBe(2);
  },
);

test("a wall clock jumps both ways, stands still, and then shows the right time again", () => {
  const { timeline, clock, wall } = makeClock();
  const start = clock.wall();
  wall.step(60_000);
  expect(clock.wall()).toBe(start + 60_000);
  wall.step(-90_000);
  expect(clock.wall()).toBe(start - 30_000);
  wall.freeze();
  timeline.advanceTo(5_000_000);
  expect(clock.wall()).toBe(start - 30_000);
  wall.thaw();
  expect(clock.wall()).toBe(start - 30_000 + 5000);
});
