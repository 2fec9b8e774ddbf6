// The gRPC methods: they decode requests, call the service, and encode its answers. They also pass
// on cancellation and back-pressure.

import type { KnownBackup } from "../../backup/format/files.ts";
import type { Fault } from "../../base/faults.ts";
import type { FeedMessage, QueryMessage } from "../../gossip-host/gossip-feed.ts";
import type {
  CursorInfo,
  DiskStatus,
  GroupInfo,
  MembershipChange,
} from "../../ports/client-requests.ts";
import { decodeAppendInPlace } from "../../proto/append-in-place.ts";
import * as messages from "../../proto/cairn-admin.ts";
import {
  appendBatchesRequest,
  checkTailRequest,
  checkTailResponse,
  encodeAppendBatchesResponse,
  encodeAppendResponse,
  targetOf,
} from "../../proto/cairn-append.ts";
import * as cursorMessages from "../../proto/cairn-cursors.ts";
import { encodeFetchResponse, fetchRequest } from "../../proto/cairn-fetch.ts";
import * as groupMessages from "../../proto/cairn-groups.ts";
import { decodeReadRequest, encodeReadResponse } from "../../proto/cairn-read.ts";
import { changeSettingsRequest, listSettingsResponse } from "../../proto/cairn-settings.ts";
import * as topicMessages from "../../proto/cairn-topics.ts";
import * as transactionMessages from "../../proto/cairn-transactions.ts";
import { Malformed } from "../../proto/fields.ts";
import {
  consumeResponseLength,
  decodeConsumeRequest,
  decodeProduceRequest,
  EMPTY_MESSAGE,
  encodeProduceResponse,
  getServersResponse,
  putConsumeResponse,
} from "../../proto/log-v1.ts";
import { emptyMessage } from "../../proto/message.ts";
import type { AppendRequest, ReadResponse } from "../../proto/rpc-messages.ts";
import { type ProduceSink, ProduceStream } from "../../service/appends/produce-stream.ts";
import type { Caller } from "../../service/caller.ts";
import { BUSY_RETRY_MS } from "../../service/in-flight.ts";
import type { LogService } from "../../service/log-service.ts";
import type { Faulted } from "../../service/node-requests.ts";
import type { ConsumedRecord } from "../../service/reads/records.ts";
import type { AdminRequests } from "../../service/requests/admin.ts";
import type { OffloadRequests } from "../../service/requests/offload.ts";
import { inSlices } from "../../service/requests/topics.ts";
import { FramedMessages, MESSAGE_HEADER_BYTES, putMessageHeader } from "./framed-messages.ts";
import type {
  DuplexCall,
  DuplexListener,
  Respond,
  ServedMethod,
  ServedMethods,
  UnaryRequest,
  WritableCall,
} from "./grpc-gate.ts";
import { failureOf, grpcStatusOf } from "./grpc-status.ts";
import { type Frame, frameOne, StreamWriter, writeFramed } from "./stream-writer.ts";

/** Encodes responses without fields. */
const done = () => EMPTY_MESSAGE;

/** `forLoghouse`: consumed records are also in the field where clients of Loghouse expect them. */
export function logV1Methods(
  service: LogService,
  unread: UnreadAnswers,
  forLoghouse: boolean,
): ServedMethods {
  const frame = frameConsumed(forLoghouse);
  const getServers = unary(
    emptyMessage("GetServersRequest").decode,
    async (caller) => service.getServers(caller),
    ({ servers }) =>
      getServersResponse.encode({
        servers: servers.map(({ address, ...server }) => ({ ...server, rpcAddr: address })),
      }),
  );
  return {
    "/log.v1.Log/Produce": unary(
      decodeProduceRequest,
      (caller, value) => service.produce(caller, value),
      ({ offset }) => encodeProduceResponse(offset),
    ),
    "/log.v1.Log/Consume": large(
      unread,
      decodeConsumeRequest,
      (caller, offset) => service.consume(caller, offset),
      ({ record }) => frame([record], 0),
    ),
    "/log.v1.Log/ConsumeStream": serverStream(decodeConsumeRequest, (caller, offset, call) =>
      service.consumeStream(caller, offset, new StreamWriter(call, frame)),
    ),
    "/log.v1.Log/ProduceStream": inOrder(
      (caller, sink) => service.produceStream(caller, sink),
      decodeProduceRequest,
      encodeProduceResponse,
    ),
    "/log.v1.Log/GetServers": getServers,
    // Some clients of log.v1 use this name for GetServers.
    "/log.v1.Log/GetServer": getServers,
  };
}

