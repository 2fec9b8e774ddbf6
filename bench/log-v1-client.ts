// The messages of proto/log/v1/log.proto as clients read and write them, for benchmarks and tests.
// The product's own client uses cairn.v1.

import { message, uint } from "../src/api/proto/message.ts";
import { isFault, type Malformed } from "../src/core/base/faults.ts";

/** Both ProduceResponse and ConsumeRequest have this form. */
const PLACE = message<{ readonly offset: number }>("Offset", { offset: uint(1) });

export function decodeProduceResponse(response: Uint8Array): number | Malformed {
  const read = PLACE.decode(response);
  return isFault(read) ? read : read.offset;
}

export function encodeConsumeRequest(offset: number): Buffer {
  return PLACE.encode({ offset });
}
