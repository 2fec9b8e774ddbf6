// Frames of one partition, and their pack.

import { REAL_PACKING } from "../../../../src/adapters/packing.ts";
import { concat } from "../../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import { encodeUtf8 } from "../../../../src/core/base/encoding/utf8.ts";
import {
  type Entry,
  type EntryHead,
  FRAME_HEADER_BYTES,
  KAFKA_CODEC,
} from "../../../../src/core/entries/entry.ts";
import { encodeKafkaBody, type KafkaRecord } from "../../../../src/core/entries/kafka-batch.ts";
import { encodeBatch } from "../../../../src/core/entries/record-batch.ts";
import { sealFrame, withFrame } from "../../../../src/core/log/format/frame.ts";
import { UNPACED } from "../../../../src/core/log/pace.ts";
import { encodePack, type PackOptions, packSalt } from "../../../../src/core/log/packs/pack.ts";

export const NOW = 1_700_000_000_000;
export const SALT = packSalt(3, 4096);

export interface Batch {
  body: Uint8Array;
  count: number;
  codec: number;
  head?: object;
}

export const eventOf = (nth: number) =>
  encodeUtf8(JSON.stringify({ order: 1000 + nth, state: "paid", currency: "EUR" }));

export function ofKafka(records: readonly Partial<KafkaRecord>[], time = NOW, head = {}): Batch {
  const whole = records.map((each, offsetDelta) => {
    return { offsetDelta, timestampDelta: 0, key: null, value: null, headers: [], ...each };
  });
  return { body: encodeKafkaBody(whole, time, head), count: whole.length, codec: KAFKA_CODEC };
}

export const ofCairn = (value: Uint8Array): Batch => ({
  body: encodeBatch([{ value }]),
  count: 1,
  codec: 0,
});

export const events = (count: number) =>
  Array.from({ length: count }, (_, nth) =>
    ofKafka([{ value: eventOf(nth) }], NOW + 70 * nth, { producerId: 9, epoch: 0, sequence: nth }),
  );

/** Their offsets cross 2^32. */
export function entriesOf(batches: readonly Batch[]): Entry[] {
  let offset = 2 ** 32 - 3;
  return batches.map(({ body, count, codec, head }, nth) => {
    const whole = {
      ...{ kind: "topic-records", critical: true, partition: { id: 7, offset, count } },
      ...{ index: 3 * nth + 1, term: 2, prevTerm: 2, timestamp: NOW + 90 * nth },
      ...{ offset: 0, count: 0, producerId: 5, epoch: 0, sequence: nth },
      ...{ codec, bodyLength: body.length, rawLength: body.length, bodyCrc: crc32c(body) },
      ...head,
    } as EntryHead;
    offset += count;
    return withFrame(whole, sealFrame(whole, concat([new Uint8Array(FRAME_HEADER_BYTES), body])));
  });
}

export const framesOf = (entries: readonly Entry[]) => concat(entries.map(({ frame }) => frame));

export function packOf(entries: readonly Entry[], options: Partial<PackOptions> = {}) {
  const all = { codecs: REAL_PACKING, salt: SALT, compressesRecords: true, ...options };
  return encodePack(entries, all, UNPACED).next().value as Uint8Array | null;
}