/** Records that are sent together, unless one is longer. */
const TOGETHER_BYTES_MAX = 64 * 1024;

/** Takes as many records as are sent together. */
function frameConsumed(forLoghouse: boolean): Frame<ConsumedRecord> {
  return (records, from) => {
    const lengths: number[] = [];
    let size = 0;
    for (let at = from; at < records.length && size < TOGETHER_BYTES_MAX; at++) {
      const length = consumeResponseLength(records[at] as ConsumedRecord, forLoghouse);
      lengths.push(length);
      size += MESSAGE_HEADER_BYTES + length;
    }
    const bytes = Buffer.allocUnsafe(size);
    let at = 0;
    for (const [ordinal, length] of lengths.entries()) {
      const record = records[from + ordinal] as ConsumedRecord;
      at = putConsumeResponse(bytes, putMessageHeader(bytes, at, length), record, forLoghouse);
    }
    return new FramedMessages(bytes, lengths.length);
  };
}

export function cairnV1Methods(service: LogService, unread: UnreadAnswers): ServedMethods {
  return {
    "/cairn.v1.Log/Append": unary(
      decodeAppendInPlace,
      (caller, request) => service.append(caller, request),
      encodeAppendResponse,
    ),
    "/cairn.v1.Log/AppendStream": inOrder(
      (caller, sink) => service.appendStream(caller, sink),
      decodeAppendInPlace,
      encodeAppendResponse,
    ),
    "/cairn.v1.Log/AppendBatches": unary(
      decodeAppendBatches,
      (caller, requests) => service.appendBatches(caller, requests),
      (results) =>
        encodeAppendBatchesResponse(
          results.map((one) => (isFaulted(one) ? failureOf(one.fault) : one)),
        ),
    ),
    "/cairn.v1.Log/Read": large(
      unread,
      decodeReadRequest,
      (caller, request) => service.read(caller, request),
      frameRead,
    ),
    "/cairn.v1.Log/ReadStream": serverStream(decodeReadRequest, (caller, request, call) => {
      const writer = new StreamWriter(call, frameOne(frameRead));
      return service.readStream(caller, request, { write: (batches) => writer.write([batches]) });
    }),
    "/cairn.v1.Log/Fetch": { kind: "duplex", serve: (...call) => serveFetch(service, ...call) },
    ...cursorMethods(service),
    ...settingMethods(service),
    ...topicMethods(service),
    ...groupMethods(service),
    ...transactionMethods(service),
    "/cairn.v1.Log/CheckTail": unary(
      checkTailRequest.decode,
      (caller, { topic, partition }) => service.checkTail(caller, targetOf(topic, partition)),
      checkTailResponse.encode,
    ),
  };
}

/** A malformed batch fails by itself. Each is decoded only when the service takes it. */
function decodeAppendBatches(bytes: Buffer): Iterable<AppendRequest | Fault> | Malformed {
  const request = appendBatchesRequest.decode(bytes);
  return request instanceof Malformed ? request : decodeAppends(request.appends);
}

function* decodeAppends(appends: readonly Uint8Array[]): Iterable<AppendRequest | Fault> {
  for (const bytes of appends) {
    const request = decodeAppendInPlace(bytes);
    yield request instanceof Malformed ? malformed(request) : request;
  }
}

function serveFetch(service: LogService, caller: Caller, call: DuplexCall): DuplexListener {
  let isFull = false;
  const stream = service.fetchStream(caller, {
    write: (results) => {
      const response = encodeFetchResponse(
        results.map(({ id, result }) => ({
          id,
          result: "code" in result ? failureOf(result) : result,
        })),
      );
      isFull = !call.write(response);
      return { bytes: response.length, isFull };
    },
    ended: (fault) => call.end(fault === null ? null : grpcStatusOf(fault)),
  });
  return {
    request: (bytes) => {
      const request = fetchRequest.decode(bytes);
      if (request instanceof Malformed) stream.end(malformed(request));
      else stream.request(request);
      // Refusals are written without credit, so a client that does not read must not go on asking.
      if (isFull) call.pause();
    },
    ended: () => stream.end(null),
    drained: () => {
      isFull = false;
      call.resume();
      stream.drained();
    },
  };
}

