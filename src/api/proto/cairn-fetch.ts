// FetchResponse of proto/cairn/v1/log.proto, for both ends.

import { isFault, type Malformed } from "../../core/base/faults.ts";
import { decodeReadResponse, putReadResponse, readResponseLength } from "./cairn-read.ts";
import { bytesLength, MessageReader, putBytes, putLength, putUint, uintLength } from "./fields.ts";
import { FailureDetails } from "./generated/messages.ts";
import type { ReadResponse } from "./rpc-messages.ts";

/** What a response has for one subscription. */
export interface FetchResult {
  readonly id: number;
  readonly result: ReadResponse | FailureDetails;
}

const RESULTS = 0x0a;
const ID = 0x08;
const READ = 0x12;
const FAILED = 0x1a;
const RESULT_FIELDS = [ID, READ, FAILED];

export function encodeFetchResponse(results: readonly FetchResult[]): Buffer {
  let total = 0;
  const sized = results.map(({ id, result }) => {
    const body = "reason" in result ? FailureDetails.encode(result) : result;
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
      else result = (tag === READ ? decodeReadResponse : FailureDetails.decode)(fields.bytes());
    }
    if (isFault(result)) return result;
    if (result !== null) results.push({ id, result });
    reader.close(fields);
  }
  return reader.malformed ?? results;
}
