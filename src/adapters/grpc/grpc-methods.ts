// Says for each RPC which part of the service answers it. A method that is missing here is a type
// error.

import type { EarlierBackup } from "../../api/backup-format/files.ts";
import type { FeedMessage, QueryMessage } from "../../api/gossip-host/gossip-feed.ts";
import {
  validateKafkaSettings,
  withoutSecondNames,
} from "../../api/kafka/broker/admin/topic-configs.ts";
import { decodeAppendInPlace } from "../../api/proto/append-in-place.ts";
import {
  appendBatchesRequest,
  decodeAppendOnceRequest,
  encodeAppendBatchesResponse,
  encodeAppendResponse,
  targetOf,
} from "../../api/proto/cairn-append.ts";
import { encodeFetchResponse } from "../../api/proto/cairn-fetch.ts";
import { decodeReadRequest, encodeReadResponse } from "../../api/proto/cairn-read.ts";
import {
  AppendOnceResponse,
  type BackupResponse,
  type Cursor,
  type DiskSummary,
  type GroupSummary,
} from "../../api/proto/generated/messages.ts";
import {
  consumeResponseLength,
  decodeConsumeRequest,
  decodeProduceRequest,
  encodeProduceResponse,
  putConsumeResponse,
} from "../../api/proto/log-v1.ts";
import type { ProtoCodec } from "../../api/proto/message.ts";
import type { AppendRpcRequest, ReadResponse, TopicRequest } from "../../api/proto/rpc-messages.ts";
import { GET_SERVER_PATH, RPC } from "../../api/proto/rpcs.ts";
import { appendOnce } from "../../api/service/appends/append-once.ts";
import type { Caller } from "../../api/service/caller.ts";
import type { LogService } from "../../api/service/log-service.ts";
import { Responses } from "../../api/service/memory/responses.ts";
import { type ConsumedRecord, freeConverted } from "../../api/service/reads/records.ts";
import type { AdminRequests } from "../../api/service/requests/admin.ts";
import { shownTopic } from "../../api/service/requests/topics.ts";
import { type Fault, isFault, type Malformed } from "../../core/base/faults.ts";
import type { AccessChange } from "../../core/entries/access.ts";
import type {
  CursorInfo,
  DiskStatus,
  GroupInfo,
  MembershipChange,
} from "../../core/ports/client-requests.ts";
import { FramedMessages, MESSAGE_HEADER_BYTES, putMessageHeader } from "./framed-messages.ts";
import {
  abortCall,
  type DuplexCall,
  type DuplexListener,
  type ServedMethod,
  type ServedMethods,
} from "./grpc-gate.ts";
import { failureOf, grpcStatusOf } from "./grpc-status.ts";
import {
  charged,
  inOrder,
  large,
  serverStream,
  type UnreadAnswers,
  unary,
  unaryInSlices,
} from "./method-kinds.ts";
import { type Frame, frameOne, StreamWriter } from "./stream-writer.ts";

type Rpcs = typeof RPC;
type Name = keyof Rpcs;
type Handler<Request, Response> = (caller: Caller, request: Request) => Promise<Response | Fault>;

/** A unary RPC with generated codecs needs only a handler. The others choose a kind of method. */
type Method<Rpc> = Rpc extends {
  readonly isStream: false;
  readonly request: ProtoCodec<infer Request>;
  readonly response: { encode(response: infer Response): Buffer };
}
  ? Handler<Request, Response> | ServedMethod
  : ServedMethod;

type Methods<Names extends Name> = { readonly [Each in Names]: Method<Rpcs[Each]> };

/** The names of the RPCs of one service. */
type Of<Service extends string> = {
  [Each in Name]: Rpcs[Each]["path"] extends `/${Service}/${string}` ? Each : never;
}[Name];

/** `forLoghouse`: consumed records are also in the field where clients of Loghouse expect them. */
export function grpcMethods(
  service: LogService,
  unread: UnreadAnswers,
  forLoghouse: boolean,
): ServedMethods {
  const methods: Methods<Name> = {
    ...logV1Methods(service, unread, forLoghouse),
    ...logMethods(service, unread),
    ...topicMethods(service),
    ...groupMethods(service),
    ...transactionMethods(service),
    ...adminMethods(service),
    ...accessMethods(service),
  };
  const served = (name: Name): ServedMethod => {
    const method = methods[name];
    if (typeof method !== "function") return method;
    const codecs = RPC[name] as Record<"request" | "response", ProtoCodec<unknown>>;
    return unaryInSlices(service.slices, codecs, method as Handler<unknown, unknown>);
  };
  const names = Object.keys(RPC) as Name[];
  return {
    ...Object.fromEntries(names.map((name) => [RPC[name].path, served(name)])),
    [GET_SERVER_PATH]: served("GetServers"),
  };
}

