// ListOffsets, OffsetForLeaderEpoch and DeleteRecords. Consumers move their position by these
// answers, so a majority confirms the leader first.

import { isFault } from "../../../../core/base/faults.ts";
import type { Steps } from "../../../../core/base/steps.ts";
import type { TopicPlace } from "../../../../core/entries/topics.ts";
import type { FoundPartition } from "../../../../core/state/topic-state.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { DeleteRecords, ListOffsets, OffsetForLeaderEpoch } from "../../protocol/record-apis.ts";
import type { RequestOf } from "../../protocol/schema.ts";
import { errorOf, type KafkaFault } from "../errors.ts";
import { type ApiHandler, type KafkaCall, type Reply, serve } from "../handler.ts";
import { denialOfTopic, failedTopic, forEach } from "../rights.ts";
import { endOfEpoch } from "./leader-epochs.ts";
import {
  isCurrentLeader,
  NOT_LEADER,
  type PartitionFinder,
  partitionFinder,
  READ_COMMITTED,
} from "./partitions.ts";
import { TimeSearch } from "./time-search.ts";

const LATEST = -1;
const EARLIEST = -2;
const MAX_TIMESTAMP = -3;
/** These two are about tiered storage. All records are local. */
const [EARLIEST_LOCAL, LATEST_TIERED] = [-4, -5];
/** The first version that has each of the later special times. */
const SINCE: ReadonlyMap<number, number> = new Map([
  [MAX_TIMESTAMP, 7],
  [EARLIEST_LOCAL, 8],
  [LATEST_TIERED, 9],
]);
const NO_EPOCH = -1;
const SEARCHES_AT_ONCE = 16;

/**
 * Answers each partition of each topic. Searches in offloaded records mostly wait for the store, so
 * they run side by side. The others take CPU, and run one after the other.
 */
async function searchAll<Topic extends { readonly partitions: readonly unknown[] }, Result>(
  { service: { slices } }: KafkaCall,
  topics: readonly Topic[],
  isRemote: (asked: Topic["partitions"][number], topic: Topic) => boolean,
  search: (asked: Topic["partitions"][number], topic: Topic) => Promise<Result>,
): Promise<(Omit<Topic, "partitions"> & { partitions: Result[] })[]> {
  type Search = { readonly topic: Topic; readonly nth: number; readonly results: Result[] };
  const [local, remote]: [Search[], Search[]] = [[], []];
  function* plan(): Steps<(Omit<Topic, "partitions"> & { partitions: Result[] })[]> {
    const answered = [];
    for (const topic of topics) {
      const results = new Array<Result>(topic.partitions.length);
      answered.push({ ...topic, partitions: results });
      for (const [nth, asked] of topic.partitions.entries()) {
        (isRemote(asked, topic) ? remote : local).push({ topic, nth, results });
        yield 1;
      }
      yield 1;
    }
    return answered;
  }
  const answered = await slices.run(plan());
  const work = (searches: Iterable<Search>): Promise<unknown> =>
    slices.mapInOrder(searches, async ({ topic, nth, results }) => {
      results[nth] = await search(topic.partitions[nth], topic);
    });
  const shared = remote.values();
  await Promise.all([work(local), ...remote.slice(0, SEARCHES_AT_ONCE).map(() => work(shared))]);
  return answered;
}

function hasObjects(found: FoundPartition | KafkaFault): boolean {
  return !isFault(found) && found.offloaded !== undefined;
}

async function currentFinder(call: KafkaCall): Promise<PartitionFinder> {
  return (await isCurrentLeader(call)) ? partitionFinder(call) : () => NOT_LEADER;
}

async function listOffsets(
  request: RequestOf<typeof ListOffsets>,
  call: KafkaCall,
): Promise<Reply<typeof ListOffsets>> {
  const find = await currentFinder(call);
  const term = call.service.status()?.term ?? NO_EPOCH;
  const repeated = await call.service.slices.run(findRepeated(request));
  const isStable = request.isolationLevel === READ_COMMITTED;
  const topics = await searchAll(
    call,
    request.topics,
    ({ partitionIndex: partition }, { name }) => hasObjects(find({ name, partition }, NO_EPOCH)),
    async ({ partitionIndex, currentLeaderEpoch, timestamp }, { name }) => {
      const place = { name, partition: partitionIndex };
      if (repeated.has(`${partitionIndex}/${name}`))
        return { partitionIndex, errorCode: ERROR.invalidRequest };
      const found = find(place, currentLeaderEpoch);
      if (isFault(found)) return { partitionIndex, errorCode: found.errorCode };
      return { partitionIndex, ...(await offsetAt(timestamp, place, found, term, call, isStable)) };
    },
  );
  return { topics };
}

