// Many short byte arrays cost more to write than to copy. A socket makes an object for each, and a
// file takes only 1,024 in one system call, each call with an fsync of its own.

import type { Writable } from "node:stream";

const AVERAGE_BYTES_MAX = 2048;

/** Returns the same bytes, in one part if the parts are short on average. */
export function joinedIfSmall(parts: readonly Uint8Array[]): readonly Uint8Array[] {
  if (parts.length < 2) return parts;
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  return length > AVERAGE_BYTES_MAX * parts.length ? parts : [Buffer.concat(parts, length)];
}

/** Writes the parts with one system call. `written` is called once the last one has left. */
export function writeParts(
  stream: Writable,
  parts: readonly Uint8Array[],
  written?: () => void,
): void {
  // PERF: a corked stream queues each part, which a single one does not need.
  const last = parts.length - 1;
  if (last > 0) stream.cork();
  for (let nth = 0; nth <= last; nth++)
    stream.write(parts[nth], nth === last ? written : undefined);
  if (last > 0) stream.uncork();
}
