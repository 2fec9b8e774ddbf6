// Decodes the Kafka batches that a node sends from its packs as it has stored them. The program gets the
// same records as if the node had converted them.

import { type KafkaHeader, RecordCursor } from "../../core/entries/kafka-batch.ts";
import type { RecordHeader, RecordVisitor } from "../../core/entries/record-batch.ts";

const NO_BYTES = Buffer.alloc(0);
const NO_HEADERS: readonly RecordHeader[] = [];

/** As `visitRecords`, for the uncompressed records of a Kafka batch with the base time `baseMs`. */
export function visitKafkaRecords(
  records: Uint8Array,
  baseMs: number,
  visit: RecordVisitor,
): number | null {
  const cursor = new RecordCursor(records);
  const found: KafkaHeader[] = [];
  let last = -1;
  while (!cursor.done) {
    if (!cursor.next(found) || cursor.offsetDelta <= last) return null;
    last = cursor.offsetDelta;
    const { key, value } = cursor;
    const headers = found.length === 0 ? NO_HEADERS : found.splice(0).map(headerOf);
    // Only an empty value says whether it is null.
    const isNull = value === null || (value.length === 0 ? false : undefined);
    visit(last, 0, key, headers, value ?? NO_BYTES, isNull, baseMs + cursor.timestampDelta);
  }
  return last < 0 ? null : last;
}

function headerOf({ name, value }: KafkaHeader): RecordHeader {
  return value === null ? { name, value: NO_BYTES, isNull: true } : { name, value };
}
