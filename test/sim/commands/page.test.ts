// The timelines of the simulator's page, and the actions of its user.

import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { main } from "../../../sim/main.ts";
import { decodePlan } from "../../../sim/plan/plan.ts";
import { DEFAULT_PROFILE } from "../../../sim/plan/profiles.ts";
import { runPlan } from "../../../sim/run.ts";
import { decodeActions, encodeActions, type UserAction } from "../../../sim/tools/page/actions.ts";
import { decodeAddress, encodeAddress, FIRST_PAGE } from "../../../sim/tools/page/address.ts";
import { Engine, type RunSource } from "../../../sim/tools/page/engine.ts";
import { sequenceOf } from "../../../sim/tools/page/sequence.ts";
import { listTroubles, type RunTimeline } from "../../../sim/tools/page/timeline.ts";
import { buildSwitched } from "../../suites/mutants/build.ts";
import { applies, MUTANTS } from "../../suites/mutants/catalogue.ts";

const PLAYGROUND = { kind: "playground", seed: "1", nodes: 3 } as const;

/** `actions` may have the form of an address. */
function timelineOf(
  actions: readonly UserAction[] | string,
  source: RunSource = PLAYGROUND,
): RunTimeline {
  const list = typeof actions === "string" ? decodeActions(actions).actions : actions;
  return new Engine().run({ source, actions: list, openUntilMs: 9000 });
}

function runSeed(seed: string): RunTimeline {
  return timelineOf([], { kind: "seed", seed, profile: DEFAULT_PROFILE });
}

function runDraft(fields: object): RunTimeline {
  const operations = [{ kind: "append", client: 0, atMs: 500, times: 40, everyMs: 100 }];
  const plan = { format: 1, seed: "1", nodes: 3, operations, mishaps: [], healAtMs: 2000 };
  return timelineOf([], { kind: "plan", text: JSON.stringify({ ...plan, ...fields }) });
}

/** The sentences of the page's list, a line for each. */
function tell({ explanations }: RunTimeline): string {
  return explanations.flatMap(({ weight, sentence }) => (weight > 0 ? sentence : [])).join("\n");
}

async function findDigest(...args: string[]): Promise<string> {
  const lines: string[] = [];
  expect(await main([...args, "--json"], (line) => void lines.push(line))).toBe(0);
  return JSON.parse(lines.join("")).digest;
}

/** The conditions of a node, one after the other. */
function conditionsOf(timeline: RunTimeline, place: number): string[] {
  const conditions = (timeline.states[place] ?? []).map(({ condition }) => condition);
  return conditions.filter((condition, at) => condition !== conditions[at - 1]);
}

