// Complete reads and writes with an open descriptor. A system call may transfer fewer bytes than
// requested (a full disk, a signal, 2 GiB at once), so these continue until all bytes are
// transferred, the file ends, or the system reports an error.

import { read, readSync, writev } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import { promisify } from "node:util";
import { type FileRange, READ_GAP_BYTES } from "../../core/base/disk.ts";
import type { Position } from "../../core/base/ids.ts";
import { joinedIfSmall } from "../small-parts.ts";
import type { DirectReads } from "./direct-io.ts";

const readAsync = promisify(read);
const writevAsync = promisify(writev);

/** Writes several buffers with one call; resolves with the number of bytes written. */
export type WriteSome = (
  fd: number,
  parts: readonly Uint8Array[],
  position: number,
) => Promise<number>;

const writeByPool: WriteSome = async (fd, parts, position) => {
  const { bytesWritten } = await writevAsync(fd, parts, position);
  return bytesWritten;
};

/**
 * Bytes [position, position + length) of the file; fewer only where it ends. The caller owns them.
 */
export async function readFully(fd: number, position: number, length: number): Promise<Uint8Array> {
  // The buffer need not be zeroed, because only bytes that were read are returned. It is not from
  // Node's pool, because the caller keeps it.
  const buffer = Buffer.allocUnsafeSlow(length);
  let have = 0;
  while (have < length) {
    const { bytesRead } = await readAsync(fd, buffer, have, length - have, position + have);
    if (bytesRead === 0) break;
    have += bytesRead;
  }
  // A short result must not keep the whole buffer in memory.
  return have === length
    ? new Uint8Array(buffer.buffer, 0, length)
    : Uint8Array.from(buffer.subarray(0, have));
}

/** Ranges read at the same time by the thread pool. */
const AT_ONCE = 16;
/** After reading on the event loop's thread for this long, other work has its turn. */
const TURN_MS = 0.5;

/** `readNow` takes no more ranges, because each may have to wait for the disk. */
const NOW_RANGES_MAX = 8;

/**
 * Reads a few small ranges on this thread. Null if they are too large, or at the file's end or an
 * error: the caller then reads them in the usual way.
 */
export function readNow(
  fd: number,
  ranges: readonly FileRange[],
  direct: DirectReads,
): Uint8Array | null {
  const bytes = ranges.reduce((sum, { length }) => sum + length, 0);
  if (ranges.length > NOW_RANGES_MAX || !direct.mayWaitFor(bytes)) return null;
  const buffer = Buffer.allocUnsafeSlow(bytes);
  const begun = performance.now();
  try {
    let at = 0;
    for (const { position, length } of ranges) {
      if (readSync(fd, buffer, at, length, position) < length) return null;
      at += length;
    }
    return new Uint8Array(buffer.buffer, 0, bytes);
  } catch {
    return null;
  } finally {
    direct.took(performance.now() - begun);
  }
}

/** The bytes of many ranges, one after another, in one buffer; up to the file's end. */
export async function readEach(
  fd: number,
  ranges: readonly FileRange[],
  direct: DirectReads,
): Promise<Uint8Array> {
  const spans: { readonly position: Position; length: number }[] = [];
  let total = 0;
  const starts = ranges.map(({ position, length }) => {
    const last = spans.at(-1);
    const gap = last === undefined ? -1 : position - last.position - last.length;
    const isNear = last !== undefined && length > 0 && gap >= 0 && gap <= READ_GAP_BYTES;
    if (isNear) last.length += gap + length;
    else spans.push({ position, length });
    total += isNear ? gap + length : length;
    return total - length;
  });
  const bytes = await readSpans(fd, spans, direct);
  if (spans.length === ranges.length) return bytes;
  let kept = 0;
  for (let nth = 0; (starts[nth] ?? Infinity) < bytes.length; nth++) {
    const start = starts[nth] as number;
    const end = Math.min(start + (ranges[nth] as FileRange).length, bytes.length);
    bytes.copyWithin(kept, start, end);
    kept += end - start;
  }
  return bytes.slice(0, kept);
}

/** As `readEach`, with one call for each range. Small ones are read directly while that is quick. */
async function readSpans(
  fd: number,
  ranges: readonly FileRange[],
  direct: DirectReads,
): Promise<Uint8Array> {
  let bytes = 0;
  const places = ranges.map(({ position, length }) => {
    const at = bytes;
    bytes += length;
    return { at, position, length };
  });
  const buffer = Buffer.allocUnsafeSlow(bytes);
  let end = bytes;
  /** Returns where to continue in a range after `bytesRead` more bytes; its length at the end. */
  const advanced = ({ at, length }: (typeof places)[number], have: number, bytesRead: number) => {
    if (bytesRead > 0) return have + bytesRead;
    end = Math.min(end, at + have);
    return length;
  };
  const readPooled = async (place: (typeof places)[number]) => {
    const { at, position, length } = place;
    for (let have = 0; have < length;) {
      const { bytesRead } = await readAsync(fd, buffer, at + have, length - have, position + have);
      have = advanced(place, have, bytesRead);
    }
  };
  let turnAt = performance.now();
  for (let nth = 0; nth < places.length && end === bytes;) {
    const place = places[nth] as (typeof places)[number];
    if (!direct.mayWaitFor(place.length)) {
      await Promise.all(places.slice(nth, nth + AT_ONCE).map(readPooled));
      nth += AT_ONCE;
      continue;
    }
    const { at, position, length } = place;
    const begun = performance.now();
    for (let have = 0; have < length;) {
      const some = readSync(fd, buffer, at + have, length - have, position + have);
      have = advanced(place, have, some);
    }
    const now = performance.now();
    direct.took(now - begun);
    nth++;
    if (now - turnAt < TURN_MS) continue;
    await nextTurn();
    turnAt = performance.now();
  }
  return end === bytes
    ? new Uint8Array(buffer.buffer, 0, bytes)
    : Uint8Array.from(buffer.subarray(0, end));
}

/** Writes the parts one after another at `position`. */
export async function writeFully(
  fd: number,
  position: number,
  parts: readonly Uint8Array[],
  write: WriteSome = writeByPool,
): Promise<void> {
  let rest = joinedIfSmall(parts).filter((part) => part.length > 0);
  let at = position;
  while (rest.length > 0) {
    const written = await write(fd, rest, at);
    if (written === 0) throw new Error(`the system wrote no byte at position ${at}`);
    at += written;
    rest = withoutFirst(rest, written);
  }
}

/** The rest of `parts` after their first `count` bytes. */
export function withoutFirst(parts: readonly Uint8Array[], count: number): Uint8Array[] {
  let skip = count;
  let index = 0;
  for (const part of parts) {
    if (skip < part.length) break;
    skip -= part.length;
    index++;
  }
  const rest = parts.slice(index);
  const first = rest[0];
  if (first !== undefined && skip > 0) rest[0] = first.subarray(skip);
  return rest;
}
