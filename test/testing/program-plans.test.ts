// The parts of `cairn test` that need no process: its flags, its sweep and its story.

import { expect, test } from "vitest";
import { testOptionsOf } from "../../src/cli/test/test-flags.ts";
import { formatFault, KINDS, parseFault } from "../../src/testing/programs/faults.ts";
import type { Habits } from "../../src/testing/programs/habits.ts";
import { checkMarks } from "../../src/testing/programs/marks.ts";
import { checkScript } from "../../src/testing/programs/mistakes.ts";
import { warningsAboutWork } from "../../src/testing/programs/report.ts";
import { ShellCommand } from "../../src/testing/programs/shell-command.ts";
import { Story } from "../../src/testing/programs/story.ts";
import { planSweep } from "../../src/testing/programs/sweep.ts";
import { describeUnserved } from "../../src/testing/proxy/served-requests.ts";

function worker(visits: number, firstCommitMs = 20): Habits {
  const start = { at: "after-fetch", site: "orders", visits: 1, firstAt: 0 } as const;
  const commit = { site: "orders", visits, firstAt: firstCommitMs };
  const points: Habits["points"] = [
    start,
    { at: "mark", site: "charged card", visits, firstAt: 10 },
    { at: "before-commit", ...commit },
    { at: "after-commit", ...commit },
  ];
  return {
    points,
    start,
    workMs: 500,
    isWorkTimed: true,
    runMs: 1000,
    isJob: false,
    groups: 1,
    hasOffsets: true,
    uncommittedTopics: [],
    transactions: "none",
    records: visits,
    quietMs: 0,
  };
}

function withCalls(habits: Habits, visits: number): Habits {
  const call = { site: "DB", visits, firstAt: 5 };
  const calls = [
    { at: "before-call", ...call },
    { at: "after-call", ...call },
  ] as const;
  return { ...habits, points: [...habits.points, ...calls] };
}

const textsOf = (habits: Habits) =>
  planSweep(habits, 4000).map((plan) => plan.map(formatFault).join(" "));

test("a sweep has every kind, and `--fault` reads each of its faults back", () => {
  const faults = planSweep(
    { ...withCalls(worker(12, 5000), 24), transactions: "long" },
    4000,
  ).flat();
  expect(new Set(faults.map(({ kind }) => kind))).toEqual(new Set(KINDS));
  expect(faults.map(formatFault).map(parseFault)).toEqual(faults);
});

test.each(["mark:charged card", "before-commit:orders", "after-commit:orders"])(
  "%s gets a crash at each of 30 visits, and at a few of 5000",
  (point) => {
    const crashes = (visits: number) =>
      textsOf(worker(visits)).filter((text) => text.startsWith(`crash@${point}#`));
    expect(new Set(crashes(30))).toEqual(
      new Set(Array.from({ length: 30 }, (_, nth) => `crash@${point}#${nth + 1}`)),
    );
    expect(crashes(5000)).toHaveLength(7);
    expect(crashes(5000)).toContain(`crash@${point}#5000`);
  },
);

