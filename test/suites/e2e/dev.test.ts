// The development cluster: the commands that it prints are run as printed, by a shell, with npx.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, describe, expect, test } from "vitest";

import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { naming } from "../../naming.ts";
import {
  cairn,
  jsonLines,
  mainFile,
  Running,
  shell,
  start,
  useFolder,
  useProgram,
} from "./program.ts";

useProgram();
// Inside the repository, where `npx cairn` is this very package.
const folder = useFolder(true);
const npmCache = useFolder();
const options = { cwd: folder, env: { npm_config_cache: npmCache, npm_config_loglevel: "error" } };
// The cluster's lines name the README of the folder it was started in.
const textFile = path.join(folder, "README.md");
const text = "first\n\n  indented\t\nänd ünicode ☃\r\n\n\nlast, without a newline";
const textLines = 7;
let dev: Running;
let printed: string[];

beforeAll(async () => {
  writeFileSync(textFile, text);
  dev = start(["dev"], options);
  await dev.says(/starts with an empty log/);
  printed = dev.output.split("\n").filter((line) => line.startsWith("  npx cairn"));
});

/** The one printed line that has these words. */
function line(texts: string): string {
  return printed.find((each) => each.includes(texts))?.trim() ?? `nothing printed has ${texts}`;
}

describe("the printed lines", () => {
  test("produce reads a text and consume returns the same bytes", async () => {
    const produced = await shell(line("produce"), options);
    expect(produced).toMatchObject({ code: 0, stdout: "" });
    expect(produced.stderr).toContain(`${textLines} records at offsets 0 to ${textLines - 1} (`);
    const difference = await shell(line("--count"), options);
    expect(difference).toMatchObject({ code: 0, stdout: "" });
  });

  test("members lists three, one of them leading", async () => {
    const members = await shell(line("members"), options);
    expect(members.code).toBe(0);
    const rows = members.stdout.trim().split("\n").slice(1);
    expect(rows).toHaveLength(3);
    expect(rows.filter((row) => row.includes(" leader "))).toHaveLength(1);
    expect(rows.every((row) => / yes, \d+ ms$/.test(row))).toBe(true);
  });
});

describe("an operator", () => {
  test("sees the role of each member and the length of its log", async () => {
    const shown = await cairn(["status"], options);
    expect(shown.code).toBe(0);
    const [head, ...rows] = shown.stdout.trim().split("\n");
    expect(head).toMatch(
      /^member +state +role +term +log +committed +on disk +room +disk used +index +scrub +level +version$/,
    );
    expect(rows).toHaveLength(3);
    expect(rows.filter((row) => / serving +leader /.test(row))).toHaveLength(1);
    expect(rows.every((row) => / 0\.\.\d+ /.test(row))).toBe(true);
    const asJson = await cairn(["status", "--json"], options);
    const members = jsonLines(asJson.stdout);
    expect(members.map(({ name }) => name).sort()).toEqual(["n1", "n2", "n3"]);
  });

  test("watches members in a pipe: a JSON object for each, and another for each change", async () => {
    const watch = start(["members", "--watch"], options);
    await watch.says(/(.*\n){3}/);
    watch.child.kill("SIGINT");
    const { code, stdout } = await watch.ended;
    expect(code).toBe(0);
    const rows = jsonLines(stdout);
    expect(rows.slice(0, 3).map(({ id, gossip }) => [id, gossip])).toEqual(
      ["n1", "n2", "n3"].map((name) => [name, "alive"]),
    );
  });

  test("transfers leadership to another member, and the cluster continues", async () => {
    const leaderNow = async () => {
      const { stdout } = await cairn(["status", "--json"], options);
      const members = jsonLines(stdout);
      return String(members.find(({ role }) => role === "leader")?.name);
    };
    const before = await leaderNow();
    const other = ["n1", "n2", "n3"].find((name) => name !== before) ?? "";
    const moved = await cairn(["admin", "transfer", other], options);
    expect(moved).toMatchObject({ code: 0 });
    expect(await leaderNow()).toBe(other);
    const refused = await cairn(["admin", "remove", "n9"], options);
    expect(refused.code).toBe(1);
    expect(refused.stderr).toContain("change-refused");
  });

  test("reads the last records only", async () => {
    const last = await cairn(["tail", "-n", "2"], options);
    expect(last).toMatchObject({ code: 0, stdout: "\nlast, without a newline" });
  });
});

test("a group continues where it stopped, and its records can be appended again", async () => {
  const script = `cairn() { '${process.execPath}' '${mainFile}' "$@"; }
    cairn topics create dead --partitions 2 >&2
    seq 3 | cairn produce -t dead -p 1 -k ann -H cause=late
    cairn consume -t dead -g replay --count 2 >&2
    cairn consume -t dead -g replay --count 1 --json | cairn produce -t dead -p 0 --from-json
    cairn consume -t dead -p 0 --format '%k %h %s'
    cairn topics delete dead --yes >&2`;
  expect(await shell(script, options)).toMatchObject({ code: 0, stdout: "ann cause=late 3" });
});

