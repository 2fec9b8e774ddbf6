// A transactional producer, its zombie and an operator, in the old protocol or in version 2.

import { batchesIn } from "../../../../sim/programs/kafka/kafka-reader.ts";
import { OffsetFetch } from "../../../../src/api/kafka/protocol/group-apis.ts";
import { Fetch, InitProducerId, Produce } from "../../../../src/api/kafka/protocol/record-apis.ts";
import * as transaction from "../../../../src/api/kafka/protocol/transaction-apis.ts";
import { errorsIn } from "../../../api/kafka/raw-client.ts";
import { until } from "../../../until.ts";
import { batch, fetched, produced } from "./conversations.ts";
import type { PlayOf, Step } from "./sequences.ts";

/** Clients repeat a request after these codes. Kafka gives the last while it writes markers. */
const RETRIED = [6, 14, 15, 16, 19, 51];
const [LONG_MS, SHORT_MS] = [600_000, 2500];

interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
  sequence: number;
}

function retried<Response>(send: () => Promise<Response>): Promise<Response> {
  return until(async () => {
    const response = await send();
    return !errorsIn(response).some((code) => RETRIED.includes(code)) && response;
  }, 10_000);
}

/** The transactional id, the topic and the group all have the sequence's name. */
export const transactions: PlayOf = (broker, name, prng) => {
  const isOld = prng.chance(1, 2);
  const [version, produceVersion] = isOld ? [3, 9] : [5, 12];
  let [own, former]: (Producer | null)[] = [null, null];
  let count = 0;
  const as = (producer: Producer) => ({ transactionalId: name, groupId: name, ...producer });
  const become = ({ producerId, producerEpoch }: Omit<Producer, "sequence">) => {
    if (producerEpoch !== own?.producerEpoch)
      [own, former] = [{ producerId, producerEpoch, sequence: 0 }, own];
  };
  const describe = async () =>
    (await broker.send(transaction.DescribeTransactions, { transactionalIds: [name] }))
      .transactionStates[0];

  async function init(by: Producer | null, transactionTimeoutMs = LONG_MS): Promise<number> {
    const answer = await retried(() =>
      broker.send(InitProducerId, { transactionalId: name, transactionTimeoutMs, ...by }),
    );
    if (answer.errorCode === 0) become(answer);
    return answer.errorCode;
  }

  async function add({ producerId, producerEpoch }: Producer): Promise<number[]> {
    const request = {
      v3AndBelowTransactionalId: name,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: [{ name, partitions: [0] }],
    };
    return errorsIn(await retried(() => broker.send(transaction.AddPartitionsToTxn, request, 3)));
  }

  async function produce(by: Producer): Promise<number[]> {
    const { producerId, producerEpoch: epoch, sequence } = by;
    const head = { isTransactional: true, producerId, epoch, sequence };
    const records = batch([0], head, { value: Uint8Array.of(++count) });
    const request = { ...produced(name, records), transactionalId: name };
    const errors = errorsIn(await retried(() => broker.send(Produce, request, produceVersion)));
    if (errors.length === 0) by.sequence++;
    // Kafka chooses between these two codes by the version of another producer's request.
    return errors.map((code) => (code === 120 ? 48 : code));
  }

  async function commitOffset(by: Producer): Promise<number[]> {
    const added = isOld
      ? errorsIn(await retried(() => broker.send(transaction.AddOffsetsToTxn, as(by))))
      : [];
    if (added.length > 0) return added;
    const request = {
      ...as(by),
      topics: [{ name, partitions: [{ committedOffset: ++count - 3 }] }],
    };
    return errorsIn(
      await retried(() => broker.send(transaction.TxnOffsetCommit, request, version)),
    );
  }

  async function end(by: Producer, committed: boolean): Promise<number> {
    const answer = await retried(() =>
      broker.send(transaction.EndTxn, { ...as(by), committed }, version),
    );
    if (answer.errorCode === 0 && !isOld) become(answer);
    // Kafka 4.3 answers 48 at the epoch before an abort (KAFKA-20785). test/api/kafka demands 90 of Cairn.
    const now = answer.errorCode === 48 && !isOld ? await describe() : undefined;
    const isAborted = now?.transactionState === "CompleteAbort";
    return isAborted && now.producerEpoch === by.producerEpoch + 1 ? 90 : answer.errorCode;
  }

  /** The values that a consumer with read_committed gets, and whether more are held back. */
  async function read() {
    const { responses } = await broker.send(Fetch, { ...fetched(name), isolationLevel: 1 });
    const [partition] = responses[0]?.partitions ?? [];
    const starts = new Set(partition?.abortedTransactions?.map(({ firstOffset }) => firstOffset));
    const values: unknown[] = [];
    let isAborted = false;
    for (const { head, records, endOffset } of batchesIn(partition?.records ?? new Uint8Array())) {
      isAborted = !head.isControl && (isAborted || starts.has(endOffset - 1));
      if (!head.isControl && !isAborted) values.push(records[0]?.value[0]);
    }
    return { values, isHeldBack: partition?.lastStableOffset !== partition?.highWatermark };
  }

  /** As `kafka-transactions.sh abort` does it. Kafka's coordinator learns of it only from the restart. */
  async function abortAsOperator(): Promise<unknown> {
    const topics = [{ name, partitionIndexes: [0] }];
    const described = await broker.send(transaction.DescribeProducers, { topics });
    const open = described.topics[0]?.partitions[0]?.activeProducers.find(
      (each) => each.currentTxnStartOffset >= 0,
    );
    if (open === undefined) return "nothing is open";
    const marker = { ...open, coordinatorEpoch: Math.max(0, open.coordinatorEpoch), topics };
    const errors = errorsIn(await broker.send(transaction.WriteTxnMarkers, { markers: [marker] }));
    return [errors, await read(), await init(null)];
  }

  /** Afterwards the producer learns of it in one of three ways, and a new process takes over. */
  async function timeOut(): Promise<unknown> {
    await init(null, SHORT_MS);
    const by = own as Producer;
    await (isOld ? add(by) : produce(by));
    await until(async () => (await describe())?.transactionState === "CompleteAbort");
    const told = await prng.pick([() => end(by, true), () => end(by, false), () => init(by)])();
    return [told, await init(null)];
  }

  function stepsOf(by: Producer, who: string, weight: number): Step[] {
    const steps: Record<string, Step["run"]> = {
      ...(isOld && { "adds and produces": async () => [await add(by), await produce(by)] }),
      produces: () => produce(by),
      "commits an offset": () => commitOffset(by),
      commits: () => end(by, true),
      aborts: () => end(by, false),
      // With an earlier epoch, Kafka aborts the successor's transaction, or forgets how it ended.
      "raises its epoch": async () =>
        (by === own || (await describe())?.transactionState === "Empty") && init(by),
    };
    return Object.entries(steps).map(([what, run]) => ({
      name: `${who} ${what}`,
      weight: what.endsWith("produces") ? 2 * weight : weight,
      run,
    }));
  }

  return {
    steps() {
      const start = {
        name: `a process starts (protocol ${isOld ? 1 : 2})`,
        weight: 2,
        run: () => init(null),
      };
      if (!own) return [start];
      return [
        start,
        ...stepsOf(own, "the producer", 3),
        ...(former ? stepsOf(former, "the previous epoch", 1) : []),
        { name: "an operator aborts", weight: 3, run: abortAsOperator },
        { name: "a transaction times out", weight: 1, run: timeOut },
      ];
    },
    async observe() {
      const described = await describe();
      const groups = [{ groupId: name, topics: [{ name, partitionIndexes: [0] }] }];
      const stored = await broker.send(OffsetFetch, { groups, requireStable: true });
      const { errorCode, committedOffset } = stored.groups[0]?.topics[0]?.partitions[0] ?? {};
      return {
        state: described?.transactionState || "Unknown",
        hasPartition: described?.topics.some(({ topic }) => topic === name),
        offset: [errorCode, committedOffset],
        ...(await read()),
      };
    },
  };
};
