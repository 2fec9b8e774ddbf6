// The vocabulary of the tables that say what Kafka's responses claim, and what the error codes mean
// that are the same in all APIs.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import type { Api, DecodedOf, RequestOf } from "../../../src/api/kafka/protocol/schema.ts";
import type { CommittedView } from "./log-view.ts";

export type ErrorName = keyof typeof ERROR;
export type ClaimCondition = (at: CommittedView) => boolean;

/** What a result is about. */
export interface ClaimSubject {
  readonly topic?: string | undefined;
  readonly partition?: number;
  readonly group?: string;
  /** A transactional id, and the producer that claims to have it. */
  readonly id?: string | null;
  readonly by?: { readonly producerId: number; readonly producerEpoch: number };
}

/** A part of a response with its error code. For each code it can have, it says when that is true. */
export interface Expectation extends ClaimSubject, Partial<Record<ErrorName, ClaimCondition>> {
  readonly code: number;
  /** A success may be as old as the log of the node that answers. */
  readonly isLocal?: true;
}

export interface Circumstances {
  readonly version: number;
  /** The node takes itself for the leader when it responds. */
  readonly isLeader: boolean;
}

type ExpectationsOf<Of extends Api> = (
  request: RequestOf<Of>,
  response: DecodedOf<Of["response"]>,
  circumstances: Circumstances,
) => readonly Expectation[];

export type ClaimRule = readonly [Api, ExpectationsOf<Api>];

export function rule<Of extends Api>(api: Of, claimsOf: ExpectationsOf<Of>): ClaimRule {
  return [api, claimsOf as ExpectationsOf<Api>];
}

export const ALWAYS: ClaimCondition = () => true;

export function isHolder(at: CommittedView, { id, by }: ClaimSubject): boolean {
  const holder = at.holder(id);
  return holder?.producerId === by?.producerId && holder?.epoch === by?.producerEpoch;
}

const isFenced = (at: CommittedView, subject: ClaimSubject): boolean =>
  at.holder(subject.id) !== null && !isHolder(at, subject);

/** A code that is neither here nor in its claim must not occur, because all requests are valid. */
export const MEANINGS: Partial<
  Record<ErrorName, (at: CommittedView, subject: ClaimSubject) => boolean>
> = {
  unknownTopicOrPartition: (at, { topic, partition }) => at.partition(topic, partition) === null,
  topicAlreadyExists: (at, { topic }) => at.topic(topic) !== null,
  groupIdNotFound: (at, { group }) => at.group(group) === null,
  nonEmptyGroup: (at, { group }) => (at.group(group)?.generation.members.length ?? 0) > 0,
  transactionalIdNotFound: (at, { id }) => at.holder(id) === null,
  invalidProducerIdMapping: (at, { id, by }) => at.holder(id)?.producerId !== by?.producerId,
  invalidProducerEpoch: isFenced,
  producerFenced: isFenced,
};

/** These errors only ask the client to try again, here or elsewhere. They must end after the faults. */
export const RETRIES: ReadonlySet<number> = new Set([
  ERROR.leaderNotAvailable,
  ERROR.notLeaderOrFollower,
  ERROR.requestTimedOut,
  ERROR.coordinatorLoadInProgress,
  ERROR.coordinatorNotAvailable,
  ERROR.notCoordinator,
  ERROR.notEnoughReplicas,
  ERROR.notController,
  ERROR.kafkaStorageError,
  ERROR.fencedLeaderEpoch,
  ERROR.unknownLeaderEpoch,
  ERROR.operationNotAttempted,
]);

/**
 * The leader knows of joins and timeouts before its log has them. answers/classic-groups.ts and the
 * simulated members check these codes, and visitors.ts the limit of groups.
 */
export const OF_MEMBERS: Partial<Expectation> = {
  unknownMemberId: ALWAYS,
  illegalGeneration: ALWAYS,
  rebalanceInProgress: ALWAYS,
  fencedInstanceId: ALWAYS,
  policyViolation: ALWAYS,
};

export function haveSame(one: readonly unknown[], other: readonly unknown[]): boolean {
  return one.toSorted().join() === other.toSorted().join();
}
