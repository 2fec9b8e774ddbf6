// All messages that a client or a server decodes, and random contents for any of them.

import type protobuf from "protobufjs";
import type { Prng } from "../../src/base/prng.ts";
import * as admin from "../../src/proto/cairn-admin.ts";
import * as appends from "../../src/proto/cairn-append.ts";
import * as cursors from "../../src/proto/cairn-cursors.ts";
import { fetchRequest } from "../../src/proto/cairn-fetch.ts";
import * as groups from "../../src/proto/cairn-groups.ts";
import * as reads from "../../src/proto/cairn-read.ts";
import { changeSettingsRequest, listSettingsResponse } from "../../src/proto/cairn-settings.ts";
import * as topics from "../../src/proto/cairn-topics.ts";
import * as transactions from "../../src/proto/cairn-transactions.ts";
import * as book from "../../src/proto/log-v1.ts";
import { emptyMessage } from "../../src/proto/message.ts";
import { messageType } from "./reference-proto.ts";

export interface AnyCodec {
  encode(message: never): Buffer;
  decode(bytes: Uint8Array): unknown;
}

/** Messages whose properties are named as in the .proto files. */
export const PLAIN_CODECS: Readonly<Record<string, AnyCodec>> = {
  "log.v1.GetServersRequest": emptyMessage("GetServersRequest"),
  "log.v1.GetServersResponse": book.getServersResponse,
  "cairn.v1.CheckTailRequest": appends.checkTailRequest,
  "cairn.v1.CheckTailResponse": appends.checkTailResponse,
  "cairn.v1.FetchCursorResponse": cursors.fetchCursorResponse,
  "cairn.v1.ListCursorsResponse": cursors.listCursorsResponse,
  "cairn.v1.StatusRequest": emptyMessage("StatusRequest"),
  "cairn.v1.StatusResponse": admin.statusResponse,
  "cairn.v1.TransferLeadershipRequest": admin.transferRequest,
  "cairn.v1.LeaveRequest": admin.leaveRequest,
  "cairn.v1.ForceLeaveRequest": admin.forceLeaveRequest,
  "cairn.v1.GossipKeysResponse": admin.keysResponse,
  "cairn.v1.RoundTripResponse": admin.roundTripResponse,
  "cairn.v1.SendEventRequest": admin.sendEventRequest,
  "cairn.v1.QueryRequest": admin.queryRequest,
  "cairn.v1.QueryResponse": admin.queryResponse,
  "cairn.v1.WatchEventsRequest": emptyMessage("WatchEventsRequest"),
  "cairn.v1.WatchEventsResponse": admin.watchEventsResponse,
  "cairn.v1.ListSettingsRequest": emptyMessage("ListSettingsRequest"),
  "cairn.v1.ListSettingsResponse": listSettingsResponse,
  "cairn.v1.ChangeSettingsRequest": changeSettingsRequest,
  "cairn.v1.AdoptObjectsRequest": emptyMessage("AdoptObjectsRequest"),
  "cairn.v1.FindOrphansRequest": admin.findOrphansRequest,
  "cairn.v1.FindOrphansResponse": admin.findOrphansResponse,
  "cairn.v1.TrimRequest": admin.trimRequest,
  "cairn.v1.JoinGroupRequest": groups.joinGroupRequest,
  "cairn.v1.MembershipResponse": groups.membershipResponse,
  "cairn.v1.HeartbeatRequest": groups.heartbeatRequest,
  "cairn.v1.LeaveGroupRequest": groups.leaveGroupRequest,
  "cairn.v1.CommitOffsetsRequest": groups.commitOffsetsRequest,
  "cairn.v1.DeleteGroupRequest": groups.deleteGroupRequest,
  "cairn.v1.ListGroupsResponse": groups.listGroupsResponse,
  "cairn.v1.OpenSessionRequest": transactions.openSessionRequest,
  "cairn.v1.SessionResponse": transactions.sessionResponse,
  "cairn.v1.EndTransactionRequest": transactions.endTransactionRequest,
  "cairn.v1.ListTransactionsResponse": transactions.listTransactionsResponse,
  "cairn.v1.AbortTransactionRequest": transactions.abortTransactionRequest,
  "cairn.v1.ListTransactionsRequest": emptyMessage("ListTransactionsRequest"),
  "cairn.v1.DeleteTopicRequest": topics.deleteTopicRequest,
  "cairn.v1.TrimPartitionRequest": topics.trimPartitionRequest,
  "cairn.v1.TrimPartitionResponse": topics.trimPartitionResponse,
  "cairn.v1.TrimResponse": admin.trimResponse,
  "cairn.v1.BackupRequest": admin.backupRequest,
};

