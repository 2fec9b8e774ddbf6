// The parts of `cairn test` that need no process: its flags, its sweep and its story.

import { expect, test } from "vitest";
import { testOptionsOf } from "../../src/cli/test/test-flags.ts";
import { formatFault, KINDS, parseFault } from "../../src/testing/programs/faults.ts";
import type { Habits } from "../../src/testing/programs/habits.ts";
import { checkMarks } from "../../src/testing/programs/marks.ts";
import { warningsAboutWork } from "../../src/testing/programs/report.ts";
import { Story } from "../../src/testing/programs/story.ts";
import { planSweep } from "../../src/testing/programs/sweep.ts";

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
    quietMs: 0,
  };
}

const textsOf = (habits: Habits) =>
  planSweep(habits).map((plan) => plan.map(formatFault).join(" "));

test("a sweep has every kind, and `--fault` reads each of its faults back", () => {
  const faults = planSweep(worker(12, 5000)).flat();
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
  expect(textsOf(worker(1, 5000))).toContain(
    "pause/6000ms@mark:charged card#1 crash@after-commit:orders#1",
  );
  expect(textsOf(worker(12)).join()).not.toContain("pause/");
  expect(textsOf({ ...worker(12), groups: 0 }).join()).not.toContain("pause");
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
