// The order of events: by time, and at the same time in the order in which they were added.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { EventQueue } from "../../../sim/world/event-queue.ts";
import { Timeline } from "../../../sim/world/timeline.ts";

describe("the event queue", () => {
  test("returns events by time and sequence, whatever was added and removed in between", async () => {
    const steps = fc.array(fc.oneof(fc.nat({ max: 20 }), fc.constant("take" as const)));
    await fc.assert(
      fc.property(steps, (drawn) => {
        const queue = new EventQueue();
        const model: { instant: number; sequence: number }[] = [];
        const taken: number[] = [];
        const expected: number[] = [];
        const takeOne = () => {
          model.sort((a, b) => a.instant - b.instant || a.sequence - b.sequence);
          const first = model.shift();
          if (first === undefined) return;
          expected.push(first.sequence);
          expect(queue.nextInstant).toBe(first.instant);
          queue.take()();
        };
        for (const [sequence, step] of drawn.entries()) {
          if (step === "take") takeOne();
          else {
            queue.put(step, () => taken.push(sequence));
            model.push({ instant: step, sequence });
          }
        }
        while (queue.size > 0) takeOne();
        expect(taken).toEqual(expected);
        expect(model).toEqual([]);
        expect(queue.nextInstant).toBe(Number.POSITIVE_INFINITY);
      }),
    );
  });
});

describe("the timeline", () => {
  test("jumps from event to event", () => {
    const timeline = new Timeline();
    const seen: number[] = [];
    timeline.at(1_000_000, () => {
      seen.push(timeline.now);
      timeline.after(0, () => seen.push(timeline.now));
      timeline.after(5, () => seen.push(timeline.now));
    });
    timeline.at(7, () => seen.push(timeline.now));
    while (timeline.next !== Number.POSITIVE_INFINITY) timeline.advance();
    expect(seen).toEqual([7, 1_000_000, 1_000_000, 1_000_005]);
    expect(timeline.eventCount).toBe(4);
  });

  test("refuses an event in the past, or at a fraction of a microsecond", () => {
    const timeline = new Timeline();
    timeline.advanceTo(10);
    expect(() => timeline.at(9, () => undefined)).toThrow("past");
    expect(() => timeline.at(10.5, () => undefined)).toThrow("whole microseconds");
  });
});
