// The timelines of the simulator's page, and the actions of its user.

import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { decodePlan } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import { makeTimeline, type RunRequest } from "../../../sim/tools/page/engine.ts";
import { sequenceOf } from "../../../sim/tools/page/sequence.ts";
import type { Timeline } from "../../../sim/tools/page/timeline.ts";
import {
  decodeActions,
  encodeActions,
  type UserAction,
} from "../../../sim/tools/page/user-actions.ts";
import { buildSwitched } from "../../suites/mutants/build.ts";
import { applies, MUTANTS } from "../../suites/mutants/catalogue.ts";

const PLAYGROUND = { kind: "playground", seed: "1", nodes: 3 } as const;

function timelineOf(
  actions: readonly UserAction[],
  source: RunRequest["source"] = PLAYGROUND,
): Timeline {
  const result = makeTimeline({ id: 1, source, actions, openUntilMs: 8000 });
  if (!("timeline" in result)) throw new Error(JSON.stringify(result));
  return result.timeline;
}

/** The conditions of a node, one after the other. */
function conditionsOf(timeline: Timeline, place: number): string[] {
  const conditions = (timeline.states[place] ?? []).map(({ condition }) => condition);
  return conditions.filter((condition, at) => condition !== conditions[at - 1]);
}

test("an action changes only what comes after it", () => {
  const before = (timeline: Timeline) => [
    timeline.explanations.filter(({ at }) => at < 5_000_000),
    timeline.transmissions.filter(({ sentAt }) => sentAt < 4_900_000),
  ];
  const undisturbed = timelineOf([]);
  const crashed = timelineOf([{ kind: "crash", node: 0, atMs: 5000 }]);
  expect(before(crashed)).toEqual(before(undisturbed));
  expect(conditionsOf(crashed, 0)).toContain("down");
  expect(conditionsOf(undisturbed, 0)).not.toContain("down");
});

test("a node that is started again follows the new leader, with its log", () => {
  const timeline = timelineOf([
    { kind: "power", node: 0, atMs: 3000 },
    { kind: "start", node: 0, atMs: 6000 },
    { kind: "end", atMs: 7000 },
  ]);
  expect(timeline.ending.isGood).toBe(true);
  const conditions = conditionsOf(timeline, 0);
  expect(conditions.slice(conditions.indexOf("leader")).slice(0, 4)).toEqual([
    "leader",
    "down",
    "starting",
    "follower",
  ]);
  expect(conditions.at(-1)).toBe("follower");
  const ends = timeline.states.slice(0, 3).map((states) => states.at(-1));
  expect(new Set(ends.map((state) => `${state?.last} ${state?.log}`)).size).toBe(1);
});

test("every kind of action fits a plan, and what was cut is healed", () => {
  const actions: UserAction[] = [
    { kind: "append", atMs: 2000 },
    { kind: "freeze", node: 1, atMs: 2100 },
    { kind: "start", node: 1, atMs: 2600 },
    { kind: "slow", node: 2, atMs: 2700 },
    { kind: "cut", node: 0, to: 1, atMs: 2800 },
    { kind: "cut-one-way", node: 1, to: 2, atMs: 2900 },
    { kind: "isolate", node: 2, atMs: 3000 },
    { kind: "heal", atMs: 3500 },
    { kind: "corrupt", node: 0, atMs: 3600 },
    { kind: "add", node: 3, atMs: 4000 },
    { kind: "lead", node: 2, atMs: 5000 },
    { kind: "remove", node: 1, atMs: 5500 },
    { kind: "hang", node: 0, atMs: 6000 },
    { kind: "end", atMs: 7000 },
  ];
  const timeline = timelineOf(actions);
  expect(timeline.ending.isGood).toBe(true);
  expect(timeline.linkCuts.length).toBeGreaterThan(2);
  expect(timeline.linkCuts.every(({ until }) => until !== null && until <= 3_500_000)).toBe(true);
  expect(conditionsOf(timeline, 3)).toContain("outside");
  expect(timeline.states[3]?.at(-1)?.isVoter).toBe(true);
  expect(decodeActions(encodeActions(actions))).toEqual(actions);
});

