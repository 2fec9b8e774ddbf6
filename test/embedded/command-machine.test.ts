// The limits of the machine that `commands` makes, which no simulated run reaches.

import { expect, test } from "vitest";
import { z } from "zod";
import { copyPieces, restorePieces } from "../../sim/tools/app/machine-snapshots.ts";
import { encodeBatch } from "../../src/core/entries/record-batch.ts";
import { encodeCommands } from "../../src/embedded/commands/batch.ts";
import { SESSIONS_MAX } from "../../src/embedded/commands/sessions.ts";
import { type CommandMachine, commands } from "../../src/exports/node.ts";

const DAY_MS = 86_400_000;
const NO_SNAPSHOT = { snapshot: () => Buffer.from("-"), restore() {} };

/** Applies batches of one session, and returns what that session hears. */
function sessionOn(machine: CommandMachine, session = "own") {
  const events = machine.follow(session);
  let last = 0;
  return (timeMs: number, given: [command: unknown, id?: string][], name = {}) => {
    const all = given.map(([command, id]) => ({
      value: Buffer.from(JSON.stringify(command)),
      key: id === undefined ? null : Buffer.from(id),
    }));
    const batch = { session, number: ++last, seen: machine.seen, commands: all, ...name };
    machine.apply({ timestamp: timeMs } as never, encodeBatch(encodeCommands(batch)) as never);
    const event = events.pop();
    return event?.kind === "applied" ? event.outcomes : event?.kind;
  };
}

const numbering = () => commands({ apply: (_: unknown, { number }) => number, ...NO_SNAPSHOT });

test("a late copy of a batch has no effect, even if its session was forgotten", () => {
  const machine = numbering();
  const own = sessionOn(machine);
  expect(own(1, [[0]])).toEqual([{ result: 1 }]);
  expect(own(1, [[0]], { number: 1, seen: 0 })).toBeUndefined();
  for (let nth = 0; nth < SESSIONS_MAX; nth++) sessionOn(machine, `s${nth}`)(1, []);
  expect(own(1, [[0]], { number: 1, seen: 0 })).toBe("doubtful");
  expect(own(1, [[0]])).toEqual([{ result: 2 }]);
});

test("an id lasts for a day, also in a snapshot and when log time is set back", () => {
  const [first, second] = [numbering(), numbering()];
  expect(sessionOn(first)(400 * DAY_MS, [[0, "a"]])).toEqual([{ result: 1 }]);
  restorePieces(second, copyPieces(first.snapshot()));
  const own = sessionOn(second, "other");
  expect(own(1000, [[0, "a"]])).toEqual([{ result: 1 }]);
  expect(own(DAY_MS, [[0, "a"]])).toEqual([{ result: 1 }]);
  expect(own(DAY_MS + 1000, [[0, "a"]])).toEqual([{ result: 2 }]);
});

test("a full table refuses new ids rather than forget one of the last two minutes", () => {
  const machine = commands({ apply: () => "x".repeat(60_000), ...NO_SNAPSHOT });
  const own = sessionOn(machine);
  const outcomes = own(
    1,
    Array.from({ length: 1200 }, (_, nth) => [0, `${nth}`]),
  ) as object[];
  expect(outcomes.findIndex((outcome) => "error" in outcome)).toBe(1115);
  expect(outcomes.at(-1)).toMatchObject({ error: { code: "overloaded" } });
  expect(own(119_000, [[0, "new"], [0, "0"], [0]])).toMatchObject([
    { error: { code: "overloaded" } },
    { result: expect.any(String) },
    { result: expect.any(String) },
  ]);
  expect(own(121_000, [[0, "new"]])).toMatchObject([{ result: expect.any(String) }]);
  expect(Math.max(...copyPieces(machine.snapshot()).map(({ length }) => length))).toBeLessThan(2e6);
});

test.each([
  [undefined, true],
  [null, true],
  [{ a: [1, "é"], absent: undefined }, true],
  [new Date(5), false],
  [new Map([[1, 2]]), false],
  [new (class Point {})(), false],
  ["\uD800", true],
  ["x".repeat(70_000), false],
])("a repeat gets an equal result, or hears that it is lost: %#", (result, isKept) => {
  const own = sessionOn(commands({ apply: () => result, ...NO_SNAPSHOT }));
  expect(own(1, [[0, "a"]])).toEqual([{ result }]);
  if (isKept) expect(own(1, [[0, "a"]])).toEqual([{ result }]);
  else expect(own(1, [[0, "a"]])).toMatchObject([{ error: { code: "result-lost" } }]);
});

test("a schema refuses a command before it is submitted, and a member with an older one stops", () => {
  const machine = commands({ apply: (n: number) => n, ...NO_SNAPSHOT }, { schema: z.number() });
  expect(() => machine.codecs.encode("1")).toThrow("expected number");
  expect(() => sessionOn(machine)(1, [["1"]])).toThrow("upgrade this member's program");
  const codec = { encode: async () => "", decode: () => 1 } as never;
  expect(() => commands(machine.state, { codec }).codecs.encode(1)).toThrow("returned a promise");
});

test("a machine is woken before the commands of that time, and a bounded number of times", () => {
  const calls: string[] = [];
  const state = {
    wakeAtMs: 10,
    apply: () => calls.push("apply"),
    wake(timeMs: number) {
      calls.push(`wake at ${timeMs}`);
      state.wakeAtMs += 10;
    },
    ...NO_SNAPSHOT,
  };
  const own = sessionOn(commands(state));
  own(9, [[0]]);
  own(25, [[0]]);
  expect(calls.splice(0)).toEqual(["apply", "wake at 25", "wake at 25", "apply"]);
  own(30 * DAY_MS, []);
  expect(calls).toHaveLength(2000);
});

test("it refuses half a timer, and the snapshot of another kind of machine", () => {
  expect(() => commands({ apply() {}, wakeAtMs: 1, ...NO_SNAPSHOT })).toThrow("no method wake");
  expect(() => commands({ apply() {}, wake() {}, ...NO_SNAPSHOT })).toThrow("no property wakeAtMs");
  expect(() => numbering().restore(Buffer.from("{}") as never)).toThrow("machine without commands");
});