test("only a commit by a timer is awaited, and only a group gets a second instance", () => {
  expect(textsOf(worker(1, 5000)).join()).toMatch(/pause\/6000ms@\S+ crash@after-commit:orders#1/);
  expect(textsOf(worker(12)).join()).not.toContain("pause/");
  expect(textsOf({ ...worker(12), groups: 0 }).join()).not.toContain("pause");
});

test("stalls come first, and outlast a slow timer of commits", () => {
  expect(textsOf(withCalls(worker(12), 12)).slice(0, 2)).toEqual([
    "stall@before-call:DB#6",
    "stall@mark:charged card#6",
  ]);
  expect(textsOf(worker(1, 9000))[0]).toBe("stall/10000ms@mark:charged card#1");
});

test.each([
  [12, 1],
  [48, 4],
  [3, 3],
  [5000, 5],
])("of %i calls for 12 records, %i in a row lose their answer", (calls, count) => {
  const texts = textsOf(withCalls(worker(12), calls));
  expect(texts.filter((text) => text.startsWith("no-answers@after-call"))).toHaveLength(count);
  expect(texts.join()).toContain("disconnected/32000ms@before-call:DB");
});

test("a pause is planned in two lengths only if a transaction outlasts the session", () => {
  const kindsOf = (transactions: Habits["transactions"]) =>
    new Set(
      textsOf({ ...worker(12), transactions })
        .join()
        .match(/long-pause|transaction-timeout/g),
    );
  expect(kindsOf("none")).toEqual(new Set());
  expect(kindsOf("short")).toEqual(new Set(["transaction-timeout"]));
  expect(kindsOf("long")).toEqual(new Set(["long-pause", "transaction-timeout"]));
});

test("a request is named if its API or its version is not served", () => {
  expect(describeUnserved(8, 1)).toContain("OffsetCommit 1, but");
  expect(describeUnserved(999, 3)).toContain("version 3 of API 999");
  // OffsetCommit, SaslHandshake, and a version of ApiVersions from the future
  expect([describeUnserved(8, 2), describeUnserved(17, 1), describeUnserved(18, 99)]).toEqual([
    null,
    null,
    null,
  ]);
});

test("a check is broken only if the work has not changed its error", () => {
  const missing = ["python: can't open file 'chek.py': [Errno 2] No such file or directory"];
  expect(() => checkScript(missing, missing)).toThrow("mistyped");
  expect(() => checkScript(missing, ["lost: 3"])).not.toThrow();
  expect(() => checkScript(["order 0 not found"], ["order 0 not found"])).not.toThrow();
});

test("the frames of a Go panic do not hide its message", async () => {
  const frames = "main.charge(0x1)\n\t/src/main.go:12 +0x1d\n".repeat(9);
  const TRACE = `panic: no table\n\ngoroutine 1 [running]:\n${frames}exit status 2\n`;
  const command = new ShellCommand('printf %s "$TRACE"', { TRACE });
  await command.exited;
  await command.kill();
  expect(command.lastLines()).toEqual(["panic: no table", "exit status 2"]);
});

test("little work is a warning, unless there are marks to aim at", () => {
  expect(warningsAboutWork({ ...worker(1), workMs: 30 }).join()).toContain("too little work");
  expect(warningsAboutWork({ ...worker(12), workMs: 30 })).toEqual([]);
  expect(warningsAboutWork(worker(1))).toEqual([]);
});

test("marks without a name, or with one for each record, are refused", () => {
  const marks = (names: string[]) => () => checkMarks(names.map((site) => ({ at: "mark", site })));
  expect(marks([""])).toThrow("needs a name");
  expect(marks(Array.from({ length: 60 }, (_, id) => `order-${id}`))).toThrow("without the id");
});

test.each([
  [{ fault: ["crash"] }, "--fault: expected a fault such as"],
  [{ fault: ["crash@mark:a#0"] }, "--fault: expected"],
  [{ fault: ["melt@mark:a"] }, "melt is none of the kinds"],
  [{ fault: ["crash@constructor:a"] }, "none of the points"],
  [{ fault: ["no-answers@mark:a"] }, "needs a response"],
  [{ fault: ["stall@mark:a+5ms"] }, "leave out the delay"],
  [{ backend: ["5432"] }, "--backend: expected"],
  [{ backend: ["DB=70000"] }, "--backend: expected"],
  [{ backend: ["DB=postgres://me:1234@db/shop"] }, "URL with a port"],
  [{ backend: ["DB=mongodb://a:1,b:2/shop"] }, "--backend: expected"],
  [{ backend: ["DB=1", "DB=2"] }, "twice"],
  [{ backend: ["KAFKA_BOOTSTRAP_SERVERS=a:1"] }, "reserved"],
  [{ kinds: ["crash,melt"] }, "--kinds: melt"],
  [{ topic: ["orders:0"] }, "--topic orders: expected a whole number"],
  [{ topic: ["orders:2:1"] }, "--topic orders: expected a whole number"],
  [{ topic: ["a b"] }, "--topic: "],
  [{ topic: ["a", "a:2"] }, "twice"],
  [{ nodes: "8" }, "--nodes"],
  [{ quiet: "500ms" }, "--quiet: expected seconds"],
  [{ tries: "2" }, "needs --fault"],
  [{ check: " " }, "--check: expected a command"],
])("%j is refused", (flags, message) => {
  expect(() => testOptionsOf({ service: "a", check: "b", ...flags })).toThrow(message);
});

test("a story folds routine work until the next event, and stays short", () => {
  const story = new Story();
  for (const offset of [0, 1, 2]) story.addRoutine("appends", `at ${offset}`);
  story.add("crashes");
  story.addRoutine("appends", "at 3");
  expect(story.lines().map((line) => line.slice(12))).toEqual([
    "appends at 2 (last of 3)",
    "crashes",
    "appends at 3",
  ]);
  for (let nth = 0; nth < 500; nth++) story.add(`event ${nth}`);
  expect(story.lines()).toHaveLength(41);
  expect(story.lines().at(-1)).toContain("event 499");
});
