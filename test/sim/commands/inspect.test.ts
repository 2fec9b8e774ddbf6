// Inspecting a run: tables of every node at a given time, the first difference between two runs,
// and trace files for other programs.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { main } from "../../../sim/main.ts";
import { describeDivergence, diffRuns, withoutFault } from "../../../sim/observe/diff.ts";
import { describeInspection, inspectRun } from "../../../sim/observe/inspect.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { drawPlan } from "../../../sim/plan/swarm.ts";
import { runPlan } from "../../../sim/run.ts";

/** Two appends; the second while a node is cut off, which a third node then is, too. */
const PLAN = planOf({
  format: 1,
  seed: "look",
  nodes: 3,
  operations: [
    { kind: "append", client: 0, atMs: 1000, times: 2, everyMs: 1000 },
    { kind: "append", client: 1, atMs: 2500 },
  ],
  mishaps: [
    { kind: "partition", side: [0], atMs: 1500, forMs: 300 },
    { kind: "pause", node: 1, atMs: 2200, forMs: 100 },
    { kind: "pause", node: 2, atMs: 2400, forMs: 100 },
    { kind: "crash", node: 0, how: "power", atMs: 3000, downMs: 500 },
  ],
  healAtMs: 4000,
});

async function run(...flags: readonly string[]) {
  const lines: string[] = [];
  const code = await main(flags, (line) => void lines.push(...line.split("\n")));
  return { code, lines };
}

describe("a run that is stopped", () => {
  test("shows nodes, logs, queues, mail and disks", async () => {
    const picture = await inspectRun(PLAN, 2450);
    const text = describeInspection(picture);
    expect(text[0]).toMatch(/^at 2\.450000 s of seed look, after \d+ events$/);
    const heads = text.filter((line) => /^[a-z]+ {2}/.test(line) && !/^n\d/.test(line));
    expect(heads.map((line) => line.split(" ")[0])).toEqual([
      "node",
      "members",
      "log",
      "queue",
      "mail",
      "disk",
    ]);
    expect(text.filter((line) => line.startsWith("n2 ")).at(0)).toMatch(/^n2 +1 {2}paused/);
    const [leader] = picture.nodes.filter(({ raft }) => raft?.role === "leader");
    expect(leader?.certainIndex).toBe(leader?.log?.durableIndex);
  });

  test("shows which bytes a power loss would take, and which nodes are down", async () => {
    const down = await inspectRun(PLAN, 3200);
    expect(down.nodes.map(({ state }) => state)).toEqual(["down", "serving", "serving"]);
    expect(down.nodes[0]?.log).toBeNull();
    const stores = down.nodes.map(({ files }) => files.find(({ kind }) => kind === "store"));
    for (const store of stores) expect(store?.unsafeBytes).toBe(0);
    const atOnce = await inspectRun(PLAN, 1);
    expect(atOnce.nodes.some(({ files }) => files.some((file) => file.unsafeBytes > 0))).toBe(true);
  });

  test("shows the disk of each node when two clusters use the same names", async () => {
    const operations = [{ kind: "append", client: 2, atMs: 1000, times: 9, everyMs: 10 }] as const;
    const second = { nodes: 3, sameNames: true, operations: [...operations] };
    const { nodes } = await inspectRun(planOf({ ...PLAN, nodes: 6, second }), 1450);
    const certain = nodes.map(({ certainIndex }) => certainIndex);
    expect(certain).toEqual(nodes.map(({ log }) => log?.durableIndex));
    expect(certain[3]).toBeGreaterThan(certain[0] ?? 0);
  });

  test("shows the end if it ended before", async () => {
    const text = describeInspection(await inspectRun(PLAN, 3_600_000));
    expect(text[1]).toMatch(/ended.*pass/);
  });

  test("is the same run as without an observer", async () => {
    expect((await inspectRun(PLAN, 3_600_000)).events).toBe(runPlan(PLAN).events);
  });

  test.each(["3", "42", "96"])("fits 80 columns, whatever has happened (seed %s)", async (seed) => {
    const plan = drawPlan(seed);
    for (const atMs of [0, 300, 9000, 21_000])
      for (const line of describeInspection(await inspectRun(plan, atMs)))
        expect(line.length, line).toBeLessThanOrEqual(80);
  });
});

