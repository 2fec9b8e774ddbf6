import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  checkLinearizable,
  type RecordedCall,
  recordHistory,
  type SequentialModel,
} from "../../sim/sim.ts";
import { cases } from "../effort.ts";

type Input = { write?: number; from?: number; to?: number; add?: number; key?: string };
type Call = RecordedCall<Input>;

const register: SequentialModel<number, Input, unknown> = {
  init: 0,
  step(value, { write, from, to = 0, add }) {
    if (write !== undefined) return [write, "ok"];
    if (add !== undefined) return [value + add, value + add];
    if (from === undefined) return [value, value];
    return value === from ? [to, true] : [value, false];
  },
};
const keyed = { ...register, key: ({ key }: Input) => key as string };
const write = (value: number, start: number, end?: number): Call => ({
  input: { write: value },
  start,
  end,
  result: end && "ok",
});
const read = (result: number, start: number, end: number): Call => ({
  input: {},
  start,
  end,
  result,
});
const withKey = (key: string, calls: Call[]) =>
  calls.map((call) => ({ ...call, input: { ...call.input, key } }));
const verdict = (...calls: Call[]) => checkLinearizable(register, calls).verdict;

/** Tries every order, straight from the definition. */
function hasOrder(state: number, calls: readonly Call[]): boolean {
  if (calls.every(({ end }) => end === undefined)) return true;
  return calls.some((call, nth) => {
    if (calls.some(({ end }) => (end ?? Infinity) < call.start)) return false;
    const [next, result] = register.step(state, call.input, undefined);
    return (
      (call.end === undefined || result === call.result) && hasOrder(next, calls.toSpliced(nth, 1))
    );
  });
}

test("it agrees with trying every order", async () => {
  const value = fc.nat(2);
  const input = fc.oneof(
    fc.constant({}),
    fc.record({ write: value }),
    fc.record({ from: value, to: value }),
    fc.constant({ add: 1 }),
  );
  const drawn = fc.record({ input, early: fc.nat(4), late: fc.nat(4), fate: fc.nat(15) });
  const seen = { pass: 0, fail: 0, unknown: 0 };
  // The calls take effect in turn. Some lose their answer, their effect, or both.
  const property = fc.property(
    fc.array(drawn, { minLength: 2, maxLength: 9, size: "max" }),
    (all) => {
      let state = 0;
      const calls = all.map(({ input, early, late, fate }, nth) => {
        const [next, result] = register.step(state, input, undefined);
        if (fate < 10) state = next;
        const start = 2 * nth - early;
        return fate > 6 && fate < 12
          ? { input, start }
          : { input, start, end: 2 * nth + late, result };
      });
      fc.pre(calls.some(({ end }) => end !== undefined));
      const report = checkLinearizable(register, calls);
      expect(report.verdict).toBe(hasOrder(0, calls) ? "pass" : "fail");
      if (report.verdict === "fail" && !report.explanation.includes("earlier call"))
        expect(hasOrder(0, report.contradiction)).toBe(false);
      seen[report.verdict]++;
    },
  );
  await fc.assert(property, { numRuns: cases(3000) });
  expect(Math.min(seen.pass, seen.fail)).toBeGreaterThan(200);
});

test("a call with an unknown outcome takes effect once at any later time, or never", () => {
  expect(verdict(write(1, 1), read(0, 2, 3))).toBe("pass");
  expect(verdict(write(1, 1), read(0, 2, 3), read(1, 4, 5))).toBe("pass");
  expect(verdict(read(1, 1, 2), write(1, 3))).toBe("fail");
  expect(verdict(write(1, 1), read(1, 2, 3), write(2, 4, 5), read(1, 6, 7))).toBe("fail");
});

test("a failure shows only the calls that contradict each other, as text and as a picture", () => {
  const noise = Array.from({ length: 500 }, (_, nth) => read(1, 10 + 2 * nth, 11 + 2 * nth));
  const calls = [
    write(1, 1, 2),
    ...noise,
    { ...write(2, 2000, 2010), client: "<a>\n" },
    { ...read(2, 2001, 2002), client: 1 },
    { ...read(1, 2003, 2004), client: 2 },
    write(3, 2005, 2006),
  ];
  const { explanation, svg, contradiction } = checkLinearizable(keyed, withKey("k", calls));
  expect(contradiction.map(({ start }) => start)).toEqual([2000, 2001, 2003]);
  expect(explanation.split("\n")).toEqual([
    "The history of the key 'k' is not linearizable. No order of these calls fits the model:",
    "  1  <a>\\n     ├─────────┤  { write: 2, key: 'k' } returns 'ok' (2000 to 2010)",
    "  2  client 1    ├─┤        { key: 'k' } returns 2 (2001 to 2002)",
    "  3  client 2        ├─┤    { key: 'k' } returns 1 (2003 to 2004)",
    "Call 3 returns 1, but the model gives 2.",
    "No order with the 502 other calls fits either.",
  ]);
  expect(svg).toContain("&lt;a&gt;");
  expect(svg).toContain("3. { key: 'k' } returns 1");
});

