// A Kafka producer with five requests in flight. With idempotence it repeats a batch until it is
// acknowledged. Without, each error enters the history with the meaning that clients give it.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { InitProducerId, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import { type ProgramEnvironment, sleep } from "../program-host.ts";
import { repeat, report, topicOf } from "../schedule.ts";
import { ProgramSend } from "../send.ts";
import type { ServedRecords } from "../served-records.ts";
import { KafkaClient } from "./kafka-client.ts";
import { ANY_VERSION, drawCompression, type KafkaSocket } from "./kafka-socket.ts";

const IN_FLIGHT = 5;
/** The default of request.timeout.ms. */
const REQUEST_MICROS = 30_000_000;
const NO_PRODUCER = -1;
/** Clients retry after these, and take the batch as not stored. */
const NOT_STORED: readonly number[] = [
  ERROR.notLeaderOrFollower,
  ERROR.notEnoughReplicas,
  ERROR.kafkaStorageError,
];
/** These errors are harmless only while an earlier batch of the partition is unacknowledged. */
const OUT_OF_ORDER: readonly number[] = [ERROR.outOfOrderSequenceNumber, ERROR.unknownProducerId];

interface Batch {
  readonly send: ProgramSend;
  readonly index: number;
  readonly records: readonly Uint8Array[];
}

interface Attempt {
  readonly leaderId: number;
  readonly leaderEpoch: number;
  readonly brokerCount: number;
  readonly at: number;
}

const isPending = ({ send }: Batch): boolean => send.call.outcome === "pending";

export class KafkaProducer {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"kafka-producer">;
  readonly #id: number;
  readonly #served: ServedRecords;
  readonly #topic: string;
  readonly #client: KafkaClient;
  /** By partition. */
  readonly #sequences: number[] = [];
  #producerId = NO_PRODUCER;
  #codec = { compression: 0, versions: ANY_VERSION };

  constructor(
    environment: ProgramEnvironment,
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
    const { prng } = this.#environment;
    // A broker knows least about a new producer.
    if (prng.chance(1, 2)) [this.#producerId, this.#sequences.length] = [NO_PRODUCER, 0];
    this.#codec = drawCompression(prng);
    let requests: Batch[][] | null = null;
    let last: Attempt | null = null;
    while (requests?.length !== 0) {
      const socket = await this.#client.leader();
      if (socket === null) return;
      if (this.#planned.isIdempotent && this.#producerId === NO_PRODUCER) {
        const response = await socket.send(
          InitProducerId,
          { transactionalId: null },
          1000,
          ANY_VERSION,
        );
        if (response?.errorCode === ERROR.none) this.#producerId = response.producerId;
        else this.#client.disconnect();
        continue;
      }
      requests ??= Array.from({ length: IN_FLIGHT }, () => this.#newRequest());
      const all: Batch[] = requests.flat();
      const sent: Promise<void>[] = [];
      // With pauses, a request may be accepted although the one before it was refused.
      const pauseMs = prng.pick([0, 2, 10]);
      const { leaderId, leaderEpoch, brokerCount } = this.#client;
      const attempt = { leaderId, leaderEpoch, brokerCount, at: this.#environment.stage.now };
      const skipped = last !== null && this.#waitsAtOldLeader(last, attempt) ? 1 : 0;
      last = attempt;
      for (const batches of requests.slice(skipped)) {
        sent.push(this.#send(socket, batches, all));
        if (pauseMs > 0) await sleep(prng.below(pauseMs));
      }
      await Promise.all(sent);
      if (all.some(({ send }) => send.call.outcome !== "ok")) this.#client.disconnect();
      requests = requests
        .map((batches) => batches.filter(isPending))
        .filter(({ length }) => length > 0);
    }
  }

  /**
   * Java's producer sends later requests to a new leader while the first has not timed out. It has one
   * connection to each broker, so it repeats them all, in order, to a single broker that led before.
   */
  #waitsAtOldLeader(last: Attempt, next: Attempt): boolean {
    if (next.brokerCount === 1 && next.leaderId === last.leaderId) return false;
    const hasRealDelay = this.#environment.stage.plan.options.resumeDelayMs === undefined;
    const isSoon = next.at - last.at < REQUEST_MICROS;
    return hasRealDelay && isSoon && next.leaderEpoch > last.leaderEpoch;
  }

  #newRequest(): Batch[] {
    const draw = (): number => this.#environment.prng.below(this.#client.partitions);
    return [...new Set([draw(), draw()])].map((partition) => this.#newBatch(partition));
  }

  #newBatch(partition: number): Batch {
    const [topic, producerId] = [this.#topic, Math.max(0, this.#producerId)];
    const [count, sequence] = [
      this.#environment.prng.between(1, 3),
      this.#sequences[partition] ?? 0,
    ];
    this.#sequences[partition] = sequence + count;
    const options = { topic, partition, count, bytes: 16, producerId, sequence };
    const send = new ProgramSend(this.#environment, this.#served, this.#id, options);
    const producer = producerId === 0 ? {} : { producerId, epoch: 0, sequence };
    const records = send.kafkaBatch({ ...producer, compression: this.#codec.compression });
    return { send, index: partition, records };
  }

  async #send(
    socket: KafkaSocket,
    batches: readonly Batch[],
    all: readonly Batch[],
  ): Promise<void> {
    const { timeoutMs, isIdempotent } = this.#planned;
    const topicData = [{ name: this.#topic, partitionData: batches }];
    const response = await socket.send(
      Produce,
      { acks: -1, timeoutMs, topicData },
      timeoutMs,
      this.#codec.versions,
    );
    for (const batch of batches) {
      const isSame = ({ index }: { readonly index: number }): boolean => index === batch.index;
      const { errorCode = ERROR.requestTimedOut, baseOffset = -1 } =
        response?.responses[0]?.partitionResponses.find(isSame) ?? {};
      // Some clients take any offset for an acknowledgement.
      if (errorCode === ERROR.none || baseOffset >= 0) batch.send.acknowledged(baseOffset);
      else if (errorCode === ERROR.requestTimedOut || NOT_STORED.includes(errorCode)) {
        if (!isIdempotent) batch.send.failed(NOT_STORED.includes(errorCode) ? "fail" : "unknown");
      } else if (
        !OUT_OF_ORDER.includes(errorCode) ||
        all.filter(isPending).find(isSame) === batch
      ) {
        report(
          this.#environment,
          "refusal-true",
          `Produce refused record ${batch.send.ids[0]} with error ${errorCode}`,
          "the batch is valid",
        );
      }
    }
  }
}
