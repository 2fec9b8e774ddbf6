// What administrative requests share: they act on current topics, and have a result for each.

import type { Fault, FaultCode } from "../../../base/faults.ts";
import { faultOfTopicName, type TopicChange, type TopicInfo } from "../../../base/topics.ts";
import { topicNeed } from "../../../service/access.ts";
import { statusOf } from "../../../service/fault-status.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import type { Api, RequestOf } from "../../protocol/schema.ts";
import { type Catalogue, currentTopics } from "../cluster.ts";
import { type Call, Disconnect, type Handler, type Reply, serve } from "../handler.ts";

export interface Result {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

/** A message may quote the request, and must fit a string of the protocol. */
const MESSAGE_LENGTH_MAX = 1000;
/** The changes of one request that are in progress together. They share an fsync. */
const CHANGES_AT_ONCE = 100;

export const OK: Result = { errorCode: ERROR.none, errorMessage: null };
export const REPEATED: Result = refused(ERROR.invalidRequest, "the request names it twice");

/** Any other fault is temporary and changed nothing. Clients retry after `notController`. */
const CODES: Readonly<Partial<Record<FaultCode, number>>> = {
  "permission-denied": ERROR.topicAuthorizationFailed,
  "unknown-topic": ERROR.unknownTopicOrPartition,
  "topic-exists": ERROR.topicAlreadyExists,
  "invalid-topic": ERROR.invalidTopic,
  "too-many-partitions": ERROR.invalidPartitions,
  malformed: ERROR.invalidConfig,
  "disk-full": ERROR.kafkaStorageError,
  "outcome-unknown": ERROR.requestTimedOut,
};

/** The handler also gets the current topics that the request names, or all for null. */
export function serveWithTopics<Of extends Api>(
  api: Of,
  namesIn: (request: RequestOf<Of>) => readonly string[] | null,
  handle: (request: RequestOf<Of>, known: Catalogue, call: Call) => Reply<Of> | Promise<Reply<Of>>,
): Handler {
  return serve(api, async (request, call) => {
    const known = await currentTopics(call, namesIn(request));
    return known instanceof Disconnect ? known : handle(request, known, call);
  });
}

export function refused(errorCode: number, message: string): Result {
  return { errorCode, errorMessage: message.slice(0, MESSAGE_LENGTH_MAX) };
}

export function resultOf(fault: Fault): Result {
  // Programs take `topicAlreadyExists` as success, but a name in another case is another topic.
  const collides = fault.code === "topic-exists" && fault.existing !== fault.topic;
  const errorCode = collides ? ERROR.invalidTopic : (CODES[fault.code] ?? ERROR.notController);
  return refused(errorCode, statusOf(fault).message);
}

export function unknownTopic(topic: string): Result {
  return resultOf({ code: "unknown-topic", topic });
}

export function refusalOfName(name: string): Result | null {
  const what = faultOfTopicName(name);
  return what === null ? null : refused(ERROR.invalidTopic, what);
}

/** Null if the client may change the topic. Ask before revealing whether it exists. */
export function refusalOfAdmin(name: string, { service, caller }: Call): Result | null {
  const fault = service.access.refusal(caller, topicNeed(name, "admin"));
  return fault && resultOf(fault);
}

/** The topic, if it exists and the client may change it. */
export function topicToChange(name: string, known: Catalogue, call: Call): TopicInfo | Result {
  return refusalOfAdmin(name, call) ?? known.topics.get(name) ?? unknownTopic(name);
}

export async function changeTopic(
  change: TopicChange,
  { service, caller }: Call,
  validateOnly = false,
): Promise<Result> {
  if (validateOnly) return OK;
  const answer = await service.topics.change(caller, change, { mayForward: true });
  return answer.kind === "fault" ? resultOf(answer.fault) : OK;
}

/** One result for each name. An item whose name is repeated is refused. */
export async function resultsOf<Item, Name extends object>(
  items: readonly Item[],
  nameOf: (item: Item) => Name,
  act: (item: Item) => Result | Promise<Result>,
): Promise<(Name & Result)[]> {
  const named = new Map<string, { item: Item; isRepeated: boolean }>();
  for (const item of items) {
    const key = JSON.stringify(nameOf(item));
    named.set(key, { item, isRepeated: named.has(key) });
  }
  const unique = [...named.values()];
  const results: (Name & Result)[] = [];
  for (let at = 0; at < unique.length; at += CHANGES_AT_ONCE) {
    const begun = unique.slice(at, at + CHANGES_AT_ONCE).map(async ({ item, isRepeated }) => {
      return { ...nameOf(item), ...(isRepeated ? REPEATED : await act(item)) };
    });
    results.push(...(await Promise.all(begun)));
  }
  return results;
}
