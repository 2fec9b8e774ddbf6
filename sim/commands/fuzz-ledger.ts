// Keeps a file with the seeds that each build has run, so that the next fuzzing run continues with
// new ones. Seeds that failed with an earlier build come first.

import { createHash } from "node:crypto";
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";

import type { FaultProfile } from "../plan/profiles.ts";

/** One seed of one build. */
export interface LedgerRow {
  /** Identifies the sources; see `hashSources`. */
  readonly build: string;
  readonly profile: FaultProfile;
  readonly seed: string;
  /** The fingerprint of the failure; null for a seed that passed. */
  readonly failure: string | null;
}

interface Head {
  readonly format: 1;
}

const HEAD: Head = { format: 1 };

export class FuzzLedger {
  readonly file: string;
  readonly #build: string;
  readonly #profile: FaultProfile;
  /** Seeds that this build has run. */
  readonly #run = new Set<string>();
  /** Seeds that failed with another build, and that this one has not run. */
  readonly #again: string[];
  #next: number;

  /**
   * Reads the file if it exists, and drops rows that are not needed any more. Throws if it cannot.
   */
  constructor(file: string, build: string, profile: FaultProfile, from: number | null) {
    this.file = file;
    this.#build = build;
    this.#profile = profile;
    const rows = readRows(file);
    let highest = 0;
    const failed = new Set<string>();
    for (const row of rows) {
      if (row.profile !== profile) continue;
      if (/^\d+$/.test(row.seed)) highest = Math.max(highest, Number(row.seed));
      if (row.build === build) this.#run.add(row.seed);
      else if (row.failure !== null) failed.add(row.seed);
    }
    this.#again = [...failed].filter((seed) => !this.#run.has(seed)).reverse();
    this.#next = from ?? highest + 1;
    rewrite(
      file,
      rows.filter((row, at) => row.build === build || isOfUse(row, rows, at)),
    );
  }

  /** Seeds that failed with another build and are run first. */
  get againCount(): number {
    return this.#again.length;
  }

  /** A seed that this build has not run. */
  next(): string {
    const again = this.#again.pop();
    if (again !== undefined) return again;
    while (this.#run.has(String(this.#next))) this.#next++;
    return String(this.#next++);
  }

  /** Written at once, so that it is kept if this process dies. */
  add(seed: string, failure: string | null): void {
    this.#run.add(seed);
    const row: LedgerRow = { build: this.#build, profile: this.#profile, seed, failure };
    appendFileSync(this.file, `${JSON.stringify(row)}\n`);
  }
}

/** Keeps the failures of other builds, and for each profile the row with the highest seed. */
function isOfUse(row: LedgerRow, rows: readonly LedgerRow[], at: number): boolean {
  if (row.failure !== null) return true;
  const isHigher = (other: LedgerRow, place: number) =>
    other.profile === row.profile &&
    (Number(other.seed) > Number(row.seed) || (other.seed === row.seed && place > at));
  return /^\d+$/.test(row.seed) && !rows.some(isHigher);
}

function readRows(file: string): LedgerRow[] {
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw error;
  }
  const [head, ...lines] = text.split("\n");
  if (parse<Head>(head ?? "")?.format !== HEAD.format)
    throw new Error(`${file} is no ledger of this version: move it away, and a new one is begun`);
  // The last line may be incomplete if the process was killed.
  return lines.flatMap((line) => parse<LedgerRow>(line) ?? []);
}

function parse<T>(line: string): T | null {
  try {
    return JSON.parse(line) as T;
  } catch {
    return null;
  }
}

/** Replaces the file atomically. */
function rewrite(file: string, rows: readonly LedgerRow[]): void {
  mkdirSync(path.dirname(file), { recursive: true });
  const lines = [HEAD, ...rows].map((row) => JSON.stringify(row));
  writeFileSync(`${file}.new`, `${lines.join("\n")}\n`);
  renameSync(`${file}.new`, file);
}

/** 12 hex digits that identify the content of the sources. */
export function hashSources(root: string): string {
  const hash = createHash("sha256");
  for (const folder of ["src", "sim"]) {
    const files = readdirSync(path.join(root, folder), { recursive: true, encoding: "utf8" });
    for (const file of files.filter((name) => name.endsWith(".ts")).sort()) {
      hash.update(`${folder}/${file}\n`);
      hash.update(readFileSync(path.join(root, folder, file)));
    }
  }
  return hash.digest("hex").slice(0, 12);
}
