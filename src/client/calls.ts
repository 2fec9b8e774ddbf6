// The calls behind the client's methods: their requests and responses, whether only the leader
// answers them, and whether they may be repeated. client.ts makes them.

import type { NewRecord } from "../entries/record-batch.ts";
import {
  type AdminChange,
  type AdminEvent,
  type AdminStatus,
  changeRequest,
  type FindOrphansRequest,
  type ForceLeaveRequest,
  findOrphansRequest,
  findOrphansResponse,
  forceLeaveRequest,
  type KeysRequest,
  keysRequest,
  keysResponse,
  leaveRequest,
  type OrphanPage,
  type RoundTrip,
  type RoundTripRequest,
  roundTripRequest,
  roundTripResponse,
  sendEventRequest,
  statusResponse,
  transferRequest,
  trimRequest,
  trimResponse,
} from "../proto/cairn-admin.ts";
import {
  checkTailRequest,
  checkTailResponse,
  decodeAppendResponse,
  encodeAppendRequest,
} from "../proto/cairn-append.ts";
import {
  type Cursor,
  commitCursorRequest,
  deleteCursorRequest,
  fenceRequest,
  fetchCursorRequest,
  fetchCursorResponse,
  listCursorsRequest,
  listCursorsResponse,
} from "../proto/cairn-cursors.ts";
import { decodeReadResponse, encodeReadRequest } from "../proto/cairn-read.ts";
import {
  changeSettingsRequest,
  listSettingsResponse,
  type SettingDescription,
} from "../proto/cairn-settings.ts";
import {
  configureTopicRequest,
  configureTopicResponse,
  createTopicRequest,
  deleteTopicRequest,
  listTopicsRequest,
  listTopicsResponse,
  type TopicDescription,
  trimPartitionRequest,
  trimPartitionResponse,
} from "../proto/cairn-topics.ts";
import { Malformed } from "../proto/fields.ts";
import { EMPTY_MESSAGE } from "../proto/log-v1.ts";
import type {
  ReadFrom,
  ReadRequest,
  ReadResponse,
  TopicRequest,
  TopicTarget,
  TrimPartitionRequest,
} from "../proto/rpc-messages.ts";
import type { Channel } from "./connection/channel.ts";
import { beyondEnd, CairnError, remedyOf, unsent } from "./errors.ts";

type Signal = AbortSignal | undefined;

export interface Call<Result> {
  readonly signal: Signal;
  /** Whether it is sent to the leader. */
  readonly leader: boolean;
  /** It changes nothing. Any server may answer it. */
  readonly isRead?: true;
  /** Whether it may be sent again after an attempt with an unknown outcome. */
  readonly isRepeatable: boolean;
  /** What it changes, if the order of such changes matters: see ordered-calls.ts. */
  readonly changes?: string;
  /** It replaces earlier calls with the same `changes`, if those have `replaces`, too. */
  readonly replaces?: boolean;
  attempt(channel: Channel, timeoutMs: number, signal?: AbortSignal): Promise<Result>;
}

export function callOf<Result>(
  path: string,
  request: Buffer,
  decode: (bytes: Buffer) => Result | Malformed,
  rest: Omit<Call<Result>, "attempt">,
): Call<Result> {
  return {
    ...rest,
    attempt: (channel, timeoutMs, signal) => channel.call(path, request, decode, timeoutMs, signal),
  };
}

/** Decodes responses without fields. */
const nothing = (): undefined => undefined;

const READ = { isRead: true, isRepeatable: true } as const;

// ---- cairn.v1.Log ----

const LOG = "/cairn.v1.Log";

export interface AppendResult {
  /** The offset of the first record; the others have the next offsets. */
  readonly offset: number;
  /** How many records were appended. */
  readonly count: number;
  /** The Raft term of the leader that appended them. */
  readonly term: number;
}

/** The position of a batch among all records of its producer. */
export interface ProducerPosition {
  /** 1 to 2^53-1, different from those of all other producers of the cluster. */
  readonly id: number;
  /** Once an epoch has appended, lower ones are refused. Its sequences begin at 0. */
  readonly epoch: number;
  /** How many records this producer has appended in this epoch before the first of these. */
  readonly sequence: number;
}

