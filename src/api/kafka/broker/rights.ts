// The rights that `serve` checks before a handler runs. What a client may not ask is taken out of
// its request, so the handler never sees it.

import type { Fault } from "../../../core/base/faults.ts";
import { OPERATIONS } from "../../../core/entries/access.ts";
import { validateGroupName } from "../../../core/entries/groups.ts";
import {
  clusterNeed,
  groupNeed,
  type Need,
  type OperationOn,
  operationsOn,
  topicNeed,
  transactionNeed,
} from "../../service/access.ts";
import { statusOf } from "../../service/fault-status.ts";
import { andThen } from "../../service/slices.ts";
import { ERROR } from "../protocol/error-codes.ts";
import { type KafkaFault, type Result, refused } from "./errors.ts";
import { Disconnect, type HandlerAnswer, type KafkaCall, type Right } from "./handler.ts";

/** Null if the client has the right. The audit log records a denial. */
export type Denial = KafkaFault | null;

/**
 * Ends a request for which this member cannot tell the client's rights. The connection then closes,
 * because clients take a denial as final, and not every response has a code that they retry.
 */
export class RightUnknown extends Error {
  constructor(fault: Fault) {
    super(statusOf(fault).message);
  }
}

/** Whether the client has the right, without a record in the audit log. Throws RightUnknown. */
export function allows({ service, caller }: KafkaCall, need: Need): boolean {
  const decision = service.access.decide(caller, need);
  if (typeof decision !== "string") throw new RightUnknown(decision);
  return decision === "allowed";
}

export function maySee(call: KafkaCall, topic: string): boolean {
  return allows(call, topicNeed(topic, "describe"));
}

function denial(errorCode: number, fault: Fault | null): Denial {
  if (fault?.code === "not-serving") throw new RightUnknown(fault);
  return fault && refused(errorCode, statusOf(fault).message);
}

export function denialOfTopic(
  { service: { access }, caller }: KafkaCall,
  name: string,
  operation: OperationOn<"topic">,
): Denial {
  const fault = access.refusal(caller, topicNeed(name, operation));
  return denial(ERROR.topicAuthorizationFailed, fault);
}

/** The first of these topics that the client may not see. Fetches and commits need `read` themselves. */
export function denialOfSubscription(call: KafkaCall, names: Iterable<string>): Denial {
  for (const name of names) {
    const denied = denialOfTopic(call, name, "describe");
    if (denied !== null) return denied;
  }
  return null;
}

/** No client may use a name that a group cannot have. */
export function denialOfGroup(
  { service, caller }: KafkaCall,
  name: string,
  operation?: OperationOn<"group">,
): Denial {
  const what = validateGroupName(name);
  if (what !== null) return refused(ERROR.invalidGroupId, what);
  return denial(
    ERROR.groupAuthorizationFailed,
    service.access.refusal(caller, groupNeed(name, operation)),
  );
}

export function denialOfTransaction(
  { service, caller }: KafkaCall,
  id: string,
  operation?: OperationOn<"transaction">,
): Denial {
  const fault = service.access.refusal(caller, transactionNeed(id, operation));
  return denial(ERROR.transactionalIdAuthorizationFailed, fault);
}

export function denialOfCluster(
  { service, caller }: KafkaCall,
  need: OperationOn<"cluster"> | Need,
): Denial {
  const fault = service.access.refusal(caller, typeof need === "string" ? clusterNeed(need) : need);
  return denial(ERROR.clusterAuthorizationFailed, fault);
}

/** The operations that the client may do, as the bits of Kafka's codes. */
export function authorizedOperations<Type extends "topic" | "group" | "cluster">(
  call: KafkaCall,
  type: Type,
  needOf: (operation: OperationOn<Type>) => Need,
): number {
  return operationsOn(type)
    .filter((operation) => allows(call, needOf(operation)))
    .reduce((bits, operation) => bits | (1 << (2 + OPERATIONS.indexOf(operation))), 0);
}

/** The denial of a request that names one group. */
export function ofGroup({ groupId }: { readonly groupId: string }, call: KafkaCall): Denial {
  return denialOfGroup(call, groupId);
}

/** For APIs that change nothing and reveal no more than the brokers. */
export function forAnyone<Request, Response>(): Right<Request, Response> {
  return (request, call, handle) => handle(request, call);
}

/**
 * For requests that name topics by id or ask for all. The rules go by name, so the handler checks
 * each topic that it finds.
 */
export const forTopicsFound: typeof forAnyone = forAnyone;