function frameRead(response: ReadResponse): FramedMessages {
  return FramedMessages.single(encodeReadResponse(response, MESSAGE_HEADER_BYTES));
}

function adminDiskOf(
  { scrub, digests, damage, ...disk }: DiskStatus,
  index: string,
): messages.AdminDisk {
  return {
    index,
    ...disk,
    scrubPasses: scrub.passes,
    scrubBytes: scrub.bytes,
    scrubIndex: scrub.baseIndex,
    digestsChecked: digests.checked,
    digestsUnchecked: digests.unchecked,
    damage: damage ?? "",
  };
}

export function adminV1Methods({ admin, backups, offload }: LogService): ServedMethods {
  return {
    "/cairn.v1.Admin/Backup": serverStream(
      messages.backupRequest.decode,
      (caller, request, call) => {
        const writer = new StreamWriter(call, frameOne(messages.backupResponse.encode));
        const sink = { write: (message: messages.BackupResponse) => writer.write([message]) };
        return backups.stream(caller, sink, request as KnownBackup);
      },
    ),
    "/cairn.v1.Admin/Status": unary(
      emptyMessage("StatusRequest").decode,
      async (caller) => admin.status(caller),
      ({ status, limits, gossip, indexKind }) =>
        messages.statusResponse.encode({
          ...status,
          limits,
          offload: null,
          founding: status.founding?.id ?? "",
          gossip: gossip.map(({ addr: address, ...rest }) => ({ ...rest, address })),
          leader: status.leader ?? "",
          disk: adminDiskOf(status.disk, indexKind),
          members: status.members.map(({ id, ...rest }) => ({ name: id, ...rest })),
        }),
    ),
    "/cairn.v1.Admin/ChangeMembership": unary(
      messages.changeRequest.decode,
      (caller, change) => admin.change(caller, change as MembershipChange),
      done,
    ),
    "/cairn.v1.Admin/TransferLeadership": unary(
      messages.transferRequest.decode,
      (caller, { to }) => admin.transfer(caller, to),
      done,
    ),
    "/cairn.v1.Admin/Leave": unary(
      messages.leaveRequest.decode,
      (caller, { name }) => admin.leave(caller, name),
      done,
    ),
    "/cairn.v1.Admin/ForceLeave": unary(
      messages.forceLeaveRequest.decode,
      (caller, { name, prune }) => admin.forceLeave(caller, name, prune),
      done,
    ),
    "/cairn.v1.Admin/GossipKeys": unary(
      messages.keysRequest.decode,
      (caller, { act, key }) => admin.keys(caller, act, key),
      messages.keysResponse.encode,
    ),
    "/cairn.v1.Admin/RoundTrip": unary(
      messages.roundTripRequest.decode,
      (caller, { from, to }) => admin.roundTrip(caller, from, to),
      messages.roundTripResponse.encode,
    ),
    ...gossipMethods(admin),
    ...offloadMethods(offload),
    "/cairn.v1.Admin/Trim": unary(
      messages.trimRequest.decode,
      (caller, { before }) => admin.trim(caller, before),
      messages.trimResponse.encode,
    ),
  };
}

function offloadMethods(offload: OffloadRequests): ServedMethods {
  return {
    "/cairn.v1.Admin/AdoptObjects": unary(
      emptyMessage("AdoptObjectsRequest").decode,
      (caller) => offload.adopt(caller),
      done,
    ),
    "/cairn.v1.Admin/FindOrphans": unary(
      messages.findOrphansRequest.decode,
      (caller, request) => offload.findOrphans(caller, request),
      messages.findOrphansResponse.encode,
    ),
  };
}