test("an address that was cut off or changed keeps its valid parts", () => {
  expect(decodeActions("100crash1_200cu")).toEqual([{ kind: "crash", node: 1, atMs: 100 }]);
  expect(decodeActions("x__-1heal_5crash_5cut1")).toEqual([]);
});

test("a timeline shows the run of the command line, and messages arrive after they were sent", () => {
  const text = readFileSync("scenarios/disk-faults/torn-tail-after-power-loss.json", "utf8");
  const timeline = timelineOf([], { kind: "plan", text });
  expect(timeline.ending.note).toContain(runPlan(decodePlan(text)).digest);
  const arrived = timeline.transmissions.filter(({ arrivedAt }) => arrivedAt !== null);
  expect(arrived.length).toBeGreaterThan(timeline.transmissions.length / 2);
  expect(arrived.every(({ sentAt, arrivedAt }) => (arrivedAt ?? 0) >= sentAt)).toBe(true);
});

test("an invalid plan is an error for the page", () => {
  const source = { kind: "plan", text: '{"nodes": 0}' } as const;
  expect(makeTimeline({ id: 7, source, actions: [], openUntilMs: 0 })).toMatchObject({
    id: 7,
    error: expect.stringContaining("nodes"),
  });
});

test("a file that is neither plan nor recording is an error for the page", () => {
  const source = {
    kind: "recordings",
    files: [{ name: "a.png", bytes: new Uint8Array(9) }],
  } as const;
  expect(makeTimeline({ id: 8, source, actions: [], openUntilMs: 0 })).toEqual({
    id: 8,
    error: expect.stringMatching(/^a\.png: .*recording/),
  });
});

test("a node that is starved of CPU has one sentence, not one for each pause", () => {
  const mishaps = [{ kind: "pause", node: 1, atMs: 1000, forMs: 500, runsEveryMs: 10 }];
  const plan = { format: 1, seed: "1", nodes: 3, operations: [], mishaps, healAtMs: 2000 };
  const { explanations } = timelineOf([], { kind: "plan", text: JSON.stringify(plan) });
  const said = explanations.flatMap(
    ({ sentence }) => /n1 (freezes|is starved|goes on)/.exec(sentence)?.[1] ?? [],
  );
  expect(said).toEqual(["is starved", "goes on"]);
});

test("the diagram has the last messages of a node in their order, and each heartbeat once", () => {
  const rows = sequenceOf(timelineOf([{ kind: "isolate", node: 1, atMs: 3000 }]), 5_000_000, [1]);
  const messages = rows.flatMap((row) => ("message" in row ? row.message : []));
  expect(messages.every(({ from, to }) => from === 1 || to === 1)).toBe(true);
  expect(rows.map(({ at }) => at)).toEqual(rows.map(({ at }) => at).sort((a, b) => a - b));
  expect(
    rows.some((row) => "message" in row && row.message.kind === "heartbeat" && row.times > 1),
  ).toBe(true);
});

test("the page finds a run for each bug that it offers", async () => {
  const bugs = MUTANTS.filter(({ name, isOnPage }) => isOnPage && applies(name));
  const { dist, remove } = await buildSwitched(bugs);
  onTestFinished(remove);
  const switchOn = (...names: string[]) => Object.assign(globalThis, { mutantsOn: new Set(names) });
  switchOn();
  const { findBrokenPlan } = await import(
    pathToFileURL(`${dist}/sim/tools/page/bug-search.js`).href
  );
  for (const { name } of bugs) {
    switchOn(name);
    expect(runPlan(findBrokenPlan()).violation, `${name} is the cause`).toBeNull();
  }
});
