// The explanation of a failure shows the moments that its facts name, with the work that went on then.

import { readFileSync } from "node:fs";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { describeChosenEvents, type PastEvent } from "../../../sim/explain/chosen-events.ts";
import { Explanation } from "../../../sim/explain/explanation.ts";
import { callsOfFuzzer, parseParameters } from "../../../sim/explain/fuzzer-calls.ts";
import { Copy } from "../../../sim/fuzzers/archive/copy.ts";
import { BrokenPromise, demand, demandAll } from "../../../sim/fuzzers/expectations.ts";
import { Audit } from "../../../sim/fuzzers/salvage/audit.ts";
import { FUZZERS, runSolo } from "../../../sim/fuzzers/solo-runs.ts";
import { replaceGlobal } from "../../../sim/observe/determinism-guard.ts";
import type { FormattedEvent } from "../../../sim/observe/event-formatter.ts";
import { describeInstant } from "../../../sim/observe/format.ts";
import type { Observer, Stage } from "../../../sim/observe/observer.ts";
import { WorkFormatter } from "../../../sim/observe/work-formatter.ts";
import { decodePlan, FUZZER_NAMES, type Plan, planOf } from "../../../sim/plan/plan.ts";
import { runPlanAsync } from "../../../sim/run-async.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { Links } from "../../../src/core/node/links/links.ts";
import { AIMED_SEEDS, MUTANTS, seedsFor } from "../../suites/mutants/catalogue.ts";

afterEach(() => void vi.restoreAllMocks());

const readScenario = (name: string): Plan =>
  decodePlan(readFileSync(`scenarios/${name}.json`, "utf8"));

async function explain(plan: Plan, ...observers: Observer[]): Promise<string> {
  const explanation = new Explanation();
  const report = await runPlanAsync(plan, [...explanation.observers, ...observers]);
  return explanation.lines(report).join("\n");
}

describe("the choice of events", () => {
  const event = (at: number, kind: string, what: string, value?: object): PastEvent => {
    return { at, node: "n0", kind, what, value };
  };
  const choose = (events: PastEvent[], fact: string, at: number, isEnd = false) => {
    const moment = { at, label: "here", facts: [fact], isEnd };
    return describeChosenEvents(events, ["n0"], [fact], [moment], ({ what }) => what);
  };
  const commits = (at: number) =>
    Array.from({ length: 50 }, (_, nth) => event(at, "turn", `commit ${100 + nth}`));

  test("folds heartbeats, and has an old event of a named entry", () => {
    const events = [
      event(0, "take", "entries 5-9"),
      event(0, "take", "entries 10-12"),
      ...commits(0),
      { ...event(0, "take", "entry 7"), node: "n1" },
      ...Array.from({ length: 500 }, (_, nth) => event(0, "take", `heartbeat round ${nth}`)),
    ];
    const lines = choose(events, "n0 has lost 7@2", 0, true);
    expect(lines.filter((line) => line.startsWith("entr"))).toEqual(["entries 5-9"]);
    const heartbeats = ["heartbeat round 0", "heartbeat round 499 (the last of 500)"];
    expect(lines.slice(-4)).toEqual(["commit 149", ...heartbeats, "  ^^^ here"]);
  });

  test("has a program's step behind many messages, and the old steps of a named record", () => {
    const others = Array.from({ length: 50 }, (_, nth) => event(2, "program", `ends 1@${nth}`));
    const events = [event(1, "program", "throws for 0@1"), event(1, "program", "ends 0@10")];
    const lines = choose([...events, ...others, ...commits(3)], "0@1 was not finished", 3);
    expect(lines).toEqual(expect.arrayContaining(["throws for 0@1", "ends 1@49", "commit 149"]));
    expect(lines).not.toContain("ends 0@10");
  });

  test("expands the last answer whose request has a name of the fact, with its empty lists", () => {
    const events = [
      event(1, "request", "fetch #1", { topic: "topic-1" }),
      event(2, "request", "fetch #2", { topic: "topic-2" }),
      event(3, "answer", "fetched #1", { parts: [{ result: { aborted: [] } }] }),
      event(4, "answer", "fetched #2", { parts: [] }),
    ];
    expect(choose(events, "a reader of topic-1 is wrong", 5).map((line) => line.trim())).toEqual([
      "fetch #1",
      "fetch #2",
      "fetched #1",
      "in full: {parts [{result {aborted []}}]}",
      "fetched #2",
      "^^^ here",
    ]);
  });
});

test("a check at the end of the run shows the moment that it names, and not the end", async () => {
  let [stage, thrownAt] = [null as Stage | null, 0];
  const checker: Observer = {
    attach: (given) => (stage = given),
    programDid(_, what) {
      if (what.includes("handler throws")) thrownAt ||= stage?.now ?? 0;
    },
    atEnd() {
      const facts = [`it went wrong at ${describeInstant(thrownAt)}`];
      stage?.report({ property: "planted", facts, at: stage.now, node: null });
    },
  };
  const text = await explain(readScenario("groups/keys-wait-for-quick-retries"), checker);
  expect(text).toMatch(/handler begins .*attempt 1.*handler throws .*\^\^\^ .*facts name this/s);
  const instants = text.matchAll(/^ +(\d+\.\d{6}) {2}/gm).map(([, seconds]) => Number(seconds));
  expect(Math.max(...instants) * 1e6).toBeLessThan(thrownAt + 500_000);
});