/** Finds the partitions that the request names more than once, as "index/topic". */
function* findRepeated({ topics }: RequestOf<typeof ListOffsets>): Steps<Set<string>> {
  const [seen, repeated] = [new Set<string>(), new Set<string>()];
  for (const { name, partitions } of topics) {
    for (const { partitionIndex } of partitions) {
      const key = `${partitionIndex}/${name}`;
      (seen.has(key) ? repeated : seen).add(key);
      yield 1;
    }
  }
  return repeated;
}

async function offsetAt(
  time: number,
  place: TopicPlace,
  found: FoundPartition,
  term: number,
  call: KafkaCall,
  isStable: boolean,
) {
  if (time < EARLIEST && call.version < (SINCE.get(time) ?? Infinity))
    return { errorCode: ERROR.unsupportedVersion };
  if (time === LATEST_TIERED)
    return found.offloaded === undefined ? {} : { offset: found.localStart - 1, leaderEpoch: 0 };
  if (time === LATEST)
    return { offset: isStable ? found.stableOffset : found.endOffset, leaderEpoch: term };
  // The first record may be of any term. A position must not have a later epoch than its record.
  if (time === EARLIEST) return { offset: found.startOffset, leaderEpoch: 0 };
  if (time === EARLIEST_LOCAL) return { offset: found.localStart, leaderEpoch: 0 };
  const search = new TimeSearch(call, place, found);
  const result = await (time === MAX_TIMESTAMP ? search.latest() : search.first(time));
  if (isFault(result)) return { errorCode: errorOf("read", result) };
  return isStable && result.offset >= found.stableOffset ? {} : result;
}

async function offsetForLeaderEpoch(
  request: RequestOf<typeof OffsetForLeaderEpoch>,
  call: KafkaCall,
): Promise<Reply<typeof OffsetForLeaderEpoch>> {
  const find = await currentFinder(call);
  const term = call.service.status()?.term ?? NO_EPOCH;
  const endOf = async (place: TopicPlace, currentLeaderEpoch: number, leaderEpoch: number) => {
    const found = find(place, currentLeaderEpoch);
    if (isFault(found)) return { errorCode: found.errorCode };
    if (leaderEpoch < 0 || leaderEpoch > term) return {};
    const endOffset = await endOfEpoch(call, place, found, leaderEpoch);
    return isFault(endOffset)
      ? { errorCode: errorOf("read", endOffset) }
      : { leaderEpoch, endOffset };
  };
  const topics = await searchAll(
    call,
    request.topics,
    ({ partition }, { topic: name }) => hasObjects(find({ name, partition }, NO_EPOCH)),
    async ({ partition, currentLeaderEpoch, leaderEpoch }, { topic: name }) => ({
      partition,
      ...(await endOf({ name, partition }, currentLeaderEpoch, leaderEpoch)),
    }),
  );
  return { topics };
}

async function deleteRecords(
  request: RequestOf<typeof DeleteRecords>,
  call: KafkaCall,
): Promise<Reply<typeof DeleteRecords>> {
  const { service, caller } = call;
  const find = await currentFinder(call);
  const refused = (errorCode: number) => ({ errorCode, lowWatermark: -1 });
  const trim = async (topic: string, partition: number, offset: number) => {
    const found = find({ name: topic, partition }, NO_EPOCH);
    if (isFault(found)) return refused(found.errorCode);
    if (found.isCompacted) return refused(ERROR.policyViolation);
    const before = offset === LATEST ? found.endOffset : offset;
    if (before < 0 || before > found.endOffset) return refused(ERROR.offsetOutOfRange);
    if (before <= found.startOffset) return { lowWatermark: found.startOffset };
    const result = await service.topics.trim(caller, { topic, partition, before });
    return isFault(result)
      ? refused(errorOf("write", result))
      : { lowWatermark: result.startOffset };
  };
  const { slices } = service;
  const topics = await slices.mapInOrder(request.topics, async ({ name, partitions }) => ({
    name,
    partitions: await slices.mapInOrder(partitions, async ({ partitionIndex, offset }) => ({
      partitionIndex,
      ...(await trim(name, partitionIndex, offset)),
    })),
  }));
  return { topics };
}

export const OFFSET_HANDLERS: readonly ApiHandler[] = [
  serve(
    ListOffsets,
    forEach(
      ["topics", "topics"],
      ({ name }, call) => denialOfTopic(call, name, "describe"),
      failedTopic,
    ),
    listOffsets,
  ),
  serve(
    OffsetForLeaderEpoch,
    forEach(
      ["topics", "topics"],
      ({ topic }, call) => denialOfTopic(call, topic, "describe"),
      ({ topic, partitions }, denied) => ({
        topic,
        partitions: partitions.map(({ partition }) => ({ partition, ...denied })),
      }),
    ),
    offsetForLeaderEpoch,
  ),
  serve(
    DeleteRecords,
    forEach(
      ["topics", "topics"],
      ({ name }, call) => denialOfTopic(call, name, "delete"),
      ({ name, partitions }, denied) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          lowWatermark: -1,
          ...denied,
        })),
      }),
    ),
    deleteRecords,
  ),
];
