// What administrative requests share: they act on current topics, and have a result for each.

import { type Fault, isFault, unfinishedTopic } from "../../../../core/base/faults.ts";
import {
  type TopicChange,
  type TopicInfo,
  validateTopicName,
} from "../../../../core/entries/topics.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import type { Api, RequestOf } from "../../protocol/schema.ts";
import { isReserved } from "../built-in-topics.ts";
import { currentTopics, type TopicCatalogue } from "../cluster.ts";
import { type KafkaFault, OK, type Result, refused, resultOf } from "../errors.ts";
import {
  type ApiHandler,
  Disconnect,
  type KafkaCall,
  type Reply,
  type RightOf,
  serve,
} from "../handler.ts";

/** The changes of one request that are in progress together. They share an fsync. */
const CHANGES_AT_ONCE = 100;
/** Also limits the changes in progress by their partitions, because the node applies them without yielding. */
const PARTITIONS_AT_ONCE = 10_000;

export const REPEATED: KafkaFault = refused(ERROR.invalidRequest, "the request names it twice");
const RESERVED = refused(
  ERROR.invalidTopic,
  "Kafka uses this name for state that Cairn keeps in no topic",
);

/**
 * Like `serve`, but first looks up the topics that the request names, by name or id, and passes
 * them to the handler.
 */
export function serveWithTopics<Of extends Api>(
  api: Of,
  right: NoInfer<RightOf<Of>>,
  namesIn: (request: RequestOf<Of>) => Iterable<string | number>,
  handle: (
    request: RequestOf<Of>,
    known: TopicCatalogue,
    call: KafkaCall,
  ) => Reply<Of> | Promise<Reply<Of>>,
): ApiHandler {
  return serve(api, right, async (request, call) => {
    const known = await currentTopics(call, namesIn(request));
    return known instanceof Disconnect ? known : handle(request, known, call);
  });
}

export function resultOfChange(fault: Fault): KafkaFault {
  const result = resultOf("admin", fault);
  // Programs take `topicAlreadyExists` as success, but a name in another case is another topic.
  const collides = fault.code === "topic-exists" && fault.existing !== fault.topic;
  return collides ? { ...result, errorCode: ERROR.invalidTopic } : result;
}

export function unknownTopic(topic: string): KafkaFault {
  return resultOfChange({ code: "unknown-topic", topic });
}

export function refusalOfName(name: string): KafkaFault | null {
  const what = validateTopicName(name);
  return what === null ? null : refused(ERROR.invalidTopic, what);
}

export function topicToChange(name: string, known: TopicCatalogue): TopicInfo | KafkaFault {
  if (known.unfinished.has(name)) return resultOfChange(unfinishedTopic(name));
  return known.topics.get(name) ?? unknownTopic(name);
}

export async function changeTopic(
  change: TopicChange,
  { service, caller }: KafkaCall,
  validateOnly = false,
): Promise<Result> {
  if (change.kind === "create" && isReserved(change.name)) return RESERVED;
  if (validateOnly) return OK;
  const answer = await service.topics.change(caller, change, { mayForward: true });
  return isFault(answer) ? resultOfChange(answer) : OK;
}

/** One result for each name. An item whose name is repeated is refused. */
export async function resultsOf<Item, Name extends object>(
  { service: { slices } }: KafkaCall,
  items: Iterable<Item>,
  nameOf: (item: Item) => Name,
  act: (item: Item) => Result | Promise<Result>,
  countPartitions: (item: Item) => number = () => 0,
): Promise<(Name & Result)[]> {
  const named = new Map<string, { item: Item; isRepeated: boolean }>();
  await slices.each(items, (item) => {
    const key = JSON.stringify(nameOf(item));
    named.set(key, { item, isRepeated: named.has(key) });
  });
  const results: (Name & Result)[] = [];
  let begun: Promise<Name & Result>[] = [];
  let partitions = 0;
  for (const { item, isRepeated } of named.values()) {
    if (begun.length >= CHANGES_AT_ONCE || partitions >= PARTITIONS_AT_ONCE) {
      results.push(...(await Promise.all(begun)));
      [begun, partitions] = [[], 0];
      await slices.pause();
    }
    const result = async () => ({ ...nameOf(item), ...(isRepeated ? REPEATED : await act(item)) });
    begun.push(result());
    partitions += Math.max(0, countPartitions(item));
  }
  results.push(...(await Promise.all(begun)));
  return results;
}
