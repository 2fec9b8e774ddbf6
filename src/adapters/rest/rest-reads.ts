// The REST endpoints that read records. rest-server.ts has already caught up with the leader, so they
// are linearizable.

import type { ServerResponse } from "node:http";
import type { Fault } from "../../core/base/faults.ts";
import { preconditionOf } from "../sockets/http-rules.ts";
import { RecordWriter } from "./record-writer.ts";
import { CHANGED } from "./rest-answers.ts";
import type { Outcome, RestCall } from "./rest-call.ts";
import { isFault } from "./rest-requests.ts";
import { findPlace, type Place } from "./rest-topics.ts";

/** Answers with the record at `offset` or, in a gap, the next one. */
export async function serveRecord(call: RestCall, offset: number): Promise<Outcome> {
  const { service, caller, query, request, response } = call;
  const place = await findPlace(call);
  if (isFault(place)) return place;
  const fault = await awaitRecord(call, place, offset);
  if (fault !== null) return fault;
  const { target } = place;
  const answer = await service.consume(caller, offset, target);
  if (answer.kind === "fault") return answer.fault;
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

/** Answers with a line for each record. */
export async function serveLines(call: RestCall): Promise<Outcome> {
  const { service, caller, query, request, response } = call;
  const place = await findPlace(call);
  if (isFault(place)) return place;
  const status = preconditionOf(request, null);
  if (status !== null) return answerPrecondition(response, status);
  const lines = new RecordWriter(response, caller, query.format);
  // HEAD reads one record, which is enough to tell whether GET would begin with an error.
  const limit = request.method === "HEAD" ? Math.min(query.limit, 1) : query.limit;
  const from = query.from ?? place.startOffset;
  const fault =
    (await awaitRecord(call, place, from)) ??
    (await service.consumeStream(caller, from, lines, limit, place.target));
  if (fault === null) lines.end();
  return fault;
}

/** Waits until there is a record at `offset` or after it, but at most for the query's `waitMs`. */
async function awaitRecord(
  { service, caller, query }: RestCall,
  { target: topic }: Place,
  offset: number,
): Promise<Fault | null> {
  if (query.waitMs === 0) return null;
  const answer = await service.read(caller, {
    topic,
    from: { kind: "offset", offset },
    endOffset: null,
    bytesMax: 1,
    maxWaitMs: query.waitMs,
    consistency: "local",
  });
  return answer.kind === "fault" ? answer.fault : null;
}

function answerPrecondition(response: ServerResponse, status: 304 | 412): Outcome {
  if (status === 412) return CHANGED;
  response.statusCode = status;
  response.end();
  return null;
}
