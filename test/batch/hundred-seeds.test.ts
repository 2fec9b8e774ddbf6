// A hundred simulated clusters, started by the command that the documentation names. Every seed
// passes, and most have every kind of fault, so that passing proves something.

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const SIM = fileURLToPath(new URL("../../dist/sim/main.js", import.meta.url));

test("a hundred seeds pass, and show enough to mean it", { timeout: 360_000 }, () => {
  const flags = ["--seeds", "100", "--from", "1", "--jobs", "2", "--check"];
  const { status, stdout } = spawnSync(process.execPath, [SIM, ...flags], { encoding: "utf8" });
  process.stdout.write(stdout);
  const lines = stdout.trimEnd().split("\n");
  expect(lines.filter((line) => line.startsWith("PASS"))).toEqual([
    expect.stringMatching(/^PASS 100 seeds/),
  ]);
  // And a sample of them is the same in other processes, started in other surroundings.
  expect(lines.filter((line) => line.startsWith("SAME seed"))).toHaveLength(10);
  expect(status).toBe(0);
});
