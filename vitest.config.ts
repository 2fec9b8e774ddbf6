// Which tests run, and how. CAIRN_TESTS=batch|deep|interop|all picks the slow suites; the default
// is the rest of test/.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { defineConfig } from "vitest/config";
import type { Reporter, TestModule } from "vitest/node";

import { ENGINE_OPTIONS } from "./sim/commands/seed-pool.ts";

const filesOf = (...names: string[]): string[] => names.map((name) => `test/${name}.test.ts`);

/** Long tests that start processes. They run in CI, but not in `npm test`. */
const LONG_PROCESSES = filesOf(
  "e2e/agent-process",
  "e2e/backup",
  "e2e/consumer-groups",
  "e2e/demo",
  "e2e/dev",
  "e2e/discovery",
  "e2e/hostile-callers",
  "e2e/mirror",
  "e2e/package",
  "e2e/readme",
  "e2e/recipe",
  "e2e/recover",
  "e2e/replay",
  "e2e/security",
  "e2e/warm-up",
  "examples/key-value",
  "examples/orders",
  "examples/protocols",
  "examples/simulate-your-own",
);

/** Long tests that only compute. They also run in CI, but not in `npm test`. */
const LONG_SIMULATIONS = filesOf(
  "contract/recorded-crashes",
  "log/crash",
  "properties/*",
  "sim-mutants/*",
  "sim/client-library",
  "sim/crash-points",
  "sim/group-programs",
  "sim/plan-arbitrary",
  "sim/shrink-main",
  "sim/unbounded",
);
const SLOW_FOLDERS = ["test/batch/**", "test/deep/**", "test/deploy/**", "test/interop/**"];

interface Suite {
  readonly include: string[];
  readonly exclude: string[];
  /** Of these, what needs a process of its own, when that is not told by the folder. */
  readonly own?: string[];
}

const suites: Readonly<Record<string, Suite>> = {
  default: {
    include: ["test/**/*.test.ts"],
    exclude: [...SLOW_FOLDERS, ...LONG_PROCESSES, ...LONG_SIMULATIONS],
  },
  // What CI runs each time besides: a hundred seeds, bugs that they have to find, long stories.
  batch: {
    include: ["test/batch/**/*.test.ts", "test/hostile/**/*.test.ts", ...LONG_SIMULATIONS],
    exclude: [],
    own: LONG_PROCESSES,
  },
  // For hours; and what chance `npm test` tries, ten times as long.
  deep: {
    include: ["deep/**/*", "log/crash", "log/damage", "raft/safety"]
      .concat(["gossip/fleet", "sim/determinism", "sim/discovery", "sim/trim"])
      .concat(["sim/client-library", "sim/group-programs"])
      .map((name) => `test/${name}.test.ts`),
    exclude: [],
    own: [],
  },
  // Needs the programs of scripts/ci-tools.
  interop: {
    include: [],
    exclude: [],
    own: ["test/deploy/**/*.test.ts", "test/interop/**/*.test.ts"],
  },
  all: { include: ["test/**/*.test.ts"], exclude: [] },
};
const suiteName = process.env["CAIRN_TESTS"] ?? "default";
const suite = suites[suiteName];
if (suite === undefined) {
  throw new Error(`CAIRN_TESTS=${suiteName}: expected one of ${Object.keys(suites).join(", ")}`);
}

interface Counts {
  passed: number;
  failed: number;
  skipped: number;
}

/** The page with the last result of each deep test, a line a file between two marks. */
const DEEP_PAGE = "docs/simulation.md";
const DEEP_RESULTS = /(?<=<!-- deep runs -->\n).*(?=<!-- end of deep runs -->)/s;
const DEEP_LINE = /^- `(.+?)`: .*$/;

