// Log lines that wait to be written, with an output that accepts as much as the test says.

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";

import type { LineOutlet } from "../../../src/adapters/telemetry/line-outlet.ts";
import { LineWriter } from "../../../src/adapters/telemetry/line-writer.ts";

const INFO = 30;
const ERROR = 50;
const FATAL = 60;

/** Takes at most `room` bytes in all, then nothing; or fails. */
class Outlet implements LineOutlet {
  text = "";
  room = 0;
  failure: Error | null = null;
  /** Set: a write ends when this is called. */
  isSlow = false;
  finish: (() => void) | null = null;

  write(bytes: Uint8Array, done: (error: Error | null, written: number) => void): void {
    const end = () => {
      if (this.failure === null) done(null, this.writeNow(bytes));
      else done(this.failure, 0);
    };
    if (this.isSlow) this.finish = end;
    else end();
  }

  writeNow(bytes: Uint8Array): number {
    if (this.failure !== null) throw this.failure;
    const taken = bytes.subarray(0, this.room);
    this.text += Buffer.from(taken).toString();
    this.room -= taken.length;
    return taken.length;
  }
}

function subject(waitingBytesMax = 40) {
  const outlet = new Outlet();
  const pauses: number[] = [];
  const writer: LineWriter = new LineWriter(outlet, {
    waitingBytesMax,
    onDropped: (lines) => writer.write(`${lines} dropped\n`, INFO),
    pause: (ms) => void pauses.push(ms),
  });
  const say = (level: number, ...lines: string[]) => {
    for (const line of lines) writer.write(`${line}\n`, level);
  };
  return { outlet, writer, pauses, say };
}

const PLENTY = 1_000_000;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

describe("lines that are being written", () => {
  test("wait in order for a reader that stopped, until the buffer is full", () => {
    const { outlet, writer, say } = subject();
    outlet.room = 5;
    say(INFO, "0123456789", "abcdefghij", "ABCDEFGHIJ", "too much here", "this too, sadly", "fits");
    expect(outlet.text).toBe("01234");
    expect(writer.dropped).toBe(2);
    outlet.room = PLENTY;
    vi.advanceTimersByTime(1000);
    const lines = ["0123456789", "abcdefghij", "ABCDEFGHIJ", "fits", "2 dropped", ""];
    expect(outlet.text.split("\n")).toEqual(lines);
  });

  test("leave room for errors, and a fatal one always fits", () => {
    const { outlet, writer, say } = subject();
    say(INFO, "x".repeat(39), "no room");
    say(ERROR, "an error", "another");
    say(FATAL, "the last one");
    expect(writer.dropped).toBe(2);
    outlet.room = PLENTY;
    writer.flushSync();
    expect(outlet.text.split("\n").slice(1)).toEqual(["an error", "the last one", ""]);
  });

  test("are dropped and counted if they cannot be written, and continue with a new line", () => {
    const { outlet, writer, say } = subject();
    outlet.room = 4;
    say(INFO, "cut here");
    outlet.failure = new Error("ENOSPC");
    vi.advanceTimersByTime(1000);
    say(INFO, "nobody reads this");
    outlet.failure = null;
    outlet.room = PLENTY;
    say(INFO, "next");
    expect(writer.dropped).toBe(2);
    expect(outlet.text.split("\n")).toEqual(["cut ", "next", "2 dropped", ""]);
  });

  test("are written at the end of the process as long as a reader takes them", () => {
    const { outlet, writer, pauses, say } = subject(PLENTY);
    say(INFO, "a", "b");
    writer.flushSync();
    expect(outlet.text).toBe("");
    expect(pauses.reduce((sum, ms) => sum + ms, 0)).toBe(1000);
    outlet.room = PLENTY;
    writer.flushSync();
    expect(outlet.text).toBe("a\nb\n");
  });

  test("that a thread is writing are left to it at the end", () => {
    const { outlet, writer, say } = subject(PLENTY);
    outlet.isSlow = true;
    outlet.room = PLENTY;
    say(INFO, "first", "second");
    writer.flushSync();
    expect(outlet.text).toBe("second\n");
    outlet.finish?.();
    expect(outlet.text).toBe("second\nfirst\n");
  });
});