/** One denial refuses the whole request. */
export function forRequest<Request, Response>(
  check: (request: NoInfer<Request>, call: KafkaCall) => Denial,
  refuse: (
    request: NoInfer<Request>,
    denied: Result,
    call: KafkaCall,
  ) => NoInfer<Response> | Disconnect,
): Right<Request, Response> {
  return (request, call, handle) => {
    const denied = check(request, call);
    return denied === null ? handle(request, call) : refuse(request, denied, call);
  };
}

export function forCluster<Request, Response>(
  operation: OperationOn<"cluster">,
  refuse: (request: NoInfer<Request>, denied: Result) => NoInfer<Response>,
): Right<Request, Response> {
  return forRequest((_, call) => denialOfCluster(call, operation), refuse);
}

/** The refusal of a request whose response has one error code. */
export function asIs(_request: unknown, denied: Result): Result {
  return denied;
}

type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never;

/** Each item of the request's list `asked` needs a right, and has a result in the list `answered`. */
export function forEach<Request, Response, In extends keyof Request, Out extends keyof Response>(
  [asked, answered]: readonly [In, Out],
  check: (item: ItemOf<Request[In]>, call: KafkaCall, request: NoInfer<Request>) => Denial,
  refuse: (
    item: ItemOf<Request[In]>,
    denied: Result,
    call: KafkaCall,
  ) => NoInfer<ItemOf<Response[Out]>>,
): Right<Request, Response> {
  return (request, call, handle) => {
    const items = request[asked] as ItemOf<Request[In]>[];
    let nth = 0;
    /** Null until an item is denied. */
    let lists: { readonly allowed: unknown[]; readonly refusals: unknown[] } | null = null;
    const sort = (item: ItemOf<Request[In]>): void => {
      const denied = check(item, call, request);
      if (denied === null) lists?.allowed.push(item);
      else {
        lists ??= { allowed: items.slice(0, nth), refusals: [] };
        lists.refusals.push(refuse(item, denied, call));
      }
      nth++;
    };
    const answer = (): HandlerAnswer<Response> => {
      if (lists === null) return handle(request, call);
      const { allowed, refusals } = lists;
      const reply = handle({ ...request, [asked]: allowed }, call);
      return withList(reply, answered, (results) => results.concat(refusals));
    };
    return andThen(call.service.slices.each(items, sort), answer);
  };
}

/** The list `answered` shows only what the client may use. */
export function forListed<Request, Response, Out extends keyof Response>(
  answered: Out,
  isAllowed: (item: ItemOf<Response[Out]>, call: KafkaCall) => boolean,
): Right<Request, Response> {
  return (request, call, handle) =>
    withList(handle(request, call), answered, (items) =>
      call.service.slices.filter(items, (item) => isAllowed(item as ItemOf<Response[Out]>, call)),
    );
}

async function withList<Response>(
  answer: HandlerAnswer<Response>,
  name: keyof Response,
  change: (items: readonly unknown[]) => unknown[] | Promise<unknown[]>,
): Promise<Awaited<HandlerAnswer<Response>>> {
  const reply = await answer;
  if (reply instanceof Disconnect) return reply;
  // Only a closed connection tells a client that expects no response.
  if (reply === null) return new Disconnect("a request without a response was denied");
  return { ...reply, [name]: await change(((reply as Response)[name] ?? []) as unknown[]) };
}

export function both<Request, Response>(
  first: Right<Request, Response>,
  second: Right<Request, Response>,
): Right<Request, Response> {
  return (request, call, handle) => first(request, call, (rest) => second(rest, call, handle));
}

/** For APIs whose requests name one thing before `version`, and a list from then on. */
export function byVersion<Request, Response>(
  before: Right<Request, Response>,
  version: number,
  since: Right<Request, Response>,
): Right<Request, Response> {
  return (request, call, handle) =>
    (call.version < version ? before : since)(request, call, handle);
}

interface Topic<Partition = { readonly partitionIndex: number }> {
  readonly name: string;
  readonly partitions: readonly Partition[];
}

type FailedTopic = Topic<{ readonly partitionIndex: number } & Result>;

/** The result of a topic whose partitions all have the same error. */
export function failedTopic(
  { name, partitions }: Topic,
  { errorCode, errorMessage }: Result,
): FailedTopic {
  return {
    name,
    partitions: partitions.map(({ partitionIndex }) => ({
      partitionIndex,
      errorCode,
      errorMessage,
    })),
  };
}

export function failedTopics(
  request: { readonly topics: readonly Topic[] },
  result: Result,
): { topics: FailedTopic[] } {
  return { topics: request.topics.map((topic) => failedTopic(topic, result)) };
}