test("an action changes only what comes after it", () => {
  const before = (timeline: RunTimeline) => [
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
  expect(timeline.ending?.isGood).toBe(true);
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
  expect(timeline.ending?.isGood).toBe(true);
  expect(timeline.linkCuts.length).toBeGreaterThan(2);
  expect(timeline.linkCuts.every(({ until }) => until !== null && until <= 3_500_000)).toBe(true);
  expect(conditionsOf(timeline, 3)).toContain("outside");
  expect(timeline.states[3]?.at(-1)?.isVoter).toBe(true);
  expect(decodeActions(encodeActions(actions))).toEqual({ actions, rest: null });
  expect(tell(timeline).match(/^You /gm)).toHaveLength(actions.length);
  expect(tell(timeline)).not.toContain("Nothing changes");
});

test.for([
  ["seed=1&nodes=3&do=100crash1_200cu", 'at "200cu"', 1],
  ["seed=1&nodes=3&do=100crash1_5heal_200heal", 'at "5heal"', 1],
  ["seed=1&nodes=3&do=5cut1", 'at "5cut1"', 0],
  ["seed=1&nodes=3&do=100crash1&at=", 'at "at="', 1],
  ["seed=1&nod", 'at "nod"', 0],
  ["seed=1&nodes=", "1 to 6 nodes", 0],
  ["seed=1&profile=qui", 'no profile "qui"', 0],
  ["plan=%7B%22format%22%3A1%2C%2", "its plan is cut off", 0],
  ["seed=1&nodes=3&bug=other", 'no bug "other"', 0],
  ["se", "no valid seed", 0],
  ["seed=1&nodes=3&do=2001isolate0_2702append", "is cut off", 2],
] as const)("the link %s has an error, and keeps its valid actions", ([address, why, kept]) => {
  const { state, problem } = decodeAddress(`#${address}`, ["known"]);
  expect(problem).toContain(why);
  expect(state.actions).toHaveLength(kept);
  expect(state.bug).toBeNull();
});

test("a link has everything that the page shows", () => {
  const { actions } = decodeActions("5cut-one-way0-1_6end");
  const state = { ...FIRST_PAGE, actions, bug: "known", atMs: 7 };
  expect(decodeAddress(encodeAddress(state), ["known"])).toEqual({ state, problem: null });
});

test("a link that is cut anywhere before its time has an error", () => {
  const { actions } = decodeActions("2001isolate0_2702append_7686heal");
  for (const source of [PLAYGROUND, { kind: "seed", seed: "123", profile: "disks" }] as const) {
    const link = encodeAddress({ source, actions, bug: "known", atMs: 9680 });
    for (let length = 1; length <= link.indexOf("9680"); length++)
      expect(decodeAddress(link.slice(0, length), ["known"]).problem).toMatch(
        /cut off|cannot be shown/,
      );
  }
});

test("a leader that is cut off says why it steps down, and one that hands over does not say that", () => {
  const cutOff = /^n0 steps down: it has lost its majority\. .* appends wait/m;
  expect(tell(timelineOf("2000isolate0"))).toMatch(cutOff);
  expect(tell(timelineOf("2000lead1"))).toMatch(/^n0 steps down: it has heard of term/m);
});

test("a split vote is explained", () => {
  const mishaps = [
    { kind: "crash", node: "leader", how: "process", atMs: 1500, downMs: 3000 },
    {
      kind: "rule",
      message: "vote-request",
      verdict: "deliver-after",
      afterMs: 900,
      atMs: 1500,
      forMs: 2000,
    },
  ];
  const told = tell(
    runDraft({
      mishaps,
      healAtMs: 4000,
      options: { electionTimeoutMaxMs: 151, lostLeaderDivisor: 1 },
      network: { delayMinMicros: 20_000 },
    }),
  );
  expect(told).toMatch(/^n\d and n\d stood in term \d+ at once, and split the votes\./m);
  expect(tell(timelineOf([]))).not.toContain("split");
});

test.for([0, 1])("a bit that is flipped on n%i is found and repaired", (node) => {
  expect(tell(timelineOf(`3000corrupt${node}`))).toMatch(
    new RegExp(
      `n${node} has 1 flipped bit.*n${node} finds that entry \\d+ is corrupt.*n${node} has no corrupt entry`,
      "s",
    ),
  );
});

test("the verdict counts the appends of the list", () => {
  const { ending, requests } = timelineOf("1000end");
  const acknowledged = requests.filter(({ outcome }) => outcome === "ok").length;
  expect(ending?.headline).toContain(`: ${acknowledged} appends acknowledged`);
});

test("the page's first seed, and those of the manual, have the digest of the command", async () => {
  const pages = ["README.md", "CONTRIBUTING.md", "docs/internals/simulation.md"];
  const named = pages.flatMap((page) => readFileSync(page, "utf8").match(/(?<=--seed )\d+/g) ?? []);
  expect(named).not.toEqual([]);
  for (const seed of new Set([new Engine().findSeed(), ...named])) {
    const { omitted, ending } = runSeed(seed);
    expect(omitted, `the manual needs another seed than ${seed}`).toBeUndefined();
    expect(ending?.note).toContain(`digest ${await findDigest("--seed", seed)}`);
  }
});

test("a run says which parts of its plan it lacks", () => {
  const programs = [{ kind: "producer", atMs: 500 }];
  const { omitted, ending } = runDraft({ programs, situation: ["does producer*"] });
  expect([omitted, ending?.isGood]).toEqual(["its 1 client program", true]);
});

test.for(["2193isolate0_2413append_4597heal_6000end", "1500crash0_3000start0"])(
  "the plan that is saved after %s repeats the run",
  async (text) => {
    const order = { source: PLAYGROUND, actions: decodeActions(text).actions, openUntilMs: 6000 };
    const saved = new Engine().save(order);
    const folder = mkdtempSync(path.join(tmpdir(), "cairn-page-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    writeFileSync(path.join(folder, "plan.json"), saved.text);
    expect(await findDigest("--plan", path.join(folder, "plan.json"))).toBe(saved.digest);
    const [shown, repeated] = [
      new Engine().run(order),
      timelineOf([], { kind: "plan", text: saved.text }),
    ];
    const past = ({ states }: RunTimeline) =>
      states.map((list) => list.filter(({ at }) => at < 6e6));
    expect(past(repeated)).toEqual(past(shown));
    expect((shown.ending ?? repeated.ending)?.note).toContain(saved.digest);
  },
);

test("a playground runs only as far as asked, goes on from there, and reports progress", () => {
  const reports: string[] = [];
  const engine = new Engine((what) => void reports.push(what));
  const order = { source: PLAYGROUND, actions: [], openUntilMs: 4000 };
  const first = engine.run(order);
  expect(first.ending).toBeNull();
  expect(first.endsAt).toBeLessThanOrEqual(4e6);
  reports.length = 0;
  expect(engine.run({ ...order, openUntilMs: 9000 })).toEqual(timelineOf([]));
  expect(reports[0]).toMatch(/: 4\.\d of 9\.0 s$/);
});

test("the story of a healed partition has dropped entries, the new leader, catch-up and retries", () => {
  const timeline = timelineOf("2193isolate0_2413append_6597heal");
  const after = tell(timeline).split("You heal everything.")[1];
  expect(after).toMatch(/^n0 follows n[12], /m);
  expect(after).toMatch(
    /^n0 drops \d uncommitted entries \(entries \d+ to \d+\), .*\n(.*\n)*n0 has caught up/m,
  );
  expect(tell(timeline)).toMatch(/^Your client has retried for .* attempts/m);
  expect(timeline.requests.find(({ from }) => from.startsWith("you"))?.attempts).toBeGreaterThan(1);
  expect(tell(timelineOf([]))).not.toMatch(/drops|retried/);
});

test("a node that has failed for good is marked, and is not said to have the leader's log", () => {
  const timeline = runDraft({ outside: [{ node: 2, how: "cut" }] });
  expect(tell(timeline)).toContain("n2 fails for good: all its links are cut.");
  expect(tell(timeline)).toMatch(
    /recovered, without n2\. n[01] leads, and n[01] has the same log\. n2 has failed for good/,
  );
  expect(listTroubles(timeline.troubles, 2, timeline.endsAt)).toEqual(["failed for good"]);
  expect(timeline.linkCuts.filter(({ until }) => until === null)[0]?.pairs).toHaveLength(4);
});

test("the story has a removal, and does not say that the removed node has the leader's log", () => {
  const timeline = timelineOf("2000remove1_4000end");
  expect(tell(timeline)).toMatch(
    /is asked to remove n1\.\n(.*\n)*n1 is removed\. .* voters n0 and n2\./,
  );
  expect(tell(timeline)).toMatch(/recovered\. n0 leads, and n2 has the same log\. n1 was removed/);
  expect(listTroubles(timeline.troubles, 1, timeline.endsAt)).toEqual(["removed"]);
});

test("an action after the end is an error, and one without an effect says so", () => {
  for (const late of ["4000crash1", "4000append", "4000end"])
    expect(() => timelineOf(`1500crash0_2500end_${late}`)).toThrow(`"${late}" comes after`);
  const told = tell(timelineOf("2000heal_2100crash1_2200crash1_2300start2"));
  expect(told.match(/^You .* Nothing changes: /gm)).toHaveLength(3);
});

test.for([
  ["hung-disk-deposes-its-leader", /^n\d fails for good: its disk hangs/m],
  [
    "full-leader-hands-over",
    /^n\d suffers a full disk.*\n(.*\n)*n\d no longer suffers a full disk/m,
  ],
] as const)("the story has the fault of the scenario %s", ([name, sentence]) => {
  const [file = ""] = globSync(`scenarios/*/${name}.json`);
  expect(tell(timelineOf([], { kind: "plan", text: readFileSync(file, "utf8") }))).toMatch(
    sentence,
  );
});

test("the page describes a slow disk, and marks it until it is healed", () => {
  const timeline = timelineOf("2000slow1_3000heal");
  expect(tell(timeline)).toMatch(/^n1 suffers a slow disk.*\n(.*\n)*n1 no longer suffers a slow/m);
  const marks = [1.9e6, 2.5e6, 3.1e6].map((at) => listTroubles(timeline.troubles, 1, at));
  expect(marks).toEqual([[], ["slow disk"], []]);
});

test("a single node is cut off from nobody", () => {
  const mishaps = [{ kind: "partition", side: [0], atMs: 1000, forMs: 100 }];
  expect(tell(runDraft({ nodes: 1, mishaps }))).not.toMatch(/partition/);
});

test("correct nodes are accused of nothing, and the end of a run is an event", () => {
  for (let seed = 1; seed <= 4; seed++) {
    const { explanations, endsAt, ending } = runSeed(String(seed));
    expect(
      explanations.filter(({ isCause }) => isCause),
      `seed ${seed}`,
    ).toEqual([]);
    expect(explanations.at(-1)).toMatchObject({ at: endsAt, sentence: ending?.headline });
  }
}, 120_000);

test("a timeline shows the run of the command line, and messages arrive after they were sent", () => {
  const text = readFileSync("scenarios/disk-faults/torn-tail-after-power-loss.json", "utf8");
  const timeline = timelineOf([], { kind: "plan", text });
  expect(timeline.ending?.note).toContain(runPlan(decodePlan(text)).digest);
  const arrived = timeline.transmissions.filter(({ arrivedAt }) => arrivedAt !== null);
  expect(arrived.length).toBeGreaterThan(timeline.transmissions.length / 2);
  expect(arrived.every(({ sentAt, arrivedAt }) => (arrivedAt ?? 0) >= sentAt)).toBe(true);
});

test("an invalid plan is an error for the page", () => {
  expect(() => timelineOf([], { kind: "plan", text: '{"nodes": 0}' })).toThrow("nodes");
});

test("a file that is neither plan nor recording is an error for the page", () => {
  const files = [{ name: "a.png", bytes: new Uint8Array(9) }];
  expect(() => timelineOf([], { kind: "recordings", files })).toThrow(/^a\.png: .*recording/);
});

test("a node that is starved of CPU has one sentence, not one for each pause", () => {
  const mishaps = [{ kind: "pause", node: 1, atMs: 1000, forMs: 500, runsEveryMs: 10 }];
  const plan = { format: 1, seed: "1", nodes: 3, operations: [], mishaps, healAtMs: 2000 };
  const { explanations } = timelineOf([], { kind: "plan", text: JSON.stringify(plan) });
  const said = explanations.flatMap(
    ({ sentence }) => /n1 (is paused|is starved|resumes)/.exec(sentence)?.[1] ?? [],
  );
  expect(said).toEqual(["is starved", "resumes"]);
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

/** What the diagram of each bug must say. */
const CAUSES: Readonly<Record<string, RegExp>> = {
  "ack-before-fsync": /confirms entry \d+, but has fsynced only/,
  "vote-before-fsync": /sends its vote before it is fsynced/,
  "vote-for-anyone": /votes for n\d in term \d+, although that log ends with/,
  "quorum-half": /with the vote of n\d: 1 of \d voters\.\n.* leads without a majority/,
  "old-term-commit": /commits entry \d+ of term \d+ before any of its own term/,
  "read-before-own-commit": /before it has committed an entry of its own term/,
  "duplicate-sequence-accepted": /has stored a client's retry as entry \d+, although/,
  "uncommitted-read":
    /tells a client that the log ends at offset \d+\. .* but only \d+ are committed/,
};

test("the page finds a run for each bug that it offers, and its diagram has the cause", async () => {
  const bugs = MUTANTS.filter(({ name, isOnPage }) => isOnPage && applies(name));
  const { dist, remove } = await buildSwitched(bugs);
  onTestFinished(remove);
  const switchOn = (...names: string[]) => Object.assign(globalThis, { mutantsOn: new Set(names) });
  switchOn();
  const broken = await import(pathToFileURL(`${dist}/sim/tools/page/engine.js`).href);
  for (const { name } of bugs) {
    switchOn(name);
    const engine: Engine = new broken.Engine();
    const text = engine.search();
    expect(runPlan(decodePlan(text)).violation, `${name} is the cause`).toBeNull();
    const timeline = engine.run({ source: { kind: "plan", text }, actions: [], openUntilMs: 0 });
    const places = (timeline.ending?.nodes ?? []).map((node) => timeline.names.indexOf(node));
    const rows = sequenceOf(timeline, timeline.endsAt, places);
    const said = rows.flatMap((row) => ("event" in row ? row.event.sentence : [])).join("\n");
    expect(said, name).toMatch(CAUSES[name] ?? "a cause that this test knows");
  }
}, 300_000);
