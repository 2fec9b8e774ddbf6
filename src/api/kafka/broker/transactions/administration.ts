// What Kafka's tools read about transactions, and how they abort one. A decision takes effect at
// once, so no transaction is ever in one of Kafka's states between open and complete.

import { type Fault, isFault } from "../../../../core/base/faults.ts";
import type { PartitionId } from "../../../../core/base/ids.ts";
import { type Steps, withoutPauses } from "../../../../core/base/steps.ts";
import { clusterNeed, transactionNeed } from "../../../service/access.ts";
import { mapInSteps } from "../../../service/slices.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import type { Item, RequestOf, ResponseOf } from "../../protocol/schema.ts";
import {
  DescribeProducers,
  DescribeTransactions,
  ListTransactions,
  WriteTxnMarkers,
} from "../../protocol/transaction-apis.ts";
import {
  codeOf,
  isRetried,
  listAtLeader,
  readTransactions,
  refusalHere,
} from "../groups/coordinator.ts";
import { type ApiHandler, type KafkaCall, type Reply, serve } from "../handler.ts";
import { isCurrentLeader, NOT_LEADER, partitionFinder } from "../records/partitions.ts";
import {
  allows,
  denialOfTopic,
  denialOfTransaction,
  forCluster,
  forEach,
  forListed,
  maySee,
} from "../rights.ts";

export const TRANSACTION_ADMIN_HANDLERS: readonly ApiHandler[] = [
  serve(
    ListTransactions,
    forListed("transactionStates", ({ transactionalId = "" }, call) =>
      allows(call, transactionNeed(transactionalId, "describe")),
    ),
    (request, call) => listAtLeader(call, () => listTransactions(request, call)),
  ),
  serve(
    DescribeTransactions,
    forEach(
      ["transactionalIds", "transactionStates"],
      (id, call) => denialOfTransaction(call, id, "describe"),
      (transactionalId, denied) => ({ transactionalId, ...denied }),
    ),
    describeTransactions,
  ),
  serve(
    DescribeProducers,
    forEach(
      ["topics", "topics"],
      ({ name }, call) => denialOfTopic(call, name, "read"),
      ({ name, partitionIndexes }, denied) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, ...denied })),
      }),
    ),
    describeProducers,
  ),
  serve(
    WriteTxnMarkers,
    forCluster("alter", ({ markers }, { errorCode }) => ({
      markers: markers.map((marker) => withoutPauses(resultOfMarker(marker, () => errorCode))),
    })),
    async ({ markers }, call) => ({
      markers: await call.service.slices.mapInOrder(markers, (marker) => abort(marker, call)),
    }),
  ),
];

type Marker = Item<RequestOf<typeof WriteTxnMarkers>["markers"]>;
type MarkerResult = Item<ResponseOf<typeof WriteTxnMarkers>["markers"]>;

const STATES = {
  empty: "Empty",
  open: "Ongoing",
  committed: "CompleteCommit",
  aborted: "CompleteAbort",
};
const KAFKA_STATES = [
  ...Object.values(STATES),
  "PrepareCommit",
  "PrepareAbort",
  "PrepareEpochFence",
  "Dead",
];

async function listTransactions(
  { stateFilters, producerIdFilters, durationFilter }: RequestOf<typeof ListTransactions>,
  call: KafkaCall,
): Promise<ResponseOf<typeof ListTransactions> | Fault> {
  const all = await readTransactions(call, { ids: null });
  if (isFault(all)) return all;
  const { slices } = call.service;
  const [states, producerIds] = [
    await slices.unique(stateFilters),
    await slices.unique(producerIdFilters),
  ];
  const begunBefore = durationFilter < 0 ? Infinity : call.clock.wall() - durationFilter;
  return {
    unknownStateFilters: await slices.filter(
      stateFilters,
      (state) => !KAFKA_STATES.includes(state),
    ),
    transactionStates: all
      .filter(({ phase }) => states.size === 0 || states.has(STATES[phase]))
      .filter(({ producerId }) => producerIds.size === 0 || producerIds.has(producerId))
      .filter(({ phase, timestamp }) => phase === "empty" || timestamp < begunBefore)
      .map(({ id, producerId, phase }) => ({
        transactionalId: id,
        producerId,
        transactionState: STATES[phase],
      })),
  };
}

async function describeTransactions(
  request: RequestOf<typeof DescribeTransactions>,
  call: KafkaCall,
): Promise<Reply<typeof DescribeTransactions>> {
  const { slices } = call.service;
  const ids = [...(await slices.unique(request.transactionalIds))];
  const read = (await refusalHere(call)) ?? (await readTransactions(call, { ids }));
  const byId = new Map(isFault(read) ? [] : read.map((each) => [each.id, each]));
  const absent = isFault(read) ? codeOf(read) : ERROR.transactionalIdNotFound;
  const transactionStates = await slices.map(ids, (transactionalId) => {
    const found = byId.get(transactionalId);
    if (found === undefined) return { transactionalId, errorCode: absent };
    const topics = new Map<string, number[]>();
    for (const { topic, partition } of found.partitions) addTo(topics, topic, partition);
    return {
      transactionalId,
      transactionState: STATES[found.phase],
      transactionTimeoutMs: found.timeoutMs,
      transactionStartTimeMs: found.phase === "open" ? found.timestamp : -1,
      producerId: found.producerId,
      producerEpoch: found.epoch,
      topics: [...topics]
        .filter(([topic]) => maySee(call, topic))
        .map(([topic, partitions]) => ({ topic, partitions })),
    };
  });
  return { transactionStates };
}

