// The demo with a short text: it passes, leaves no files, and fails if it is interrupted.

import { readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, test } from "vitest";

import { DEMO_LINES_MIN, findDemoText } from "../../../src/cli/dev/demo-text.ts";
import { cairn, repository, start, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();

const leftovers = () => readdirSync(folder).filter((name) => name.startsWith("cairn-demo-"));
/** The demo's temporary folder goes into ours. */
const options = { cwd: folder, env: { TMPDIR: folder } };

test("the demo kills a leader in the middle of a text and proves that nothing is lost", async () => {
  const file = path.join(folder, "text");
  const line = (at: number) => (at % 7 === 0 ? "" : `line ${at % 100} ünd so weiter`);
  writeFileSync(file, Array.from({ length: 1_500 }, (_, at) => line(at)).join("\n"));
  const { code, stdout, stderr } = await cairn(["demo", "--file", file], options);
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toMatch(
    /^kill {4}n[123], the leader, killed with SIGKILL after [\d,]+ acknowledged lines$/m,
  );
  expect(stdout).toMatch(/^back {4}n[123] runs again/m);
  expect(stdout).toMatch(/^gap {5}\d+ ms without an acknowledgement$/m);
  expect(stdout).toMatch(/^doubt +\d+ /m);
  expect(stdout).toMatch(/^logs {4}n1 1,500, n2 1,500, n3 1,500 records/m);
  expect(stdout.trim().split("\n").at(-1)).toMatch(/^PASS +1,500 /);
  expect(leftovers()).toEqual([]);
});

test("an interrupted demo leaves no process and no folder", async () => {
  const demo = start(["demo"], options);
  const pids = (await demo.says(/pid (\d+)\), n2 \(pid (\d+)\), n3 \(pid (\d+)\)/)).slice(1);
  demo.child.kill("SIGINT");
  const { code } = await demo.ended;
  expect(code).toBe(130);
  expect(leftovers()).toEqual([]);
  for (const pid of pids) expect(() => process.kill(Number(pid), 0)).toThrow("ESRCH");
});

test("the agents of a killed demo end by themselves", async () => {
  const demo = start(["demo"], options);
  const pids = (await demo.says(/pid (\d+)\), n2 \(pid (\d+)\), n3 \(pid (\d+)\)/)).slice(1);
  demo.child.kill("SIGKILL");
  await demo.ended;
  const isAlive = (pid: string) => {
    try {
      return process.kill(Number(pid), 0);
    } catch {
      return false;
    }
  };
  await expect.poll(() => pids.filter(isAlive), { timeout: 20_000 }).toEqual([]);
});

test("there is a text of ten thousand lines on this machine", () => {
  const { name, lines } = findDemoText(repository);
  expect(lines.length, name).toBeGreaterThanOrEqual(DEMO_LINES_MIN);
  // Below the root: other folders of a machine may have a node_modules above them.
  const nowhere = path.join(path.parse(tmpdir()).root, "cairn-nowhere");
  expect(() => findDemoText(nowhere)).toThrow("choose one with --file FILE");
});
