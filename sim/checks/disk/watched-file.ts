// One file as the operations on a disk left it, and the entries or the checkpoint in it.

import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { allocateInSlab } from "../../../src/core/base/encoding/slab.ts";
import type { LogPoint } from "../../../src/core/entries/entry.ts";
import { type Checkpoint, decodeCheckpoint } from "../../../src/core/log/format/checkpoint.ts";
import { SEGMENT_HEADER_BYTES } from "../../../src/core/log/format/segment-header.ts";
import { type Framed, framesIn } from "./archived-frames.ts";

export type { Framed };

export class WatchedFile {
  bytes: Uint8Array = new Uint8Array(0);
  length = 0;
  /** The entries that follow the header without a gap. Markers are left out. */
  readonly frames: Framed[] = [];
  /** What an intact header says about the log before this file; undefined until it is read. */
  before: LogPoint | null | undefined = undefined;
  /** Undefined until it is read. */
  #checkpoint: Checkpoint | null | undefined = undefined;
  #archived: readonly Framed[] | null = null;
  readonly #name: string;

  /** `name` is its first one. A file with packs is never renamed. */
  constructor(name: string) {
    this.#name = name;
  }

  /** Writes, and returns where the first byte changed; null if none did. */
  write(position: number, parts: readonly Uint8Array[]): number | null {
    let changedAt: number | null = null;
    let at = position;
    for (const part of parts) {
      this.#growTo(at + part.length);
      if (changedAt === null) changedAt = this.#firstChange(at, part);
      this.bytes.set(part, at);
      at += part.length;
    }
    const isInHeader = changedAt !== null && changedAt < SEGMENT_HEADER_BYTES;
    if (isInHeader || position < SEGMENT_HEADER_BYTES) this.before = undefined;
    this.#checkpoint = undefined;
    this.#archived = null;
    return changedAt;
  }

  /** Whether the file has exactly these bytes. */
  holds(bytes: Uint8Array): boolean {
    return this.length === bytes.length && this.#firstChange(0, bytes) === null;
  }

  /** The checkpoint in the file; null if there is no intact one. */
  get checkpoint(): Checkpoint | null {
    if (this.#checkpoint === undefined)
      this.#checkpoint = decodeCheckpoint(freeze(this.bytes.slice(0, this.length)));
    return this.#checkpoint;
  }

  /** All intact frames, in any order and with gaps. */
  get archived(): readonly Framed[] {
    this.#archived ??= framesIn(this.#name, this.bytes.subarray(0, this.length));
    return this.#archived;
  }

  #firstChange(position: number, part: Uint8Array): number | null {
    const { bytes } = this;
    for (let n = 0; n < part.length; n++) if (bytes[position + n] !== part[n]) return position + n;
    return null;
  }

  #growTo(length: number): void {
    this.length = Math.max(this.length, length);
    if (length <= this.bytes.length) return;
    const room = allocateInSlab(Math.max(length, 2 * this.bytes.length, 1024));
    room.set(this.bytes);
    this.bytes = room;
  }
}
