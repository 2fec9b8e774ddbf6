// One append of a program: its new records, and its call in the history.

import type { Offset } from "../../src/core/base/ids.ts";
import {
  encodeKafkaBody,
  type KafkaHead,
  kafkaPrefix,
} from "../../src/core/entries/kafka-batch.ts";
import { isUnmarkedEmpty, type NewRecord } from "../../src/core/entries/record-batch.ts";
import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import { isCompacted } from "../clients/client-topics.ts";
import type { CallOutcome, Facts, HistoryCall, RecordId } from "../clients/history.ts";
import { compressedBody } from "../clients/sim-packing.ts";
import { keyedRecordOf, newRecordOf } from "../clients/sim-record.ts";
import type { ProgramEnvironment } from "./program-host.ts";
import { report } from "./schedule.ts";
import type { ServedRecords } from "./served-records.ts";

interface SendOptions {
  readonly topic: string;
  /** Null if the client chooses it. */
  readonly partition: number | null;
  readonly count: number;
  readonly bytes: number;
  /** With these, the checker also requires that no sequence is left out. */
  readonly producerId?: number;
  readonly sequence?: number;
}

export class ProgramSend {
  readonly topic: string;
  readonly partition: number;
  readonly ids: readonly RecordId[];
  readonly records: NewRecord[];
  readonly call: HistoryCall;
  readonly #environment: ProgramEnvironment;
  readonly #served: ServedRecords;

  constructor(
    environment: ProgramEnvironment,
    served: ServedRecords,
    client: number,
    { topic, partition, count, bytes, producerId = 0, sequence = 0 }: SendOptions,
  ) {
    const { context, stage } = environment;
    const recordOf = isCompacted(topic) ? keyedRecordOf : newRecordOf;
    this.#environment = environment;
    this.#served = served;
    this.topic = topic;
    this.partition = partition ?? 0;
    this.ids = Array.from({ length: count }, () => context.nextRecord++);
    this.records = this.ids
      .map((id) => recordOf(context.values, id, bytes))
      .map((record) => (isUnmarkedEmpty(record) ? { ...record, isNull: true } : record));
    const place =
      topic === DEFAULT_TOPIC
        ? ({ kind: "append" } as const)
        : ({ kind: "topic-append", topic, partition } as const);
    const rest = { records: this.ids, producerId, epoch: 0, sequence, expectedEndOffset: null };
    this.call = context.history.begin(client, { ...place, ...rest }, stage.now);
  }

  /** The records as Kafka's producers send them. */
  kafkaBatch(head: Partial<KafkaHead>): Uint8Array[] {
    const records = this.records.map(({ key = null, value, headers = [] }, offsetDelta) => ({
      offsetDelta,
      timestampDelta: -offsetDelta,
      key,
      value: value.length === 0 ? null : value,
      headers,
    }));
    const body = compressedBody(encodeKafkaBody(records, 1000 + (this.ids[0] ?? 0), head));
    return [kafkaPrefix(body, 0, -1), body];
  }

  acknowledged(offset: number, partition: number = this.partition): void {
    const ack = this.#served.acks.get(this.ids[0] ?? null);
    if (ack === undefined) {
      const first = `a program was told that record ${this.ids[0]} is stored`;
      report(this.#environment, "lost-write", first, "no node has acknowledged it");
      return;
    }
    const { kind, index, term, duplicate, requestId } = ack;
    const end = (offset + this.ids.length) as Offset;
    this.#environment.context.topicEnds.set(`${this.topic}/${partition}`, end);
    this.call.answeredAs = requestId;
    this.#finish("ok", { kind, offset: offset as Offset, index, term, duplicate });
  }

  failed(outcome: "fail" | "unknown"): void {
    this.#finish(outcome, null);
  }

  #finish(outcome: CallOutcome, facts: Facts | null): void {
    const { context, stage } = this.#environment;
    context.history.finish(this.call, outcome, facts, stage.now);
    context.returned(this.call);
  }
}