/** Turns the service's answer into the response, and passes a fault on. */
function convert<Answer, Response>(
  answer: Answer | Fault,
  responseOf: (answer: Answer) => Response,
): Response | Fault {
  return isFault(answer) ? answer : responseOf(answer);
}

function logV1Methods(
  service: LogService,
  unread: UnreadAnswers,
  forLoghouse: boolean,
): Methods<Of<"log.v1.Log">> {
  const frame = frameConsumed(forLoghouse);
  const { memory } = service.node;
  return {
    Produce: unary(
      decodeProduceRequest,
      (caller, value) => service.logV1.produce(caller, value),
      ({ offset }) => encodeProduceResponse(offset),
    ),
    Consume: charged(
      memory,
      "records",
      large(
        unread,
        decodeConsumeRequest,
        (caller, offset) => service.records.consume(caller, offset),
        ({ record }) => frame([record], 0),
      ),
    ),
    ConsumeStream: charged(
      memory,
      "records",
      serverStream(decodeConsumeRequest, (caller, offset, call) =>
        service.records.consumeStream(
          caller,
          offset,
          new StreamWriter(call, frame, caller.responses),
        ),
      ),
    ),
    ProduceStream: inOrder(
      (caller, sink) => service.logV1.produceStream(caller, sink),
      decodeProduceRequest,
      encodeProduceResponse,
    ),
    GetServers: async (caller) =>
      convert(service.logV1.getServers(caller), ({ servers }) => ({
        servers: servers.map(({ address, ...server }) => ({ ...server, rpcAddr: address })),
      })),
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

function logMethods(service: LogService, unread: UnreadAnswers): Methods<Of<"cairn.v1.Log">> {
  const { cursors } = service;
  const { memory } = service.node;
  return {
    Append: unary(
      decodeAppendInPlace,
      (caller, request) => service.appends.append(caller, request),
      encodeAppendResponse,
    ),
    AppendOnce: unary(
      decodeAppendOnceRequest,
      (caller, request) => appendOnce(service.spreads, caller, request),
      AppendOnceResponse.encode,
    ),
    AppendStream: inOrder(
      (caller, sink) => service.appends.appendStream(caller, sink),
      decodeAppendInPlace,
      encodeAppendResponse,
    ),
    AppendBatches: unary(
      decodeAppendBatches,
      (caller, requests) => service.appends.appendBatches(caller, requests),
      (results) =>
        encodeAppendBatchesResponse(results.map((one) => (isFault(one) ? failureOf(one) : one))),
    ),
    Read: charged(
      memory,
      "batches",
      large(
        unread,
        decodeReadRequest,
        (caller, request) => service.read(caller, request),
        frameRead,
      ),
    ),
    ReadStream: charged(
      memory,
      "batches",
      serverStream(decodeReadRequest, (caller, request, call) => {
        const writer = new StreamWriter(call, frameOne(frameRead), caller.responses);
        return service.readStream(caller, request, { write: (batches) => writer.write([batches]) });
      }),
    ),
    Fetch: { kind: "duplex", serve: (...call) => serveFetch(service, ...call) },
    CheckTail: (caller, { topic, partition }) =>
      service.checkTail(caller, targetOf(topic, partition)),
    CommitCursor: (caller, request) => cursors.commit(caller, request),
    FetchCursor: async (caller, request) =>
      convert(await cursors.fetch(caller, request), ({ cursor }) => ({ cursor: cursorOf(cursor) })),
    ListCursors: async (caller, request) =>
      convert(await cursors.list(caller, request), (page) => ({
        cursors: page.cursors.map(cursorOf),
        next: page.next,
      })),
    DeleteCursor: (caller, request) => cursors.delete(caller, request),
    Fence: (caller, { topic, partition, ...request }) =>
      cursors.fence(caller, request, targetOf(topic, partition)),
  };
}

function cursorOf({ timestamp, ...cursor }: CursorInfo): Cursor {
  return { ...cursor, timestampMs: timestamp };
}

/** A malformed batch fails by itself. Each is decoded only when the service takes it. */
function decodeAppendBatches(bytes: Buffer): Iterable<AppendRpcRequest | Fault> | Malformed {
  const request = appendBatchesRequest.decode(bytes);
  return isFault(request) ? request : decodeAppends(request.appends);
}

function* decodeAppends(appends: readonly Uint8Array[]): Iterable<AppendRpcRequest | Fault> {
  for (const bytes of appends) {
    const request = decodeAppendInPlace(bytes);
    yield request;
  }
}

function serveFetch(service: LogService, caller: Caller, call: DuplexCall): DuplexListener {
  let isFull = false;
  const responses = new Responses(service.node.memory, "batches", () => abortCall(call));
  caller.responses = responses;
  const stream = service.fetchStream(caller, {
    write: (results) => {
      const response = encodeFetchResponse(
        results.map(({ id, result }) => ({
          id,
          result: isFault(result) ? failureOf(result) : result,
        })),
      );
      for (const { result } of results) if ("batches" in result) freeConverted(result.batches);
      responses.writing();
      isFull = !call.write(response, responses.sent);
      return { bytes: response.length, isFull };
    },
    ended: (fault) => call.end(fault === null ? null : grpcStatusOf(fault)),
  });
  return {
    request: (bytes) => {
      const request = RPC.Fetch.request.decode(bytes);
      if (isFault(request)) stream.end(request);
      else stream.request(request);
      // Refusals are written without credit, so a client that does not read must not go on asking.
      if (isFull) call.pause();
    },
    refused: (fault) => stream.end(fault),
    closed: responses.close,
    ended: () => stream.end(null),
    drained: () => {
      isFull = false;
      call.resume();
      stream.drained();
    },
  };
}

function frameRead(response: ReadResponse): FramedMessages {
  const bytes = encodeReadResponse(response, MESSAGE_HEADER_BYTES);
  freeConverted(response.batches);
  return FramedMessages.single(bytes);
}

function topicMethods({ topics, slices }: LogService): Methods<Of<"cairn.v1.Topics">> {
  const refusalOf = ({ settings }: TopicRequest): Fault | null => {
    const what = validateKafkaSettings(settings);
    return what === null ? null : { code: "malformed", what };
  };
  return {
    CreateTopic: async (caller, request) => refusalOf(request) ?? topics.create(caller, request),
    ConfigureTopic: async (caller, request) =>
      refusalOf(request) ?? topics.configure(caller, request),
    DeleteTopic: (caller, { name }) => topics.delete(caller, name),
    TrimPartition: (caller, request) => topics.trim(caller, request),
    ListTopics: async (caller, request) => {
      const page = await topics.list(caller, request);
      if (isFault(page)) return page;
      const shown = await slices.map(page.topics, (each) => {
        const topic = shownTopic(each);
        return { ...topic, settings: withoutSecondNames(topic.settings) };
      });
      return { topics: shown, next: page.next ?? "" };
    },
  };
}

function groupMethods({ groups, slices }: LogService): Methods<Of<"cairn.v1.Groups">> {
  return {
    JoinGroup: (caller, request) => groups.join(caller, request),
    Heartbeat: (caller, request) => groups.heartbeat(caller, request),
    LeaveGroup: (caller, request) => groups.leave(caller, request),
    CommitOffsets: (caller, request) => groups.commit(caller, request),
    DeleteGroup: (caller, { group }) => groups.delete(caller, group),
    ListGroups: async (caller, request) => {
      const page = await groups.list(caller, request);
      if (isFault(page)) return page;
      const shown = await slices.mapNested(
        page.groups,
        ({ offsets }) => offsets,
        (each) => ({ partition: each, offset: each.offset, metadata: each.metadata }),
        showGroup,
      );
      return { groups: shown, next: page.next, nextPartition: page.nextPartition };
    },
  };
}

function showGroup(
  offsets: GroupSummary["offsets"],
  { timestamp, members, ...group }: GroupInfo,
): GroupSummary {
  return {
    ...group,
    members: members.map((member) => ({
      ...member,
      instance: member.instance ?? "",
      worker: member.worker ?? null,
    })),
    stall: group.stall ?? null,
    offsets,
    changedMs: timestamp,
  };
}

function transactionMethods({ transactions }: LogService): Methods<Of<"cairn.v1.Transactions">> {
  return {
    OpenSession: (caller, request) => transactions.open(caller, request),
    EndTransaction: (caller, request) => transactions.end(caller, request),
    ListTransactions: (caller, { from }) => transactions.list(caller, from),
    AbortTransaction: (caller, { transactionId }) => transactions.abort(caller, transactionId),
    AbortListedTransaction: (caller, { transactionId, serial }) =>
      transactions.abort(caller, transactionId, serial),
  };
}

function accessMethods({ rights }: LogService): Methods<Of<"cairn.v1.Access">> {
  return {
    ChangeAccess: (caller, request) =>
      rights.change(caller, { ...request, act: request.act || "change" } as Partial<AccessChange>),
    ListAccess: (caller, request) => rights.list(caller, request),
    ExplainAccess: (caller, request) => rights.explain(caller, request),
  };
}

function adminMethods(service: LogService): Methods<Of<"cairn.v1.Admin">> {
  const { admin, backups, offload, settings } = service;
  return {
    Status: async (caller) =>
      convert(
        await admin.examinedStatus(caller),
        ({ status, version, findings, kafkaListeners, limits, gossip, indexKind }) => ({
          ...status,
          version,
          findings,
          kafkaListeners:
            status.members.find(({ id }) => id === status.name)?.kafkaAddress ??
            kafkaListeners ??
            "",
          limits,
          offload: offload.status,
          ...service.rights.status,
          founding: status.founding?.id ?? "",
          gossip: gossip.map(({ addr: address, ...rest }) => ({ ...rest, address })),
          leader: status.leader ?? "",
          disk: diskOf(status.disk, indexKind),
          members: status.members.map(({ id, ...rest }) => ({ name: id, ...rest })),
        }),
      ),
    ChangeMembership: (caller, change) => admin.change(caller, change as MembershipChange),
    TransferLeadership: (caller, { to }) => admin.transfer(caller, to),
    Leave: (caller, { name }) => admin.leave(caller, name),
    ForceLeave: (caller, { name, prune }) => admin.forceLeave(caller, name, prune),
    GossipKeys: (caller, { act, key }) => admin.keys(caller, act, key),
    RoundTrip: (caller, { from, to }) => admin.roundTrip(caller, from, to),
    SendEvent: (caller, event) => admin.sendEvent(caller, event),
    ...gossipStreams(admin),
    Trim: (caller, { before }) => admin.trim(caller, before),
    ListSettings: (caller) => settings.list(caller),
    ChangeSettings: (caller, { values }) => {
      const given = Object.entries(values).map(([name, text]) => [name, text === "" ? null : text]);
      return settings.change(caller, Object.fromEntries(given));
    },
    FinishUpgrade: (caller) => admin.finishUpgrade(caller),
    AdoptObjects: (caller, { isCopy }) => offload.adopt(caller, isCopy),
    FindOrphans: (caller, request) => offload.findOrphans(caller, request),
    Backup: serverStream(RPC.Backup.request.decode, (caller, request, call) => {
      const writer = new StreamWriter(call, frameOne(RPC.Backup.response.encode));
      const sink = { write: (message: BackupResponse) => writer.write([message]) };
      const { isScheduled, ...known } = request;
      return backups.stream(caller, sink, known as EarlierBackup, isScheduled);
    }),
  };
}

function diskOf({ scrub, digests, damage, ...disk }: DiskStatus, index: string): DiskSummary {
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

function gossipStreams(admin: AdminRequests): Methods<"Query" | "WatchEvents"> {
  return {
    Query: serverStream(RPC.Query.request.decode, (caller, query, call) => {
      const { name, payload, nodes, tags, timeoutMs, ack, relayFactor } = query;
      const filters = { filterNodes: nodes, filterTags: tags };
      const options = {
        ...filters,
        ...(timeoutMs === 0 ? {} : { timeoutMs }),
        requestAck: ack,
        relayFactor,
      };
      const encode = (message: QueryMessage) =>
        RPC.Query.response.encode({ ...RPC.Query.response.empty, ...message });
      const writer = new StreamWriter(call, frameOne(encode));
      const sink = { write: (message: QueryMessage) => writer.write([message]) };
      return admin.query(caller, { name, payload, options }, sink);
    }),
    WatchEvents: serverStream(RPC.WatchEvents.request.decode, (caller, _, call) => {
      const encode = (message: FeedMessage) => {
        const { from = null, ...rest } = { from: null, ...message };
        return RPC.WatchEvents.response.encode({
          ...RPC.WatchEvents.response.empty,
          ...rest,
          from: from ?? "",
        });
      };
      const writer = new StreamWriter(call, frameOne(encode));
      return admin.watchEvents(caller, { write: (message) => writer.write([message]) });
    }),
  };
}
