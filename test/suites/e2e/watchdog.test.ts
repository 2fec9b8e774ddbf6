// The watchdog in real processes, with short ticks. test/suites/deploy/watchdog.test.ts hangs a whole agent.

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { jsonLines, Running, repository, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();

const TICK_MS = 20;
const LOOP = "(function spin() { for (;;); })()";
const NATIVE_LOOP = 'crypto.pbkdf2Sync("a", "b", 2 ** 31 - 1, 4096, "sha512")';
const DEADLOCK = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)";
const OPEN_INSPECTOR = 'inspector.open(0, "127.0.0.1")';
const CONTAINER = ["--map-root-user", "--pid", "--fork", "--kill-child"];

/** The arguments of a Node.js that runs `code` under the watchdog. */
function argumentsOf(code: string): string[] {
  const program = `
    import crypto from "node:crypto";
    import { openAgentLog } from "${repository}dist/src/agent/agent-log.js";
    import { startWatchdog } from "${repository}dist/src/agent/watchdog/watchdog.js";
    const { logger } = openAgentLog("info", { node: "n1", pid: process.pid });
    startWatchdog(logger, ${TICK_MS});
    ${code}`;
  return ["--input-type=module", "--eval", program];
}

const watched = (code: string): Running => new Running(process.execPath, argumentsOf(code), {});

test.concurrent.each([
  ["a loop", LOOP, { stack: expect.stringContaining("at spin") }],
  ["a loop of promises", "for (;;) await null", {}],
  ["a loop in native code", NATIVE_LOOP, {}],
])("%s is logged, and ends the process", async (_, code, facts) => {
  const { child, ended } = watched(code);
  const { signal, stdout } = await ended;
  expect(signal).toBe("SIGKILL");
  const line = { level: "fatal", node: "n1", pid: child.pid, msg: "main-thread-hangs", ...facts };
  expect(jsonLines(stdout).at(-1)).toMatchObject(line);
});

test.concurrent("a paused process continues", async () => {
  const program = watched(`
    const alive = setInterval(() => logger.info("running"), 500);
    process.on("SIGCONT", () => setTimeout(() => clearInterval(alive), 500));`);
  await program.says(/running/);
  program.child.kill("SIGSTOP");
  await sleep(150 * TICK_MS);
  program.child.kill("SIGCONT");
  expect(await program.ended).toMatchObject({ code: 0 });
});

test.concurrent("a call to the file system that blocks is only logged", async () => {
  const pipe = path.join(folder, "pipe");
  execFileSync("mkfifo", [pipe]);
  const program = watched(`fs.readFileSync("${pipe}")`);
  await program.says(/(waiting for the disk.*){3}/s);
  await writeFile(pipe, "done");
  expect(await program.ended).toMatchObject({ code: 0 });
});

test.concurrent.each([
  ["before a hang in native code", `${OPEN_INSPECTOR}; setTimeout(() => ${NATIVE_LOOP}, 500)`],
  ["after the last heartbeat", `${OPEN_INSPECTOR}; ${LOOP}`],
])("with an inspector that was opened %s, the hang is only logged", async (_, code) => {
  const program = watched(code);
  await program.says(/an inspector is open/);
  program.child.kill("SIGTERM");
  expect(await program.ended).toMatchObject({ signal: "SIGTERM" });
});

describe.runIf(process.platform === "linux").concurrent("on Linux", () => {
  const hasChannels = existsSync("/proc/self/wchan");
  test.runIf(hasChannels)("a deadlock ends the process", async () => {
    expect(await watched(DEADLOCK).ended).toMatchObject({ signal: "SIGKILL" });
  });

  test("a main thread that a busy machine hardly runs is only logged", async () => {
    const [, core = "0"] =
      /Cpus_allowed_list:\s*(\d+)/.exec(readFileSync("/proc/self/status", "utf8")) ?? [];
    const onCore = (args: string[]) =>
      new Running("taskset", ["-c", core, process.execPath, ...args], {});
    const rival = onCore(["--eval", "while (performance.now() < 120_000);"]);
    // The priority applies to the main thread alone.
    const program = onCore(argumentsOf(`setTimeout(() => { os.setPriority(19); ${LOOP} }, 1000)`));
    const [, first] = await program.says(/"msg":"(.*)"/);
    for (const { child } of [rival, program]) child.kill("SIGKILL");
    expect(first).toBe("main-thread-waits");
  });

  const hasNamespaces = spawnSync("unshare", [...CONTAINER, "true"]).status === 0;
  test.runIf(hasNamespaces)("the first process of a container ends without an init", async () => {
    const words = [
      ...CONTAINER,
      "prlimit",
      "--core=0",
      process.execPath,
      ...argumentsOf(NATIVE_LOOP),
    ];
    const { code, stdout } = await new Running("unshare", words, {}).ended;
    expect(jsonLines(stdout).at(-1)).toMatchObject({ pid: 1, msg: "main-thread-hangs" });
    expect(code).not.toBe(0);
  });
});