async function describeProducers(
  request: RequestOf<typeof DescribeProducers>,
  call: KafkaCall,
): Promise<Reply<typeof DescribeProducers>> {
  const find = (await isCurrentLeader(call)) ? partitionFinder(call) : () => NOT_LEADER;
  const { slices } = call.service;
  const ids = new Set<PartitionId>();
  const asked = await slices.mapNested(
    request.topics,
    ({ partitionIndexes }) => partitionIndexes,
    (partitionIndex, { name }) => {
      const found = find({ name, partition: partitionIndex }, -1);
      if (isFault(found)) return { partitionIndex, errorCode: found.errorCode };
      ids.add(found.id);
      return { partitionIndex, id: found.id };
    },
    (partitions, { name }) => ({ name, partitions }),
  );
  const active = await producersOf(ids, call);
  const topics = await slices.mapNested(
    asked,
    ({ partitions }) => partitions,
    ({ partitionIndex, id, errorCode = ERROR.notLeaderOrFollower }) => {
      if (id === undefined || active === null) return { partitionIndex, errorCode };
      const activeProducers = active.get(id);
      // A request that repeats a partition must not multiply its producers.
      active.delete(id);
      return { partitionIndex, activeProducers };
    },
    (partitions, { name }) => ({ name, partitions }),
  );
  return { topics };
}

/** By partition; null if the node cannot tell. */
async function producersOf(
  producersIn: ReadonlySet<PartitionId>,
  { service, caller }: KafkaCall,
): Promise<Map<PartitionId, object[]> | null> {
  const answer = await service.node.ask(caller, {
    kind: "read-transactions",
    ids: [],
    producersIn,
  });
  if (isFault(answer)) return null;
  const active = new Map<PartitionId, object[]>();
  await service.slices.each(answer.producers ?? [], (producer) => {
    const { id, partition, epoch, nextSequence, lastTimestamp, openOffset } = producer;
    addTo(active, partition, {
      producerId: id,
      producerEpoch: epoch,
      // Sequences wrap at 2^31.
      lastSequence: (nextSequence - 1) & 0x7fff_ffff,
      lastTimestamp,
      currentTxnStartOffset: openOffset ?? -1,
    });
  });
  return active;
}

/**
 * An operator's abort. Kafka writes a marker into one partition, and the producer can still commit
 * the others. Here the whole transaction is aborted, and its producer is fenced.
 */
async function abort(marker: Marker, call: KafkaCall): Promise<MarkerResult> {
  const { service, caller } = call;
  const answer = (errorIn: (topic: string, partition: number) => number) =>
    service.slices.run(resultOfMarker(marker, errorIn));
  // Only its producer knows whether a transaction is complete.
  if (marker.transactionResult) return answer(() => ERROR.invalidRequest);
  const open =
    (await refusalHere(call)) ?? (await readTransactions(call, { ids: null, isOpen: true }));
  if (isFault(open)) return answer(() => ERROR.notLeaderOrFollower);
  const found = open.find(({ producerId }) => producerId === marker.producerId);
  const named = new Map<string, Set<number>>();
  await service.slices.each(marker.topics, ({ name, partitionIndexes }) =>
    named.set(name, new Set(partitionIndexes)),
  );
  let errorCode: number = ERROR.none;
  if (found?.partitions.some(({ topic, partition }) => named.get(topic)?.has(partition))) {
    const by = { producerId: marker.producerId, epoch: marker.producerEpoch };
    const change = {
      kind: "end",
      id: found.id,
      by,
      outcome: "abort",
      raisesEpoch: true,
      commits: [],
    } as const;
    const result =
      service.access.refusalOfAct(caller, clusterNeed("alter")) ??
      (await service.node.transact(caller, change));
    // After this code alone the tool asks again.
    if (isFault(result))
      errorCode = isRetried(codeOf(result)) ? ERROR.notLeaderOrFollower : codeOf(result);
  }
  return answer(
    (name, partition) =>
      errorCode ||
      (isFault(service.node.partition({ name, partition }))
        ? ERROR.unknownTopicOrPartition
        : ERROR.none),
  );
}

function* resultOfMarker(
  marker: Marker,
  errorIn: (topic: string, partition: number) => number,
): Steps<MarkerResult> {
  const topics: Item<MarkerResult["topics"]>[] = [];
  for (const { name, partitionIndexes } of marker.topics) {
    const partitions = yield* mapInSteps(partitionIndexes, (partitionIndex) => ({
      partitionIndex,
      errorCode: errorIn(name, partitionIndex),
    }));
    topics.push({ name, partitions });
    yield 1;
  }
  return { producerId: marker.producerId, topics };
}

function addTo<Key, Item>(lists: Map<Key, Item[]>, key: Key, item: Item): void {
  const list = lists.get(key) ?? [];
  list.push(item);
  lists.set(key, list);
}