export const DECODERS: Readonly<Record<string, (bytes: Uint8Array) => unknown>> = {
  "log.v1.ProduceRequest": book.decodeProduceRequest,
  "log.v1.ConsumeRequest": book.decodeConsumeRequest,
  "cairn.v1.AppendRequest": appends.decodeAppendRequest,
  "cairn.v1.AppendResponse": appends.decodeAppendResponse,
  "cairn.v1.AppendBatchesRequest": (bytes) => {
    const request = appends.appendBatchesRequest.decode(bytes);
    return "appends" in request
      ? request.appends.map((each) => appends.decodeAppendRequest(each))
      : request;
  },
  "cairn.v1.FetchRequest": fetchRequest.decode,
  "cairn.v1.ReadRequest": reads.decodeReadRequest,
  "cairn.v1.ReadResponse": reads.decodeReadResponse,
  "cairn.v1.CommitCursorRequest": cursors.commitCursorRequest.decode,
  "cairn.v1.FetchCursorRequest": cursors.fetchCursorRequest.decode,
  "cairn.v1.ListCursorsRequest": cursors.listCursorsRequest.decode,
  "cairn.v1.DeleteCursorRequest": cursors.deleteCursorRequest.decode,
  "cairn.v1.FenceRequest": cursors.fenceRequest.decode,
  "cairn.v1.CreateTopicRequest": topics.createTopicRequest.decode,
  "cairn.v1.ConfigureTopicRequest": topics.configureTopicRequest.decode,
  "cairn.v1.ListGroupsRequest": groups.listGroupsRequest.decode,
  "cairn.v1.ListTopicsRequest": topics.listTopicsRequest.decode,
  "cairn.v1.ListTopicsResponse": topics.listTopicsResponse.decode,
  "cairn.v1.ChangeMembershipRequest": admin.changeRequest.decode,
  "cairn.v1.GossipKeysRequest": admin.keysRequest.decode,
  "cairn.v1.RoundTripRequest": admin.roundTripRequest.decode,
  "cairn.v1.BackupResponse": admin.backupResponse.decode,
  ...Object.fromEntries(Object.entries(PLAIN_CODECS).map(([name, { decode }]) => [name, decode])),
};

const TEXTS = ["", "n1", "cursor/ä", "10.0.0.1:8400", "x".repeat(300)];
const NUMBERS = [0, 1, 127, 128, 300, 65_536, 2 ** 31, 2 ** 53 - 1];

/** A message of this type as protobufjs encodes it; any of its fields may be absent. */
export function randomMessage(name: string, prng: Prng): Uint8Array {
  const type = messageType(name);
  return type.encode(type.fromObject(contentOf(type, prng))).finish();
}

function contentOf(type: protobuf.Type, prng: Prng, depth = 0): Record<string, unknown> {
  const fields: Record<string, unknown> = {};
  for (const field of type.fieldsArray) {
    if (prng.chance(1, 4)) continue;
    const value = () => contentOfField(field.resolve(), prng, depth);
    const several = () => Array.from({ length: prng.below(4) }, value);
    if (field.map) fields[field.name] = Object.fromEntries(several().map((each, at) => [at, each]));
    else fields[field.name] = field.repeated ? several() : value();
  }
  return fields;
}

function contentOfField(field: protobuf.Field, prng: Prng, depth: number): unknown {
  const { resolvedType } = field;
  if (resolvedType !== null && "fieldsArray" in resolvedType) {
    return depth > 3 ? {} : contentOf(resolvedType, prng, depth + 1);
  }
  if (resolvedType !== null) return prng.below(5);
  if (field.type === "string") return prng.pick(TEXTS);
  if (field.type === "bytes") return prng.bytes(prng.below(80));
  if (field.type === "bool") return prng.chance(1, 2);
  return prng.pick(NUMBERS);
}
