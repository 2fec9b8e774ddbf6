// What the handlers of records share: whether a client may use a partition on this member, and
// Kafka's code for each fault.

import type { Fault, FaultCode } from "../../../base/faults.ts";
import type { TopicPlace } from "../../../base/topics.ts";
import type { FoundPartition } from "../../../state/topic-state.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import type { Call } from "../handler.ts";

/** The isolation level of consumers that stop at the stable offset. */
export const READ_COMMITTED = 1;

const CODES: Partial<Record<FaultCode, number>> = {
  "unknown-topic": ERROR.unknownTopicOrPartition,
  "unknown-partition": ERROR.unknownTopicOrPartition,
  "topic-deleted": ERROR.unknownTopicOrPartition,
  "permission-denied": ERROR.topicAuthorizationFailed,
  unauthenticated: ERROR.topicAuthorizationFailed,
  "offset-out-of-range": ERROR.offsetOutOfRange,
  "not-leader": ERROR.notLeaderOrFollower,
  "not-serving": ERROR.notLeaderOrFollower,
  "disk-failed": ERROR.kafkaStorageError,
  damaged: ERROR.kafkaStorageError,
};

const WRITE_CODES: Partial<Record<FaultCode, number>> = {
  ...CODES,
  overloaded: ERROR.notEnoughReplicas,
  "disk-full": ERROR.notEnoughReplicas,
  "feature-unavailable": ERROR.notEnoughReplicas,
  "record-too-large": ERROR.messageTooLarge,
  malformed: ERROR.invalidRecord,
  "producer-fenced": ERROR.invalidProducerEpoch,
  "unknown-producer": ERROR.invalidProducerIdMapping,
  "transaction-state": ERROR.invalidTxnState,
  "sequence-gap": ERROR.outOfOrderSequenceNumber,
  "duplicate-forgotten": ERROR.outOfOrderSequenceNumber,
};

/** Consumers retry after few codes. Any fault that may pass becomes one of them. */
export function readErrorOf({ code }: Fault): number {
  return CODES[code] ?? ERROR.notLeaderOrFollower;
}

/** A timeout is the only code that tells a client that its batch may be stored. */
export function writeErrorOf(fault: Fault): number {
  return WRITE_CODES[fault.code] ?? ERROR.requestTimedOut;
}

/** Returns a partition that this member leads in the client's epoch, or an error code. */
export type PartitionFinder = (place: TopicPlace, leaderEpoch: number) => FoundPartition | number;

/** `refusalOf` is asked once for each topic. */
export function partitionFinder(
  { service }: Call,
  refusalOf: (topic: string) => Fault | null,
): PartitionFinder {
  const status = service.status();
  const allowed = new Map<string, boolean>();
  return (place, leaderEpoch) => {
    if (!allowed.has(place.name)) allowed.set(place.name, refusalOf(place.name) === null);
    if (allowed.get(place.name) === false) return ERROR.topicAuthorizationFailed;
    if (status?.role !== "leader") return ERROR.notLeaderOrFollower;
    const found = service.node.partition(place);
    if ("code" in found) return readErrorOf(found);
    if (leaderEpoch < 0 || leaderEpoch === status.term) return found;
    return leaderEpoch < status.term ? ERROR.fencedLeaderEpoch : ERROR.unknownLeaderEpoch;
  };
}

/** Whether this member leads and knows of all commits. A new or a deposed leader does not. */
export async function isCurrentLeader({ service, caller }: Call): Promise<boolean> {
  return (await service.node.ask(caller, { kind: "check-tail" })).kind === "tail";
}

/** How far the time of a record may be ahead of the broker's clock. */
export function aheadMsMax(partition: FoundPartition): number {
  return Number(partition.settings["kafka.message.timestamp.after.max.ms"] ?? 3_600_000);
}