function gossipMethods(admin: AdminRequests): ServedMethods {
  return {
    "/cairn.v1.Admin/SendEvent": unary(
      messages.sendEventRequest.decode,
      (caller, event) => admin.sendEvent(caller, event),
      done,
    ),
    "/cairn.v1.Admin/Query": serverStream(messages.queryRequest.decode, (caller, query, call) => {
      const { name, payload, nodes, tags, timeoutMs, ack, relayFactor } = query;
      const filters = { filterNodes: nodes, filterTags: tags };
      const options = {
        ...filters,
        ...(timeoutMs === 0 ? {} : { timeoutMs }),
        requestAck: ack,
        relayFactor,
      };
      const encode = (message: QueryMessage) =>
        messages.queryResponse.encode({ ...messages.queryResponse.empty, ...message });
      const writer = new StreamWriter(call, frameOne(encode));
      const sink = { write: (message: QueryMessage) => writer.write([message]) };
      return admin.query(caller, { name, payload, options }, sink);
    }),
    "/cairn.v1.Admin/WatchEvents": serverStream(
      emptyMessage("WatchEventsRequest").decode,
      (caller, _, call) => {
        const encode = (message: FeedMessage) => {
          const { from = null, ...rest } = { from: null, ...message };
          return messages.watchEventsResponse.encode({
            ...messages.watchEventsResponse.empty,
            ...rest,
            from: from ?? "",
          });
        };
        const writer = new StreamWriter(call, frameOne(encode));
        return admin.watchEvents(caller, { write: (message) => writer.write([message]) });
      },
    ),
  };
}

function settingMethods({ settings }: LogService): ServedMethods {
  return {
    "/cairn.v1.Admin/ListSettings": unary(
      emptyMessage("ListSettingsRequest").decode,
      (caller) => settings.list(caller),
      listSettingsResponse.encode,
    ),
    "/cairn.v1.Admin/ChangeSettings": unary(
      changeSettingsRequest.decode,
      (caller, { values }) => {
        const given = Object.entries(values).map(([name, text]) => [
          name,
          text === "" ? null : text,
        ]);
        return settings.change(caller, Object.fromEntries(given));
      },
      done,
    ),
  };
}

function topicMethods({ topics }: LogService): ServedMethods {
  return {
    "/cairn.v1.Topics/CreateTopic": unary(
      topicMessages.createTopicRequest.decode,
      (caller, request) => topics.create(caller, request),
      topicMessages.configureTopicResponse.encode,
    ),
    "/cairn.v1.Topics/ConfigureTopic": unary(
      topicMessages.configureTopicRequest.decode,
      (caller, request) => topics.configure(caller, request),
      topicMessages.configureTopicResponse.encode,
    ),
    "/cairn.v1.Topics/DeleteTopic": unary(
      topicMessages.deleteTopicRequest.decode,
      (caller, { name }) => topics.delete(caller, name),
      done,
    ),
    "/cairn.v1.Topics/TrimPartition": unary(
      topicMessages.trimPartitionRequest.decode,
      (caller, request) => topics.trim(caller, request),
      topicMessages.trimPartitionResponse.encode,
    ),
    "/cairn.v1.Topics/ListTopics": unary(
      topicMessages.listTopicsRequest.decode,
      async (caller, request) => {
        // With the maximum number of topics, checking access and encoding take seconds. Pause
        // between slices, or the leader would miss its heartbeats.
        const pause = () => new Promise((resolve) => setImmediate(resolve));
        const answer = await topics.list(caller, request, pause);
        if (answer.kind === "fault") return answer;
        return inSlices(answer.topics, pause, (slice) =>
          topicMessages.listTopicsResponse.encode({
            topics: slice.map((topic) => ({ createdMs: topic.createdAt, ...topic })),
          }),
        );
      },
      (parts) => Buffer.concat(parts),
    ),
  };
}

function groupMethods({ groups }: LogService): ServedMethods {
  const owned = groupMessages.membershipResponse.encode;
  return {
    "/cairn.v1.Groups/JoinGroup": unary(
      groupMessages.joinGroupRequest.decode,
      (caller, request) => groups.join(caller, request),
      owned,
    ),
    "/cairn.v1.Groups/Heartbeat": unary(
      groupMessages.heartbeatRequest.decode,
      (caller, request) => groups.heartbeat(caller, request),
      owned,
    ),
    "/cairn.v1.Groups/LeaveGroup": unary(
      groupMessages.leaveGroupRequest.decode,
      (caller, request) => groups.leave(caller, request),
      done,
    ),
    "/cairn.v1.Groups/CommitOffsets": unary(
      groupMessages.commitOffsetsRequest.decode,
      (caller, request) => groups.commit(caller, request),
      done,
    ),
    "/cairn.v1.Groups/DeleteGroup": unary(
      groupMessages.deleteGroupRequest.decode,
      (caller, { group }) => groups.delete(caller, group),
      done,
    ),
    "/cairn.v1.Groups/ListGroups": unary(
      groupMessages.listGroupsRequest.decode,
      (caller, request) => groups.list(caller, request),
      (answer) =>
        groupMessages.listGroupsResponse.encode({
          groups: answer.groups.map(groupMessageOf),
          next: answer.next,
        }),
    ),
  };
}

