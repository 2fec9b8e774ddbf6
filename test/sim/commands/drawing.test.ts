// The picture of a run: it shows the roles and faults of each node, and where and why a run failed.
// The same plan always gives the same picture.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { main } from "../../../sim/main.ts";
import { drawingOf } from "../../../sim/observe/drawing.ts";
import { DrawingRecorder } from "../../../sim/observe/drawing-recorder.ts";
import type { Observer, Stage } from "../../../sim/observe/observer.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";

const PLAN = planOf({
  format: 1,
  seed: "drawing",
  nodes: 3,
  operations: [{ kind: "append", client: 0, atMs: 1000, times: 9, everyMs: 200 }],
  mishaps: [
    { kind: "partition", side: [0], atMs: 1500, forMs: 300 },
    { kind: "pause", node: 1, atMs: 2200, forMs: 100 },
    { kind: "crash", node: 2, how: "power", atMs: 2500, downMs: 500 },
  ],
  healAtMs: 4000,
});

function draw(...observers: readonly Observer[]): string {
  const sketch = new DrawingRecorder();
  return drawingOf(sketch, runPlan(PLAN, [...sketch.observers, ...observers]), "a & b");
}

/** What a viewer says of each shape. */
function reportedIn(svg: string): string[] {
  return [...svg.matchAll(/<g><title>(.*?)<\/title>/g)].map(([, text = ""]) => text);
}

test("a picture shows the roles of each node and its faults", () => {
  const reported = reportedIn(draw());
  expect(reported.filter((text) => /^n\d leader, term \d+, /.test(text))).not.toEqual([]);
  expect(reported).toContainEqual(expect.stringMatching(/^n1 paused, .* 2\.200 s to 2\.300 s$/));
  expect(reported).toContainEqual(expect.stringMatching(/^2\.500 s: n2 loses power/));
  expect(reported).toContainEqual(expect.stringMatching(/^n2 is down, 2\.500 s to 3\.000 s$/));
  expect(reported).toContainEqual("n0 and n1 n2 are cut off from each other, 1.500 s to 1.800 s");
  expect(reported).toContainEqual(expect.stringMatching(/^\d+ acknowledged$/));
  expect(reported).toContainEqual("4.000 s: faults over");
});

test("a picture is well-formed, and the same for the same plan", () => {
  const svg = draw();
  expect(draw()).toBe(svg);
  expect(svg).toContain("PASS a &amp; b: 3 nodes");
  const open: string[] = [];
  for (const [, end, name, own] of svg.matchAll(/<(\/?)([a-z]+)[^<>]*?(\/?)>/g)) {
    if (end === "/") expect(open.pop()).toBe(name);
    else if (own !== "/" && name !== undefined) open.push(name);
  }
  expect(open).toEqual([]);
  expect(svg).not.toMatch(/NaN|undefined|Infinity/);
});

test("a picture of a run that fails ends there, with the facts", () => {
  let stage: Stage | null = null;
  const picky: Observer = {
    attach: (given) => {
      stage = given;
    },
    nodePaused: ({ name: node }) => {
      stage?.report({ property: "order", facts: ["1 < 2", "2 < 1"], at: stage.now, node });
    },
  };
  const svg = draw(picky);
  expect(svg).toContain("FAIL a &amp; b: order does not hold");
  expect(svg).toContain("1. 1 &lt; 2");
  expect(svg).toContain("2. 2 &lt; 1");
});

test("--draw writes the picture, of one whole run", async () => {
  const file = path.join(tmpdir(), `cairn-drawing-${process.pid}`, "run.svg");
  const lines: string[] = [];
  const run = (...args: string[]) => main(args, (line) => void lines.push(line));
  try {
    expect(
      await run("--plan", "scenarios/elections/star-elects-its-middle.json", "--draw", file),
    ).toBe(0);
    expect(readFileSync(file, "utf8")).toMatch(/^<svg .*<\/svg>\n$/s);
    expect(await run("--seeds", "2", "--draw", file)).toBe(64);
    expect(await run("--seed", "1", "--until", "1s", "--draw", file)).toBe(64);
  } finally {
    rmSync(path.dirname(file), { recursive: true, force: true });
  }
});

test("--draw refuses the name of another format", async () => {
  const lines: string[] = [];
  expect(await main(["--seed", "1", "--draw", "x.png"], (line) => void lines.push(line))).toBe(64);
  expect(lines).toEqual(["error: --draw: the picture is SVG, so name it x.svg"]);
});

