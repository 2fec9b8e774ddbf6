// A few simulated clusters, started by the command that the README names. CI runs a hundred.

import { expect, test } from "vitest";
import { Running, repository, useFolder, useProgram } from "../e2e/program.ts";

useProgram();
const cwd = useFolder();

test("three seeds pass", { timeout: 300_000 }, async () => {
  const args = [`${repository}dist/sim/main.js`, "--seeds", "3", "--from", "1", "--jobs", "1"];
  expect(await new Running(process.execPath, args, { cwd }).ended).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^PASS 3 /m),
  });
});
