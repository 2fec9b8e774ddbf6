// The reserve is a file that takes up room, and gives it up when the disk is full. Other programs
// may take whatever it gives up, so it is released in steps, which begin small and double until
// the work fits. disk-space.ts decides when.
//
// btrfs frees nothing of an extent while a part of it is in use, so there all steps follow at once.

import { assert } from "../base/assert.ts";
import type { Position } from "../base/ids.ts";
import { attempt, DiskError, type Flow, type FlowOperation, perform } from "./flow.ts";
import { RESERVE_FILE as file } from "./format/file-names.ts";

/** The first step releases one of this many parts of the reserve. */
const PARTS = 128;
/** Limits how much more is released than the work needs. */
const STEP_PARTS_MAX = 16;
/** File systems compress smaller blocks than this, each by itself, so the reserve can repeat it. */
const NOISE_BYTES = 1024 * 1024;

export class Reserve {
  /** The configured size; 0 if there is no reserve. */
  readonly wholeBytes: number;
  #bytes: number;
  #isChanging = false;
  #stepParts = 1;

  constructor(wholeBytes: number, bytes: number) {
    this.wholeBytes = wholeBytes;
    this.#bytes = bytes;
  }

  /** The size of the file; 0 if there is none. */
  get bytes(): number {
    return this.#bytes;
  }

  get isWhole(): boolean {
    return this.#bytes > 0 && this.#bytes === this.wholeBytes;
  }

  get isChanging(): boolean {
    return this.#isChanging;
  }

  /** Releases one step. */
  shrink(): Flow<void> {
    const stepBytes = this.#stepParts * Math.ceil(this.wholeBytes / PARTS);
    this.#stepParts = Math.min(2 * this.#stepParts, STEP_PARTS_MAX);
    return this.#change(this.#shorten(Math.max(0, this.#bytes - stepBytes)));
  }

  /** The work has found room, so the next step is small again. */
  resetStep(): void {
    this.#stepParts = 1;
  }

  /** Makes it whole if there is room. Otherwise it keeps its size. */
  restore(): Flow<void> {
    return this.#change(this.#restore());
  }

  *#change(flow: Flow<void>): Flow<void> {
    assert(!this.#isChanging, "one flow at a time changes the reserve");
    this.#isChanging = true;
    yield* flow;
    this.#isChanging = false;
  }

  *#restore(): Flow<void> {
    // An operator may have deleted what was left.
    if (this.#bytes > 0 && (yield* attempt({ kind: "size", file })).kind !== "sized")
      yield* this.#shorten(0);
    const position = this.#bytes as Position;
    const creation: FlowOperation[] = position === 0 ? [{ kind: "create", file }] : [];
    try {
      yield* perform(
        ...creation,
        { kind: "write-at", file, position, parts: noise(this.wholeBytes - position) },
        { kind: "sync", file },
      );
      yield* perform({ kind: "sync-dir" });
      this.#bytes = this.wholeBytes;
    } catch (thrown) {
      if (!(thrown instanceof DiskError && thrown.isFull)) throw thrown;
      yield* this.#shorten(position);
    }
  }

  /** On a copy-on-write file system even this can lack room. The whole file is then deleted. */
  *#shorten(length: number): Flow<void> {
    this.#bytes = length;
    if (length > 0 && (yield* attempt({ kind: "shorten", file, length })).kind === "done") return;
    this.#bytes = 0;
    const result = yield* attempt({ kind: "unlink", file });
    if (result.kind === "done") yield* perform({ kind: "sync-dir" });
  }
}

/** Bytes that do not compress (xorshift32). A reserve of zeros could take no room at all. */
function noise(bytes: number): Uint8Array[] {
  const words = new Int32Array(Math.ceil(Math.min(bytes, NOISE_BYTES) / 4));
  let word = 1;
  for (let at = 0; at < words.length; at++) {
    word ^= word << 13;
    word ^= word >>> 17;
    word ^= word << 5;
    words[at] = word;
  }
  const parts: Uint8Array[] = [];
  for (let left = bytes; left > 0; left -= NOISE_BYTES)
    parts.push(new Uint8Array(words.buffer, 0, Math.min(left, NOISE_BYTES)));
  return parts;
}