test("if all earlier calls matter, it shows the last ones and the state before them", () => {
  const add = (nth: number) => ({
    input: { add: 1 },
    start: 2 * nth,
    end: 2 * nth + 1,
    result: nth + 1,
  });
  const calls = [...Array.from({ length: 40 }, (_, nth) => add(nth)), read(41, 100, 101)];
  const { explanation, contradiction } = checkLinearizable(register, calls);
  expect(contradiction).toHaveLength(8);
  expect(explanation).toContain("One order of the 33 earlier calls leaves the state 33.");
  expect(explanation).toContain("Call 8 returns 41, but the model gives 40.");
});

/** No subset of these even numbers gives 1, and there are a billion. */
const HARD = [
  ...Array.from({ length: 30 }, (_, nth) => ({ input: { add: 2 << nth }, start: 0 })),
  read(1, 1, 2),
];

test("a search that runs out of its budget says unknown, unless another key fails", () => {
  const options = { maxSteps: 100_000 };
  const report = checkLinearizable(keyed, withKey("hard", HARD), options);
  expect(report).toMatchObject({
    verdict: "unknown",
    explanation: expect.stringContaining("maxSteps"),
  });
  const both = [...withKey("hard", HARD), ...withKey("easy", [read(1, 1, 2)])];
  expect(checkLinearizable(keyed, both, options).verdict).toBe("fail");
});

test("a history in which nothing has returned proves nothing", () => {
  expect([verdict(), verdict(write(1, 1))]).toEqual(["unknown", "unknown"]);
});

test("the steps grow with the length of a history, also with many unknown outcomes", () => {
  const calls = Array.from({ length: 20_000 }, (_, nth) => {
    if (nth % 500 === 499) return write(-nth, nth);
    return nth % 2 === 0 ? write(nth, nth - 3, nth + 4) : read(nth - 1, nth - 2, nth + 2);
  });
  expect(checkLinearizable(register, calls, { maxSteps: 500 * calls.length }).verdict).toBe("pass");
  const stale = [...calls.slice(0, 4000), read(0, 5000, 5001)];
  expect(checkLinearizable(register, stale).verdict).toBe("fail");
});

test("many reads at once do not make the search explode", () => {
  const reads = Array.from({ length: 200 }, (_, nth) => read(nth % 2, 2, 9));
  const calls = [write(1, 1, 10), ...reads, read(0, 11, 12)];
  const { verdict, contradiction } = checkLinearizable(register, calls);
  expect([verdict, contradiction.length]).toEqual(["fail", 2]);
  // A write of the present value fits at once, but may be needed later.
  const late = [write(0, 1, 10), write(1, 2, 3), read(1, 4, 5), read(0, 6, 7)];
  expect(checkLinearizable(register, late).verdict).toBe("pass");
});

test("a model can accept any of several results, and keep its state in a map", () => {
  const tokens: SequentialModel<Map<string, number>, string, unknown> = {
    init: new Map(),
    step: (last, name, seen) =>
      typeof seen === "number" && seen > (last.get(name) ?? 0)
        ? [new Map(last).set(name, seen), seen]
        : [last, "a higher token"],
  };
  const take = (result: number, start: number) => ({ input: "a", start, end: start + 1, result });
  expect(checkLinearizable(tokens, [take(3, 0), take(9, 2)]).verdict).toBe("pass");
  expect(checkLinearizable(tokens, [take(9, 0), take(3, 2)]).explanation).toContain(
    "returns 3, but the model gives 'a higher token'",
  );
});

test.each([
  [
    { init: [], step: (list: number[]) => [list, list.push(1)] },
    [read(1, 1, 2)],
    /has changed its state/,
  ],
  [{ init: new (class Hidden {})(), step: register.step }, [read(1, 1, 2)], /plain data.*Hidden/],
  [{ init: 0, step: async () => [0, 0] }, [read(0, 1, 2)], /cannot be async/],
  [{ step: register.step }, [], /`init`/],
  [keyed, [read(0, 1, 2)], /must give a string or a number/],
  [register, [{ input: {}, start: 1, ended: 2, result: 5 }], /call 0 .* a `result`, but no `end`/],
  [register, [read(0, 2, 1)], /not before its `start`/],
  [register, [{ input: {}, start: 1n }], /a number as its `start`/],
])("a mistake in a model or a history is named: %#", (model, calls, message) => {
  expect(() => checkLinearizable(model as never, calls as never)).toThrow(message);
});

test("a recording keeps the order of calls, leaves errors unknown, and survives JSON", async () => {
  const history = recordHistory(register, { hadNoEffect: (error) => error === "refused" });
  await history.call({ write: 1 }, async () => "ok");
  await expect(history.call({ write: 2 }, () => Promise.reject("timeout"))).rejects.toBe("timeout");
  await expect(history.call({ write: 3 }, () => Promise.reject("refused"))).rejects.toBe("refused");
  expect(await history.call({}, () => 2)).toBe(2);
  expect(history.check().verdict).toBe("pass");
  await history.call({}, () => 3);
  expect(checkLinearizable(register, JSON.parse(JSON.stringify(history.calls))).verdict).toBe(
    "fail",
  );
});
