// A failure ends with its explanation, and no run hangs in silence. The tests run copies of the build
// in which a few lines are changed, as a contributor's bug would change them.

import "../../built.ts";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { BatchProgress } from "../../../sim/commands/batch-progress.ts";

const root = fileURLToPath(new URL("../../../", import.meta.url));
let folder: string;

beforeAll(() => {
  folder = mkdtempSync(path.join(tmpdir(), "cairn-explain-"));
  for (const name of ["dist/src", "dist/sim", "package.json"])
    cpSync(path.join(root, name), path.join(folder, name), { recursive: true });
  symlinkSync(path.join(root, "node_modules"), path.join(folder, "node_modules"));
});
afterAll(() => rmSync(folder, { recursive: true }));

/** Changes the copy for one test. */
function plant(module: string, find: string, replace: string): void {
  const file = path.join(folder, "dist/src/core", module);
  const source = readFileSync(file, "utf8");
  expect(source.split(find), `${module} has the text once`).toHaveLength(2);
  writeFileSync(file, source.replace(find, replace));
  onTestFinished(() => writeFileSync(file, source));
}

function start(args: readonly string[], hangSeconds = "") {
  const env = { CAIRN_SIM_HANG_SECONDS: hangSeconds, TMPDIR: folder };
  const child = spawn(process.execPath, args, { cwd: folder, env });
  onTestFinished(() => void child.kill("SIGKILL"));
  let text = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (part) => (text += part));
  return {
    child,
    text: () => text,
    ended: once(child, "close").then(([code]) => ({ code, text })),
  };
}

const sim = (flags: string, hangSeconds = "") =>
  start(["dist/sim/main.js", ...flags.split(" ")], hangSeconds).ended;

const acknowledgeEarly = () =>
  plant(
    "raft/follower.js",
    "Math.min(this.#verifiedIndex, this.#server.journal.durableIndex)",
    "this.#verifiedIndex",
  );
const loopInWriter = (loop: string) => plant("log/writer.js", "*#drain() {", `*#drain() { ${loop}`);

/** The rule and its facts. */
const violationIn = (text: string) =>
  /^(Error: )?\w+: .* does not hold.*(\n {2}.*)+/m.exec(text)?.[0];

const PROPERTY = (check: string) => `
import { assertPlan, plans, runPlan } from "./dist/sim/sim.js";
import * as fc from "fast-check";
const faults = plans(fc, { kinds: ["partition", "crash"] });
await fc.assert(fc.property(faults, ${check}), { numRuns: 10, seed: 1, endOnFailure: true });`;

function runProperty(check: string, hangSeconds = "") {
  writeFileSync(path.join(folder, "property.mjs"), PROPERTY(check));
  return start(["property.mjs"], hangSeconds).ended;
}

describe("a failure", () => {
  test("of a seed ends with the messages, the rule, and a smaller plan that fails in the same way", async () => {
    acknowledgeEarly();
    const { code, text } = await sim("--seed 17 --shrink 1");
    expect(code).toBe(1);
    expect(text).toMatch(/^The smaller plan has .* \(\d+ of \d+ events\)/m);
    expect(text).not.toMatch(/^Workload|fuzzers|consumer|transaction|workers/im);
    const [, node] = /promise-append does not hold, at .* on (n\d)/.exec(text) ?? [];
    const events = `^Events of ${node}.*${node} +take +from n\\d: append-request.*${node} +send +to n\\d: append-reply`;
    expect(text).toMatch(new RegExp(`${events}.*^ {2}The rule: A node confirms`, "ms"));
    expect(text).toMatch(/^replay: npm run sim -- --seed 17\nFAIL seed 17 \(shrunk\): .*\n$/m);
    const again = await sim(/^shrunk: npm run sim -- (.*)/m.exec(text)?.[1] ?? "");
    expect([again.code, violationIn(again.text)]).toEqual([1, violationIn(text)]);
    const outcomeIn = (all: string) =>
      /^FAIL [^:]*: (.*)/m.exec(all)?.[1]?.replace(/ in [\d.]+ s/, "");
    expect(outcomeIn(text)).toBe(outcomeIn(again.text));
  });

  test("of a fuzzer in a batch has its rule as the headline, and its calls instead of a story", async () => {
    acknowledgeEarly();
    const { code, text } = await sim("--seeds 3 --profile fuzzers");
    expect(code).toBe(1);
    expect(text).toMatch(/^Events .*in the fuzzer "raft".* take +from \w+: append-request/ms);
    expect(text).toMatch(
      /^safety: consensus breaks the rule that .*\n.*"raft" finds this in step/m,
    );
    expect(text).toMatch(/^ +at .*\(sim\/fuzzers\/raft\/[\w/-]+\.ts:\d+\)$/m);
    const again = await sim(/^shrunk: npm run sim -- (.*)/m.exec(text)?.[1] ?? "");
    expect(again.text).toContain(/^safety: .*/m.exec(text)?.[0]);
    expect(again.text).not.toMatch(/solo-run|^Injected|^Cluster|leads term/m);
  });

  test("of an assertion has its stack by source file", async () => {
    loopInWriter('throw new RangeError("planted");');
    const { code, text } = await sim("--seed 17 --shrink 0");
    expect(code).toBe(3);
    expect(text).toMatch(
      /1\. RangeError: planted\n +at .*drain \(src\/core\/log\/writer\.ts:\d+\)/,
    );
  });

  test("of the README's property is explained, with a command that replays it", async () => {
    acknowledgeEarly();
    const { text } = await runProperty("assertPlan");
    expect(text).toMatch(/Events of n\d.*The rule: A node confirms/s);
    const again = await sim(/replay: npx cairn sim (.*)/.exec(text)?.[1] ?? "");
    expect(text).toContain(/safety: .*/.exec(again.text)?.[0]);
  });

  test("of a property that only returns false has the rule in its printed plan", async () => {
    acknowledgeEarly();
    const { text } = await runProperty("(plan) => runPlan(plan).violation === null");
    expect(text).toMatch(/"why".*promise-append does not hold.*The rule: A node confirms/s);
  });
});