describe("two runs", () => {
  test("differ from the first event that one of them does not have", async () => {
    const { plan, left } = withoutFault(PLAN, "crash");
    expect(left).toMatchObject({ kind: "crash" });
    const texts = describeDivergence(await diffRuns(PLAN, plan));
    expect(texts[0]).toMatch(/first \d+ events/);
    const parted = texts.filter((line) => line.startsWith("> "));
    expect(parted[0]).toMatch(/3\.000000 {2}n0 {2}crash +loses power/);
    expect(parted).toHaveLength(2);
    const [one, other] = [texts.indexOf(parted[0] ?? ""), texts.indexOf(parted[1] ?? "")];
    expect(texts[one - 1]).toBe(texts[other - 1]);
  });

  test("are the same if what is left out has no effect", async () => {
    const idle = planOf({
      ...PLAN,
      mishaps: [{ kind: "wall-step", node: 0, atMs: 3999, byMs: 0 }],
    });
    const { plan } = withoutFault(idle, "1");
    expect(describeDivergence(await diffRuns(idle, plan))[0]).toMatch(/same, \d+ events/);
  });

  test("a fault is named by its number, its kind, or its position among its kind", () => {
    expect(withoutFault(PLAN, "2").left).toEqual(PLAN.mishaps[1]);
    expect(withoutFault(PLAN, "partition").left).toEqual(PLAN.mishaps[0]);
    expect(withoutFault(PLAN, "pause.2").left).toEqual(PLAN.mishaps[2]);
    expect(() => withoutFault(PLAN, "pause")).toThrow("more than one of the plan's mishaps");
    expect(() => withoutFault(PLAN, "wipe")).toThrow(
      "none of the plan's mishaps:\n    1  partition.1",
    );
  });
});

describe("a trace file", () => {
  let folder = "";
  beforeAll(() => {
    folder = mkdtempSync(path.join(tmpdir(), "cairn-trace-"));
  });
  afterAll(() => rmSync(folder, { recursive: true }));

  interface Event {
    readonly host: string;
    readonly clock: Readonly<Record<string, number>>;
    readonly what: string;
  }

  /** Each host counts its own events one by one, and never forgets what it knew. */
  function checkClocks(events: readonly Event[]): void {
    const last = new Map<string, Event["clock"]>();
    for (const { host, clock } of events) {
      const before = last.get(host) ?? {};
      expect(clock[host]).toBe((before[host] ?? 0) + 1);
      for (const [other, count] of Object.entries(before))
        expect(clock[other]).toBeGreaterThanOrEqual(count);
      last.set(host, clock);
    }
  }

  test("for ShiViz matches the expression in its own first line", async () => {
    const file = path.join(folder, "run.log");
    const { code } = await run("--seed", "7", "--until", "1s", "--trace", file);
    expect(code).toBe(0);
    const [parser = "", delimiter, ...rest] = readFileSync(file, "utf8").split("\n");
    expect(delimiter).toBe("");
    const found = [...rest.join("\n").matchAll(new RegExp(parser, "g"))];
    const events = found.map(({ groups }) => ({
      host: groups?.["host"] ?? "",
      clock: JSON.parse(groups?.["clock"] ?? "{}") as Event["clock"],
      what: groups?.["event"] ?? "",
    }));
    expect(events.length).toBeGreaterThan(100);
    expect(rest.filter((line) => line !== "")).toHaveLength(2 * events.length);
    checkClocks(events);
    // Who takes a message knows what its sender knew.
    const taken = events.find(({ what }) => what.startsWith("take from"));
    const sender = /from (n\d)/.exec(taken?.what ?? "")?.[1] ?? "";
    expect(taken?.clock[sender]).toBeGreaterThan(0);
  });

  test("as NDJSON has the same events, one per line", async () => {
    const file = path.join(folder, "run.ndjson");
    await run("--seed", "7", "--until", "1s", "--trace", file);
    const rows = readFileSync(file, "utf8").trim().split("\n");
    const events = rows.map(
      (row) => JSON.parse(row) as Event & { at: number; node: string | null },
    );
    checkClocks(events.map((event) => ({ ...event, host: event.node ?? "run" })));
    expect(events.every(({ at }, nth) => nth === 0 || at >= (events[nth - 1]?.at ?? 0))).toBe(true);
  });
});

describe("the command line", () => {
  test("refuses options that exclude each other", async () => {
    for (const flags of [
      ["--diff", "1"],
      ["--without", "crash", "--seed", "1"],
      ["--seeds", "3", "--until", "1s"],
      ["--seed", "1", "--until", "soon"],
      ["--seeds", "2", "--trace", "x.log"],
      ["--diff", "1", "--without", "no-such-mishap"],
    ])
      expect((await run(...flags)).code, flags.join(" ")).toBe(64);
  });

  test("prints where two runs of a seed differ", async () => {
    const { code, lines } = await run("--diff", "45", "--without", "crash.1");
    expect(code).toBe(0);
    expect(lines[0]).toMatch(/^without {2}\{"kind":"/);
    expect(lines.some((line) => line.startsWith("> "))).toBe(true);
  });
});

test("a run with state machines is the same run when it is inspected", async () => {
  const plan = { ...PLAN, hasMachine: true, options: { ...PLAN.options, cacheBytesMax: 0 } };
  expect((await inspectRun(plan, 1_000_000)).events).toBe(runPlan(plan).events);
});
