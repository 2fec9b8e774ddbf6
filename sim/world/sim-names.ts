// The names in a simulated directory, in layers like the bytes of a file (sim/world/sim-file.ts):
// the names as a process sees them, the names that a power loss would leave, and the changes in
// between. It also keeps changes that were reported as durable and are not.

import type { Prng } from "../../src/core/base/prng.ts";
import type { SimFile } from "./sim-file.ts";

/** A change that no sync of the directory has covered. */
type NameChange =
  | { readonly kind: "create"; readonly file: string; readonly content: SimFile }
  | {
      readonly kind: "rename";
      readonly from: string;
      readonly to: string;
      readonly content: SimFile;
    }
  | { readonly kind: "unlink"; readonly file: string };

/** A change that was reported as durable and is not. */
interface LiedChange {
  readonly change: NameChange;
  /** The file that had this name before the change. */
  readonly replaced: SimFile | undefined;
}

export class SimNames {
  #seen = new Map<string, SimFile>();
  #durable = new Map<string, SimFile>();
  #changes: NameChange[] = [];
  /** Number of changes that were ever made durable. `#changes` begins after them. */
  #synced = 0;
  #lied: LiedChange[] = [];

  /** The names as a process sees them, in the order in which they were created. */
  get seen(): ReadonlyMap<string, SimFile> {
    return this.#seen;
  }

  /** The names that were reported as durable. */
  get durable(): ReadonlyMap<string, SimFile> {
    return this.#durable;
  }

  /** Number of changes so far, durable or not. A sync that is submitted now covers them. */
  get changed(): number {
    return this.#synced + this.#changes.length;
  }

  /** Whether a power loss cannot change the file of this name, as far as the disk has reported. */
  isCertain(file: string): boolean {
    const content = this.#seen.get(file);
    if (content === undefined || this.#durable.get(file) !== content) return false;
    return !this.#changes.some((change) => touches(change, file));
  }

  create(file: string, content: SimFile): void {
    this.#seen.set(file, content);
    this.#changes.push({ kind: "create", file, content });
  }

  /** False if there is no such name. */
  rename(from: string, to: string): boolean {
    const content = this.#seen.get(from);
    if (content === undefined) return false;
    this.#seen.delete(from);
    this.#seen.set(to, content);
    this.#changes.push({ kind: "rename", from, to, content });
    return true;
  }

  /** False if there is no such name. */
  unlink(file: string): boolean {
    if (!this.#seen.delete(file)) return false;
    this.#changes.push({ kind: "unlink", file });
    return true;
  }

  /** How many of the first `upTo` changes are not durable yet. */
  unsynced(upTo: number): number {
    return Math.max(upTo - this.#synced, 0);
  }

  /** Makes the first `upTo` changes durable. With `lies`, only some of them are, at random. */
  sync(upTo: number, lies: Prng | null): void {
    const count = this.unsynced(upTo);
    for (const change of this.#changes.splice(0, count)) {
      const replaced = this.#durable.get(change.kind === "rename" ? change.to : change.file);
      if (lies?.chance(3, 4) === true) this.#lied.push({ change, replaced });
      perform(this.#durable, change);
    }
    this.#synced += count;
  }

  /**
   * The power is lost. Each change that was not synced is kept or undone, and changes that were
   * only reported as durable are undone. Returns how many unsynced changes were undone, and the
   * names as they should be.
   */
  losePower(prng: Prng): { undone: number; durable: ReadonlyMap<string, SimFile> } {
    let undone = 0;
    for (const change of this.#changes)
      if (prng.chance(1, 2)) perform(this.#durable, change);
      else undone++;
    this.#synced += this.#changes.length;
    this.#changes = [];
    const durable = new Map(this.#durable);
    for (const lied of this.#lied.reverse()) undo(this.#durable, lied);
    this.#lied = [];
    this.#seen = new Map(this.#durable);
    return { undone, durable };
  }

  /** Replaces all files. The new ones are durable. */
  replace(files: ReadonlyMap<string, SimFile>): void {
    this.#seen = new Map(files);
    this.#durable = new Map(files);
    this.#synced += this.#changes.length;
    this.#changes = [];
    this.#lied = [];
  }
}

function perform(names: Map<string, SimFile>, change: NameChange): void {
  if (change.kind === "unlink") names.delete(change.file);
  else if (change.kind === "create") names.set(change.file, change.content);
  else {
    names.delete(change.from);
    names.set(change.to, change.content);
  }
}

/** Undoes a change, unless a later one has replaced it. */
function undo(names: Map<string, SimFile>, { change, replaced }: LiedChange): void {
  if (change.kind === "unlink") {
    if (replaced !== undefined && !names.has(change.file)) names.set(change.file, replaced);
    return;
  }
  const name = change.kind === "rename" ? change.to : change.file;
  if (names.get(name) !== change.content) return;
  names.delete(name);
  if (replaced !== undefined) names.set(name, replaced);
  if (change.kind === "rename" && !names.has(change.from)) names.set(change.from, change.content);
}

function touches(change: NameChange, file: string): boolean {
  return change.kind === "rename"
    ? change.from === file || change.to === file
    : change.file === file;
}
