// Checks the appends to topics against the committed log: those that were acknowledged are in their
// partition, at their offset and once; refused ones are nowhere; and their order in the log agrees
// with real time. sim/checks/history.ts does the same for the default topic.

import type { LogIndex } from "../../../src/base/ids.ts";
import type { Call, RecordId } from "../../clients/history.ts";
import {
  describePartition,
  type PartitionModel,
  type TopicModel,
  valueAt,
} from "../state/topic-model.ts";
import type { Finding, Property } from "../violation.ts";
import { describeCall, MISSING } from "./client-log.ts";
import type { CommittedBatches } from "./committed-records.ts";
import { firstContradiction, type Placed } from "./linearizability.ts";

type AppendCall = Call & { readonly question: { readonly kind: "topic-append" } };

/** Where the records of a call are. */
interface Found {
  readonly index: LogIndex;
  readonly offset: number;
  readonly partition: PartitionModel;
  readonly records: readonly RecordId[];
}

/** The first violation, or null. */
export function checkTopicAppends(
  calls: readonly Call[],
  batches: CommittedBatches,
  model: TopicModel,
): Finding | null {
  if (!model.isUsed) return null;
  const appends = calls.filter((call): call is AppendCall => call.question.kind === "topic-append");
  const owners = new Map<RecordId, AppendCall>();
  for (const call of appends) for (const id of call.question.records) owners.set(id, call);
  const places = new Map<AppendCall, Found[]>();
  for (const partition of model.partitions) {
    for (const { index, offset } of partition.batches) {
      const records = batches.get(index) ?? [];
      const first = records[0];
      if (first === undefined || first === MISSING) continue;
      const owner = owners.get(first);
      const found = { index, offset, partition, records };
      if (owner === undefined) {
        const has = `${describePartition(partition)} has record ${first} at offset ${offset}`;
        return violation("phantom", has, "no client appended it to a topic");
      }
      places.set(owner, [...(places.get(owner) ?? []), found]);
    }
  }
  const placed: Placed[] = [];
  for (const call of appends) {
    const found = places.get(call) ?? [];
    const wrong = checkCall(call, found, batches);
    if (wrong !== null) return wrong;
    const [first] = found;
    if (first === undefined || found.length > 1) continue;
    const end = call.outcome === "ok" ? call.end : Number.POSITIVE_INFINITY;
    placed.push({ key: first.index, start: call.start, end, call });
  }
  return firstContradiction(placed);
}

function checkCall(
  call: AppendCall,
  found: readonly Found[],
  batches: CommittedBatches,
): Finding | null {
  const { question, outcome, facts } = call;
  const says = describeCall(call);
  if (outcome === "fail" && found[0] !== undefined) {
    return violation("aborted-append", says, `it is at ${describePlace(found[0])}`);
  }
  if (outcome === "ok" && facts?.kind === "appended") {
    const isThere = found.some(({ index, offset }) => {
      return index === facts.index && offset === facts.offset;
    });
    const where = found.map(describePlace).join(" and ") || "nowhere";
    // Records that no disk has any more cannot be compared.
    const isGone = batches.get(facts.index)?.[0] === MISSING;
    if (!isThere && !isGone) return violation("lost-write", says, `it is at ${where}`);
  }
  const partitions = new Set(found.map(({ partition }) => partition));
  // A topic that is created again under the same name does not know earlier appends, so a repeated
  // one may be there twice.
  if (partitions.size < found.length || (question.producerId === 0 && found.length > 1)) {
    return violation("duplicate", says, `it is at ${found.map(describePlace).join(" and ")}`);
  }
  for (const place of found) {
    const wrong = checkPlace(call, place);
    if (wrong !== null) return violation(wrong, says, `it is at ${describePlace(place)}`);
  }
  return null;
}

/**
 * The property that is violated if the records of this append are at this place; null if none is.
 */
function checkPlace({ question }: AppendCall, place: Found): Property | null {
  const { partition, index, offset, records } = place;
  const { expectedEndOffset, fencingToken } = question;
  const isWhole =
    records.length === question.records.length &&
    records.every((record, at) => record === question.records[at]);
  if (!isWhole) return "torn-batch";
  const isAsked = question.partition === null || question.partition === partition.ordinal;
  if (partition.topic !== question.topic || !isAsked) return "partition-owned";
  if (expectedEndOffset !== null && expectedEndOffset !== offset) return "linearizability";
  const token = valueAt(partition.fences, index) ?? "";
  return fencingToken === undefined || fencingToken === token ? null : "fence-holds";
}

function describePlace({ partition, offset, index }: Found): string {
  return `offset ${offset} of ${describePartition(partition)}, entry ${index}`;
}

function violation(property: Property, first: string, second: string): Finding {
  return { property, facts: [first, second], node: null };
}
