// The story of a run has every fault, and does not contradict itself.

import { expect, test } from "vitest";
import { drawingOf } from "../../../sim/observe/drawing.ts";
import { DrawingRecorder } from "../../../sim/observe/drawing-recorder.ts";
import { EventFormatter } from "../../../sim/observe/event-formatter.ts";
import { Trace } from "../../../sim/observe/trace.ts";
import { type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { runPlan } from "../../../sim/run.ts";
import { EVENT_WORDS } from "../../../sim/story/event-words.ts";
import { FAULT_WORDS } from "../../../sim/story/fault-words.ts";
import { TimelineRecorder } from "../../../sim/tools/page/timeline-recorder.ts";

function storyOf(mishaps: PlanDraft["mishaps"]): string {
  const trace = new Trace();
  runPlan(planOf({ format: 1, seed: "1", nodes: 3, operations: [], mishaps, healAtMs: 3000 }), [
    trace,
  ]);
  return trace.story().join("\n");
}

test("a node that runs now and then is not called paused", () => {
  const pause = { kind: "pause", atMs: 500, forMs: 500 } as const;
  const story = storyOf([
    { ...pause, node: 0, runsEveryMs: 10 },
    { ...pause, node: 1 },
  ]);
  expect(story.match(/n\d is (paused|starved)/g)?.sort()).toEqual([
    "n0 is starved",
    "n1 is paused",
  ]);
});

test("a long story has every fault, and its end", () => {
  const cuts = Array.from({ length: 30 }, (_, nth) => ({
    kind: "partition" as const,
    side: [2],
    atMs: 500 + 50 * nth,
    forMs: 10,
  }));
  expect(storyOf(cuts).match(/cannot reach|partition between .* ends/g)).toHaveLength(60);
});

const SPELL = { atMs: 1500, forMs: 200 };

test.for([
  [
    { kind: "forge", node: 2, ...SPELL },
    /n2 has a wrong entry \d+ on its disk, with valid checksums/,
  ],
  [{ kind: "lose-file", node: 1, file: "index", atMs: 1500, downMs: 20 }, /n1 loses a file/],
  [{ kind: "disk-hang", node: 1, of: "all", ...SPELL, downMs: 20 }, /n1 has a disk that hangs/],
  [{ kind: "slow-disk", node: 1, times: 5, ...SPELL }, /n1 suffers a slow disk/],
  [{ kind: "wall-step", node: 1, byMs: 70, atMs: 1500 }, /n1 suffers a clock jump of 70 ms/],
  [
    { kind: "rule", message: "heartbeat", verdict: "drop", ...SPELL },
    /drops of heartbeat messages/,
  ],
  [
    { kind: "copied-disk", node: 2, of: 1, atMs: 1500, downMs: 20 },
    /n2 gets a copy of the disk of n1/,
  ],
] as const)("the command, the picture, the page and traces tell %o alike", ([fault, words]) => {
  const operations = [
    { kind: "append", client: 0, atMs: 500, times: 20, everyMs: 30, bytes: 1000 },
  ];
  // Only a digest can be forged, and a leader writes one for each full segment.
  const options = { segmentBytesMax: 8192 };
  const draft = {
    format: 1,
    seed: "1",
    nodes: 3,
    options,
    operations,
    mishaps: [fault],
    healAtMs: 2000,
  };
  const [trace, sketch, page] = [new Trace(), new DrawingRecorder(), new TimelineRecorder()];
  const events: string[] = [];
  const formatter = new EventFormatter(({ node, what }) => void events.push(`${node} ${what}`));
  const report = runPlan(planOf(draft), [trace, formatter, ...sketch.observers, ...page.observers]);
  const story = trace.story().join("\n");
  const captions = page.timeline(null).explanations.map(({ sentence }) => sentence);
  for (const told of [story, drawingOf(sketch, report, ""), captions.join(), events.join()])
    expect(told).toMatch(words);
  if (fault.kind === "forge") expect(story).toContain("the cluster has recovered, without n2");
});

test("every kind of fault has words, or an event that shows its effect", () => {
  // `mishapBegan` is silent for these, and the hook beside each tells it.
  const effects = {
    "at-offload-step": "mishapBegan",
    "bit-rot": "bitsRotted",
    crash: "nodeCrashed",
    "crash-at-moment": "momentStruck",
    "disk-error": "mishapBegan",
    interrupt: "mishapBegan",
    "lost-write": "writeLost",
    "older-image": "diskReplaced",
    rollback: "diskReplaced",
    wipe: "diskReplaced",
  } as const;
  const wordless = Object.entries(FAULT_WORDS).flatMap(([kind, words]) =>
    words === null ? kind : [],
  );
  expect(wordless.sort()).toEqual([...Object.keys(effects), "respite"].sort());
  for (const hook of Object.values(effects)) expect(EVENT_WORDS[hook]).toBeTypeOf("function");
});
