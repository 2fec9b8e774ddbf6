// An idempotent Kafka producer that never rests: it sends the next batch while earlier ones wait,
// and repeats them all on each new connection. Most of its ids begin just before the sequences wrap.
// Now and then it also repeats an acknowledged batch, or sends one that leaves a gap.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { InitProducerId, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import {
  ANY_VERSION,
  drawCompression,
  type KafkaSocket,
} from "../../programs/kafka/kafka-socket.ts";
import { sleep } from "../../programs/program-host.ts";
import { demand } from "../expectations.ts";
import { type FuzzedClients, TIMEOUT_MS } from "./clients.ts";
import type { KafkaPartitionModel, ProducedBatch, SentRecord } from "./partition-model.ts";
import { drawContents, encodeBatch } from "./records.ts";

/** Kafka's sequences wrap to 0 here. */
const SEQUENCES = 2 ** 31;
const IN_FLIGHT_MAX = 5;
/** The producer never gets this far ahead, so a batch there stays out of order. */
const GAP = 100_000;
const PROBE_EVERY = 5;
const RETRIED: readonly number[] = [
  ERROR.notLeaderOrFollower,
  ERROR.notEnoughReplicas,
  ERROR.kafkaStorageError,
  ERROR.requestTimedOut,
];
const OUT_OF_ORDER: readonly number[] = [ERROR.outOfOrderSequenceNumber, ERROR.unknownProducerId];

interface Numbered {
  readonly producerId: number;
  readonly sequence: number;
}

interface Batch extends Numbered {
  readonly sent: ProducedBatch;
  /** The life of the node in which it was sent first. */
  readonly life: number;
}

export class BusyProducer {
  readonly #clients: FuzzedClients;
  readonly #partition: KafkaPartitionModel;
  readonly #everyMs: number;
  /** Sent and not acknowledged, in order. */
  #pending: Batch[] = [];
  #acknowledged: Batch | null = null;
  #last: ProducedBatch | null = null;
  #next: Numbered = { producerId: -1, sequence: 0 };
  /** The producer takes a new id after so many more batches. */
  #batchesLeft = 0;

  constructor(clients: FuzzedClients, partition: KafkaPartitionModel, everyMs: number) {
    this.#clients = clients;
    this.#partition = partition;
    this.#everyMs = everyMs;
  }

