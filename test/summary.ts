// A reporter that ends a run with its slowest files and one plain line for any CI to read:
// `tests: 12 passed, 0 failed, 1 skipped`.
import type { Reporter, TestModule } from "vitest/node";

const SLOWEST_COUNT = 10;

function slowestFiles(modules: readonly TestModule[]): string[] {
  const times = modules.map((module) => {
    const { collectDuration, duration } = module.diagnostic();
    return { file: module.relativeModuleId, seconds: (collectDuration + duration) / 1000 };
  });
  return times
    .sort((a, b) => b.seconds - a.seconds)
    .slice(0, SLOWEST_COUNT)
    .map(({ file, seconds }) => `${seconds.toFixed(1).padStart(7)} s  ${file}`);
}

function closingLine(modules: readonly TestModule[], unhandledErrors: number): string {
  const counts = { passed: 0, failed: unhandledErrors, skipped: 0 };
  for (const module of modules) {
    const states = [...module.children.allTests()].map((test) => test.result().state);
    for (const state of states) counts[state === "pending" ? "skipped" : state] += 1;
    // A file can also fail while it loads, or in a hook.
    if (module.state() === "failed" && !states.includes("failed")) counts.failed += 1;
  }
  return `tests: ${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`;
}

export const summary: Reporter = {
  onTestRunEnd(modules, unhandledErrors) {
    const lines = modules.length > 1 ? ["slowest files:", ...slowestFiles(modules)] : [];
    lines.push(closingLine(modules, unhandledErrors.length));
    process.once("exit", () => process.stdout.write(`${lines.join("\n")}\n`));
  },
};
