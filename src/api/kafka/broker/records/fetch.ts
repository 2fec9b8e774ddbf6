// Serves Fetch: checks the session and the rights, lets long-poll.ts read, and writes the response. The
// handler sees and answers all partitions, even in a fetch session (fetch-session.ts).

import { isFault } from "../../../../core/base/faults.ts";
import { encodeKafkaBody, kafkaPrefix } from "../../../../core/entries/kafka-batch.ts";
import { andThen, type Sliced } from "../../../service/slices.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { Fetch } from "../../protocol/record-apis.ts";
import type { RequestOf } from "../../protocol/schema.ts";
import { refused } from "../errors.ts";
import {
  type ApiHandler,
  Disconnect,
  type KafkaCall,
  type Reply,
  type RightOf,
  serve,
} from "../handler.ts";
import { both, denialOfTopic, forEach } from "../rights.ts";
import { BY_ID_SINCE } from "./fetch-session.ts";
import { LongPoll } from "./long-poll.ts";
import { READ_COMMITTED } from "./partitions.ts";
import { leaderRoute, type Redirect, rackRoute } from "./read-routes.ts";
import { hasUnread, NOT_LOCATED, type Reading } from "./reading.ts";
import { namesOf } from "./topic-names.ts";

const UNKNOWN_ID = refused(ERROR.unknownTopicId, "no topic has this id");
/**
 * Earlier versions of Fetch do not get the markers of a restore. kafka-go and kafka-python 2.0 use them,
 * and give a marker to the program as a record.
 */
export const GAP_MARKERS_SINCE = 11;
/** The version that kafka-go sends. After a response with only an empty batch, it goes back to offset 1. */
const KAFKA_GO_VERSION = 10;
const OFFSET_DELTA_MAX = 2 ** 31 - 1;

type Answer = Sliced<Reply<typeof Fetch>>;

async function fetchRecords(
  request: RequestOf<typeof Fetch>,
  call: KafkaCall,
): Promise<Reply<typeof Fetch>> {
  const { slices } = call.service;
  const all: Reading[] = [];
  const listing = slices.mapNested(
    request.topics,
    ({ partitions }) => partitions,
    ({ partition, currentLeaderEpoch, fetchOffset, partitionMaxBytes }, { topic, topicId }) => {
      const reading: Reading = {
        topic: { name: topic, partition },
        topicId: call.version < BY_ID_SINCE ? null : topicId,
        leaderEpoch: currentLeaderEpoch,
        fetchOffset,
        found: NOT_LOCATED,
        redirect: null,
        next: fetchOffset,
        nextEpoch: -1,
        bytesMax: partitionMaxBytes,
        bytesLeft: partitionMaxBytes,
        records: [],
        isolation: request.isolationLevel === READ_COMMITTED ? "stable" : "uncommitted",
        getsGapMarkers: call.version >= GAP_MARKERS_SINCE,
        hasSkippedMarker: false,
      };
      all.push(reading);
      return reading;
    },
    (readings, { topic, topicId }) => ({ topic, topicId, readings }),
  );
  const topics = listing instanceof Promise ? await listing : listing;
  const route = request.rackId ? await rackRoute(call, request.rackId) : leaderRoute(call);
  await new LongPoll(request, call, route, all).run();
  const responses = slices.mapNested(
    topics,
    ({ readings }) => readings,
    (reading) => responseOf(reading, call.version),
    (partitions, { topic, topicId }) => ({ topic, topicId, partitions }),
  );
  return { responses: responses instanceof Promise ? await responses : responses };
}

function failed(partitionIndex: number, errorCode: number) {
  const isUnknown =
    errorCode === ERROR.unknownTopicOrPartition || errorCode === ERROR.unknownTopicId;
  const abortedTransactions = isUnknown ? [] : null;
  return { partitionIndex, errorCode, highWatermark: -1, abortedTransactions, records: [] };
}

function redirected(partitionIndex: number, to: Redirect) {
  return to === "unknown"
    ? failed(partitionIndex, ERROR.notLeaderOrFollower)
    : { ...failed(partitionIndex, ERROR.none), preferredReadReplica: to };
}

/** Whether a response without records gets an empty batch. If not, the client waits for the next record. */
function mayMoveOverGap(reading: Reading, version: number): boolean {
  if (reading.hasSkippedMarker) return false;
  // Before the end, a client that stayed could search the same long gap again and again.
  return version !== KAFKA_GO_VERSION || hasUnread(reading);
}

function responseOf(reading: Reading, version: number) {
  const { topic, found, redirect, fetchOffset, next, nextEpoch, records, isolation } = reading;
  const partitionIndex = topic.partition;
  if (redirect !== null) return redirected(partitionIndex, redirect);
  if (isFault(found)) return failed(partitionIndex, found.errorCode);
  if (records.length === 0 && next > fetchOffset && mayMoveOverGap(reading, version)) {
    // An empty batch moves the consumer over the gap, so that its position reaches the end.
    // Without an epoch, the consumer would not check that position after a restore.
    const body = encodeKafkaBody([], -1, {
      lastOffsetDelta: Math.min(next - fetchOffset - 1, OFFSET_DELTA_MAX),
    });
    records.push(kafkaPrefix(body, fetchOffset, nextEpoch), body);
  }
  const { startOffset: logStartOffset, stableOffset, endOffset } = found;
  return {
    partitionIndex,
    highWatermark: endOffset,
    lastStableOffset: stableOffset,
    logStartOffset,
    abortedTransactions: isolation === "stable" ? [] : null,
    records,
  };
}

/** The session comes first, so that the rights of all partitions of a session are checked each time. */
const inSession: RightOf<typeof Fetch> = (request, call, handle) => {
  const { session } = call.reads;
  const { slices } = call.service;
  const shorten = (reply: Reply<typeof Fetch>): Answer =>
    reply === null || reply instanceof Disconnect ? reply : slices.run(session.shorten(reply));
  return andThen(
    slices.run(session.expand(request, call.version, call.random)),
    (full): Answer =>
      isFault(full) ? { errorCode: full.errorCode } : andThen(handle(full, call), shorten),
  );
};

/** Access rules go by name, so the topics get their names before the rights are checked. */
const withNames: RightOf<typeof Fetch> = (request, call, handle) => {
  if (call.version < BY_ID_SINCE) return handle(request, call);
  const ids = request.topics.map(({ topicId }) => topicId);
  return andThen(namesOf(call, ids), (names): Answer => {
    if (names instanceof Disconnect) return names;
    const topics = request.topics.map(({ topicId, partitions }, at) => ({
      topic: names[at] as string,
      topicId,
      partitions,
    }));
    return handle({ ...request, topics }, call);
  });
};

export const FETCH_HANDLERS: readonly ApiHandler[] = [
  serve(
    Fetch,
    both(
      both(inSession, withNames),
      forEach(
        ["topics", "responses"],
        ({ topic }, call) =>
          topic === "" && call.version >= BY_ID_SINCE
            ? UNKNOWN_ID
            : denialOfTopic(call, topic, "read"),
        ({ topic, topicId, partitions }, { errorCode }) => ({
          topic,
          topicId,
          partitions: partitions.map(({ partition }) => failed(partition, errorCode)),
        }),
      ),
    ),
    fetchRecords,
  ),
];
