// A node has run as root once, and is then started as its usual user.

import { spawnSync } from "node:child_process";
import { chmodSync, chownSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { mainFile, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();
const NOBODY = 65534;

const asNobody = (...words: string[]) =>
  spawnSync(process.execPath, [mainFile, ...words], {
    cwd,
    uid: NOBODY,
    gid: NOBODY,
    encoding: "utf8",
    timeout: 60_000,
  });

test("each command names the file of root, and the remedy", async ({ skip }) => {
  chmodSync(cwd, 0o755);
  // That needs root, and a clone that others may read.
  skip(process.getuid?.() !== 0 || asNobody("--version").status !== 0);
  const [port] = await findFreePorts(1);
  const agent = ["agent", "--bootstrap", "--data-dir=data", `--rpc-port=${port}`];
  const asRoot = start(agent, { cwd });
  await asRoot.says(/"serving"/);
  asRoot.child.kill("SIGTERM");
  await asRoot.ended;
  chownSync(path.join(cwd, "data"), NOBODY, NOBODY);
  for (const words of [agent, [...agent, "--check"], ["log", "verify", "data"]])
    expect(asNobody(...words).stderr).toMatch(
      /(^|\n)cairn: .*data\/.* belongs to user 0 .*chown.*\n$/,
    );
}, 120_000);
