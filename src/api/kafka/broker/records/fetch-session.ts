// Fetch sessions (KIP-227). After a first full request, a consumer names only the partitions whose
// position has changed, and gets only those with news. The session turns each request into a full one
// before rights are checked, and shortens the response, so the handler does not know of it.
//
// A session belongs to its connection, which has at most one. So no other client can name it.

import type { Steps } from "../../../../core/base/steps.ts";
import { TOPIC_NAME_MAX } from "../../../../core/entries/topics.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import type { Fetch } from "../../protocol/record-apis.ts";
import type { Item, RequestOf, ResponseOf } from "../../protocol/schema.ts";
import { type KafkaFault, refused } from "../errors.ts";

type Request = RequestOf<typeof Fetch>;
type Response = ResponseOf<typeof Fetch>;
type AskedPartition = Item<Item<Request["topics"]>["partitions"]>;
type AnsweredPartition = Item<Item<Response["responses"]>["partitions"]>;

/** From this version on, a Fetch names topics by id. */
export const BY_ID_SINCE = 13;
const EPOCH_MAX = 2 ** 31 - 1;

interface Topic {
  readonly topic: string;
  readonly topicId: string;
  readonly partitions: Map<number, Partition>;
}

interface Partition {
  readonly topic: Topic;
  asked: AskedPartition;
  /** What the consumer has heard last. Null if the next response must have the partition. */
  told: Pick<AnsweredPartition, "highWatermark" | "lastStableOffset" | "logStartOffset"> | null;
}

/** How many more partitions the sessions of a broker may have. */
export interface SessionRoom {
  partitions: number;
}

export class FetchSession {
  readonly #room: SessionRoom;
  /** 0 while there is no session. */
  #id = 0;
  #epoch = 0;
  #isById = false;
  readonly #topics = new Map<string, Topic>();
  /** In the order in which they are read: the one that got records last comes last. */
  readonly #partitions = new Set<Partition>();

  constructor(room: SessionRoom) {
    this.#room = room;
  }

  /** The request with all partitions of the session. */
  *expand(request: Request, version: number, random: () => number): Steps<Request | KafkaFault> {
    const { sessionId, sessionEpoch } = request;
    const isById = version >= BY_ID_SINCE;
    if (sessionEpoch <= 0) {
      this.close();
      if (sessionEpoch < 0) return request;
      this.#isById = isById;
      this.#id = 1 + (random() % EPOCH_MAX);
      this.#epoch = 1;
      if (!(yield* this.#update(request)) || this.#partitions.size === 0) this.close();
      return request;
    }
    if (this.#id === 0 || sessionId !== this.#id) return refused(ERROR.fetchSessionIdNotFound);
    if (sessionEpoch !== this.#epoch) return refused(ERROR.invalidFetchSessionEpoch);
    if (isById !== this.#isById || !(yield* this.#update(request))) {
      this.close();
      return refused(ERROR.fetchSessionIdNotFound);
    }
    this.#epoch = (this.#epoch % EPOCH_MAX) + 1;
    if (this.#partitions.size === 0) this.close();
    return { ...request, topics: yield* this.#all() };
  }

  /** The response to the request that was expanded last, without what the consumer knows already. */
  *shorten(response: Response): Steps<Response> {
    if (this.#id === 0) return response;
    const responses: Item<Response["responses"]>[] = [];
    for (const answered of response.responses ?? []) {
      const known = this.#topics.get(this.#keyOf(answered))?.partitions;
      const partitions: AnsweredPartition[] = [];
      for (const each of answered.partitions ?? []) {
        const partition = known?.get(each.partitionIndex ?? 0);
        if (partition === undefined || this.#isNews(partition, each)) partitions.push(each);
        yield 1;
        // Check again, because the connection may have closed during the yield.
        if (this.#id === 0) return response;
      }
      if (partitions.length > 0) responses.push({ ...answered, partitions });
    }
    return { sessionId: this.#id, responses };
  }

  close(): void {
    this.#id = 0;
    this.#room.partitions += this.#partitions.size;
    this.#partitions.clear();
    this.#topics.clear();
  }

  #keyOf({ topic = "", topicId = "" }: Pick<Item<Response["responses"]>, "topic" | "topicId">) {
    return this.#isById ? topicId : topic;
  }

  /** False if the session cannot hold the request's partitions. */
  *#update({ topics, forgottenTopicsData }: Request): Steps<boolean> {
    for (const { partitions, ...names } of topics) {
      if (names.topic.length > TOPIC_NAME_MAX) return false;
      const key = this.#keyOf(names);
      const topic = this.#topics.get(key) ?? { ...names, partitions: new Map() };
      for (const asked of partitions) {
        if (!this.#set(topic, asked)) return false;
        yield 1;
      }
      if (topic.partitions.size > 0) this.#topics.set(key, topic);
      yield 1;
    }
    for (const forgotten of forgottenTopicsData) {
      const key = this.#keyOf(forgotten);
      const known = this.#topics.get(key)?.partitions;
      for (const index of forgotten.partitions) {
        const partition = known?.get(index);
        if (partition !== undefined && this.#partitions.delete(partition)) this.#room.partitions++;
        known?.delete(index);
        yield 1;
      }
      if (known?.size === 0) this.#topics.delete(key);
      yield 1;
    }
    return true;
  }

  #set(topic: Topic, asked: AskedPartition): boolean {
    // Add nothing if the connection closed during a yield: the partition would count against the
    // node's limit for ever.
    if (this.#id === 0) return false;
    const known = topic.partitions.get(asked.partition);
    if (known !== undefined) {
      known.asked = asked;
      return true;
    }
    if (this.#room.partitions <= 0) return false;
    this.#room.partitions--;
    const partition = { topic, asked, told: null };
    topic.partitions.set(asked.partition, partition);
    this.#partitions.add(partition);
    return true;
  }

  /** A topic comes several times if partitions of others lie between its own. */
  *#all(): Steps<Request["topics"]> {
    const topics: Item<Request["topics"]>[] = [];
    let last: Topic | null = null;
    let partitions: AskedPartition[] = [];
    for (const { topic, asked } of this.#partitions) {
      if (topic !== last) {
        partitions = [];
        topics.push({ topic: topic.topic, topicId: topic.topicId, partitions });
      }
      last = topic;
      partitions.push(asked);
      yield 1;
    }
    return topics;
  }

  #isNews(partition: Partition, answered: AnsweredPartition): boolean {
    const { errorCode = ERROR.none, preferredReadReplica = -1, records } = answered;
    if (errorCode !== ERROR.none || preferredReadReplica !== -1) {
      partition.told = null;
      return true;
    }
    const { highWatermark, lastStableOffset, logStartOffset } = answered;
    const { told } = partition;
    if (records?.length) {
      this.#partitions.delete(partition);
      this.#partitions.add(partition);
    } else if (
      told !== null &&
      told.highWatermark === highWatermark &&
      told.lastStableOffset === lastStableOffset &&
      told.logStartOffset === logStartOffset
    )
      return false;
    partition.told = { highWatermark, lastStableOffset, logStartOffset };
    return true;
  }
}