test("a removed node is drawn as no member, and only a learner as a learner", () => {
  const sketch = new DrawingRecorder();
  const operations = [
    { kind: "demote-member", client: 0, atMs: 1000, node: 2 },
    { kind: "remove-member", client: 0, atMs: 2000, node: 2 },
  ];
  const report = runPlan(planOf({ ...PLAN, operations, mishaps: [] }), sketch.observers);
  const roles = reportedIn(drawingOf(sketch, report, "a plan")).filter((text) => /^n2 /.test(text));
  expect(roles.slice(-2)).toEqual([
    expect.stringMatching(/^n2 learner, term \d+, 1\.\d+ s to 2\./),
    expect.stringMatching(/^n2 is no member, 2\./),
  ]);
});

function makeFolder(): string {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-drawing-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test.for(["--draw", "--page", "--trace"])("%s refuses a bad path before the run", async (flag) => {
  const folder = makeFolder();
  writeFileSync(path.join(folder, "file"), "");
  for (const file of [folder, path.join(folder, "file", "run")]) {
    const lines: string[] = [];
    expect(await main(["--seed", "1", flag, file], (line) => void lines.push(line))).toBe(64);
    expect(lines).toEqual([expect.stringContaining(`error: ${flag}: cannot write ${file}`)]);
  }
});

test("the picture and the page of a mutant show the shrunk run, with its bug and rule", async () => {
  const folder = makeFolder();
  const [picture, page] = [path.join(folder, "run.svg"), path.join(folder, "run.html")];
  const lines: string[] = [];
  const args = ["--mutant", "ack-before-fsync", "--shrink", "1", "--draw", picture, "--page", page];
  expect(await main(args, (line) => void lines.push(line))).toBe(1);
  const printed = lines.join("\n").replace(/\s+/g, " ");
  const svg = readFileSync(picture, "utf8");
  expect(svg).toMatch(/<title>FAIL .* \(shrunk\) with the bug ack-before-fsync: /);
  expect(svg).toMatch(/>Rule: \w+/);
  const [, data = ""] = / id="timeline">(.*?)<\/script>/.exec(readFileSync(page, "utf8")) ?? [];
  const { ending, names } = JSON.parse(data);
  expect(printed).toContain(`The smaller plan has ${names.length} node`);
  expect(printed).toContain(ending.facts[0]);
  expect(svg).toContain(ending.facts[0]);
}, 180_000);

test("the legend has every colour of a picture, each with one meaning", () => {
  const svg = draw();
  const patches = /<rect x="0" y="3" [^>]*fill="(#\w+)"\/><text[^>]*>/g;
  const explained = [...svg.matchAll(patches)].map(([, colour]) => colour);
  expect(new Set(explained).size).toBe(explained.length);
  const bars = [...svg.matchAll(/<\/title><rect [^>]*height="(?!9")[^>]*fill="(?!#fff)(#\w+)"/g)];
  expect(explained).toEqual(expect.arrayContaining(bars.map(([, colour]) => colour)));
  for (const words of ["down", "committed", "cut off one way", "failed or unknown appends"])
    expect(svg).toContain(`>${words}</text>`);
});

test("a picture labels the nodes of a second cluster", () => {
  const sketch = new DrawingRecorder();
  const report = runPlan(planOf({ ...PLAN, mishaps: [], second: { nodes: 1 } }), sketch.observers);
  const labels = drawingOf(sketch, report, "a plan").match(/(?<="10">cluster )\d/g);
  expect(labels).toHaveLength(3);
  expect(new Set(labels).size).toBe(2);
  expect(draw()).not.toContain(">cluster");
});

test("a leader that is starved of CPU is still drawn as the leader", () => {
  const sketch = new DrawingRecorder();
  const starve = { kind: "pause", node: "leader", atMs: 1500, forMs: 500, runsEveryMs: 5 } as const;
  const report = runPlan(planOf({ ...PLAN, mishaps: [starve] }), sketch.observers);
  const reported = reportedIn(drawingOf(sketch, report, "a plan"));
  expect(
    reported.filter((text) => /leader|paused|starved/.test(text) && text.startsWith("n")),
  ).toEqual([
    expect.stringMatching(/^n\d leader, term/),
    expect.stringMatching(/^n\d is starved of CPU, 1\.500 s to [12]\.\d+ s$/),
  ]);
});
