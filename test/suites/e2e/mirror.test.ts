// One cluster is mirrored to another by real processes. The mirror is killed at any time and
// started again, and neither leaves out nor repeats a record.

import path from "node:path";
import { beforeAll, expect, test } from "vitest";
import { endOffsetOf } from "../../../src/cli/connect.ts";
import { readProfile } from "../../../src/cli/profile.ts";
import type { GroupDescription } from "../../../src/client/client.ts";
import type { TlsProfile } from "../../../src/client/profile.ts";
import { cairn, start, useFolder, useProgram } from "./program.ts";

useProgram();
const folders = { source: useFolder(true), target: useFolder(true) };
const ROUND = 12_000;
const FILLER = "x".repeat(250);
const text = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, n) => `line ${from + n} ${FILLER}\n`).join("");
const profileOf = (folder: string) => path.join(folder, ".cairn", "profile.yaml");
const sides = [
  "mirror",
  "--from-profile",
  profileOf(folders.source),
  "--to-profile",
  profileOf(folders.target),
];
const flags = [...sides, "--topics", "default"];

beforeAll(async () => {
  for (const cwd of Object.values(folders))
    await start(["dev"], { cwd }).says(/starts with an empty log/);
}, 120_000);

test("a mirror that is killed repeatedly copies every record once, in order", async () => {
  const target = readProfile(profileOf(folders.target)) as TlsProfile;
  for (let round = 0; round < 3; round++) {
    const input = text(round * ROUND, (round + 1) * ROUND);
    expect(await cairn(["produce"], { cwd: folders.source, input })).toMatchObject({ code: 0 });
    const before = await endOffsetOf(target);
    const mirror = start([...flags, "--follow"]);
    while ((await endOffsetOf(target)) === before) expect(mirror.child.exitCode).toBeNull();
    mirror.child.kill("SIGKILL");
    await mirror.ended;
  }
  const last = await cairn([...flags, "--json"]);
  expect(last).toMatchObject({ code: 0 });
  expect(JSON.parse(last.stdout)).toMatchObject({ end: 3 * ROUND });
  const consumed = await cairn(["consume"], { cwd: folders.target });
  expect(consumed.stdout === text(0, 3 * ROUND)).toBe(true);
  const again = await cairn(flags);
  expect([again.code, again.stderr]).toEqual([0, expect.stringContaining("1 topic, 0 records")]);
}, 120_000);

test("without certificates, the error names only flags that the command has", async () => {
  const { stderr } = await cairn(
    "mirror --from 127.0.0.1:1 --to 127.0.0.1:2 --topics a".split(" "),
  );
  expect(stderr.match(/--[\w-]+/g)).toEqual(["--from-certs-dir", "--from-profile"]);
});

test("without --topics, the mirror does not start", async () => {
  const { code, stderr } = await cairn(sides);
  expect([code, stderr]).toEqual([64, expect.stringContaining("--topics '*'")]);
});

test("a cluster is not mirrored to itself", async () => {
  const own = profileOf(folders.source);
  const refused = await cairn([
    "mirror",
    "--from-profile",
    own,
    "--to-profile",
    own,
    "--topics",
    "*",
  ]);
  expect(refused).toMatchObject({ code: 64 });
  expect(refused.stderr).toContain("the same cluster");
});

test("a reset at the target skips the copied retries that were due, and no others", async () => {
  const retries = "billing.retry-1ms.orders";
  const run = (cwd: string, line: string, input = "") => cairn(line.split(" "), { cwd, input });
  for (const topic of [retries, "orders"]) await run(folders.source, `topics create ${topic}`);
  const copyRetry = async () => {
    await run(folders.source, `produce --topic ${retries}`, "a\n");
    expect(await cairn([...sides, "--topics", `${retries},orders`])).toMatchObject({ code: 0 });
    return new Date().toISOString();
  };
  const [between, after] = [await copyRetry(), await copyRetry()];
  const reset = async (cwd: string, to: string) => {
    const line = `groups reset billing --create --yes --json --topic orders --to ${to}`;
    const { stdout, stderr } = await run(cwd, line);
    const { positions } = JSON.parse(stdout) as GroupDescription;
    return { offset: positions.find(({ topic }) => topic === retries)?.offset, stderr };
  };
  expect(await reset(folders.target, after)).toMatchObject({ offset: 2 });
  const corrected = await reset(folders.target, between);
  expect(corrected).toEqual({
    offset: 1,
    stderr: expect.stringContaining("keeps 1 waiting retry"),
  });
  expect(await reset(folders.target, after)).toMatchObject({ offset: 1 });

  const own = await reset(folders.source, "2020-01-01T00:05:00Z");
  const hint = `--topic ${retries} --to 2020-01-01T00:04:59.999Z`;
  expect(own).toEqual({ offset: undefined, stderr: expect.stringContaining(hint) });
}, 120_000);
