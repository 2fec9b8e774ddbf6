// The list of seeds that a fuzzing run keeps: new seeds after the last one, earlier failures first,
// and nothing lost if the process is killed.

import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";

import { FuzzLedger } from "../../../sim/commands/fuzz-ledger.ts";
import type { FaultProfile } from "../../../sim/plan/profiles.ts";

let folder = "";
let file = "";

beforeEach(() => {
  folder = mkdtempSync(path.join(tmpdir(), "cairn-ledger-"));
  file = path.join(folder, "deep", "ledger.ndjson");
});

afterEach(() => rmSync(folder, { recursive: true }));

function open(build: string, from: number | null = null, profile: FaultProfile = "swarm") {
  return new FuzzLedger(file, build, profile, from);
}

function take(ledger: FuzzLedger, count: number): string[] {
  return Array.from({ length: count }, () => ledger.next());
}

describe("the ledger", () => {
  test("begins with seed 1, and continues after the last seed that was run", () => {
    const first = open("b1");
    for (const seed of take(first, 3)) first.add(seed, null);
    expect(take(open("b1"), 2)).toEqual(["4", "5"]);
    expect(take(open("b2"), 2)).toEqual(["4", "5"]);
  });

  test("runs the seeds that failed before in another build, first and once", () => {
    const first = open("b1");
    for (const seed of take(first, 4)) first.add(seed, seed === "2" ? "safety lost-write " : null);
    const second = open("b2");
    expect(second.againCount).toBe(1);
    expect(take(second, 2)).toEqual(["2", "5"]);
    second.add("2", null);
    expect(take(open("b2"), 1)).toEqual(["5"]);
    expect(take(open("b3"), 2)).toEqual(["2", "5"]);
  });

  test("does not repeat a failed seed in the same build", () => {
    const first = open("b1");
    first.add(first.next(), "safety lost-write ");
    expect(take(open("b1"), 1)).toEqual(["2"]);
  });

  test("leaves out seeds that this build has run, also after a chosen number", () => {
    const first = open("b1", 10);
    expect(take(first, 2)).toEqual(["10", "11"]);
    first.add("11", null);
    expect(take(open("b1", 10), 2)).toEqual(["10", "12"]);
  });

  test("keeps the profiles separate", () => {
    const first = open("b1");
    first.add(first.next(), "late");
    expect(take(open("b2", null, "disks"), 1)).toEqual(["1"]);
  });

  test("ignores an incomplete last line", () => {
    const first = open("b1");
    for (const seed of take(first, 2)) first.add(seed, null);
    appendFileSync(file, '{"build":"b1","profile":"sw');
    expect(take(open("b1"), 1)).toEqual(["3"]);
  });

  test("drops what no other build needs, and stays short", () => {
    const first = open("b1");
    for (const seed of take(first, 50)) first.add(seed, seed === "7" ? "late" : null);
    open("b2");
    const rows = readFileSync(file, "utf8").trim().split("\n");
    expect(rows).toHaveLength(3);
    expect(take(open("b2"), 2)).toEqual(["7", "51"]);
  });

  test("is not overwritten if it has another version", () => {
    open("b1");
    writeFileSync(file, '{"format":9}\n');
    expect(() => open("b1")).toThrow("version");
  });
});
