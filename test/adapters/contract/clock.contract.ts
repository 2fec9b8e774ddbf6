// Tests of what src/core/ports/clock.ts promises, for real and simulated clocks.

import { afterEach, beforeEach, describe, expect, test } from "vitest";

import { type Instant, NEVER } from "../../../src/core/base/ids.ts";
import type { Clock } from "../../../src/core/ports/clock.ts";

export interface ClockUnderTest {
  readonly clock: Clock;
  /** Lets the clock's own time go on until `isDone`, which is asked now and then. */
  driveUntil(isDone: () => boolean): Promise<void>;
  close(): void;
}

export function clockContract(name: string, make: () => ClockUnderTest): void {
  describe(`the clock contract: ${name}`, () => {
    let bench: ClockUnderTest;
    let clock: Clock;
    let rings: Instant[];
    let onRing: () => void;

    beforeEach(() => {
      bench = make();
      clock = bench.clock;
      rings = [];
      onRing = () => undefined;
      clock.attach({
        alarm: () => {
          rings.push(clock.now());
          onRing();
        },
      });
    });
    afterEach(() => bench.close());

    const inMillis = (ms: number): Instant => (clock.now() + ms * 1000) as Instant;
    const passMillis = (ms: number): Promise<void> => {
      const end = inMillis(ms);
      return bench.driveUntil(() => clock.now() >= end);
    };

    test("now is a whole number that never goes back", async () => {
      let last = clock.now();
      expect(Number.isSafeInteger(last)).toBe(true);
      for (let round = 0; round < 200; round++) {
        const now = clock.now();
        expect(Number.isSafeInteger(now)).toBe(true);
        expect(now).toBeGreaterThanOrEqual(last);
        last = now;
      }
      await passMillis(2);
      expect(clock.now()).toBeGreaterThanOrEqual(last + 2000);
    });

    test("wall is whole milliseconds of this century", () => {
      expect(Number.isSafeInteger(clock.wall())).toBe(true);
      expect(clock.wall()).toBeGreaterThan(Date.UTC(2020, 0));
      expect(clock.wall()).toBeLessThan(Date.UTC(2100, 0));
    });

    test("an alarm is triggered once, not before its instant", async () => {
      const at = inMillis(3);
      clock.wakeAt(at);
      await bench.driveUntil(() => rings.length > 0);
      expect(rings[0]).toBeGreaterThanOrEqual(at);
      await passMillis(5);
      expect(rings).toHaveLength(1);
    });

    test("a later alarm replaces an earlier one", async () => {
      clock.wakeAt(inMillis(1));
      const at = inMillis(6);
      clock.wakeAt(at);
      await bench.driveUntil(() => rings.length > 0);
      expect(rings[0]).toBeGreaterThanOrEqual(at);
      await passMillis(5);
      expect(rings).toHaveLength(1);
    });

    test("an earlier alarm replaces a later one", async () => {
      const late = inMillis(60_000);
      clock.wakeAt(late);
      clock.wakeAt(inMillis(1));
      await bench.driveUntil(() => rings.length > 0);
      expect(rings[0]).toBeLessThan(late);
    });

    test("an alarm in the past is triggered soon, but not inside the call", async () => {
      await passMillis(1);
      clock.wakeAt((clock.now() - 1000) as Instant);
      expect(rings).toHaveLength(0);
      await bench.driveUntil(() => rings.length > 0);
      await passMillis(2);
      expect(rings).toHaveLength(1);
    });

    test("an alarm at NEVER cancels the one before it", async () => {
      clock.wakeAt(inMillis(2));
      clock.wakeAt(NEVER);
      await passMillis(6);
      expect(rings).toHaveLength(0);
    });

    test("an alarm months ahead is not triggered today", async () => {
      clock.wakeAt(inMillis(2 ** 31 + 10));
      await passMillis(4);
      expect(rings).toHaveLength(0);
    });

    test("wakeSoon triggers one alarm for many calls, and not inside them", async () => {
      for (let call = 0; call < 10; call++) clock.wakeSoon();
      expect(rings).toHaveLength(0);
      await bench.driveUntil(() => rings.length > 0);
      await passMillis(2);
      expect(rings).toHaveLength(1);
    });

    test("wakeSoon does not change the alarm", async () => {
      let at = NEVER;
      // If the process stalls until the alarm is due, one ring serves both requests.
      for (const ms of [5, 100, 2000]) {
        rings = [];
        at = inMillis(ms);
        clock.wakeAt(at);
        clock.wakeSoon();
        await bench.driveUntil(() => rings.length > 0);
        if ((rings[0] as Instant) < at) break;
      }
      expect(rings[0]).toBeLessThan(at);
      await bench.driveUntil(() => rings.length > 1);
      expect(rings[1]).toBeGreaterThanOrEqual(at);
    });

    test("an alarm may set the next one", async () => {
      onRing = () => {
        if (rings.length < 3) clock.wakeAt(inMillis(1));
        else if (rings.length < 6) clock.wakeSoon();
      };
      clock.wakeAt(inMillis(1));
      await bench.driveUntil(() => rings.length > 5);
      await passMillis(3);
      expect(rings).toHaveLength(6);
    });
  });
}
