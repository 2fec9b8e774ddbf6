// Compares a repeated batch with the stored one. A program that keeps its own sequence numbers may
// use one again for other records, which the node would acknowledge and drop.

import { equalBytes } from "../../../core/base/encoding/bytes.ts";
import { type Fault, isFault } from "../../../core/base/faults.ts";
import type { Offset } from "../../../core/base/ids.ts";
import { type Draft, FRAME_HEADER_BYTES, GZIP_CODEC } from "../../../core/entries/entry.ts";
import {
  decodeBatch,
  type RecordView,
  TRANSIENT_EPOCH_MIN,
} from "../../../core/entries/record-batch.ts";
import type { TopicPlace } from "../../../core/entries/topics.ts";
import type { Packing } from "../../../core/ports/packing.ts";
import { Caller } from "../caller.ts";
import type { Respond } from "../in-flight.ts";
import type { NodeRequests } from "../node-requests.ts";
import { type ConsumedRecord, recordsOf } from "../reads/records.ts";

export class RepeatedBatches {
  readonly #node: NodeRequests;
  readonly #packing: Packing;

  constructor(node: NodeRequests, packing: Packing) {
    this.#node = node;
    this.#packing = packing;
  }

  /**
   * Wraps `respond` so that it refuses a duplicate whose records differ from the stored ones. Transient
   * producers and transactions are not checked, because their sequence numbers end with their process.
   */
  checking(draft: Draft, { name, id }: TopicPlace, respond: Respond): Respond {
    const isKept = draft.producerId !== 0 && draft.epoch < TRANSIENT_EPOCH_MIN;
    if (!isKept || draft.transaction !== undefined) return respond;
    return (answer) => {
      if (isFault(answer) || !answer.duplicate) return respond(answer);
      const { offset, partition = 0 } = answer;
      const topic = { name, partition, ...(id !== undefined && { id }) };
      // Defers the read, because the node is in the middle of its turn.
      void Promise.resolve()
        .then(() => this.#compare(draft, topic, offset))
        .then((fault) => respond(fault ?? answer));
    };
  }

  /** Null if the records at `offset` are those of the draft, as far as the log still has them. */
  async #compare(draft: Draft, topic: TopicPlace, offset: Offset): Promise<Fault | null> {
    const part = {
      topic,
      from: offset,
      bytesMax: 1,
      isolation: "uncommitted",
      wait: false,
    } as const;
    const found = await this.#node.read(new Caller(null), part);
    if (isFault(found)) return found.code === "offset-out-of-range" ? null : UNKNOWN;
    const [entry] = found.entries;
    if (entry === undefined) return null;
    const stored = recordsOf(entry, offset, this.#packing);
    if (isFault(stored)) return UNKNOWN;
    const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
    const plain = draft.codec === GZIP_CODEC ? this.#packing.unpack(body, draft.rawLength) : body;
    const sent = plain && decodeBatch(plain);
    if (sent === null) return UNKNOWN;
    if (stored.every((record) => isSame(record, sent[record.offset - offset]))) return null;
    const remedy =
      "retry a batch unchanged, or append these at the next sequence or in a higher epoch";
    return {
      code: "malformed",
      what: `sequence ${draft.sequence} was used for other records, at offset ${offset}; ${remedy}`,
    };
  }
}

const UNKNOWN: Fault = { code: "outcome-unknown" };

/**
 * Compares the keys and values of a stored and a resent record. It ignores headers and timestamps,
 * because a retry has a new trace context. Without `sent`, the stored record belongs to a later batch.
 */
function isSame({ key, value, isNull }: ConsumedRecord, sent: RecordView | undefined): boolean {
  if (sent === undefined) return true;
  // OLD DATA 0.7: an empty value without a mark may be either.
  if (isNull !== undefined && sent.isNull === !isNull) return false;
  const hasSameKey = key && sent.key ? equalBytes(key, sent.key) : !key && !sent.key;
  return hasSameKey && equalBytes(value, sent.value);
}
