// An agent that hangs below the image's entry point, in a process namespace as in a container. The
// watchdog has its real limit, so this takes more than a minute.

import { readFileSync, symlinkSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { jsonLines, mainFile, Running, useFolder, useProgram } from "../e2e/program.ts";
import { deployFolder, systemProgram } from "./tools.ts";

useProgram();
const folder = useFolder();
const hasTini = systemProgram("tini") !== null;

/** Blocks the main thread for ever when a byte arrives on standard input. */
const HANG = `process.stdin.on("data", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0))`;

test.runIf(hasTini)(
  "a hung agent says so, and its container ends",
  { timeout: 300_000 },
  async () => {
    const dockerfile = readFileSync(path.join(deployFolder, "Dockerfile"), "utf8");
    const entryPoint: string[] = JSON.parse(/^ENTRYPOINT (.*)/m.exec(dockerfile)?.[1] ?? "");
    symlinkSync(mainFile, path.join(folder, "cairn"));
    symlinkSync(path.join(deployFolder, "image/cairn-entry"), path.join(folder, "cairn-entry"));
    const [port] = await findFreePorts(1);
    const env = {
      PATH: `${folder}:${process.env["PATH"]}`,
      NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(HANG)}`,
    };
    const words = [
      ...["--map-root-user", "--pid", "--fork", "--kill-child", ...entryPoint],
      ...["agent", "--bootstrap", "--allow-everyone", "--data-dir=data", `--rpc-port=${port}`],
    ];
    const container = new Running("unshare", words, { cwd: folder, env, openInput: "" });
    await container.says(/"serving"/);
    container.child.stdin?.write("x");
    const { code, stdout } = await container.ended;
    expect(jsonLines(stdout).at(-1)).toMatchObject({ pid: 2, msg: "main-thread-hangs" });
    expect(code).toBe(137);
  },
);
