// Makes operations of a simulated disk fail for a while: reads, writes or syncs return errors, the
// disk is full, or a read returns a wrong byte although the medium is intact.

import type { DiskErrorCode, DiskOperation } from "../../src/core/base/disk.ts";
import type { Prng } from "../../src/core/base/prng.ts";

/** The operations that fail. "misread" returns wrong bytes instead of an error. */
export type DiskErrorKind = "read" | "write" | "sync" | "full" | "misread";

export interface DiskSpell {
  readonly error: DiskErrorKind;
  /** How many of these operations fail. */
  readonly failPerMille: number;
  /** Only operations on files with this ending fail; absent: on all. */
  readonly files?: string | undefined;
}

/** Errors near the end of the data are the hardest to notice. This near counts. */
const END_BYTES = 512;

export class DiskErrors {
  readonly #prng: Prng;
  readonly #spells = new Set<DiskSpell>();
  #refused = 0;
  #misread = 0;
  #failedReads = 0;
  #metEarlier = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Operations of the current life that failed. */
  get refused(): number {
    return this.#refused;
  }

  /** The operations that failed, and the reads that returned a wrong byte. */
  get met(): number {
    return this.#refused + this.#misread;
  }

  /** As `met`, over all lives. */
  get metEver(): number {
    return this.#metEarlier + this.met;
  }

  /** Reads of the current life that returned a wrong byte. */
  get misread(): number {
    return this.#misread;
  }

  /** Reads of the current life that failed or returned a wrong byte. */
  get badReads(): number {
    return this.#failedReads + this.#misread;
  }

  /** A new node starts on the disk. */
  beginLife(): void {
    this.#metEarlier = this.metEver;
    this.#refused = 0;
    this.#misread = 0;
    this.#failedReads = 0;
  }

  begin(spell: DiskSpell): void {
    this.#spells.add(spell);
  }

  end(spell: DiskSpell): void {
    this.#spells.delete(spell);
  }

  /** The error of this operation, or null. `grows` says that it needs more space. */
  strike(operation: DiskOperation, grows: boolean): DiskErrorCode | null {
    for (const { error, failPerMille, files } of this.#spells) {
      if (!isOnFiles(operation, files)) continue;
      const isMeant = error === "full" ? grows : errorOf(operation) === error;
      if (error === "misread" || !isMeant || !this.#prng.chance(failPerMille, 1000)) continue;
      this.#refused++;
      if (error === "read") this.#failedReads++;
      return error === "full" ? "ENOSPC" : "EIO";
    }
    return null;
  }

  /** May flip a bit of what a read returns. */
  maybeMisread(bytes: Uint8Array): void {
    for (const { error, failPerMille } of this.#spells) {
      if (error !== "misread" || bytes.length === 0) continue;
      if (!this.#prng.chance(failPerMille, 1000)) continue;
      const at = this.#drawPlace(bytes);
      bytes[at] = (bytes[at] as number) ^ (1 << this.#prng.below(8));
      this.#misread++;
    }
  }

  /** A random position; every second time one near the end of the data. */
  #drawPlace(bytes: Uint8Array): number {
    if (this.#prng.chance(1, 2)) return this.#prng.below(bytes.length);
    let last = bytes.length - 1;
    while (last > 0 && bytes[last] === 0) last--;
    return last - this.#prng.below(Math.min(last + 1, END_BYTES));
  }
}

/** Whether the operation is on a file with this ending. Without an ending every operation is. */
export function isOnFiles(operation: DiskOperation, ending: string | undefined): boolean {
  if (ending === undefined) return true;
  if (operation.kind === "rename") return operation.from.endsWith(ending);
  return "file" in operation && operation.file.endsWith(ending);
}

function errorOf(operation: DiskOperation): DiskErrorKind | null {
  switch (operation.kind) {
    case "read-at":
      return "read";
    case "create":
    case "rename":
    case "write-at":
      return "write";
    case "sync":
    case "sync-dir":
      return "sync";
    default:
      return null;
  }
}
