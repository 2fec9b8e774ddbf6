// A node of `cairn init` begins a log only in a directory that was prepared for that one start.

import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { cairn, start, useFolder, useProgram } from "../program.ts";

useProgram();
const root = useFolder();

/** Runs `cairn init` for nodes on loopback, in a new folder. */
async function setUp(folder: string, ...names: string[]) {
  const cwd = path.join(root, folder);
  mkdirSync(cwd);
  const at = (file: string) => path.join(cwd, file);
  const attempt = (line: string, input = "") => cairn(line.split(" "), { cwd, input });
  const run = async (line: string, input = "") => {
    const { code, stdout, stderr } = await attempt(line, input);
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  };
  const ports = await findFreePorts(names.length);
  const printed = await run(
    `init --backup-to none ${names.map((n, nth) => `${n}=127.0.0.1:${ports[nth]}`).join(" ")}`,
  );
  expect(printed).toContain("cairn prepare /var/lib/cairn");
  const settings = readFileSync(at("cairn.yaml"), "utf8");
  writeFileSync(at("cairn.yaml"), settings.replace(/^(kafka-listeners|metrics-addr):.*\n/gm, ""));
  const agent = (name: string) =>
    `agent --config-file cairn.yaml --node-name ${name} --data-dir ${name}`;
  const serve = async (name: string) => {
    const running = start(agent(name).split(" "), { cwd });
    await running.says(/"serving"/);
    return async () => {
      running.child.kill();
      await running.ended;
    };
  };
  const expectRefusal = async (name: string, flags = "") => {
    const { code, stderr } = await attempt(agent(name) + flags);
    expect(stderr).toMatch(/is its disk mounted\?.*cairn prepare/s);
    return code;
  };
  return { at, run, serve, expectRefusal };
}

test("a single node refuses its mount point, and goes on with its disk or a restored backup", async () => {
  const { at, run, serve, expectRefusal } = await setUp("one", "n1");
  await expectRefusal("n1");
  await run("prepare n1");
  let stop = await serve("n1");
  await run("produce", "kept\n");
  await run("backup --to saved");
  await stop();

  renameSync(at("n1"), at("disk"));
  mkdirSync(at("n1/lost+found"), { recursive: true });
  writeFileSync(at("n1/README"), "The disk is mounted here.");
  // The unit retries any exit code but 64.
  expect(await expectRefusal("n1")).toBe(1);
  await expectRefusal("n1", " --check");
  expect(readdirSync(at("n1")).sort()).toEqual(["README", "lost+found"]);

  rmSync(at("n1"), { recursive: true });
  renameSync(at("disk"), at("n1"));
  expect(await run("prepare n1")).toContain("needs no preparation");
  stop = await serve("n1");
  expect(await run("consume")).toBe("kept\n");
  await stop();

  // `rm n1/*` leaves hidden files, and none of them allows a second founding.
  for (const name of readdirSync(at("n1"))) if (!name.startsWith(".")) rmSync(at(`n1/${name}`));
  await expectRefusal("n1");
  await run("restore saved n1 --config-file cairn.yaml --node-name n1");
  stop = await serve("n1");
  expect(await run("consume")).toBe("kept\n");
  await stop();
}, 120_000);

test("a wiped member rejoins once its directory is prepared", async () => {
  const names = ["n1", "n2", "n3"];
  const { at, run, serve, expectRefusal } = await setUp("three", ...names);
  for (const name of names) await run(`prepare ${name}`);
  const [stopFirst, ...stopOthers] = await Promise.all(names.map(serve));
  await run("produce", "kept\n");
  await stopFirst?.();
  rmSync(at("n1"), { recursive: true });
  await expectRefusal("n1");
  await run("prepare n1");
  const stop = await serve("n1");
  const hasRecord = () =>
    readdirSync(at("n1")).some(
      (name) => name.endsWith(".store") && readFileSync(at(`n1/${name}`)).includes("kept"),
    );
  await expect.poll(hasRecord, { timeout: 60_000 }).toBe(true);
  await Promise.all([stop, ...stopOthers].map((each) => each()));
}, 120_000);
