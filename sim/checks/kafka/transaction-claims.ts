// What the responses about transactions claim.

import { InitProducerId } from "../../../src/api/kafka/protocol/record-apis.ts";
import {
  AddOffsetsToTxn,
  AddPartitionsToTxn,
  DescribeProducers,
  DescribeTransactions,
  EndTxn,
  ListTransactions,
  TxnOffsetCommit,
  WriteTxnMarkers,
} from "../../../src/api/kafka/protocol/transaction-apis.ts";
import {
  ALWAYS,
  type ClaimRule,
  type ClaimSubject,
  type Expectation,
  haveSame,
  isHolder,
  OF_MEMBERS,
  rule,
} from "./claims.ts";
import { mayCommitAs } from "./group-claims.ts";
import type { CommittedView } from "./log-view.ts";

const STATES = {
  empty: "Empty",
  open: "Ongoing",
  committed: "CompleteCommit",
  aborted: "CompleteAbort",
};

function isOpen(at: CommittedView, subject: ClaimSubject): boolean {
  return isHolder(at, subject) && at.holder(subject.id)?.phase === "open";
}

function hasPartition(at: CommittedView, subject: ClaimSubject): boolean {
  const id = at.partition(subject.topic, subject.partition)?.id ?? -1;
  return isOpen(at, subject) && at.holder(subject.id)?.partitions.includes(id) === true;
}

export const TRANSACTION_RULES: readonly ClaimRule[] = [
  rule(InitProducerId, (request, { errorCode: code, ...next }) => {
    const id = request.transactionalId;
    // A producer that names its epoch must not take the id back from a successor.
    const isNext =
      next.producerId !== request.producerId || next.producerEpoch === request.producerEpoch + 1;
    const none = (at: CommittedView) => id === null || (isNext && isHolder(at, { id, by: next }));
    return [{ code, id, by: request, none }];
  }),
  rule(AddPartitionsToTxn, (request, response, { version }) => {
    const { v3AndBelowProducerId: producerId, v3AndBelowProducerEpoch: producerEpoch } = request;
    const old = { transactionalId: request.v3AndBelowTransactionalId, producerId, producerEpoch };
    const [by = old] = request.transactions;
    const results =
      version < 4
        ? response.resultsByTopicV3AndBelow
        : response.resultsByTransaction[0]?.topicResults;
    return (results ?? []).flatMap(({ name: topic, resultsByPartition }) =>
      resultsByPartition.map(
        ({ partitionErrorCode: code, partitionIndex: partition }): Expectation => {
          const subject = { id: by.transactionalId, by, topic, partition };
          const none = (at: CommittedView) => hasPartition(at, subject);
          return {
            code,
            ...subject,
            none: (at) => none(at) || at.deletes(topic),
            transactionAbortable: (at) => !none(at),
          };
        },
      ),
    );
  }),
  rule(AddOffsetsToTxn, (by, { errorCode: code }) => {
    const subject = { id: by.transactionalId, by };
    return [{ code, ...subject, none: (at) => isOpen(at, subject) }];
  }),
  rule(TxnOffsetCommit, (by, { topics }) =>
    topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ errorCode: code, partitionIndex: partition }) => {
        const subject = { id: by.transactionalId, by, group: by.groupId, topic, partition };
        return {
          ...OF_MEMBERS,
          code,
          ...subject,
          none: (at) =>
            (isOpen(at, subject) &&
              at.isPending(by.groupId, topic, partition) &&
              mayCommitAs(at, by.groupId, by.memberId, by.generationId)) ||
            at.deletes(topic),
          invalidTxnState: (at) => !isOpen(at, subject),
        };
      }),
    ),
  ),
  rule(EndTxn, (by, { errorCode: code, ...next }, { version }) => {
    const [id, wanted] = [by.transactionalId, by.committed ? "committed" : "aborted"];
    // From version 5 on, the response has the next epoch.
    const after = { id, by: next.producerId < 0 ? by : next };
    const isDone = (at: CommittedView) => isHolder(at, after) && at.holder(id)?.phase === wanted;
    // An abort without a transaction changes nothing in the old protocol.
    const isIdle = (at: CommittedView) => isHolder(at, after) && at.holder(id)?.phase === "empty";
    const isRetry = (at: CommittedView) =>
      at.holder(id)?.phase === wanted &&
      at.holder(id)?.epoch === by.producerEpoch + Number(version >= 5);
    return [
      {
        code,
        id,
        by,
        none: (at) => isDone(at) || (!by.committed && isIdle(at)),
        // This code is fatal, so a commit whose epoch an abort has ended must be fenced instead.
        invalidTxnState: (at) =>
          !isOpen(at, { id, by }) && !isRetry(at) && (!by.committed || isHolder(at, { id, by })),
      },
    ];
  }),

  rule(WriteTxnMarkers, ({ markers: sent }, { markers }) =>
    markers.flatMap(({ producerId, topics }, nth) =>
      topics.flatMap(({ name: topic, partitions }) =>
        partitions.map(({ errorCode: code, partitionIndex: partition }): Expectation => {
          const by = { producerId, producerEpoch: sent[nth]?.producerEpoch ?? 0 };
          const subjectAt = (at: CommittedView) => {
            const id = at.holders.find((each) => each.producerId === producerId)?.id ?? null;
            return { id, by, topic, partition };
          };
          const isOver = (at: CommittedView) => !isOpen(at, subjectAt(at));
          const refusals = {
            producerFenced: isOver,
            invalidProducerEpoch: isOver,
            invalidTxnState: isOver,
          };
          return {
            code,
            topic,
            partition,
            ...refusals,
            none: (at) => !hasPartition(at, subjectAt(at)),
          };
        }),
      ),
    ),
  ),
  rule(DescribeTransactions, (_, { transactionStates }) =>
    transactionStates.map(({ errorCode: code, transactionalId: id, transactionState, ...by }) => ({
      code,
      id,
      none: (at) =>
        isHolder(at, { id, by }) && STATES[at.holder(id)?.phase ?? "empty"] === transactionState,
    })),
  ),
  // Clients join the lists of all brokers, so only the leader's has any transactions.
  rule(ListTransactions, (_, { errorCode: code, transactionStates }, { isLeader }) => {
    const listed = transactionStates.map(
      (each) => `${each.transactionalId} ${each.transactionState}`,
    );
    const isWhole = (at: CommittedView) =>
      haveSame(
        listed,
        at.holders.map(({ id, phase }) => `${id} ${STATES[phase]}`),
      );
    return [{ code, none: isLeader || listed.length > 0 ? isWhole : ALWAYS }];
  }),
  rule(DescribeProducers, (_, { topics }) =>
    topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ errorCode: code, partitionIndex: partition, activeProducers }) => {
        const told = activeProducers
          .map((each) => each.currentTxnStartOffset)
          .filter((at) => at >= 0);
        const none = (at: CommittedView) => {
          const { start, stable, end } = at.bounds(topic, partition);
          return stable === Math.max(start, Math.min(end, ...told));
        };
        return { code, topic, partition, none };
      }),
    ),
  ),
];
