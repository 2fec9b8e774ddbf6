// Vitest's global setup. Tests run dist/, so every run brings it up to date first.
import { execFileSync } from "node:child_process";
import type { TestProject } from "vitest/node";

export function setup(project: TestProject): void {
  const build = () => {
    const options = { cwd: project.config.root, stdio: "inherit" } as const;
    execFileSync(process.execPath, ["scripts/build.mjs"], options);
  };
  build();
  project.onTestsRerun(build);
}
