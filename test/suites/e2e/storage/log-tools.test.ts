// `cairn log` on directories of stopped nodes: verify, repair, dump and stats, on intact and on
// damaged ones. The directory of a running node is refused.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { scanStore } from "../../../../sim/checks/disk/scanned-store.ts";

import { lockDataDirectory } from "../../../../src/adapters/disk/data-lock.ts";
import { checkLog } from "../../../../src/backup/offline/log-check.ts";
import { LogFiles } from "../../../../src/backup/offline/log-files.ts";
import { freeze } from "../../../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../../../src/core/base/ids.ts";
import { FRAME_HEADER_BYTES, LOG_START, pointAfter } from "../../../../src/core/entries/entry.ts";
import {
  CATALOGUE_FILE,
  indexFile,
  sealFile,
  storeFile,
} from "../../../../src/core/log/format/file-names.ts";
import type { LogOptions } from "../../../../src/core/log/protocol.ts";
import { temporaryFolder } from "../../../cli/temporary.ts";
import { entriesAfter, OPTIONS, openedLog } from "../../../core/log/driver.ts";
import { naming } from "../../../naming.ts";
import { cairn, useProgram } from "../program.ts";

useProgram();
const folder = temporaryFolder();
const SMALL: LogOptions = { ...OPTIONS, segmentBytesMax: 1500, indexEntriesMax: 64 };
const base = (index: number) => index as LogIndex;
let made = 0;

/** A directory of a node with forty entries in several segments and a checkpoint. */
function directoryOf(how: "closed" | "killed"): string {
  const driver = openedLog(SMALL);
  const entries = entriesAfter(LOG_START, 1, 40);
  driver.write({ entries });
  driver.checkpoint(pointAfter(entries[29] as (typeof entries)[0])).run();
  if (how === "closed") driver.close();
  const directory = path.join(folder, `node-${made++}`);
  mkdirSync(directory);
  for (const [file, bytes] of driver.disk.killImage()) {
    writeFileSync(path.join(directory, file), bytes);
  }
  return directory;
}

function spoil(directory: string, file: string, at: number): void {
  const bytes = readFileSync(path.join(directory, file));
  bytes[at < 0 ? bytes.length + at : at] = (bytes.at(at) ?? 0) ^ 0x41;
  writeFileSync(path.join(directory, file), bytes);
}

/** Of the header of an entry in the first segment; its body is FRAME_HEADER_BYTES further on. */
function placeOf(directory: string, index: number): number {
  const bytes = readFileSync(path.join(directory, storeFile(base(1))));
  const scanned = scanStore(freeze(Uint8Array.from(bytes)))?.entries ?? [];
  return scanned.find(({ entry }) => entry.index === index)?.position ?? Number.NaN;
}

function rotBody(directory: string, index: number): void {
  spoil(directory, storeFile(base(1)), placeOf(directory, index) + FRAME_HEADER_BYTES);
}

function imageOf(directory: string): Map<string, string> {
  const files = readdirSync(directory).filter((name) => !name.startsWith("."));
  return new Map(files.map((file) => [file, readFileSync(path.join(directory, file), "hex")]));
}

async function check(directory: string) {
  const files = await LogFiles.open(directory);
  try {
    return await checkLog(files, () => undefined);
  } finally {
    await files.close();
  }
}

function secondSegment(directory: string): LogIndex {
  const stores = readdirSync(directory).filter((name) => name.endsWith(".store"));
  return base(Number.parseInt(stores.sort()[1] ?? "", 10));
}