/** May be repeated, because the log has at most one batch at each position. */
export function appendAsCall(
  { id: producerId, epoch, sequence }: ProducerPosition,
  records: readonly NewRecord[],
  signal: Signal,
  topic?: TopicTarget,
): Call<AppendResult> {
  const conditions = { expectedEndOffset: null, fencingToken: null };
  const position = { producerId, epoch, sequence };
  const place = topic === undefined ? {} : { topic };
  const plain = { records, gzip: null, ...place };
  const request = encodeAppendRequest({ ...plain, ...position, ...conditions });
  const decode = (bytes: Buffer): AppendResult | Malformed => {
    const response = decodeAppendResponse(bytes);
    if (response instanceof Malformed) return response;
    return { offset: response.offset, term: response.term, count: records.length };
  };
  return callOf(`${LOG}/Append`, request, decode, { signal, leader: true, isRepeatable: true });
}

/** Reads the first batch at `from`. */
export function readBatchCall(
  from: ReadFrom,
  consistency: ReadRequest["consistency"],
  signal: Signal,
  topic?: TopicTarget,
): Call<ReadResponse> {
  const place = topic === undefined ? {} : { topic };
  const request = { from, bytesMax: 1, maxWaitMs: 0, consistency, endOffset: null, ...place };
  const rest = { signal, leader: consistency !== "local", ...READ };
  return callOf(`${LOG}/Read`, encodeReadRequest(request), decodeReadResponse, rest);
}

export function checkTailCall(
  signal: Signal,
  topic?: TopicTarget,
): Call<{ readonly endOffset: number }> {
  const rest = { signal, leader: true, ...READ };
  const request = checkTailRequest.encode(placeOf(topic));
  return callOf(`${LOG}/CheckTail`, request, checkTailResponse.decode, rest);
}

export interface CommitCursorOptions {
  /** The cursor expires this long after the commit, by the log's time. Default: never. */
  readonly ttlMs?: number;
  /** Commit only if the cursor is at this offset now; null: only if there is no such cursor. */
  readonly expected?: number | null;
  /** The offset is of another log, so it may be beyond the end of this one. Default false. */
  readonly anyOffset?: boolean;
  readonly signal?: AbortSignal;
}

export interface ReadCursorOptions {
  /**
   * Default "linearizable": the result includes every commit that was acknowledged before the call.
   * "local" asks any server, which may be a little behind.
   */
  readonly consistency?: "local" | "leader" | "linearizable";
  readonly signal?: AbortSignal;
}

export function commitCursorCall(
  name: string,
  offset: number,
  { ttlMs = 0, expected, signal }: CommitCursorOptions,
): Call<undefined> {
  const request = commitCursorRequest.encode({ name, offset, ttlMs, expected });
  const isPlain = expected === undefined;
  const order = { changes: `cursor/${name}`, replaces: isPlain };
  const rest = { signal, leader: true, isRepeatable: isPlain, ...order };
  return callOf(`${LOG}/CommitCursor`, request, nothing, rest);
}

/**
 * `call`, made only if the log has the offset. The leader is asked for the end of the log first.
 */
export function withinLog<Result>(call: Call<Result>, offset: number): Call<Result> {
  const ask = readBatchCall({ kind: "latest" }, "linearizable", undefined);
  return {
    ...call,
    attempt: async (channel, timeoutMs, signal) => {
      try {
        const bounds = await ask.attempt(channel, timeoutMs, signal);
        if (offset > bounds.endOffset) throw beyondEnd(offset, bounds);
      } catch (error) {
        if (!(error instanceof CairnError) || error.code === "offset-out-of-range") throw error;
        // A client without the right to read may still commit. After other errors the call itself
        // was not sent.
        if (remedyOf(error) !== "give-up") throw unsent(error);
      }
      return call.attempt(channel, timeoutMs, signal);
    },
  };
}

export function deleteCursorCall(
  name: string,
  expected: number | undefined,
  signal: Signal,
): Call<undefined> {
  const request = deleteCursorRequest.encode({ name, expected: expected ?? null });
  const rest = { signal, leader: true, isRepeatable: false, changes: `cursor/${name}` };
  return callOf(`${LOG}/DeleteCursor`, request, nothing, rest);
}

