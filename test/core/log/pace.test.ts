import { describe, expect, it } from "vitest";
import { type Instant, NEVER } from "../../../src/core/base/ids.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import { type Flow, FlowRunner } from "../../../src/core/log/flow.ts";
import { BackgroundPace } from "../../../src/core/log/pace.ts";

const appends = (count: number) => Array<EntryHead>(count).fill({ bodyLength: 0 } as EntryHead);

/** A flow with 100,000 units of work, in steps of 1,000. */
function working() {
  const runner = new FlowRunner();
  const pace = new BackgroundPace(runner, 1000);
  let done = 0;
  function* work(): Flow<void> {
    while (++done < 100_000) if (pace.spend(1)) yield* pace.rest();
  }
  runner.start(work(), () => expect.fail());
  const step = () => {
    const before = done;
    runner.now = pace.deadline;
    pace.alarm(runner.now);
    return { work: done - before, period: pace.deadline - runner.now };
  };
  return { pace, step, done: () => done };
}

describe("background work", () => {
  it("waits for the deadline after each step", () => {
    const { pace, step, done } = working();
    pace.alarm((pace.deadline - 1) as Instant);
    expect(done()).toBe(1000);
    expect(step()).toEqual({ work: 1000, period: 1000 });
  });

  it("rests longer while clients append", () => {
    const { pace, step } = working();
    pace.appended(appends(1));
    expect(step().period).toBe(3000);
  });

  it("keeps up with many appends, in steps that stay bounded", () => {
    const { pace, step } = working();
    pace.appended(appends(500));
    expect(step()).toEqual({ work: 4000, period: 3000 });
    pace.appended(appends(50_000));
    expect(step().work).toBe(9000);
  });

  it("runs to its end when the log closes", () => {
    const { pace, done } = working();
    pace.stop();
    expect([done(), pace.deadline]).toEqual([100_000, NEVER]);
  });
});

it("packing takes shorter steps beside appends, unless it has to keep up with them", () => {
  const unitsOfStep = (count: number | null) => {
    const pace = new BackgroundPace({ now: 0 as Instant }, 2000);
    pace.rest().next();
    if (count !== null) pace.appended(appends(count));
    let units = 1;
    while (!pace.gentle.spend(1)) units++;
    return units;
  };
  expect(unitsOfStep(null)).toBe(2000);
  expect(unitsOfStep(1)).toBeLessThan(200);
  expect(unitsOfStep(100)).toBeGreaterThan(2000);
});
