// A Kafka producer with five requests in flight. With idempotence it repeats a batch until it is
// acknowledged. Without, each error enters the history with the meaning that clients give it.

import type { Offset } from "../../../src/base/ids.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../src/base/kafka-batch.ts";
import { ERROR } from "../../../src/kafka/protocol/error-codes.ts";
import { InitProducerId, Produce } from "../../../src/kafka/protocol/record-apis.ts";
import { isCompacted } from "../../clients/client-topics.ts";
import type { Call, Facts, Outcome, RecordId } from "../../clients/history.ts";
import { keyedRecordOf, newRecordOf } from "../../clients/sim-record.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import type { Environment } from "../program-host.ts";
import { repeat, report, topicOf } from "../schedule.ts";
import type { ServedRecords } from "../served-records.ts";
import { KafkaClient } from "./kafka-client.ts";
import type { KafkaSocket } from "./kafka-socket.ts";

const IN_FLIGHT = 5;
const NO_PRODUCER = -1;
/** Clients retry after these, and take the batch as not stored. */
const NOT_STORED: readonly number[] = [
  ERROR.notLeaderOrFollower,
  ERROR.notEnoughReplicas,
  ERROR.kafkaStorageError,
];
/** These are harmless only while an earlier batch of the partition is unacknowledged. */
const OUT_OF_ORDER: readonly number[] = [ERROR.outOfOrderSequenceNumber, ERROR.unknownProducerId];

interface Batch {
  readonly call: Call;
  readonly first: RecordId;
  readonly index: number;
  readonly records: readonly Uint8Array[];
}

const isPending = ({ call }: Batch): boolean => call.outcome === "pending";

export class KafkaProducer {
  readonly #environment: Environment;
  readonly #planned: ProgramOf<"kafka-producer">;
  readonly #id: number;
  readonly #served: ServedRecords;
  readonly #topic: string;
  readonly #client: KafkaClient;
  /** By partition. */
  readonly #sequences: number[] = [];
  #producerId = NO_PRODUCER;

  constructor(
    environment: Environment,
    planned: ProgramOf<"kafka-producer">,
    id: number,
    served: ServedRecords,
  ) {
    this.#environment = environment;
    this.#planned = planned;
    this.#id = id;
    this.#served = served;
    this.#topic = topicOf(planned);
    this.#client = new KafkaClient(environment, this.#topic);
  }

  async run(): Promise<void> {
    await repeat(this.#environment, this.#planned, () => this.#produce());
    this.#client.disconnect();
  }

  /** Sends five requests, and repeats them until each of their batches has an outcome. */
  async #produce(): Promise<void> {
    let requests: Batch[][] | null = null;
    while (requests?.length !== 0) {
      const socket = await this.#client.leader();
      if (socket === null) return;
      if (this.#planned.isIdempotent && this.#producerId === NO_PRODUCER) {
        const response = await socket.send(InitProducerId, { transactionalId: null });
        if (response?.errorCode === ERROR.none) this.#producerId = response.producerId;
        else this.#client.disconnect();
        continue;
      }
      requests ??= Array.from({ length: IN_FLIGHT }, () => this.#newRequest());
      const all: Batch[] = requests.flat();
      await Promise.all(requests.map((batches) => this.#send(socket, batches, all)));
      if (all.some(({ call }) => call.outcome !== "ok")) this.#client.disconnect();
      requests = requests
        .map((batches) => batches.filter(isPending))
        .filter(({ length }) => length > 0);
    }
  }

  #newRequest(): Batch[] {
    const draw = (): number => this.#environment.prng.below(this.#client.partitions);
    return [...new Set([draw(), draw()])].map((partition) => this.#newBatch(partition));
  }

  #newBatch(partition: number): Batch {
    const { context, prng, stage } = this.#environment;
    const [topic, producerId, first] = [this.#topic, this.#producerId, context.nextRecord];
    const ids = Array.from({ length: prng.between(1, 3) }, () => context.nextRecord++);
    const sequence = this.#sequences[partition] ?? 0;
    this.#sequences[partition] = sequence + ids.length;
    const records = ids.map((id, offsetDelta) => {
      const {
        key = null,
        value,
        headers = [],
      } = (isCompacted(topic) ? keyedRecordOf : newRecordOf)(context.values, id, 16);
      return {
        offsetDelta,
        timestampDelta: -offsetDelta,
        key,
        value: value.length === 0 ? null : value,
        headers,
      };
    });
    const stamp = { producerId: Math.max(0, producerId), epoch: 0, sequence };
    const body = encodeKafkaBody(records, 1000 + first, producerId === NO_PRODUCER ? {} : stamp);
    const place =
      this.#planned.topic === null
        ? ({ kind: "append" } as const)
        : ({ kind: "topic-append", topic, partition } as const);
    const question = { ...place, ...stamp, records: ids, expectedEndOffset: null };
    const call = context.history.begin(this.#id, question, stage.now);
    return { call, first, index: partition, records: [kafkaPrefix(body, 0, -1), body] };
  }

  async #send(
    socket: KafkaSocket,
    batches: readonly Batch[],
    all: readonly Batch[],
  ): Promise<void> {
    const { timeoutMs, isIdempotent } = this.#planned;
    const topicData = [{ name: this.#topic, partitionData: batches }];
    const response = await socket.send(Produce, { acks: -1, timeoutMs, topicData }, timeoutMs);
    for (const batch of batches) {
      const isSame = ({ index }: { readonly index: number }): boolean => index === batch.index;
      const { errorCode = ERROR.requestTimedOut, baseOffset = -1 } =
        response?.responses[0]?.partitionResponses.find(isSame) ?? {};
      if (errorCode === ERROR.none) this.#acknowledged(batch, baseOffset as Offset);
      else if (errorCode === ERROR.requestTimedOut || NOT_STORED.includes(errorCode)) {
        if (!isIdempotent)
          this.#finish(batch, NOT_STORED.includes(errorCode) ? "fail" : "unknown", null);
      } else if (
        !OUT_OF_ORDER.includes(errorCode) ||
        all.filter(isPending).find(isSame) === batch
      ) {
        report(
          this.#environment,
          "refusal-true",
          `Produce refused record ${batch.first} with error ${errorCode}`,
          "the batch is valid",
        );
      }
    }
  }

  #acknowledged(batch: Batch, offset: Offset): void {
    const ack = this.#served.acks.get(batch.first);
    if (ack === undefined) {
      report(
        this.#environment,
        "lost-write",
        `Produce acknowledged record ${batch.first}`,
        "no node has acknowledged it",
      );
      return;
    }
    const { kind, index, term, duplicate, requestId } = ack;
    batch.call.answeredAs = requestId;
    this.#finish(batch, "ok", { kind, offset, index, term, duplicate });
    this.#environment.context.topicEnds.set(`${this.#topic}/${batch.index}`, offset);
  }

  #finish({ call }: Batch, outcome: Outcome, facts: Facts | null): void {
    const { context, stage } = this.#environment;
    context.history.finish(call, outcome, facts, stage.now);
    context.returned(call);
  }
}
