// The payloads of Serf's queries about keys that this project answers but never reads or asks.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import { decodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { readOnlyFields } from "../../../src/core/gossip/codec/fields.ts";
import { MsgpackWriter } from "../../../src/core/gossip/codec/msgpack.ts";
import type { KeyResponse } from "../../../src/core/gossip/codec/query-payloads.ts";

const KEY_REQUEST = 7;
const KEY_RESPONSE = 8;

/** The key that the request is about; may be empty. */
export function encodeKeyRequest(key: Uint8Array): FrozenBytes {
  return new MsgpackWriter().byte(KEY_REQUEST).map(1).text("Key").raw(key).take();
}

export function decodeKeyRequest(payload: FrozenBytes): FrozenBytes | null {
  const fields = payload[0] === KEY_REQUEST ? readOnlyFields(payload, 1) : null;
  const key = fields?.finish(fields.raw("Key"));
  return key === undefined || typeof key === "string" ? null : key;
}

export function decodeKeyResponse(payload: FrozenBytes): KeyResponse | null {
  const fields = payload[0] === KEY_RESPONSE ? readOnlyFields(payload, 1) : null;
  if (fields === null) return null;
  const keys: string[] = [];
  for (const value of fields.list("Keys")) {
    const key = value instanceof Uint8Array ? decodeUtf8(value) : null;
    if (key === null) return null;
    keys.push(key);
  }
  const response = fields.finish({
    keys,
    message: fields.text("Message"),
    primaryKey: fields.text("PrimaryKey"),
    succeeded: fields.bool("Result"),
  });
  return typeof response === "string" ? null : response;
}