export function fetchCursorCall(
  name: string,
  { consistency = "linearizable", signal }: ReadCursorOptions,
): Call<Cursor> {
  const decode = (bytes: Buffer) => {
    const response = fetchCursorResponse.decode(bytes);
    if (response instanceof Malformed) return response;
    return response.cursor ?? new Malformed("FetchCursorResponse without a cursor");
  };
  const request = fetchCursorRequest.encode({ name, consistency });
  const leader = consistency !== "local";
  return callOf(`${LOG}/FetchCursor`, request, decode, { signal, leader, ...READ });
}

export function listCursorsCall(
  prefix: string,
  { consistency = "linearizable", signal }: ReadCursorOptions,
): Call<{ readonly cursors: readonly Cursor[] }> {
  const request = listCursorsRequest.encode({ name: prefix, consistency });
  const rest = { signal, leader: consistency !== "local", ...READ };
  return callOf(`${LOG}/ListCursors`, request, listCursorsResponse.decode, rest);
}

export function fenceCall(
  token: string,
  expected: string | undefined,
  signal: Signal,
  target?: TopicTarget,
): Call<undefined> {
  const place = placeOf(target);
  const request = fenceRequest.encode({ ...place, token, expected: expected ?? null });
  const changes = target === undefined ? "fence" : `fence/${place.topic}/${place.partition}`;
  const rest = { signal, leader: true, isRepeatable: expected === undefined, changes };
  return callOf(`${LOG}/Fence`, request, nothing, rest);
}

/** As requests name it; the default topic has no name there. */
function placeOf(target: TopicTarget | undefined): { topic: string; partition: number } {
  return { topic: target?.name ?? "", partition: target?.partition ?? 0 };
}

// ---- cairn.v1.Topics ----

const TOPICS = "/cairn.v1.Topics";

/** Creating, configuring and deleting one topic keeps the order of the calls. */
const changesOf = (name: string) => `topic/${name}`;

export function createTopicCall(
  request: TopicRequest,
  signal: Signal,
): Call<{ readonly warnings: readonly string[] }> {
  const bytes = createTopicRequest.encode(request);
  const rest = { signal, leader: true, isRepeatable: true, changes: changesOf(request.name) };
  return callOf(`${TOPICS}/CreateTopic`, bytes, configureTopicResponse.decode, rest);
}

export function configureTopicCall(
  request: TopicRequest,
  signal: Signal,
): Call<{ readonly warnings: readonly string[] }> {
  const bytes = configureTopicRequest.encode(request);
  const rest = { signal, leader: true, isRepeatable: true, changes: changesOf(request.name) };
  return callOf(`${TOPICS}/ConfigureTopic`, bytes, configureTopicResponse.decode, rest);
}

/** Not repeatable: another topic may have been created under the name since. */
export function deleteTopicCall(name: string, signal: Signal): Call<undefined> {
  const bytes = deleteTopicRequest.encode({ name });
  const rest = { signal, leader: true, isRepeatable: false, changes: changesOf(name) };
  return callOf(`${TOPICS}/DeleteTopic`, bytes, nothing, rest);
}

/** An empty name lists all topics. */
export function listTopicsCall(
  name: string,
  signal: Signal,
  withSizes = false,
): Call<{ readonly topics: readonly TopicDescription[] }> {
  const bytes = listTopicsRequest.encode({ name, consistency: "linearizable", withSizes });
  const rest = { signal, leader: true, ...READ };
  return callOf(`${TOPICS}/ListTopics`, bytes, listTopicsResponse.decode, rest);
}

export function trimPartitionCall(
  request: TrimPartitionRequest,
  signal: Signal,
): Call<{ readonly startOffset: number }> {
  const bytes = trimPartitionRequest.encode(request);
  const rest = { signal, leader: true, isRepeatable: true };
  return callOf(`${TOPICS}/TrimPartition`, bytes, trimPartitionResponse.decode, rest);
}

// ---- cairn.v1.Admin ----

const ADMIN = "/cairn.v1.Admin";

/** Asks any one server for its own state, estimates, or keys. */
const ANY_SERVER = { leader: false, ...READ };

export function statusCall(signal: Signal): Call<AdminStatus> {
  const rest = { signal, ...ANY_SERVER };
  return callOf(`${ADMIN}/Status`, EMPTY_MESSAGE, statusResponse.decode, rest);
}

/** A change of the members is complete only when a new member has caught up. */
const CHANGE_TIMEOUT_MS = 600_000;

/** The order matters: adding a member and then removing it differs from the reverse. */
const MEMBERS = "members";

