// FetchRequest and FetchResponse of proto/cairn/v1/log.proto, for both ends.

import {
  decodeReadResponse,
  NAMED_REQUEST,
  putReadResponse,
  readResponseLength,
} from "./cairn-read.ts";
import {
  bytesLength,
  Malformed,
  MessageReader,
  putBytes,
  putLength,
  putUint,
  uintLength,
} from "./fields.ts";
import { type Codec, message, nested, optional, repeated, text, uint, uint32 } from "./message.ts";
import type { FetchRequest, ReadResponse, Subscription } from "./rpc-messages.ts";
import { FAILURE, type Failure } from "./rpc-status.ts";

/** The most subscriptions that one request adds, and the most that it removes. */
export const CHANGES_MAX = 4096;

const SUBSCRIPTION = message<Subscription>("Subscription", {
  id: uint(1),
  topic: text(2),
  partition: uint32(3),
  topicId: uint(4),
  offset: uint(5),
  endOffset: optional(uint(6)),
});

export const fetchRequest: Codec<FetchRequest> = message<FetchRequest>("FetchRequest", {
  add: repeated(nested(1, SUBSCRIPTION), CHANGES_MAX),
  consistency: NAMED_REQUEST.consistency,
  remove: repeated(
    nested(3, message<{ id: number }>("Unsubscription", { id: uint(1) })),
    CHANGES_MAX,
  ),
  creditBytes: uint32(4),
});

/** What a response has for one subscription. */
export interface FetchResult {
  readonly id: number;
  readonly result: ReadResponse | Failure;
}

const RESULTS = 0x0a;
const ID = 0x08;
const READ = 0x12;
const FAILED = 0x1a;
const RESULT_FIELDS = [ID, READ, FAILED];

export function encodeFetchResponse(results: readonly FetchResult[]): Buffer {
  let total = 0;
  const sized = results.map(({ id, result }) => {
    const body = "reason" in result ? FAILURE.encode(result) : result;
    const length = "batches" in body ? readResponseLength(body) : body.length;
    total += bytesLength(uintLength(id) + bytesLength(length));
    return { id, body, length };
  });
  const bytes = Buffer.allocUnsafe(total);
  let at = 0;
  for (const { id, body, length } of sized) {
    at = putLength(bytes, at, RESULTS, uintLength(id) + bytesLength(length));
    at = putUint(bytes, at, ID, id);
    if ("batches" in body) at = putReadResponse(bytes, putLength(bytes, at, READ, length), body);
    else at = putBytes(bytes, at, FAILED, body);
  }
  return bytes;
}

/** The bodies of the batches are views of `bytes`. */
export function decodeFetchResponse(bytes: Uint8Array): FetchResult[] | Malformed {
  const reader = MessageReader.over("FetchResponse", bytes, [RESULTS]);
  const results: FetchResult[] = [];
  while (reader.next() !== 0) {
    const fields = reader.message("FetchResult", RESULT_FIELDS);
    let id = 0;
    let result: FetchResult["result"] | Malformed | null = null;
    for (let tag = fields.next(); tag !== 0; tag = fields.next()) {
      if (tag === ID) id = fields.uint();
      else result = (tag === READ ? decodeReadResponse : FAILURE.decode)(fields.bytes());
    }
    if (result instanceof Malformed) return result;
    if (result !== null) results.push({ id, result });
    reader.close(fields);
  }
  return reader.malformed ?? results;
}
