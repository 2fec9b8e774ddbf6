// The table of RPCs, which the server's routes, the access rules and the client's calls share. It is
// generated from the .proto files. This file replaces the codecs of the few messages that need a
// further check, or that have another shape in the client and the service than on the wire.

import { malformed } from "../../core/base/faults.ts";
import * as messages from "./generated/messages.ts";
import { GENERATED_RPCS as generated } from "./generated/rpcs.ts";
import { type ProtoCodec, reshaped } from "./message.ts";
import type {
  AdminChange,
  CursorCommit,
  KeysRequest,
  TopicDescription,
  TopicRequest,
} from "./rpc-messages.ts";
import { settingsFromWire, settingsToWire } from "./topic-settings.ts";

function changeToWire(change: AdminChange): messages.ChangeMembershipRequest {
  switch (change.kind) {
    case "add":
      return { kind: "add", add: { ...change, asLearner: !change.asVoter } };
    case "remove":
      return { kind: "remove", remove: change.name };
    case "promote":
      return { kind: "promote", promote: change.name };
    case "demote":
      return { kind: "demote", demote: change.name };
    case "replace":
      return { kind: "replace", replace: change };
    case "set":
      return { kind: "set", set: change };
  }
}

function changeFromWire(change: messages.ChangeMembershipRequest): AdminChange {
  switch (change.kind) {
    case "add": {
      const { asLearner, ...member } = change.add;
      return { kind: "add", ...member, asVoter: !asLearner };
    }
    case "remove":
      return { kind: "remove", name: change.remove };
    case "promote":
      return { kind: "promote", name: change.promote };
    case "demote":
      return { kind: "demote", name: change.demote };
    case "replace":
      return { kind: "replace", ...change.replace };
    case "set":
      return { kind: "set", ...change.set };
  }
}

const KEY_ACTS: readonly KeysRequest["act"][] = ["list", "install", "use", "remove"];

const keysRequest: ProtoCodec<KeysRequest> = reshaped(
  messages.GossipKeysRequest,
  (request) => request,
  (request) => {
    const act = KEY_ACTS.find((each) => each === request.act);
    if (act !== undefined) return { ...request, act };
    return malformed(`GossipKeysRequest field 1: the act is one of ${KEY_ACTS.join(", ")}`);
  },
);

const roundTripRequest: ProtoCodec<messages.RoundTripRequest> = reshaped(
  messages.RoundTripRequest,
  (request) => request,
  (request) => {
    if (request.to !== "") return request;
    return malformed("RoundTripRequest field 2: `to` must name a member");
  },
);

const commitCursorRequest: ProtoCodec<CursorCommit> = reshaped(
  messages.CommitCursorRequest,
  ({ expected, ...request }) => ({
    ...request,
    expectedOffset: expected ?? null,
    expectNone: expected === null,
  }),
  ({ expectedOffset, expectNone, ...request }) => {
    if (expectNone && expectedOffset !== null) {
      return malformed("CommitCursorRequest: expected_offset and expect_none are both set");
    }
    return { ...request, expected: expectNone ? null : (expectedOffset ?? undefined) };
  },
);

function topicRequest(codec: ProtoCodec<messages.CreateTopicRequest>): ProtoCodec<TopicRequest> {
  return reshaped(codec, settingsToWire, settingsFromWire);
}

export interface TopicsPage {
  readonly topics: readonly TopicDescription[];
  readonly next: string;
}

const listTopicsResponse: ProtoCodec<TopicsPage> = reshaped(
  messages.ListTopicsResponse,
  ({ topics, next }) => ({ topics: topics.map(settingsToWire), next }),
  ({ topics, next }) => ({ topics: topics.map(settingsFromWire), next }),
);

/**
 * By the name of the method. A row has the `path`, the `action` that a caller needs, the `route`,
 * and the codecs `request` and `response` unless those are hand-written.
 */
export const RPC = {
  ...generated,
  ChangeMembership: {
    ...generated.ChangeMembership,
    request: reshaped(messages.ChangeMembershipRequest, changeToWire, changeFromWire),
  },
  GossipKeys: { ...generated.GossipKeys, request: keysRequest },
  RoundTrip: { ...generated.RoundTrip, request: roundTripRequest },
  CommitCursor: { ...generated.CommitCursor, request: commitCursorRequest },
  CreateTopic: { ...generated.CreateTopic, request: topicRequest(messages.CreateTopicRequest) },
  ConfigureTopic: {
    ...generated.ConfigureTopic,
    request: topicRequest(messages.ConfigureTopicRequest),
  },
  ListTopics: { ...generated.ListTopics, response: listTopicsResponse },
} as const;

/** Some clients of log.v1 call GetServers by this path, which no .proto file has. */
export const GET_SERVER_PATH = "/log.v1.Log/GetServer";

/** What the caller of an RPC needs to know about it. */
export interface Rpc<Request, Response> {
  readonly path: string;
  readonly request: Pick<ProtoCodec<Request>, "encode">;
  readonly response: Pick<ProtoCodec<Response>, "decode">;
}
