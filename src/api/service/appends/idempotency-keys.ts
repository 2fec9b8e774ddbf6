// Turns a client's idempotency key and its request into the hashes that the log keeps. The hashed bytes
// are a format: a repeat may reach a member of another release.

import { concat } from "../../../core/base/encoding/bytes.ts";
import { encodeUtf8 } from "../../../core/base/encoding/utf8.ts";
import type { Fault } from "../../../core/base/faults.ts";
import {
  IDEMPOTENCY_KEY_BYTES_MAX,
  type Idempotency,
  KEY_HASH_BYTES,
} from "../../../core/entries/idempotency.ts";
import { encodeBatch, type NewRecord, withExtras } from "../../../core/entries/record-batch.ts";

/** Returns hex digits. */
export type Sha256 = (bytes: Uint8Array) => string;

/** Matches the headers of OpenTelemetry's propagators. The hash omits them, because a retry has a new trace context. */
const TRACE_HEADER =
  /^(traceparent|tracestate|b3|x-b3-.+|uber-trace-id|x-amzn-trace-id|ot-tracer-.+)$/i;
const DIGEST_DIGITS = 12;

export function validateKey(key: string): Fault | null {
  const { length } = encodeUtf8(key);
  if (length > 0 && length <= IDEMPOTENCY_KEY_BYTES_MAX) return null;
  const what = `an idempotency key has 1 to ${IDEMPOTENCY_KEY_BYTES_MAX} bytes, this one has ${length}`;
  return { code: "malformed", what };
}

/** The hashes of one request. */
export class RequestHashes {
  readonly #sha256: Sha256;
  readonly #keyHash: string;
  readonly #digest: number;

  /** `partition` is the one that the request names, or null. */
  constructor(
    sha256: Sha256,
    key: string,
    { id, partition }: { readonly id: number; readonly partition: number | null },
    records: readonly NewRecord[],
  ) {
    this.#sha256 = sha256;
    this.#keyHash = this.#hashKey(`${id}/${key}`);
    const request = concat([
      encodeUtf8(`${partition ?? ""}/`),
      encodeBatch(records.map(compared), 0),
    ]);
    this.#digest = Number.parseInt(sha256(request).slice(0, DIGEST_DIGITS), 16);
  }

  /** A number that picks the partition for keyless records. It comes from the key's hash, so a retry picks the same. */
  get turn(): number {
    return Number.parseInt(this.#keyHash.slice(0, 8), 16);
  }

  /** Returns the idempotency data for the part that has the request's first record. */
  first(partitions: number): Idempotency {
    return { keyHash: this.#keyHash, digest: this.#digest, partitions };
  }

  /**
   * Returns the idempotency data for a later part. Its key includes the first part's partition and
   * offset: that part's window ends first, and a new request that reuses the key must not match the old
   * one's other parts.
   */
  further(
    first: { readonly partition: number; readonly offset: number },
    partition: number,
    partitions: number,
  ): Idempotency {
    const text = `+${this.#keyHash}/${first.partition}/${first.offset}/${partition}`;
    return { keyHash: this.#hashKey(text), digest: this.#digest, partitions };
  }

  /** Returns a truncated hash in hex. PERF: slicing the string would keep the whole digest alive in the table. */
  #hashKey(text: string): string {
    const hash = Uint8Array.fromHex(this.#sha256(encodeUtf8(text)));
    return hash.subarray(0, KEY_HASH_BYTES).toHex();
  }
}

/** Normalises a record for hashing, so that every interface gives the same bytes. */
function compared({ value, key, headers = [], isNull, createdMs }: NewRecord): NewRecord {
  const own = headers.filter(({ name }) => !TRACE_HEADER.test(name));
  return withExtras({ value, ...(key && { key }), headers: own }, isNull || undefined, createdMs);
}
