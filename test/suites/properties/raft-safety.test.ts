// Random events in small clusters: messages are lost, repeated and reordered, servers crash, logs
// are trimmed, members change. The safety properties hold after every event. Once the faults end,
// every request is answered and all logs are equal.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  addUp,
  play,
  type RaftRunCounts,
  type RaftSetting,
  storyOf,
} from "../../../sim/fuzzers/raft/plans.ts";
import { cases } from "../../effort.ts";

const plans = fc.array(fc.noBias(fc.nat(0x7fff_ffff)), {
  minLength: 500,
  maxLength: 1500,
  size: "max",
});

/** Runs `numRuns` plans. A failing one is reported, but not shrunk, which would take too long. */
async function playMany(setting: RaftSetting, seed: number, runs: number): Promise<RaftRunCounts> {
  const all: RaftRunCounts[] = [];
  const numRuns = cases(runs);
  const property = fc.property(plans, (moves) => {
    all.push(play(setting, moves));
  });
  await fc.assert(property, { seed, numRuns, endOnFailure: true });
  const seen = addUp(all);
  // A run without events would prove nothing.
  expect(seen.committed).toBeGreaterThan(numRuns);
  expect(seen.crashes).toBeGreaterThan(numRuns / 2);
  expect(seen.reads).toBeGreaterThan(0);
  return seen;
}

test.each([
  [1, 0, 20],
  [2, 0, 25],
  [3, 0, 100],
  [3, 1, 25],
  [5, 0, 75],
])(
  "a cluster of %i voters and %i learners stays safe and recovers",
  async (voters, learners, runs) => {
    const seen = await playMany({ voters, learners }, 20_261_120 + voters, runs);
    if (voters >= 3) expect(seen.truncations).toBeGreaterThan(0);
  },
);

test.each([
  [1, 2, 25],
  [3, 2, 75],
  [3, 4, 50],
])(
  "a cluster of %i voters stays safe while %i others come and go",
  async (voters, joiners, runs) => {
    const seen = await playMany({ voters, joiners }, 20_261_121 + voters + joiners, runs);
    expect(seen.memberships).toBeGreaterThan(runs);
    expect(seen.joint).toBeGreaterThan(runs / 4);
    expect(seen.installs).toBeGreaterThan(runs / 20);
    expect(seen.transfers).toBeGreaterThan(0);
  },
);

test.each([
  [3, 0, 50],
  [3, 2, 25],
  [5, 0, 25],
])(
  "messages that arrive again terms later do no harm with %i voters and %i others",
  async (voters, joiners, runs) => {
    await playMany({ voters, joiners, repeats: true }, 20_261_218 + voters + joiners, runs);
  },
);

test.each([
  [3, 0, 25],
  [3, 2, 15],
  [5, 0, 15],
])(
  "reads see everything committed while processes of %i voters and %i others stand still",
  async (voters, joiners, runs) => {
    await playMany({ voters, joiners, pauses: true }, 20_261_219 + voters + joiners, runs);
  },
);

test.each([
  [3, 0, 50],
  [3, 2, 50],
  [5, 0, 25],
])(
  "invalid messages change nothing with %i voters and %i others",
  async (voters, joiners, runs) => {
    const setting = { voters, joiners, badInput: true };
    const seen = await playMany(setting, 20_261_122 + voters + joiners, runs);
    expect(seen.dropped).toBeGreaterThan(runs * 20);
  },
);

test.each([
  [3, 0, 50],
  [3, 2, 25],
  [5, 0, 25],
])(
  "a cluster of %i voters and %i others stays safe while disks hang, and recovers",
  async (voters, joiners, runs) => {
    const seen = await playMany({ voters, joiners, hungDisks: true }, 20_261_123 + voters, runs);
    expect(seen.gaveWay).toBeGreaterThan(runs / 3);
  },
);

test.each([
  [3, 0, 100],
  [3, 1, 25],
  [5, 0, 75],
])(
  "a cluster of %i voters and %i learners stays safe while logs lose entries, and recovers",
  async (voters, learners, runs) => {
    const seen = await playMany({ voters, learners, losses: true }, 20_261_124 + voters, runs);
    expect(seen.losses).toBeGreaterThan(runs);
    expect(seen.recoveries).toBeGreaterThan(runs / 2);
    expect(seen.installs).toBeGreaterThan(runs / 20);
  },
);

test.each([
  [3, 2, 25],
  [3, 4, 20],
])(
  "a cluster of %i voters stays safe while %i others are added and removed and logs lose entries",
  async (voters, joiners, runs) => {
    const seen = await playMany({ voters, joiners, losses: true }, 20_261_125 + joiners, runs);
    expect(seen.memberships).toBeGreaterThan(runs);
    expect(seen.losses).toBeGreaterThan(runs);
    expect(seen.recoveries).toBeGreaterThan(runs / 4);
    expect(seen.joint).toBeGreaterThan(runs / 4);
  },
);

test("a cluster gives equal outputs for equal events, byte by byte", async () => {
  const setting = { voters: 3, joiners: 2 };
  const property = fc.property(plans, (moves) => {
    const story = storyOf(setting, moves);
    expect(story.split("\n").length).toBeGreaterThan(500);
    expect(storyOf(setting, moves)).toBe(story);
  });
  await fc.assert(property, { seed: 6, numRuns: cases(5), endOnFailure: true });
});
