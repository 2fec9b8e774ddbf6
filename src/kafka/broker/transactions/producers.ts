// The requests with which a producer runs its transactions. Each becomes one entry of the log.
//
// The version of a request tells the protocol. In the old one, a producer adds partitions and groups
// before it uses them, and keeps its epoch. In version 2 (KIP-890) each EndTxn raises the epoch.

import type { FaultCode } from "../../../base/faults.ts";
import { isCount } from "../../../base/ids.ts";
import {
  isTransactionTimeout,
  type ProducerChange,
  type ProducerEpoch,
} from "../../../base/transactions.ts";
import { transactionNeed } from "../../../service/access.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { InitProducerId } from "../../protocol/record-apis.ts";
import type { RequestOf } from "../../protocol/schema.ts";
import {
  AddOffsetsToTxn,
  AddPartitionsToTxn,
  EndTxn,
  TxnOffsetCommit,
} from "../../protocol/transaction-apis.ts";
import { codeOf, refusalHere, refusalOfGroup } from "../groups/coordinator.ts";
import { commitAs, offsetsOf, resolve, validOf } from "../groups/offsets.ts";
import { type Call, type Handler, type Reply, serve } from "../handler.ts";

export const TRANSACTION_HANDLERS: readonly Handler[] = [
  serve(InitProducerId, initProducerId),
  serve(AddPartitionsToTxn, addPartitions),
  serve(AddOffsetsToTxn, addOffsets),
  serve(TxnOffsetCommit, commitOffsets),
  serve(EndTxn, end),
];

/** EndTxn and TxnOffsetCommit belong to protocol 2 from this version on. */
const PROTOCOL_2_SINCE = 5;
/** The first version of each request whose clients know the code for a fenced producer. */
const FENCED_SINCE = { init: 4, add: 2, end: 2, offsets: Number.POSITIVE_INFINITY };
const CODES: Partial<Record<FaultCode, number>> = {
  "producer-fenced": ERROR.invalidProducerEpoch,
  "unknown-producer": ERROR.invalidProducerIdMapping,
  "transaction-state": ERROR.invalidTxnState,
  "record-too-large": ERROR.invalidCommitOffsetSize,
};

/** Why the client cannot use this transactional id; 0 if it can. */
export function refusalOfId({ service, caller }: Call, id: string): number {
  const isAllowed = service.access.refusal(caller, transactionNeed(id)) === null;
  return isAllowed ? ERROR.none : ERROR.transactionalIdAuthorizationFailed;
}

function failed(errorCode: number) {
  return { errorCode, producerId: -1, producerEpoch: -1 };
}

async function transact(call: Call, change: ProducerChange): Promise<ReturnType<typeof failed>> {
  const { service, caller, version } = call;
  const refused = refusalOfId(call, change.id);
  if (refused !== ERROR.none) return failed(refused);
  const result = await service.node.transact(caller, change, version >= PROTOCOL_2_SINCE);
  if (!("code" in result))
    return { errorCode: ERROR.none, producerId: result.producerId, producerEpoch: result.epoch };
  // An id that `init` finds with another producer id has been taken over.
  const code =
    change.kind === "init" && result.code === "unknown-producer" ? "producer-fenced" : result.code;
  if (code === "producer-fenced" && version >= FENCED_SINCE[change.kind])
    return failed(ERROR.producerFenced);
  return failed(CODES[code] ?? codeOf(result));
}

function epochOf(request: {
  readonly producerId: number;
  readonly producerEpoch: number;
}): ProducerEpoch {
  return { producerId: request.producerId, epoch: request.producerEpoch };
}

/** A producer id has 52 random bits. Without transactions it needs neither a right nor an entry. */
async function initProducerId(
  request: RequestOf<typeof InitProducerId>,
  call: Call,
): Promise<Reply<typeof InitProducerId>> {
  const { transactionalId: id, transactionTimeoutMs: timeoutMs } = request;
  const newProducerId = 2 ** 52 + (call.random() >>> 12) * 2 ** 32 + call.random();
  if (id === null) return { producerId: newProducerId, producerEpoch: 0 };
  if (id === "") return failed(ERROR.invalidRequest);
  if (!isTransactionTimeout(timeoutMs)) return failed(ERROR.invalidTransactionTimeout);
  const by =
    isCount(request.producerId) || isCount(request.producerEpoch) ? epochOf(request) : null;
  return transact(call, { kind: "init", id, by, timeoutMs, newProducerId });
}