test("git takes nothing of the cluster's folder", () => {
  expect(readFileSync(path.join(folder, ".cairn/.gitignore"), "utf8").split("\n")).toContain("*");
});

test("a dead letter is replayed once", async () => {
  const script = `cairn() { '${process.execPath}' '${mainFile}' "$@"; }
    cairn topics create failed >&2
    cairn topics create again >&2
    echo 1 | cairn produce -t failed >&2
    cairn topics replay failed 2>&1 || cairn topics replay failed --to again
    cairn topics replay failed`;
  const { code, stdout } = await shell(script, options);
  expect(code).toBe(0);
  expect(stdout).toMatch(/where it came from.*--to.*1 dead letter to again\nfailed has no new/s);
});

test("the console does not offer a certificate's rights to the network", async () => {
  expect(await cairn(["console", "--host", "0.0.0.0"], options)).toMatchObject({
    code: 64,
    stderr: expect.stringContaining("ssh -L"),
  });
});

test("both consoles act with the certificate of the profile", async () => {
  const own = start(["console"], options);
  await own.says(/token=/);
  for (const { output } of [dev, own]) {
    const [, origin, token] = /(http:\S+)#token=(\S+)/.exec(output) ?? [];
    const request = { method: "POST", headers: { authorization: `Bearer ${token}` }, body: "{}" };
    expect(await (await fetch(`${origin}api/cluster`, request)).json()).toHaveProperty(
      "members.length",
      3,
    );
  }
  own.child.kill("SIGTERM");
  expect((await own.ended).code).toBe(0);
});

describe("consume", () => {
  test("follows new records until Ctrl-C, with exit code 0", async () => {
    const follower = start(["consume", "--follow"], options);
    await follower.says(/last, without a newline\n$/);
    await cairn(["produce"], { ...options, input: "and on\n" });
    await follower.says(/without a newline\nand on\n$/);
    follower.child.kill("SIGINT");
    expect(await follower.ended).toMatchObject({
      code: 0,
      stdout: `${text}\nand on\n`,
      stderr: "",
    });
  });

  test("ends without an error when its reader closes the pipe", async () => {
    const program = path.relative(folder, mainFile);
    const head = new Running("sh", ["-c", `node ${program} consume --follow | head -n 1`], options);
    await head.says(/^first$/m);
    // A closed pipe is met by the next write.
    await cairn(["produce"], { ...options, input: "one more\n" });
    expect(await head.ended).toMatchObject({ code: 0, stdout: "first\n", stderr: "" });
  });

  test("writes all certificates although nobody reads their names", async () => {
    const command = `node ${path.relative(folder, mainFile)} certs cluster a b --dir piped | true`;
    expect(await new Running("sh", ["-c", command], options).ended).toMatchObject({ stderr: "" });
    expect(existsSync(path.join(folder, "piped", "b.pem"))).toBe(true);
  });

  test("prints JSON that has every byte", async () => {
    const all = Uint8Array.from({ length: 256 }, (_, byte) => byte);
    const { code, stdout } = await cairn(["produce", "--json"], { ...options, input: all });
    const { from, records } = JSON.parse(stdout);
    // One newline is among the bytes.
    expect([code, records]).toEqual([0, 2]);
    const flags = ["--from", String(from), "--count", "2", "--json"];
    const read = await cairn(["consume", ...flags], options);
    const lines = jsonLines(read.stdout);
    const value = Buffer.from(all.slice(0, 10)).toString();
    expect(lines[0]).toEqual({ offset: from, time: expect.stringMatching(/^20.*Z$/), value });
    expect(lines[1]).toMatchObject({
      offset: from + 1,
      base64: Buffer.from(all.slice(11)).toString("base64"),
      headers: [{ name: "cairn-line-end", value: "none" }],
    });
  });

  test("that waits for records is interrupted by Ctrl-C, with its exit code", async () => {
    const waiting = start(["consume", "--count", "1000000"], options);
    await waiting.says(/first\n/);
    waiting.child.kill("SIGINT");
    expect(await waiting.ended).toMatchObject({ code: 130 });
  });

  test("from after the end prints where the end is", async () => {
    const beyond = await cairn(["consume", "--from", "1000"], options);
    expect(beyond.code).toBe(1);
    expect(beyond.stderr).toMatch(/^cairn: --from: .*1000.*--follow/);
  });
});

