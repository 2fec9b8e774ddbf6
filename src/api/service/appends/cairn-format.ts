// Batches in Cairn's own format, which gRPC and REST bring to the path of appends (append-path.ts).

import { equalBytes } from "../../../core/base/encoding/bytes.ts";
import { type Fault, isFault, malformed } from "../../../core/base/faults.ts";
import type { Offset } from "../../../core/base/ids.ts";
import { type Draft, FRAME_HEADER_BYTES, GZIP_CODEC } from "../../../core/entries/entry.ts";
import {
  decodeBatch,
  type RecordView,
  TRANSIENT_EPOCH_MIN,
} from "../../../core/entries/record-batch.ts";
import type { TopicPlace } from "../../../core/entries/topics.ts";
import type { Clock } from "../../../core/ports/clock.ts";
import type { Packing } from "../../../core/ports/packing.ts";
import type { AppendConditions, NodeRequests } from "../node-requests.ts";
import { type ConsumedRecord, recordsOf } from "../reads/records.ts";
import type { BatchFormat, DecodedBatch } from "./append-path.ts";
import { BatchAdmission, type ServiceAppend } from "./batch-admission.ts";
import type { MessageLimits } from "./message-limits.ts";
import type { RepeatCheck } from "./repeated-batches.ts";

export class CairnFormat implements BatchFormat<ServiceAppend> {
  readonly admission: BatchAdmission;
  readonly #node: NodeRequests;
  readonly #limits: MessageLimits;
  readonly #clock: Pick<Clock, "wall">;
  readonly #packing: Packing;

  constructor(
    node: NodeRequests,
    limits: MessageLimits,
    clock: Pick<Clock, "wall">,
    packing: Packing,
  ) {
    this.admission = new BatchAdmission(packing);
    this.#node = node;
    this.#limits = limits;
    this.#clock = clock;
    this.#packing = packing;
  }

  decode(request: ServiceAppend, place: TopicPlace): DecodedBatch | Fault {
    const bounds = this.#limits.of(this.#node.settingsOf(place));
    const admitted = this.admission.batch(request, this.#clock.wall(), bounds);
    if (isFault(admitted)) return admitted;
    const { recordBytes, isKeyed } = admitted.facts;
    const { fencingToken, transactionId: id } = request;
    const expectedEndOffset = request.expectedEndOffset as Offset | null;
    let { draft } = admitted;
    let conditions: AppendConditions = { expectedEndOffset, topic: place, recordBytes, isKeyed };
    if (fencingToken !== null) conditions = { fencingToken, ...conditions };
    if (request.mayForward) conditions = { mayForward: true, ...conditions };
    if (request.idempotency !== undefined) {
      draft = { idempotency: request.idempotency, ...draft };
      conditions = { keysNeeded: request.keysNeeded ?? 1, ...conditions };
    }
    if (id !== undefined) {
      draft = { transaction: "records", ...draft };
      conditions = { transaction: { id, isImplicit: true }, ...conditions };
    }
    return { draft, conditions, repeats: planRepeatCheck(draft, this.#packing) };
  }

  dependsOnSettings({ code }: Fault): boolean {
    return code === "record-too-large";
  }
}

/**
 * A program that keeps its own sequence numbers may use one again, which is refused. Transient
 * producers and transactions are not checked, because their sequence numbers end with their process.
 */
function planRepeatCheck(draft: Draft, packing: Packing): RepeatCheck | null {
  const isKept = draft.producerId !== 0 && draft.epoch < TRANSIENT_EPOCH_MIN;
  if (!isKept || draft.transaction !== undefined) return null;
  return {
    isSame(entry, offset) {
      const stored = recordsOf(entry, offset, packing);
      const body = draft.bytes.subarray(FRAME_HEADER_BYTES);
      const plain = draft.codec === GZIP_CODEC ? packing.unpack(body, draft.rawLength) : body;
      const sent = plain && decodeBatch(plain);
      if (isFault(stored) || sent === null) return null;
      return stored.every((record) => isSameRecord(record, sent[record.offset - offset]));
    },
    takeOther(offset) {
      const remedy =
        "retry a batch unchanged, or append these at the next sequence or in a higher epoch";
      return malformed(
        `sequence ${draft.sequence} was used for other records, at offset ${offset}; ${remedy}`,
      );
    },
  };
}

/**
 * Compares the keys and values of a stored and a resent record. It ignores headers and timestamps,
 * because a retry has a new trace context. Without `sent`, the stored record belongs to a later batch.
 */
function isSameRecord(
  { key, value, isNull }: ConsumedRecord,
  sent: RecordView | undefined,
): boolean {
  if (sent === undefined) return true;
  // OLD DATA 0.7: an empty value without a mark may be either.
  if (isNull !== undefined && sent.isNull === !isNull) return false;
  const hasSameKey = key && sent.key ? equalBytes(key, sent.key) : !key && !sent.key;
  return hasSameKey && equalBytes(value, sent.value);
}