describe("verify", () => {
  test.each(["closed", "killed"] as const)("finds a directory that was %s intact", async (how) => {
    const directory = directoryOf(how);
    const before = imageOf(directory);
    const checked = await check(directory);
    expect(checked.findings.filter(({ level }) => level !== "note")).toEqual([]);
    expect(checked).toMatchObject({ entries: 40, firstIndex: 1, lastIndex: 40 });
    expect(checked.segments).toBeGreaterThan(3);
    expect(checked.opening).toEqual([]);
    expect(imageOf(directory)).toEqual(before);
  });

  test("distinguishes damage inside of a segment from a torn tail of the last one", async () => {
    const torn = directoryOf("killed");
    const last =
      readdirSync(torn)
        .filter((name) => name.endsWith(".store"))
        .sort()
        .at(-1) ?? "";
    const bytes = readFileSync(path.join(torn, last));
    const end = bytes.findLastIndex((byte) => byte !== 0);
    spoil(torn, last, end);
    expect((await check(torn)).findings).toContainEqual(
      expect.objectContaining({ level: "note", file: last }),
    );
    const rotten = directoryOf("closed");
    spoil(rotten, storeFile(base(1)), placeOf(rotten, 5));
    const { findings } = await check(rotten);
    expect(findings).toContainEqual(
      expect.objectContaining({ level: "damage", file: storeFile(base(1)) }),
    );
  });

  test("continues after a corrupt body, and says which nodes may have it", async () => {
    const directory = directoryOf("closed");
    rotBody(directory, 5);
    const { findings, entries, lastIndex } = await check(directory);
    expect({ entries, lastIndex }).toEqual({ entries: 40, lastIndex: 40 });
    expect(findings).toEqual([
      {
        level: "hole",
        file: storeFile(base(1)),
        position: placeOf(directoryOf("closed"), 5),
        what: naming("entry 5", "offset 3", "checksum"),
      },
    ]);
    const reported = await cairn(["log", "verify", directory]);
    expect(reported.code).toBe(1);
    expect(reported.stdout).toContain("Without peers, cairn recover DIR");
  });

  test("names the first segment after one was deleted, and so does stats", async () => {
    const directory = directoryOf("closed");
    const second = secondSegment(directory);
    for (const file of [storeFile, indexFile, sealFile]) {
      rmSync(path.join(directory, file(base(1))), { force: true });
    }
    const { findings } = await check(directory);
    const what = expect.stringMatching(
      /^the file is missing: records at offsets 0 to \d+ are missing/,
    );
    expect(findings).toEqual([{ level: "damage", file: storeFile(base(1)), position: 0, what }]);
    const reported = await cairn(["log", "stats", directory, "--json"]);
    const missing = expect.stringContaining(`of files before ${storeFile(second)}`);
    expect(JSON.parse(reported.stdout)).toMatchObject({ missing: [missing] });
  });

  test("ignores bytes after the last entry of a sealed segment", async () => {
    const directory = directoryOf("closed");
    const file = path.join(directory, storeFile(base(1)));
    writeFileSync(file, Buffer.concat([readFileSync(file), Buffer.alloc(64), Buffer.from("rot")]));
    expect((await check(directory)).findings).toMatchObject([{ level: "note" }]);
  });

  test("finds a damaged index, seal, catalogue or checkpoint by name", async () => {
    const directory = directoryOf("closed");
    const second = secondSegment(directory);
    const checkpoint = readdirSync(directory).find((name) => name.endsWith(".checkpoint")) ?? "";
    for (const file of [indexFile(second), sealFile(second), CATALOGUE_FILE]) {
      spoil(directory, file, 11);
      expect((await check(directory)).findings).toContainEqual(
        expect.objectContaining({ level: "repair", file }),
      );
    }
    spoil(directory, checkpoint, -1);
    expect((await check(directory)).findings).toContainEqual(
      expect.objectContaining({ level: "repair", file: checkpoint }),
    );
  });

  test("finds that a segment in the middle is missing", async () => {
    const directory = directoryOf("closed");
    const second = secondSegment(directory);
    const other = directoryOf("closed");
    writeFileSync(
      path.join(directory, storeFile(second)),
      readFileSync(path.join(other, storeFile(base(1)))),
    );
    const { findings } = await check(directory);
    expect(findings).toContainEqual(
      expect.objectContaining({ level: "damage", file: storeFile(second) }),
    );
  });

  test("reports by its exit code whether the log is intact, and refuses a running node's", async () => {
    const directory = directoryOf("closed");
    expect(await cairn(["log", "verify", directory])).toMatchObject({ code: 0 });
    spoil(directory, storeFile(base(1)), placeOf(directory, 5));
    const spoiled = await cairn(["log", "verify", directory, "--json"]);
    expect(spoiled.code).toBe(1);
    expect(JSON.parse(spoiled.stdout)).toMatchObject({ whole: false, nodeName: "n1" });
    expect(await cairn(["log", "verify", folder])).toMatchObject({ code: 64 });
    const lock = await lockDataDirectory(directory);
    const running = await cairn(["log", "verify", directory]);
    await lock.release();
    expect(running.code).toBe(1);
    expect(running.stderr).toContain(`in use by the process with pid ${process.pid}`);
  });
});