describe("produce", () => {
  test("interrupted by Ctrl-C prints what it appended", async () => {
    const typing = start(["produce"], { ...options, openInput: "typed\n" });
    const follower = start(["consume", "--follow"], options);
    await follower.says(/typed\n/);
    follower.child.kill("SIGINT");
    typing.child.kill("SIGINT");
    const { code, stderr } = await typing.ended;
    expect(stderr).toMatch(/^1 record at offset \d+ /m);
    expect(code).toBe(130);
  });

  test("soon reports that no member answers, and keeps trying", async () => {
    const [port = 0] = await findFreePorts(1);
    const flags = ["--certs-dir", path.join(folder, ".cairn", "certs")];
    const nowhere = ["produce", ...flags, "--addr", `127.0.0.1:${port}`];
    const waiting = start(nowhere, { ...options, input: "x\n" });
    await waiting.says(
      /no member answers at 127\.0\.0\.1:\d+ .*(?:refused|has answered yet).*; still trying/,
    );
    waiting.child.kill("SIGKILL");
  });

  test("names a line that is too long, and appends nothing of its batch", async () => {
    const before = await cairn(["consume", "--json"], options);
    const tooLong = await cairn(["produce"], {
      ...options,
      input: `short\n${"x".repeat(1024 * 1024 + 1)}\nafter\n`,
    });
    expect(tooLong.code).toBe(1);
    expect(tooLong.stderr).toEqual(naming("line 2", 1048577, 1048576));
    const after = await cairn(["consume", "--json"], options);
    const added = after.stdout.slice(before.stdout.length).trim().split("\n").filter(Boolean);
    expect(added.length).toBeLessThanOrEqual(1);
  });
});

describe("the cluster", () => {
  test("is found from a folder below, and not without a profile", async () => {
    const below = await cairn(["members", "--json"], {
      ...options,
      cwd: path.join(folder, ".cairn"),
    });
    expect(jsonLines(below.stdout).map(({ id }) => id)).toEqual(["n1", "n2", "n3"]);
    const away = await cairn(["members"], { cwd: npmCache });
    expect(away.code).toBe(64);
    expect(away.stderr).toContain("cairn dev");
  });

  test("can be started only once in a folder", async () => {
    const second = await cairn(["dev"], options);
    expect(second.code).toBe(1);
    expect(second.stderr).toContain("already running");
  });

  test("continues when a node is killed, reports it, and starts it again on request", async () => {
    const [, pid] = await dev.says(/n2 127\.0\.0\.1:\d+ \(pid (\d+)\)/);
    process.kill(Number(pid), "SIGKILL");
    await dev.says(/n2 .*SIGKILL.*--start-again/);
    expect(await cairn(["produce"], { ...options, input: "x\n" })).toMatchObject({ code: 0 });
    const again = await cairn(["dev", "--start-again"], options);
    expect(again).toMatchObject({ code: 0 });
    await dev.says(/n2 is up again/);
    const nowhere = await cairn(["dev", "--start-again"]);
    expect(nowhere).toMatchObject({ code: 1 });
    expect(nowhere.stderr).toContain("no development cluster");
  });

  test("shows all members from the first second on, whichever was named", async () => {
    const [, address = ""] = await dev.says(/n2 (127\.0\.0\.1:\d+) /);
    const certs = path.join(folder, ".cairn", "certs");
    const top = start(["top", "--json", "--addr", address, "--certs-dir", certs], options);
    const [first] = await top.says(/^.*\n/);
    top.child.kill("SIGINT");
    const { members } = JSON.parse(first) as { members: { name: string; answers: boolean }[] };
    expect(members.filter(({ answers }) => answers).map(({ name }) => name)).toHaveLength(3);
  });

  test("can be measured", async () => {
    const flags = ["--seconds", "1", "--clients", "2", "--batch", "8", "--json"];
    const appended = await cairn(["bench", "append", "--yes", "--size", "32", ...flags], options);
    const facts = JSON.parse(appended.stdout) as Record<string, number>;
    expect(facts).toMatchObject({ bench: "append", clients: 2, unknownOutcomes: 0 });
    expect(facts["records"]).toBe((facts["operations"] ?? 0) * 8);
    expect(facts["bytes"]).toBe((facts["records"] ?? 0) * 32);
    const read = await cairn(["bench", "read", "--seconds", "1", "--clients", "1"], options);
    expect(read.stdout).toMatch(/^speed +[\d,]+ records\/s, [\d.]+ MB\/s$/m);
  });

  test("is read from the start of a trimmed log, with a notice", async () => {
    expect((await cairn(["admin", "trim", "2", "--yes"], options)).code).toBe(0);
    const read = await cairn(["consume", "--json"], options);
    expect(JSON.parse(read.stdout.split("\n")[0] ?? "")).toMatchObject({ offset: 2 });
    const removed = await cairn(["consume", "--from", "0"], options);
    expect(removed).toMatchObject({ code: 1, stdout: "" });
    expect(removed.stderr).toMatch(/out of range: 0\b.* 2\b/);
  });

  test("stops on Ctrl-C, keeps its log, and prints the offset at which to continue", async () => {
    const { stdout } = await cairn(["tail", "-n", "1", "--json"], options);
    const end = JSON.parse(stdout).offset + 1;
    dev.child.kill("SIGINT");
    expect(await dev.ended).toMatchObject({ code: 0 });
    for (const name of ["n1", "n2", "n3"]) {
      const log = readFileSync(path.join(folder, ".cairn", `${name}.log`), "utf8");
      expect(JSON.parse(log.trim().split("\n").at(-1) ?? "")).toMatchObject({ msg: "stopped" });
    }
    const again = start(["dev"], options);
    await again.says(new RegExp(`consume --from ${end} --count ${textLines} \\| diff - README.md`));
    again.child.kill("SIGTERM");
    expect(await again.ended).toMatchObject({ code: 0 });
  });
});