  /** Ends when `isOver` and all batches are acknowledged. */
  async run(isOver: () => boolean): Promise<void> {
    const { prng } = this.#clients;
    let socket: KafkaSocket | null = null;
    while (!isOver() || this.#pending.length > 0) {
      if (socket?.isOpen !== true) {
        socket = await this.#clients.connect();
        for (const batch of this.#pending) this.#clients.spawn(this.#send(socket, batch));
      }
      if (this.#batchesLeft === 0) await this.#takeId(socket);
      else if (this.#pending.length === IN_FLIGHT_MAX)
        this.#clients.reached.add("a producer has five batches in flight");
      else if (!isOver()) this.#sendNext(socket);
      // In a burst, batches arrive during the fsync of earlier ones.
      await sleep(prng.chance(1, 2) ? 0 : prng.below(4 * this.#everyMs));
    }
    socket?.close();
  }

  /** A producer that the node does not know may begin at any sequence. */
  async #takeId(socket: KafkaSocket): Promise<void> {
    const { prng } = this.#clients;
    const request = { transactionalId: null };
    const response = await socket.send(InitProducerId, request, TIMEOUT_MS, ANY_VERSION);
    if (response?.errorCode !== ERROR.none) return;
    const sequence = prng.chance(1, 4) ? 0 : SEQUENCES - prng.between(1, 30);
    this.#next = { producerId: response.producerId, sequence };
    this.#batchesLeft = prng.pick([15, 15, 60]);
  }

  #sendNext(socket: KafkaSocket): void {
    const { prng, reached, nowMs, life } = this.#clients;
    const contents = drawContents(prng, this.#partition.sentCount);
    const sent = this.#partition.newBatch(contents, this.#last, nowMs);
    const batch = { ...this.#next, sent, life };
    const end = batch.sequence + contents.length;
    if (end > SEQUENCES) reached.add("a batch spans the wrap of sequences");
    if (end === SEQUENCES) reached.add("a batch ends at the wrap");
    this.#next = { ...this.#next, sequence: end % SEQUENCES };
    this.#last = sent;
    this.#batchesLeft--;
    this.#pending.push(batch);
    this.#clients.spawn(this.#send(socket, batch));
    const known = this.#acknowledged;
    if (known === null || !prng.chance(1, PROBE_EVERY)) return;
    this.#clients.spawn(prng.chance(1, 2) ? this.#send(socket, known) : this.#skip(socket, known));
  }

  async #send(socket: KafkaSocket, batch: Batch): Promise<void> {
    const { reached, life } = this.#clients;
    const [wasPlaced, wasPending] = [batch.sent.offset !== null, this.#pending.includes(batch)];
    const { errorCode, baseOffset } = await this.#produce(socket, batch, batch.sent.records);
    if (errorCode !== ERROR.none) {
      // Only an earlier batch that is missing explains a wrong order.
      const isEarly = OUT_OF_ORDER.includes(errorCode) && this.#pending.indexOf(batch) > 0;
      const { producerId, sequence } = batch;
      const facts = { errorCode, producerId, sequence };
      demand(RETRIED.includes(errorCode) || isEarly, "a valid batch is accepted", facts);
      socket.close();
      return;
    }
    this.#partition.stored(batch.sent, baseOffset);
    if (wasPlaced && wasPending) reached.add("a batch without an answer was stored");
    if (wasPlaced && life > batch.life) reached.add("a batch is repeated after a restart");
    if (!wasPending && this.#hasWrappedSince(batch))
      reached.add("a batch from before the wrap is repeated after it");
    if (!wasPending) return;
    this.#pending = this.#pending.filter((each) => each !== batch);
    this.#acknowledged = batch;
  }

  #hasWrappedSince({ producerId, sequence }: Batch): boolean {
    return this.#acknowledged?.producerId === producerId && this.#acknowledged.sequence < sequence;
  }

  /** Sends a batch far ahead of one that is stored. */
  async #skip(socket: KafkaSocket, { producerId, sequence: stored }: Batch): Promise<void> {
    const sequence = (stored + GAP) % SEQUENCES;
    const records = [{ id: -1, key: "after a gap", value: "never stored" }];
    const { errorCode } = await this.#produce(socket, { producerId, sequence }, records);
    if (RETRIED.includes(errorCode)) return;
    const facts = { errorCode, producerId, stored, sequence };
    demand(
      errorCode === ERROR.outOfOrderSequenceNumber,
      "a gap in the sequences is refused",
      facts,
    );
    if (sequence < stored) this.#clients.reached.add("a gap across the wrap is refused");
  }

  /** A closed connection counts as a timeout. */
  async #produce(
    socket: KafkaSocket,
    { producerId, sequence }: Numbered,
    sent: readonly SentRecord[],
  ): Promise<{ readonly errorCode: number; readonly baseOffset: number }> {
    const { topic: name, index } = this.#partition;
    const { compression, versions } = drawCompression(this.#clients.prng);
    const records = encodeBatch(sent, { producerId, epoch: 0, sequence, compression });
    const topicData = [{ name, partitionData: [{ index, records }] }];
    const request = { acks: this.#clients.prng.pick([-1, 1]), timeoutMs: TIMEOUT_MS, topicData };
    const response = await socket.send(Produce, request, TIMEOUT_MS, versions);
    const result = response?.responses[0]?.partitionResponses[0];
    return result ?? { errorCode: ERROR.requestTimedOut, baseOffset: -1 };
  }
}
