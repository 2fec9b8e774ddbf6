// Encodes tags as a member's meta: a marker byte and a map of texts. In the old format, the whole
// meta is the value of the tag `role`.

import type { FrozenBytes } from "../../base/encoding/bytes.ts";
import { decodeUtf8 } from "../../base/encoding/utf8.ts";
import type { Tags } from "../protocol.ts";
import { MsgpackWriter, readOnlyMap } from "./msgpack.ts";

const TAGS_MARKER = 0xff;
const REPLACEMENT = "\ufffd";

/** Keys are sorted, so that equal tags give equal bytes. The caller checks META_BYTES_MAX. */
export function encodeTags(tags: Tags): FrozenBytes {
  const writer = new MsgpackWriter().byte(TAGS_MARKER).map(tags.size);
  for (const key of [...tags.keys()].sort()) writer.text(key).text(tags.get(key) ?? "");
  return writer.take();
}

/** Returns no tags for an invalid map, and U+FFFD for bytes that are not UTF-8. */
export function decodeTags(meta: FrozenBytes): Tags {
  const tags = new Map<string, string>();
  if (meta.length === 0) return tags;
  if (meta[0] !== TAGS_MARKER) return tags.set("role", textOf(meta));
  const map = readOnlyMap(meta, 1);
  for (const [key, value] of map ?? []) {
    if (value instanceof Uint8Array) tags.set(key, textOf(value));
  }
  return tags;
}

function textOf(bytes: Uint8Array): string {
  const text = decodeUtf8(bytes);
  if (text !== null) return text;
  return Array.from(bytes, (byte) => {
    return byte < 0x80 ? String.fromCharCode(byte) : REPLACEMENT;
  }).join("");
}