function transactionMethods({ transactions }: LogService): ServedMethods {
  return {
    "/cairn.v1.Transactions/OpenSession": unary(
      transactionMessages.openSessionRequest.decode,
      (caller, request) => transactions.open(caller, request),
      transactionMessages.sessionResponse.encode,
    ),
    "/cairn.v1.Transactions/EndTransaction": unary(
      transactionMessages.endTransactionRequest.decode,
      (caller, request) => transactions.end(caller, request),
      transactionMessages.sessionResponse.encode,
    ),
    "/cairn.v1.Transactions/ListTransactions": unary(
      emptyMessage("ListTransactionsRequest").decode,
      (caller) => transactions.list(caller),
      transactionMessages.listTransactionsResponse.encode,
    ),
    "/cairn.v1.Transactions/AbortTransaction": unary(
      transactionMessages.abortTransactionRequest.decode,
      (caller, { transactionId }) => transactions.abort(caller, transactionId),
      done,
    ),
  };
}

function groupMessageOf({ timestamp, members, offsets, ...group }: GroupInfo) {
  return {
    ...group,
    members: members.map((member) => ({ ...member, instance: member.instance ?? "" })),
    offsets: offsets.map(({ offset, metadata, ...partition }) => ({ partition, offset, metadata })),
    changedMs: timestamp,
  };
}

function cursorMethods({ cursors }: LogService): ServedMethods {
  const shown = ({ timestamp, ...cursor }: CursorInfo) => ({ ...cursor, timestampMs: timestamp });
  return {
    "/cairn.v1.Log/CommitCursor": unary(
      cursorMessages.commitCursorRequest.decode,
      (caller, request) => cursors.commit(caller, request),
      done,
    ),
    "/cairn.v1.Log/FetchCursor": unary(
      cursorMessages.fetchCursorRequest.decode,
      (caller, request) => cursors.fetch(caller, request),
      ({ cursor }) => cursorMessages.fetchCursorResponse.encode({ cursor: shown(cursor) }),
    ),
    "/cairn.v1.Log/ListCursors": unary(
      cursorMessages.listCursorsRequest.decode,
      (caller, request) => cursors.list(caller, request),
      (answer) => cursorMessages.listCursorsResponse.encode({ cursors: answer.cursors.map(shown) }),
    ),
    "/cairn.v1.Log/DeleteCursor": unary(
      cursorMessages.deleteCursorRequest.decode,
      (caller, request) => cursors.delete(caller, request),
      done,
    ),
    "/cairn.v1.Log/Fence": unary(
      cursorMessages.fenceRequest.decode,
      (caller, { topic, partition, ...request }) => {
        return cursors.fence(caller, request, targetOf(topic, partition));
      },
      done,
    ),
  };
}

function malformed({ what }: Malformed): Fault {
  return { code: "malformed", what };
}

/**
 * A unary method. It is async, so that a bug in the service becomes an unhandled rejection, which
 * stops the process. grpc-js would catch an exception, answer UNKNOWN and continue.
 */
function unary<Request, Answer>(
  decode: (bytes: Buffer, room: number) => Request | Malformed,
  run: (caller: Caller, request: Request) => Promise<Answer | Faulted>,
  encode: (answer: Answer) => Buffer,
): ServedMethod {
  // PERF: apart from `serve`, which would keep the decoded request in memory until the answer.
  const start = (caller: Caller, bytes: UnaryRequest): Promise<Answer | Faulted> | Faulted => {
    const request = decode(bytes.take(), bytes.room);
    return request instanceof Malformed
      ? { kind: "fault", fault: malformed(request) }
      : run(caller, request);
  };
  const serve = async (caller: Caller, bytes: UnaryRequest, respond: Respond) => {
    const answer = await start(caller, bytes);
    if (isFaulted(answer)) respond(grpcStatusOf(answer.fault));
    else respond(null, encode(answer));
  };
  return { kind: "unary", serve: (...call) => void serve(...call) };
}