test.each<[string, RegExp[]]>([
  ["groups/keys-wait-for-quick-retries", [/handler ends \{0@1, key a/, /^entry .*commit, group/]],
  [
    "clients/late-end-of-a-transaction",
    [
      /^program .*transaction has committed/,
      /^program .*transaction of kafka.* has (committed|aborted)/,
      /^kafka-ask EndTxn #\d+/,
      /^kafka-reply Fetch #\d+/,
    ],
  ],
  [
    "groups/consumer-finishes-a-lost-partition",
    [/^program .*consume yields .*partition/, /^program .*is cut off until/],
  ],
  [
    "clients/table-outlives-its-tombstones",
    [/^program .* table\(/, /^program .*the table "far" shows key-/],
  ],
  ["offloading/archived-object-hides-no-other", [/^store put.*stored/, /^store get.*is archived/]],
])("the work of %s is among its events, and its digest stays", async (name, patterns) => {
  const events: FormattedEvent[] = [];
  const watched = await runPlanAsync(readScenario(name), [
    new WorkFormatter((e) => events.push(e)),
  ]);
  expect(watched).toEqual(await runPlanAsync(readScenario(name)));
  const lines = events.map(({ kind, what }) => `${kind} ${what}`);
  expect(patterns.filter((pattern) => !lines.some((line) => pattern.test(line)))).toEqual([]);
});

describe("the failure of a fuzzer", () => {
  test("names the arguments of calls, and says which node an object stands for", async () => {
    onTestFinished(replaceGlobal(Links.prototype, "alarm", function alarm(_now: number) {}));
    const idle = { format: 1, seed: "1", nodes: 1, healAtMs: 600, operations: [], mishaps: [] };
    const text = await explain(planOf({ ...idle, fuzzers: ["links"] }));
    const [, role] = /`due` is "(node \w, start \d+, at \w:\d)"/.exec(text) ?? [];
    const [, part] = new RegExp(`^ {2}(Links\\d*) is ${role}\\.$`, "m").exec(text) ?? [];
    expect(text).toMatch(new RegExp(`step 400 +${part} +timer +alarm\\(now \\d+\\.\\d+ s\\)`));
  });

  test.each(FUZZER_NAMES)("%s has events, each with its step", (name) => {
    const [subject, begin] = FUZZERS[name];
    const failAtEnd = (prng: Prng) =>
      [begin(prng)].flat().map((run) => ({
        step: () => run.step(),
        end: () => {
          run.end();
          demand(false, "it is planted");
        },
      }));
    onTestFinished(replaceGlobal(FUZZERS, name, [subject, failAtEnd]));
    // Raft's fuzzer plays a whole cluster in every 80th step.
    const { calls } = callsOfFuzzer("1", name === "raft" ? 161 : 40, name);
    expect(new Set(calls.map(({ at }) => at)).size).toBeGreaterThan(2);
  });

  test("names the false conditions of a rule, and cuts no fact short", () => {
    const wide = { text: "a".repeat(300), last: 7 };
    expect(() => demandAll({ isUp: true, isIdle: false }, "it rests", { wide })).toThrow(
      new BrokenPromise(`it rests\n\`isIdle\` is false\n\`wide\` is {text ${wide.text}, last 7}`),
    );
  });

  test("finds the names of parameters beside patterns and defaults", () => {
    const method = (...args: unknown[]) => args;
    method.toString = () => "send(now, { a, b }, [c], limit = max(1, 2)) { return f(x); }";
    expect(parseParameters(method)).toEqual(["now", "", "", "limit"]);
  });

  test("of the salvage has a line for each step that led to it", () => {
    vi.spyOn(Audit.prototype, "run").mockImplementation(() => {
      throw new BrokenPromise("it is planted");
    });
    const [headline, ...facts] = runSolo("1", 400, [FUZZERS.salvage])?.facts ?? [];
    expect(headline).toMatch(/breaks the rule that it is planted$/);
    expect(facts.join("\n")).toMatch(/^before the recovery: the (node|process) [a-z ]+$/m);
    expect(facts.join("\n")).toMatch(/^before the recovery: \S+ \(\d+ bytes\) was [a-z\d ]+$/m);
  });

  test("of the archive has the damage among its events", () => {
    vi.spyOn(Copy.prototype, "checkGapless").mockImplementation(function (this: Copy) {
      if (this.isHarmed) throw new BrokenPromise("it is planted");
    });
    const faults = callsOfFuzzer("1", 400, "archive").calls.filter(({ kind }) => kind === "fault");
    expect(faults.map(({ what }) => what).join("\n")).toMatch(/flipped bit|cut short|is deleted/);
  });
});

test("a mutant's fuzzer is tried under many seeds before any drawn plan", () => {
  const mutant = MUTANTS.find(({ scenario, knownSeed }) => scenario === "fuzz-links" && !knownSeed);
  const seeds = mutant === undefined ? [] : seedsFor(mutant);
  expect(seeds.slice(0, 2)).toEqual(["fuzz-links", "fuzz-links#2"]);
  expect(seeds.indexOf("1")).toBe(AIMED_SEEDS);
});
