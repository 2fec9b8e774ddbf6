// Real nodes on data directories that were copied, rolled back, moved, or kept after a removal.

import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, beforeEach, expect, test } from "vitest";

import { isCopiedDirectory } from "../../../../src/adapters/disk/origin-file.ts";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { createNode, type EmbeddedNode } from "../../../../src/exports/node.ts";

const ALL = ["a", "b", "c"];
const nodes = new Map<string, EmbeddedNode>();
let folder = "";
let peers: Record<string, string> = {};
let notices: string[] = [];

const node = (name: string) => nodes.get(name) as EmbeddedNode;
const dir = (name: string) => join(folder, name);
const eventually = <T>(look: () => T) => expect.poll(look, { timeout: 40_000 });
const append = (name: string) => node(name).append([{ value: Buffer.from(name) }]);
const ends = () => ALL.map((name) => node(name).status().endOffset);

async function newAddresses() {
  const ports = await findFreePorts(3);
  peers = Object.fromEntries(ALL.map((name, nth) => [name, `127.0.0.1:${ports[nth]}`]));
}

async function start(...names: string[]) {
  for (const name of names) {
    const options = { name, dataDir: dir(name), address: peers[name] as string, peers };
    const onNotice = ({ what }: { what: string }) => void notices.push(`${name} ${what}`);
    nodes.set(name, await createNode({ ...options, electionTimeoutMs: 500, onNotice }));
  }
}

async function stop(...names: string[]) {
  for (const name of names) await node(name).stop();
}

function copy(from: string, to: string) {
  rmSync(dir(to), { recursive: true, force: true });
  cpSync(dir(from), dir(to), { recursive: true, filter: (file) => !/\.(lock|new)$/.test(file) });
}

/** Only `a` is left with the second record: `b` was down, and `c` is rolled back. */
async function rollBack() {
  await stop("b");
  await node("c").linearizable();
  copy("c", "snapshot");
  await append("a");
  await node("a").linearizable();
  await stop("a", "c");
  copy("snapshot", "c");
  notices = [];
}

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), "cairn-copies-"));
  notices = [];
  await newAddresses();
  await start(...ALL);
  await append("a");
  await eventually(ends).toEqual([1, 1, 1]);
});

afterEach(async () => {
  await stop(...ALL);
  rmSync(folder, { recursive: true, force: true });
});

test("a rolled-back member elects nobody until it has caught up, also after a restart", async () => {
  await rollBack();
  await start("c");
  await stop("c");
  await start("b", "c");
  await sleep(3000);
  expect(notices).toContain("c data-dir-copied");
  expect(notices.filter((what) => what.endsWith("became-leader"))).toEqual([]);
  await start("a");
  await eventually(ends).toEqual([2, 2, 2]);
  await eventually(() => isCopiedDirectory(dir("c"))).toBe(false);
  await stop("a");
  expect(await append("b")).toMatchObject({ offset: 2 });
});

test("a member keeps committed records that the others have lost, and stops", async () => {
  await rollBack();
  rmSync(join(dir("c"), ".origin"));
  await start("b", "c");
  expect(await append("b")).toMatchObject({ offset: 1 });
  // A supervisor restarts it.
  for (let life = 0; life < 2; life++) {
    await start("a");
    expect(await node("a").stopped).toMatchObject({ kind: "failed", reason: "log-diverged" });
  }
});

test("members on old snapshots wait for one that has the records, and name it", async () => {
  await stop("b", "c");
  for (const name of ["b", "c"]) copy(name, `snapshot-${name}`);
  await start("b", "c");
  await append("a");
  await eventually(ends).toEqual([2, 2, 2]);
  await stop(...ALL);
  for (const name of ["b", "c"]) {
    copy(`snapshot-${name}`, name);
    rmSync(join(dir(name), ".origin"));
  }
  // It answers, but would stand only after a minute.
  const slow = { name: "a", dataDir: dir("a"), address: peers["a"] as string, peers };
  nodes.set("a", await createNode({ ...slow, electionTimeoutMs: 60_000 }));
  await start("b", "c");
  await eventually(() => node("b").status().disk.damage).toContain("the election waits for a");
  await stop("a");
  await start("a");
  await eventually(ends).toEqual([2, 2, 2]);
});

test("a cluster moves by copying, and then replaces a member that loses its disk", async () => {
  await stop(...ALL);
  for (const name of ALL) {
    copy(name, "transit");
    copy("transit", name);
    expect(isCopiedDirectory(dir(name))).toBe(true);
  }
  await newAddresses();
  await start(...ALL);
  await append("a");
  await eventually(ends).toEqual([2, 2, 2]);
  await stop("b");
  rmSync(dir("b"), { recursive: true });
  await start("b");
  const voter = { id: "b", address: peers["b"], standing: "voter", isUp: true };
  await eventually(() => node("b").status().members[1]).toMatchObject(voter);
});

test("an older copy is recognised if it overwrites the files in place", async () => {
  await stop("c");
  const file = join(dir("c"), ".origin");
  const old = readFileSync(file);
  await start("c");
  await stop("c");
  expect(isCopiedDirectory(dir("c"))).toBe(false);
  writeFileSync(file, old);
  expect(isCopiedDirectory(dir("c"))).toBe(true);
});

test("a node that was removed while it was down says so in its own log", async () => {
  await stop("c");
  await node("a").client.changeMembership({ kind: "remove", name: "c" });
  await start("c");
  const warnings = () => notices.filter((what) => what.endsWith("not-a-member"));
  await eventually(warnings).toEqual(["c not-a-member"]);
});
