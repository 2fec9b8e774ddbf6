// Many short byte arrays cost more to write than to copy. A socket makes an object for each, and a
// file takes only 1,024 in one system call, each call with an fsync of its own.

const AVERAGE_BYTES_MAX = 2048;

/** Returns the same bytes, in one part if the parts are short on average. */
export function joinedIfSmall(parts: readonly Uint8Array[]): readonly Uint8Array[] {
  let length = 0;
  for (const part of parts) length += part.length;
  if (parts.length < 2 || length > AVERAGE_BYTES_MAX * parts.length) return parts;
  const joined = Buffer.allocUnsafe(length);
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return [joined];
}