function deepResultOf(module: TestModule, { passed, failed }: Counts): string {
  const git = (...words: string[]) => execFileSync("git", words, { encoding: "utf8" }).trim();
  const commit = git("describe", "--always", "--dirty", "--exclude", "*");
  const day = new Date().toISOString().slice(0, 10);
  const seconds = Math.round(module.diagnostic().duration / 1000);
  const said = [...module.children.allTests()].map((test) => test.meta() as { said?: string });
  const more = said.flatMap((meta) => (meta.said === undefined ? [] : [` ${meta.said}.`])).join("");
  return `${passed} passed, ${failed} failed, ${seconds} s, commit ${commit}, ${day}.${more}`;
}

function writeDeepResults(results: ReadonlyMap<string, string>): void {
  const page = readFileSync(DEEP_PAGE, "utf8");
  const lines = new Map<string, string>();
  for (const line of (DEEP_RESULTS.exec(page)?.[0] ?? "").split("\n")) {
    const file = DEEP_LINE.exec(line)?.[1];
    if (file !== undefined) lines.set(file, line);
  }
  for (const [file, result] of results) lines.set(file, `- \`${file}\`: ${result}`);
  const sorted = [...lines.values()].sort();
  const text = sorted.map((line) => `${line}\n`).join("");
  writeFileSync(
    DEEP_PAGE,
    page.replace(DEEP_RESULTS, () => text),
  );
}

function countsOf(module: TestModule): Counts {
  const counts: Counts = { passed: 0, failed: 0, skipped: 0 };
  for (const test of module.children.allTests()) {
    const state = test.result().state;
    counts[state === "pending" ? "skipped" : state] += 1;
  }
  // A file that failed to load ran no test and is a failure all the same.
  const ranNone = counts.passed + counts.failed + counts.skipped === 0;
  if (ranNone && module.state() === "failed") counts.failed += 1;
  return counts;
}

/** Ends the run with a plain line for any CI: `tests: 12 passed, 0 failed, 1 skipped`. */
const closingLine: Reporter = {
  onTestRunEnd(modules: readonly TestModule[]) {
    const sum: Counts = { passed: 0, failed: 0, skipped: 0 };
    const deepResults = new Map<string, string>();
    for (const module of modules) {
      const counts = countsOf(module);
      sum.passed += counts.passed;
      sum.failed += counts.failed;
      sum.skipped += counts.skipped;
      const file = path.relative(process.cwd(), module.moduleId);
      if (suiteName === "deep") deepResults.set(file, deepResultOf(module, counts));
    }
    const { passed, failed, skipped } = sum;
    if (deepResults.size > 0) writeDeepResults(deepResults);
    process.on("exit", () => {
      process.stdout.write(`tests: ${passed} passed, ${failed} failed, ${skipped} skipped\n`);
    });
  },
};

/**
 * What starts processes, listens or reads the environment gets a process of its own. All else
 * shares two: a simulator that has been compiled while it ran is several times as fast.
 */
const OWN_PROCESS = ["cli", "client", "deploy", "e2e", "examples", "interop", "service"];
const ownProcess = OWN_PROCESS.map((folder) => `test/${folder}/**/*.test.ts`);
const common = { testTimeout: 60_000, hookTimeout: 60_000, teardownTimeout: 10_000 };
const exclude = ["**/node_modules/**", "dist/**", ...suite.exclude];
export default defineConfig({
  test: {
    pool: "forks",
    passWithNoTests: !existsSync(`test/${suiteName}`) && suiteName !== "default",
    reporters: ["default", closingLine],
    projects: [
      {
        extends: true,
        test: {
          ...common,
          name: "shared",
          include: suite.include,
          exclude: [...exclude, ...ownProcess],
          isolate: false,
          maxWorkers: 2,
          sequence: { groupOrder: 2 },
          // As in batches of seeds: simulated runs take a tenth less.
          execArgv: [...ENGINE_OPTIONS],
        },
      },
      {
        extends: true,
        test: {
          ...common,
          name: "own",
          include: suite.own ?? ownProcess,
          exclude,
          // These mostly wait for processes and sockets, so three of them fit on two cores.
          maxWorkers: 3,
          sequence: { groupOrder: 1 },
        },
      },
    ],
  },
});
