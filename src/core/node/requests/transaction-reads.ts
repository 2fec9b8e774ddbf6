// What clients read about transactions. Any member answers, from its committed state.

import type { PartitionId } from "../../base/ids.ts";
import type {
  Answer,
  ClientRequest,
  ProducerInfo,
  TransactionInfo,
} from "../../ports/client-requests.ts";
import type { State } from "../../state/state.ts";
import type { TransactionalProducer } from "../../state/transactions/checkpoint.ts";
import { placesOf } from "./group-reads.ts";

export function transactionsAnswer(
  state: State,
  {
    requestId,
    ids,
    isOpen,
    group,
    producersIn,
  }: Extract<ClientRequest, { kind: "read-transactions" }>,
): Answer {
  const table = state.transactions;
  const named =
    group === undefined
      ? (ids?.flatMap((id) => table.get(id) ?? []) ?? (isOpen ? table.open : table.all))
      : table.withOffsetsIn(group);
  const transactions = named
    .filter(({ phase }) => !isOpen || phase === "open")
    .map((producer) => infoOf(state, producer));
  return {
    kind: "transactions",
    requestId,
    transactions,
    ...(producersIn && { producers: [...producersIn].flatMap((id) => listProducers(state, id)) }),
  };
}

function listProducers(state: State, partition: PartitionId): ProducerInfo[] {
  return state.producersIn(partition).map(({ id, epoch, nextSequence, lastTimestamp }) => {
    const openOffset = state.topics.ranges.findOpen(partition, id)?.firstOffset ?? null;
    return { id, partition, epoch, nextSequence, lastTimestamp, openOffset };
  });
}

function infoOf(state: State, producer: TransactionalProducer): TransactionInfo {
  const { id, producerId, epoch, phase, timeoutMs, index, timestamp, offsets } = producer;
  const partitions = placesOf(state, producer.partitions.toArray()).map((place) => {
    const own = state.topics.ranges.findOpen(place.id, producerId);
    return { ...place, firstOffset: own?.firstOffset ?? null };
  });
  return { id, producerId, epoch, phase, timeoutMs, index, timestamp, partitions, offsets };
}