function changeOf(path: string, request: Buffer, signal: Signal): Call<undefined> {
  return slow(callOf(path, request, nothing, { signal, leader: true, isRepeatable: true }));
}

/** Has a longer timeout than the client's other attempts. */
function slow<Answer>(call: Call<Answer>): Call<Answer> {
  const attempt: Call<Answer>["attempt"] = (channel, _timeoutMs, until) =>
    call.attempt(channel, CHANGE_TIMEOUT_MS, until);
  return { ...call, attempt };
}

/** May be repeated: a change that is done already succeeds. */
export function changeMembershipCall(change: AdminChange, signal: Signal): Call<undefined> {
  const request = changeRequest.encode(change);
  return { ...changeOf(`${ADMIN}/ChangeMembership`, request, signal), changes: MEMBERS };
}

/** Without `to` it is not repeatable: leadership would move on with each attempt. */
export function transferCall(to: string | undefined, signal: Signal): Call<undefined> {
  const request = transferRequest.encode({ to: to ?? "" });
  const call = changeOf(`${ADMIN}/TransferLeadership`, request, signal);
  return { ...call, isRepeatable: to !== undefined, changes: "leadership" };
}

/** A server refuses it if `name` is not its own. */
export function leaveCall(name: string, signal: Signal): Call<undefined> {
  const call = changeOf(`${ADMIN}/Leave`, leaveRequest.encode({ name }), signal);
  return { ...call, leader: false, isRepeatable: false };
}

export function forceLeaveCall(request: ForceLeaveRequest, signal: Signal): Call<undefined> {
  const call = changeOf(`${ADMIN}/ForceLeave`, forceLeaveRequest.encode(request), signal);
  return { ...call, leader: false, changes: MEMBERS };
}

/** Needs no order, because a trim never restores records. */
export function trimCall(before: number, signal: Signal): Call<{ readonly startOffset: number }> {
  const rest = { signal, leader: true, isRepeatable: true };
  return callOf(`${ADMIN}/Trim`, trimRequest.encode({ before }), trimResponse.decode, rest);
}

export function listSettingsCall(
  signal: Signal,
): Call<{ readonly settings: readonly SettingDescription[] }> {
  const rest = { signal, leader: true, ...READ };
  return callOf(`${ADMIN}/ListSettings`, EMPTY_MESSAGE, listSettingsResponse.decode, rest);
}

export function changeSettingsCall(
  values: Readonly<Record<string, string>>,
  signal: Signal,
): Call<undefined> {
  const rest = { signal, leader: true, isRepeatable: true, changes: "settings" };
  return callOf(`${ADMIN}/ChangeSettings`, changeSettingsRequest.encode({ values }), nothing, rest);
}

export function adoptObjectsCall(signal: Signal): Call<undefined> {
  const rest = { signal, leader: true, isRepeatable: true };
  return callOf(`${ADMIN}/AdoptObjects`, EMPTY_MESSAGE, nothing, rest);
}

export function findOrphansCall(request: FindOrphansRequest, signal: Signal): Call<OrphanPage> {
  const bytes = findOrphansRequest.encode(request);
  const rest = { signal, leader: true, isRepeatable: true };
  return slow(callOf(`${ADMIN}/FindOrphans`, bytes, findOrphansResponse.decode, rest));
}

export function gossipKeysCall(
  request: KeysRequest,
  signal: Signal,
): Call<{ readonly keys: readonly string[] }> {
  const change = { signal, leader: false, isRepeatable: true, changes: "keys" };
  const rest = request.act === "list" ? { signal, ...ANY_SERVER } : change;
  return callOf(`${ADMIN}/GossipKeys`, keysRequest.encode(request), keysResponse.decode, rest);
}

export function roundTripCall(request: RoundTripRequest, signal: Signal): Call<RoundTrip> {
  const bytes = roundTripRequest.encode(request);
  const rest = { signal, ...ANY_SERVER };
  return callOf(`${ADMIN}/RoundTrip`, bytes, roundTripResponse.decode, rest);
}

/** Not repeatable, because each attempt sends an event. */
export function sendEventCall(event: AdminEvent, signal: Signal): Call<undefined> {
  const rest = { signal, leader: false, isRepeatable: false };
  return callOf(`${ADMIN}/SendEvent`, sendEventRequest.encode(event), nothing, rest);
}
