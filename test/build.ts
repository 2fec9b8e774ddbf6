// Brings dist/ up to date. It is the global setup of the suites that start the built command.
import { execFileSync } from "node:child_process";
import path from "node:path";
import type { TestProject } from "vitest/node";

export function build(): void {
  const options = { cwd: path.dirname(import.meta.dirname), stdio: "inherit" } as const;
  execFileSync(process.execPath, ["scripts/build.mjs"], options);
}

export function setup(project: TestProject): void {
  build();
  project.onTestsRerun(build);
}
