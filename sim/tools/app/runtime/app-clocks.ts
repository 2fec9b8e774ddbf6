// The clocks that a user's program reads. Those of a spawned process are its own, and may be wrong.

import { performance as realPerformance } from "node:perf_hooks";
import type { EventLoop } from "../../../programs/event-loop.ts";
import { CURRENT } from "../process.ts";
import { type Callee, isCalledByProgram } from "./call-site.ts";

export interface ClockReadings {
  /** Called at each reading. Its result is added to the time. */
  aheadMs?(): number;
  /** Whether a reading by the program's own code is a point, which costs a look at the stack. */
  readonly notesReadings?: boolean;
}

const RealDate = Date;

/** Call it inside the run, after fake-timers has installed `fake`. */
export function provideClocks(
  loop: EventLoop,
  fake: object,
  { aheadMs, notesReadings }: ClockReadings,
): void {
  const findClock = (callee: Callee) => {
    const process = CURRENT.getStore();
    if (process?.clock == null) return null;
    // A loop may read the clock a million times at one instant.
    if (notesReadings && process.readClockAt !== loop.now && isCalledByProgram(callee)) {
      process.readClockAt = loop.now;
      process.reach("clock");
    }
    return process.clock;
  };
  const wallMs = (callee: Callee): number =>
    (findClock(callee)?.wallMs ?? loop.wallMs) + (aheadMs?.() ?? 0);
  const monotonicMs = (callee: Callee): number =>
    Math.floor((findClock(callee)?.micros ?? loop.now) / 1000) + (aheadMs?.() ?? 0);

  const dateNow = (): number => wallMs(dateNow);
  // `Temporal` and `Intl` of fake-timers read this property.
  Object.defineProperty(fake, "now", { get: dateNow });
  // Makes native dates. Those of fake-timers are a subclass, which strict comparisons notice.
  function VirtualDate(...args: unknown[]): Date | string {
    if (new.target === undefined) return new RealDate(wallMs(VirtualDate)).toString();
    return Reflect.construct(
      RealDate,
      args.length === 0 ? [wallMs(VirtualDate)] : args,
      new.target,
    );
  }
  const { prototype, parse, UTC } = RealDate;
  Object.defineProperty(VirtualDate, "name", { value: "Date" });
  loop.replace(
    globalThis,
    "Date",
    Object.assign(VirtualDate, { prototype, parse, UTC, now: dateNow }),
  );

  const now = (): number => monotonicMs(now);
  const uptime = (): number => monotonicMs(uptime) / 1000;
  const bigint = (): bigint => BigInt(monotonicMs(bigint)) * 1_000_000n;
  const hrtime = ([seconds, nanos]: [number, number] = [0, 0]): [number, number] => {
    const ms = monotonicMs(hrtime) - seconds * 1000 - nanos / 1e6;
    const whole = Math.floor(ms / 1000);
    return [whole, Math.round((ms - whole * 1000) * 1e6)];
  };
  for (const owner of [performance, realPerformance]) loop.replace(owner, "now", now);
  loop.replace(process, "uptime", uptime);
  loop.replace(process, "hrtime", Object.assign(hrtime, { bigint }));
}
