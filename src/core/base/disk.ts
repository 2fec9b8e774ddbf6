// Disk operations and their results as data. The log decides which operations are needed; the disk
// port performs them. The simulator can lose, tear, delay or refuse them.
//
// What the port guarantees:
//  - Operations on one file are performed, and complete, in the order in which they are submitted.
//    Operations on different files may complete in any order.
//  - A completed write-at can be read at once. It is durable once a later sync of the file has
//    completed. The file's name is durable once a later sync-dir has completed.
//  - The bytes of a write belong to the disk until it completes. Those of a read belong to the
//    reader.
//  - A mapped view may be written in place. After a crash it may have any content.
//
// A data directory has no subdirectories.

import { concat, type FrozenBytes } from "./encoding/bytes.ts";
import type { OpId, Position } from "./ids.ts";

export interface FileRange {
  readonly position: Position;
  readonly length: number;
}

/** Reading a gap of this size costs about as much as one more call, so a disk may read across it. */
export const READ_GAP_BYTES: number = 16 * 1024;

export type DiskOperation =
  /** Creates an empty file. EEXIST if it exists. */
  | { readonly kind: "create"; readonly opId: OpId; readonly file: string }
  /** Writes the parts one after another. A gap after the end of the file reads as zeros. */
  | {
      readonly kind: "write-at";
      readonly opId: OpId;
      readonly file: string;
      readonly position: Position;
      readonly parts: readonly Uint8Array[];
    }
  /** Reads `length` bytes, or fewer at the end of the file. */
  | {
      readonly kind: "read-at";
      readonly opId: OpId;
      readonly file: string;
      readonly position: Position;
      readonly length: number;
      /**
       * Further ranges, whose bytes follow in the result. If one of them reaches beyond the file's
       * end, the result ends there.
       */
      readonly more?: readonly FileRange[];
    }
  /** Makes the file's completed writes durable (fdatasync). */
  | { readonly kind: "sync"; readonly opId: OpId; readonly file: string }
  /** Makes completed creates, renames and unlinks durable. */
  | { readonly kind: "sync-dir"; readonly opId: OpId }
  /** Replaces `to` if it exists. Atomic except for a crash before the next sync-dir. */
  | { readonly kind: "rename"; readonly opId: OpId; readonly from: string; readonly to: string }
  | { readonly kind: "unlink"; readonly opId: OpId; readonly file: string }
  /** Frees the bytes from `length` on, which the file must have. A crash may bring them back. */
  | {
      readonly kind: "shorten";
      readonly opId: OpId;
      readonly file: string;
      readonly length: number;
    }
  /** The names of all files, sorted. */
  | { readonly kind: "list"; readonly opId: OpId }
  | { readonly kind: "size"; readonly opId: OpId; readonly file: string }
  /** The size of the file system, and how much of it this process may still use. */
  | { readonly kind: "space"; readonly opId: OpId }
  /** Maps an existing file of exactly `length` bytes as writable memory. */
  | { readonly kind: "map"; readonly opId: OpId; readonly file: string; readonly length: number }
  /** Starts to write mapped memory to the file. Only a sync makes it durable. */
  | { readonly kind: "flush-map"; readonly opId: OpId; readonly file: string }
  /** The mapped view is not used any more. */
  | { readonly kind: "unmap"; readonly opId: OpId; readonly file: string };

/** The ranges that a read asks for, in order. */
export function rangesOf({
  position,
  length,
  more = [],
}: FileRange & { readonly more?: readonly FileRange[] }): readonly FileRange[] {
  return [{ position, length }, ...more];
}

/** The result of a read from what `read` returns for each range. */
export function readRanges(
  ranges: readonly FileRange[],
  read: (range: FileRange) => Uint8Array,
): Uint8Array {
  const parts: Uint8Array[] = [];
  for (const range of ranges) {
    const part = read(range);
    parts.push(part);
    if (part.length < range.length) break;
  }
  return parts.length === 1 ? (parts[0] as Uint8Array) : concat(parts);
}

/** Whether an operation leaves the disk unchanged. */
export function isReadOnly({ kind }: Pick<DiskOperation, "kind">): boolean {
  return kind === "read-at" || kind === "size" || kind === "list" || kind === "space";
}

export type DiskErrorCode = "ENOSPC" | "EIO" | "ENOENT" | "EEXIST" | "EOTHER";

export type DiskResult =
  | { readonly kind: "done" }
  | { readonly kind: "read"; readonly bytes: FrozenBytes }
  | { readonly kind: "listed"; readonly files: readonly string[] }
  | { readonly kind: "sized"; readonly bytes: number }
  /** `totalBytes` is 0 if the file system does not say. */
  | { readonly kind: "space"; readonly freeBytes: number; readonly totalBytes: number }
  | { readonly kind: "mapped"; readonly view: Uint8Array }
  | { readonly kind: "failed"; readonly code: DiskErrorCode; readonly message: string };