describe("an endless loop", () => {
  const STACK = /run-ends does not hold.*\n.*\n.*\n +at .*drain \(src\/core\/log\/writer\.ts:\d+\)/;

  test.each([
    ["--seed 17", "for (;;);", "--seed 17"],
    ["--seed 17", "for (const all = []; ; ) all.push(new Array(1e5).fill(0.5));", "--seed 17"],
    ["--seeds 4 --from 17 --jobs 1", "for (;;);", "--seed 17 --profile fuzzers"],
  ])("fails %s with the seed and a stack: %s", async (flags, loop, replay) => {
    loopInWriter(loop);
    const { code, text } = await sim(flags, "3");
    expect(text).toMatch(STACK);
    expect(text).toMatch(new RegExp(`^replay: npm run sim -- ${replay}\\nFAIL .*\\n$`, "m"));
    expect(code).toBe(3);
  });

  test("fails a property with its plan", async () => {
    loopInWriter("for (;;);");
    const { code, text } = await runProperty("assertPlan", "3");
    expect(text).toMatch(STACK);
    expect([code, text]).toEqual([3, expect.stringContaining('"mishaps"')]);
  });

  test("fails a user's protocol with its seed", async () => {
    const program = `
      import { simulate } from "./dist/sim/sim.js";
      process.exitCode = await simulate({ processes: 3, process: function spins() { for (;;); }, invariant: () => null });`;
    writeFileSync(path.join(folder, "protocol.mjs"), program);
    const { code, text } = await start(["protocol.mjs"], "3").ended;
    expect(text).toMatch(/at .*spins.*protocol\.mjs:3.*^FAIL seed 1: it does not end/ms);
    expect(code).toBe(3);
  });

  test("is named by a batch that is interrupted", async () => {
    const mark = path.join(folder, "loops");
    loopInWriter(`process.getBuiltinModule("fs").writeFileSync("loops", "yes"); for (;;);`);
    const batch = start(["dist/sim/main.js", "--seeds", "4", "--from", "17"], "1000");
    await expect.poll(() => readFileSync(mark, "utf8")).toBe("yes");
    batch.child.kill("SIGINT");
    const { code, text } = await batch.ended;
    expect(text).toContain("seed 17 was running: npm run sim -- --seed 17 --profile fuzzers");
    expect(text).not.toMatch(/no failing seed|no failure/);
    expect(code).toBe(130);
  });
});

test("a batch shows its progress without a terminal, also while no seed ends", () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  onTestFinished(() => {
    write.mockRestore();
    vi.useRealTimers();
  });
  const progress = new BatchProgress(5, "seed");
  for (const seed of ["1", "2", "3"]) progress.began(seed);
  progress.ended("2");
  vi.advanceTimersToNextTimer();
  progress.stop();
  expect(write.mock.calls.join()).toMatch(/1 of 5 seeds after \d+ s; running 1 and 3/);
});
