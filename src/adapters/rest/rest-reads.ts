// The REST endpoints that read records. rest-server.ts has already caught up with the leader, so they
// are linearizable.

import type { ServerResponse } from "node:http";
import { Caller } from "../../api/service/caller.ts";
import { placeOf } from "../../api/service/topic-places.ts";
import { type Fault, isFault } from "../../core/base/faults.ts";
import { preconditionOf } from "../sockets/http-rules.ts";
import { RecordList } from "./record-list.ts";
import { RecordWriter } from "./record-writer.ts";
import { CHANGED } from "./rest-answers.ts";
import type { RestCall, RestOutcome } from "./rest-call.ts";
import { findPlace, type RestPartition } from "./rest-topics.ts";

/** Answers with the record at `offset` or, in a gap, the next one. */
export async function serveRecord(call: RestCall, offset: number): Promise<RestOutcome> {
  const { service, caller, query, request, response } = call;
  const place = findPlace(call);
  if (isFault(place)) return place;
  const fault = query.waitMs === 0 ? null : await awaitRecord(call, place, offset);
  if (fault !== null) return fault;
  const { target } = place;
  const answer = await service.records.consume(caller, offset, target);
  if (isFault(answer)) return answer;
  // The ETag names the topic's id and the record's own offset. A record never changes, but its topic
  // can be recreated, and after compaction the same URL returns a later record.
  const { cluster } = service;
  const log = target.id ? `${cluster}/${target.id}/${target.partition}` : cluster;
  const tag = cluster === null ? null : `"${log}/${answer.record.offset}"`;
  if (tag !== null) response.setHeader("etag", tag);
  const status = preconditionOf(request, tag);
  if (status !== null) return answerPrecondition(response, status);
  await new RecordWriter(response, caller, query.format).answer(answer.record);
  return null;
}

/** Answers with the records up to the end that the partition has now, or after the wait. */
export async function serveRecords(call: RestCall): Promise<RestOutcome> {
  const { service, caller, query, request, response } = call;
  const place = findPlace(call);
  if (isFault(place)) return place;
  const status = preconditionOf(request, null);
  if (status !== null) return answerPrecondition(response, status);
  const from = query.from ?? place.startOffset;
  const failure = query.waitMs === 0 ? null : await awaitRecord(call, place, from);
  const found = failure ?? service.node.partition(placeOf(place.target));
  if (isFault(found)) return found;
  const { startOffset, stableOffset, endOffset } = found;
  if (from > endOffset)
    return { code: "offset-out-of-range", offset: from, startOffset, endOffset };
  // HEAD reads one record, which is enough to tell whether GET would begin with an error.
  const limit = Math.min(query.limit ?? Infinity, request.method === "HEAD" ? 1 : Infinity);
  const list = new RecordList(call, { from, limit, stableOffset, endOffset });
  const until = { limit, endOffset: stableOffset };
  const fault = await service.records.consumeStream(caller, from, list, until, place.target);
  if (fault !== null && !response.headersSent) return fault;
  list.end(fault);
  return null;
}

/** Waits until there is a record at `offset` or after it, but at most for the query's `waitMs`. */
async function awaitRecord(
  { service, caller, query, exchange }: RestCall,
  { target: topic }: RestPartition,
  offset: number,
): Promise<Fault | null> {
  // The wait has a caller of its own, so that it can end while the request goes on.
  const waiter = new Caller(caller.subject, caller.origin);
  waiter.login = caller.login;
  waiter.responses = caller.responses;
  caller.whenDisconnected(() => waiter.leave());
  exchange.hurry = () => waiter.leave();
  const answer = await service.read(waiter, {
    topic,
    from: { kind: "offset", offset },
    endOffset: null,
    bytesMax: 1,
    maxWaitMs: query.waitMs,
    consistency: "local",
  });
  return isFault(answer) && !waiter.isGone ? answer : null;
}

function answerPrecondition(response: ServerResponse, status: 304 | 412): RestOutcome {
  if (status === 412) return CHANGED;
  response.statusCode = status;
  response.end();
  return null;
}