/** PERF: only the leader can append the entry, so it is confirmed only for an unknown partition. */
async function resolveFor<Asked extends { readonly partitionIndex: number }>(
  ...[call, asked, refused, action]: Parameters<typeof resolve<Asked>>
) {
  const topics = await resolve(call, asked, refused, action);
  const isUnknown = topics.some(({ partitions }) =>
    partitions.some(({ errorCode }) => errorCode === ERROR.unknownTopicOrPartition),
  );
  return isUnknown ? resolve(call, asked, await refusalHere(call), action) : topics;
}

/** Adds all partitions or none. */
async function addPartitions(
  request: RequestOf<typeof AddPartitionsToTxn>,
  call: Call,
): Promise<Reply<typeof AddPartitionsToTxn>> {
  const id = request.v3AndBelowTransactionalId;
  const by = { producerId: request.v3AndBelowProducerId, epoch: request.v3AndBelowProducerEpoch };
  const asked = request.v3AndBelowTopics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((partitionIndex) => ({ partitionIndex })),
  }));
  const topics = await resolveFor(call, asked, refusalOfId(call, id), "produce");
  const all = topics.flatMap(({ partitions }) => partitions);
  const { errorCode } = all.some((each) => each.errorCode !== ERROR.none)
    ? failed(ERROR.operationNotAttempted)
    : await transact(call, {
        kind: "add",
        id,
        by,
        partitions: [...new Set(all.map((each) => each.id))],
      });
  return {
    resultsByTopicV3AndBelow: topics.map(({ name, partitions }) => ({
      name,
      resultsByPartition: partitions.map((each) => ({
        ...each,
        partitionErrorCode: each.errorCode || errorCode,
      })),
    })),
  };
}

/** A group needs no marker, so this only opens the transaction. */
async function addOffsets(
  request: RequestOf<typeof AddOffsetsToTxn>,
  call: Call,
): Promise<Reply<typeof AddOffsetsToTxn>> {
  const { transactionalId: id, groupId } = request;
  const refused = refusalOfId(call, id) || refusalOfGroup(call, groupId);
  if (refused !== ERROR.none) return failed(refused);
  return transact(call, { kind: "add", id, by: epochOf(request), partitions: [] });
}

async function commitOffsets(
  request: RequestOf<typeof TxnOffsetCommit>,
  call: Call,
): Promise<Reply<typeof TxnOffsetCommit>> {
  const { transactionalId: id, groupId, generationId: generationIdOrMemberEpoch } = request;
  const topics = await resolveFor(
    call,
    request.topics,
    refusalOfId(call, id) || refusalOfGroup(call, groupId),
  );
  // A transaction cannot delete an offset, as a negative one does in OffsetCommit.
  for (const each of validOf(topics))
    if (each.committedOffset < 0) each.errorCode = ERROR.offsetOutOfRange;
  const offsets = offsetsOf(topics);
  if (offsets.length === 0) return { topics };
  const code = await commitAs(
    { ...request, generationIdOrMemberEpoch },
    offsets,
    call,
    async (commit) => {
      return (await transact(call, { kind: "offsets", id, by: epochOf(request), commit }))
        .errorCode;
    },
  );
  // Producers take the first code for fatal, and abort after the second.
  for (const each of validOf(topics))
    each.errorCode = code === ERROR.rebalanceInProgress ? ERROR.illegalGeneration : code;
  return { topics };
}

function end(request: RequestOf<typeof EndTxn>, call: Call): Promise<Reply<typeof EndTxn>> {
  return transact(call, {
    kind: "end",
    id: request.transactionalId,
    by: epochOf(request),
    outcome: request.committed ? "commit" : "abort",
    raisesEpoch: call.version >= PROTOCOL_2_SINCE,
    commits: [],
  });
}