describe("repair", () => {
  test("changes nothing without --yes, and no damaged log at all", async () => {
    const directory = directoryOf("closed");
    spoil(directory, indexFile(secondSegment(directory)), 11);
    const before = imageOf(directory);
    const unasked = await cairn(["log", "repair", directory], { input: "" });
    expect(unasked.code).toBe(64);
    expect(unasked.stderr).toContain("--yes");
    expect(imageOf(directory)).toEqual(before);
    spoil(directory, storeFile(base(1)), placeOf(directory, 5));
    const damaged = imageOf(directory);
    const refused = await cairn(["log", "repair", directory, "--yes"]);
    expect(refused.code).toBe(1);
    expect(refused.stderr).toContain("cannot be repaired");
    expect(imageOf(directory)).toEqual(damaged);
  });

  test("leaves a corrupt body to the peers, and repairs the rest", async () => {
    const directory = directoryOf("closed");
    rotBody(directory, 5);
    const before = imageOf(directory);
    const refused = await cairn(["log", "repair", directory, "--yes"]);
    expect(refused).toMatchObject({ code: 1 });
    expect(refused.stderr).toContain("cannot correct");
    expect(imageOf(directory)).toEqual(before);
    const second = secondSegment(directory);
    spoil(directory, indexFile(second), 11);
    const repaired = await cairn(["log", "repair", directory, "--yes"]);
    expect(repaired).toMatchObject({ code: 1 });
    expect(repaired.stderr).toContain("problems");
    expect((await check(directory)).findings).toMatchObject([{ level: "hole" }]);
    expect(imageOf(directory).get(indexFile(second))).toBe(before.get(indexFile(second)));
  });

  test("repairs indexes and seals, and keeps the old files", async () => {
    const directory = directoryOf("killed");
    const second = secondSegment(directory);
    for (const file of [indexFile(second), sealFile(second)]) spoil(directory, file, 11);
    const before = imageOf(directory);
    const repaired = await cairn(["log", "repair", directory, "--yes"]);
    expect([repaired.code, repaired.stderr]).toEqual([0, expect.stringContaining("repaired")]);
    const kept = /a copy of the old files is in (.*)/.exec(repaired.stderr)?.[1] ?? "";
    for (const [file, bytes] of imageOf(kept)) expect(bytes).toBe(before.get(file));
    const after = await check(directory);
    expect(after.findings).toEqual([]);
    expect(after.entries).toBe(40);
    const again = await cairn(["log", "repair", directory, "--yes"]);
    expect([again.code, again.stderr]).toEqual([0, expect.stringContaining("nothing to repair")]);
  });
});

describe("dump and stats", () => {
  test("print the entries of the stores, from an index on, as lines or as objects", async () => {
    const directory = directoryOf("closed");
    const some = await cairn(["log", "dump", directory, "--from", "9", "--count", "3"]);
    const lines = some.stdout.trimEnd().split("\n");
    expect(lines.map((line) => line.split(" ")[0])).toEqual(["9", "10", "11"]);
    const all = await cairn(["log", "dump", directory, "--json", "--values"]);
    const objects = all.stdout
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(objects.map(({ index }) => index)).toEqual(Array.from({ length: 40 }, (_, n) => n + 1));
  });

  test("continue after a corrupt body", async () => {
    const directory = directoryOf("closed");
    rotBody(directory, 5);
    const dumped = await cairn(["log", "dump", directory, "--values"]);
    const entries = dumped.stdout.split("\n").filter((line) => /^\d/.test(line));
    expect([dumped.code, entries.length]).toEqual([0, 40]);
    expect(entries.filter((line) => line.endsWith("corrupt body"))).toEqual([entries[4]]);
    const { stdout } = await cairn(["log", "stats", directory, "--json"]);
    expect(JSON.parse(stdout)).toMatchObject({ holes: 1, lastIndex: 40 });
  });

  test("stop at damage with the entries before it", async () => {
    const directory = directoryOf("closed");
    spoil(directory, storeFile(base(1)), placeOf(directory, 5));
    const dumped = await cairn(["log", "dump", directory]);
    expect(dumped.code).toBe(1);
    expect(dumped.stderr).toContain("see cairn log verify");
  });

  test("count entries, records and bytes", async () => {
    const directory = directoryOf("closed");
    const { stdout } = await cairn(["log", "stats", directory, "--json"]);
    const stats = JSON.parse(stdout);
    expect(stats).toMatchObject({ firstIndex: 1, lastIndex: 40, terms: 1 });
    const entries = Object.values<{ entries: number }>(stats.kinds);
    expect(entries.reduce((sum, kind) => sum + kind.entries, 0)).toBe(40);
    const { stdout: text } = await cairn(["log", "stats", directory]);
    expect(text).toMatch(/^entries +1 to 40, 1 terms$/m);
  });
});