function isFaulted<Answer>(answer: Answer | Faulted): answer is Faulted {
  return (answer as Faulted).kind === "fault";
}

/**
 * A unary method with large answers, which are counted until the client has read them. For grpc-js
 * it is a stream of one message, which is the same on the wire, because only streams report when a
 * message was sent.
 */
function large<Request, Answer>(
  unread: UnreadAnswers,
  decode: (bytes: Buffer) => Request | Malformed,
  run: (caller: Caller, request: Request) => Promise<Answer | Faulted>,
  frame: (answer: Answer) => FramedMessages,
): ServedMethod {
  return serverStream(decode, async (caller, request, call) => {
    const answer = await run(caller, request);
    if (isFaulted(answer)) return answer.fault;
    if (call.cancelled) return { code: "cancelled" };
    const framed = frame(answer);
    const { length } = framed.bytes;
    const peer = call.getPeer();
    if (!unread.add(peer, length)) {
      return { code: "overloaded", what: "unread answers", retryAfterMs: BUSY_RETRY_MS };
    }
    let isUnread = true;
    const sent = () => {
      if (isUnread) unread.remove(peer, length);
      isUnread = false;
    };
    call.once("cancelled", sent);
    writeFramed(call, framed, sent);
    return null;
  });
}

/** A stream of answers to one request. `run` resolves with null or the fault that ended it. */
function serverStream<Request>(
  decode: (bytes: Buffer) => Request | Malformed,
  run: (caller: Caller, request: Request, call: WritableCall) => Promise<Fault | null>,
): ServedMethod {
  const serve = async (caller: Caller, call: WritableCall) => {
    const request = decode(call.request);
    const fault =
      request instanceof Malformed ? malformed(request) : await run(caller, request, call);
    if (call.cancelled) return;
    if (fault === null) call.end();
    else call.emit("error", grpcStatusOf(fault));
  };
  return { kind: "server-stream", serve: (...call) => void serve(...call) };
}

/** A stream whose responses come in the order of its requests. */
function inOrder<Request, Response>(
  open: (caller: Caller, sink: ProduceSink<Response>) => ProduceStream<Request, Response> | Fault,
  decode: (bytes: Buffer, room: number) => Request | Malformed,
  encode: (response: Response) => Buffer,
): ServedMethod {
  const serve = (caller: Caller, call: DuplexCall): DuplexListener | null => {
    const opened = open(caller, {
      produced: (response) => call.write(encode(response)),
      resume: () => call.resume(),
      ended: (fault) => call.end(fault === null ? null : grpcStatusOf(fault)),
    });
    if (!(opened instanceof ProduceStream)) {
      call.end(grpcStatusOf(opened));
      return null;
    }
    return {
      request: (bytes, room) => {
        const request = decode(bytes, room);
        if (request instanceof Malformed) opened.pushFault(malformed(request));
        else if (!opened.push(request)) call.pause();
      },
      ended: () => opened.finish(),
      drained: () => opened.drained(),
    };
  };
  return { kind: "duplex", serve };
}

/**
 * Counts for each connection the bytes of unary answers that gRPC has taken but the client has not
 * read. Each connection has its own limit, so that a slow client does not affect others.
 */
export class UnreadAnswers {
  readonly #bytesMax: number;
  readonly #byPeer = new Map<string, number>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The bytes of all connections. */
  get bytes(): number {
    let bytes = 0;
    for (const unread of this.#byPeer.values()) bytes += unread;
    return bytes;
  }

  /** False when the limit is reached. A single answer is accepted whatever its size. */
  add(peer: string, bytes: number): boolean {
    const unread = this.#byPeer.get(peer) ?? 0;
    if (unread > 0 && unread + bytes > this.#bytesMax) return false;
    this.#byPeer.set(peer, unread + bytes);
    return true;
  }

  /** They were sent, or their call was cancelled. */
  remove(peer: string, bytes: number): void {
    const unread = (this.#byPeer.get(peer) ?? 0) - bytes;
    if (unread > 0) this.#byPeer.set(peer, unread);
    else this.#byPeer.delete(peer);
  }
}
