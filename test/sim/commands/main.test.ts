// The output and the exit codes of `npm run sim`.

import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { main } from "../../../sim/main.ts";
import { describeOutcome, describeViolation } from "../../../sim/observe/report.ts";
import { planOf } from "../../../sim/plan/plan.ts";
import { EXIT_CODES, runPlan } from "../../../sim/run.ts";
import { buildBroken } from "../../suites/mutants/build.ts";

const SCENARIO = fileURLToPath(
  new URL("../../../scenarios/elections/vote-forgotten-by-power-loss.json", import.meta.url),
);

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(path.join(tmpdir(), "cairn-sim-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

async function run(...args: string[]): Promise<{ code: number; lines: string[] }> {
  const lines: string[] = [];
  const code = await main(args, (line) => lines.push(...line.split("\n")));
  return { code, lines };
}

test.each([[["--help"]], [["shrink", "--help"]]])(
  "the help of %j fits a screen, and has an example",
  async (args) => {
    const { code, lines } = await run(...args);
    expect(code).toBe(0);
    expect(lines.length, lines.join("\n")).toBeLessThanOrEqual(24);
    for (const line of lines) expect(line.length, line).toBeLessThanOrEqual(80);
    expect(lines).toContain("Example:");
  },
);

function planFile(name: string, draft: object): string {
  const file = path.join(directory, name);
  writeFileSync(file, JSON.stringify(draft));
  return file;
}

test.each([
  [{ kind: "partition", side: [1], atMs: 500, forMs: 300 }, 0],
  [{ kind: "partition", side: [1], atMs: 5000, forMs: 300 }, EXIT_CODES.unknown],
  [
    {
      kind: "disk-error",
      node: 1,
      error: "write",
      files: ".incoming",
      failPerMille: 1000,
      restartMs: 100,
      atMs: 0,
      forMs: 900,
    },
    EXIT_CODES.unknown,
  ],
])("a plan file with only the fault %j exits with %i", async (fault, expected) => {
  const operations = [{ kind: "append", client: 0, atMs: 600 }];
  const plan = { format: 1, seed: "1", nodes: 3, operations, mishaps: [fault], healAtMs: 2000 };
  const { code, lines } = await run("--plan", planFile("one-fault.json", plan));
  expect(code).toBe(expected);
  expect(lines.join().includes("no fault of the plan has struck")).toBe(expected !== 0);
  expect(lines.join()).not.toContain("a disk error");
});

test("a flag that npm has taken for itself is a mistake", async () => {
  vi.stubEnv("npm_lifecycle_event", "sim").stubEnv("npm_config_seeds", "100");
  onTestFinished(() => void vi.unstubAllEnvs());
  const { code, lines } = await run();
  expect([code, lines.join()]).toEqual([64, expect.stringContaining("npm run sim -- --seeds")]);
});

test("a closed pipe ends the output without an error", async () => {
  const program = fileURLToPath(new URL("../../../sim/main.ts", import.meta.url));
  const child = spawn(process.execPath, [program, "--seed", "7", "--until", "2s"]);
  let complaint = "";
  child.stderr.on("data", (text) => {
    complaint += text;
  });
  child.stdout.destroy();
  const status = await new Promise((resolve) => child.once("close", resolve));
  expect(complaint).toBe("");
  expect(status).toBe(0);
});

test("`cairn sim` prints its own commands, and errors on standard error", () => {
  const link = path.join(directory, "cairn");
  symlinkSync(fileURLToPath(new URL("../../../src/main.ts", import.meta.url)), link);
  const sim = (...args: string[]) =>
    spawnSync(process.execPath, [link, "sim", ...args], { encoding: "utf8", env: {} });
  const file = planFile("a plan.json", { ...quiet, operations: [] });
  expect(sim("--plan", file).stdout).toContain(`replay: cairn sim --plan '${file}'\n`);
  for (const args of [["--help-all"], ["shrink", "--help-all"]]) {
    const { stdout } = sim(...args);
    expect(stdout).toContain("  cairn sim shrink --seed 42");
    expect(stdout).not.toContain("npm run");
  }
  for (const args of [["--nope"], ["--jobs", "2"]])
    expect(sim(...args)).toMatchObject({
      status: 64,
      stdout: "",
      stderr: expect.stringMatching(/^error: /),
    });
});

const quiet = { format: 1, seed: "quiet", nodes: 3, mishaps: [], healAtMs: 1000 };

describe("npm run sim", () => {
  test("says what ran, what was injected and checked, how to run it again, and the verdict", async () => {
    const { code, lines } = await run("--seed", "40");
    expect(code).toBe(0);
    const text = lines.join("\n");
    expect(text).toMatch(
      /^Cluster +\d nodes.*^Workload +appends.*leads term.*^Injected.*^Checked/ms,
    );
    expect(text).not.toMatch(/mishap|respite|per mille|digest/);
    expect(lines.length).toBeLessThanOrEqual(60);
    expect(lines.at(-3)).toContain("--trace FILE for all events");
    expect(lines.at(-2)).toBe("replay: npm run sim -- --seed 40");
    expect(lines.at(-1)).toMatch(/^PASS seed 40:/);
  });

  test("prints the options, every row and the digest with --verbose", async () => {
    const { lines } = await run("--seed", "40", "--verbose");
    expect(lines.some((line) => line.startsWith("legend   + started"))).toBe(true);
    expect(lines.at(-3)).toMatch(/^digest [0-9a-f]{16}, \d+ events$/);
    expect(lines.join("\n")).not.toContain("left out");
    expect(lines.filter((line) => /^ +\d+\.\d{3} /.test(line)).length).toBeGreaterThan(0);
  });

  test("draws a seed and prints it when none is given", async () => {
    const { lines } = await run();
    const seed = /^(?:PASS|FAIL|UNKNOWN) seed (\d+): /.exec(lines.at(-1) ?? "")?.[1];
    expect(lines.at(-2)).toBe(`replay: npm run sim -- --seed ${seed}`);
  });

  test("runs a plan from a file and prints why it was kept", async () => {
    const { code, lines } = await run("--plan", SCENARIO);
    expect(code).toBe(0);
    expect(lines[0]).toMatch(/^Purpose {3}A node grants its vote and loses power/);
    expect(lines.join(" ").replace(/ +/g, " ")).toContain("it is no diagnosis");
    expect(lines.at(-1)).toMatch(/^PASS plan .*vote-forgotten-by-power-loss\.json: 3 nodes, /);
  });

  test("prints one line of JSON with --json", async () => {
    const { code, lines } = await run("--plan", SCENARIO, "--json");
    expect(code).toBe(0);
    expect(lines.length).toBe(1);
    const report = JSON.parse(lines[0] ?? "");
    expect(report).toMatchObject({ verdict: "pass", nodes: 3, violation: null });
  });

  test("exits with 4 if nothing happened, so that nothing was proved", async () => {
    const { code, lines } = await run(
      "--plan",
      planFile("idle.json", { ...quiet, operations: [] }),
    );
    expect(code).toBe(4);
    expect(lines.join("\n")).toMatch(/^unknown: /m);
    expect(lines.at(-1)).toMatch(/^UNKNOWN plan /);
  });

  test("exits with 2 if the healed cluster does not recover in time", async () => {
    const append = { kind: "append", client: 0, atMs: 0, times: 3 };
    const hurried = { ...quiet, operations: [append], healAtMs: 10, settleMs: 1 };
    const { code, lines } = await run("--plan", planFile("hurried.json", hurried));
    expect(code).toBe(2);
    expect(lines.join("\n")).toMatch(
      /liveness: recovers-after-healing does not hold, .*\n {2}The rule: .*\n {2}1\. .*\n {2}2\. .* within 1 ms/,
    );
    expect(lines.at(-1)).toMatch(/^FAIL plan /);
  });

  test.each([
    [["--seed", "4 2"], "A seed is a word of letters and digits"],
    [["--seeds", "0"], "Expected at least 1"],
    [["--seed", "1", "--seeds", "2"], "choose one of --seed and --seeds"],
    [["--plan", "no-such-plan.json"], "no-such-plan.json: ENOENT"],
    [["--seed", "1", "--seed", "2"], "--seed: can be given only once"],
    [["--colour"], "unknown option '--colour'"],
    [["stray"], "too many arguments"],
  ])("exits with 64 for %j", async (args, message) => {
    const { code, lines } = await run(...args);
    expect(code).toBe(64);
    expect(lines.join("\n")).toContain(message);
  });

  test("exits with 64 and names the position if a plan is invalid", async () => {
    const file = planFile("bad.json", { ...quiet, nodes: "three", operations: [] });
    const { code, lines } = await run("--plan", file);
    expect(code).toBe(64);
    expect(lines.join("\n")).toContain("nodes: expected a number");
  });

  test("runs many seeds and prints the speed", async () => {
    const { code, lines } = await run("--seeds", "3", "--from", "14");
    expect(lines[0]).toMatch(/^fuzzers: 1 seed in .* no failure$/);
    expect(lines).toHaveLength(6);
    expect(lines[1]).toMatch(
      /^3 seeds in \d+\.\d s, 1 job: \d+\.\d seeds\/s, \d+ events\/s, simulated : wall \d+ : 1$/,
    );
    expect([code, lines.at(-1)]).toEqual([0, "PASS 3 seeds, no failing seed"]);
  });

  test("exits with 4 if the generator has lost its faults", async () => {
    const broken = await buildBroken({
      name: "plans-without-faults",
      file: "sim/plan/swarm.ts",
      find: "...(fuzzers.length > 0 ? { fuzzers } : {}),",
      // Programs and fuzzers would only take time.
      replace: "mishaps: [], finalBlackout: false, programs: [],",
    });
    onTestFinished(broken.remove);
    const args = ["--seeds", "20", "--profile", "one-node", "--verbose"];
    const { status, stdout } = spawnSync(
      process.execPath,
      [`${broken.dist}/sim/main.js`, ...args],
      {
        encoding: "utf8",
      },
    );
    expect(stdout).toContain("runs that reached:");
    expect(stdout).toMatch(/^UNKNOWN 20 seeds: only \d of 20 runs met all faults/m);
    expect(status).toBe(4);
  }, 600_000);

  test("prints one report for each seed with --json", async () => {
    const { lines } = await run("--seeds", "3", "--from", "14", "--json");
    expect(lines.length).toBe(3);
    expect(lines.map((line) => JSON.parse(line).seed)).toEqual(["14", "15", "16"]);
  });
});

describe("a failing run", () => {
  test("prints the property and the two facts that contradict each other", () => {
    const append = { kind: "append" as const, client: 0, atMs: 500, times: 5 };
    const plan = planOf({ ...quiet, operations: [append] });
    const facts = ["n0 was seen", "n0 must not be seen"];
    let stage: Parameters<
      NonNullable<import("../../../sim/observe/observer.ts").Observer["attach"]>
    >[0];
    const report = runPlan(plan, [
      {
        attach: (given) => {
          stage = given;
        },
        answered: (node) =>
          stage.report({ property: "unseen", facts, at: stage.now, node: node.name }),
      },
    ]);
    expect(EXIT_CODES[report.verdict]).toBe(1);
    expect(describeViolation(report)).toEqual([
      expect.stringMatching(/^safety: unseen does not hold, at \d\.\d+ s on n\d$/),
      "  1. n0 was seen",
      "  2. n0 must not be seen",
    ]);
    expect(describeOutcome(report, "plan x", 250)).toMatch(
      /^FAIL plan x: 3 nodes, 1 s simulated in 0\.3 s, /,
    );
  });

  test("is a crash if something throws inside it, and the seed's digest is still printed", () => {
    const append = { kind: "append" as const, client: 0, atMs: 500, times: 5 };
    const boom = () => {
      throw new Error("boom");
    };
    const report = runPlan(planOf({ ...quiet, operations: [append] }), [{ answered: boom }]);
    expect(EXIT_CODES[report.verdict]).toBe(3);
    expect(report.violation?.facts[0]).toBe("Error: boom");
    expect(report.digest).toMatch(/^[0-9a-f]{16}$/);
  });
});

describe("a profile", () => {
  test("is part of the command that repeats a seed", async () => {
    const { lines } = await run("--seed", "3", "--profile", "calm");
    expect(lines).toContain("replay: npm run sim -- --seed 3 --profile calm");
    expect(lines.find((line) => line.startsWith("Injected"))).not.toMatch(/crash|partition/);
  });

  test("is refused for an unknown name, and for one that is never drawn", async () => {
    const planned = await run("--plan", SCENARIO, "--profile", "disks");
    expect(planned.code).toBe(64);
    expect(planned.lines.join()).toContain("--profile");
    expect((await run("--seed", "3", "--profile", "wild")).code).toBe(64);
  });
});
