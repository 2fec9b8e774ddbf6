// Reads the messages recorded from stock agents (vectors.json), and converts decoded messages to
// the notation of that file for comparison.
import { readFileSync } from "node:fs";
import type { Address } from "../../../src/core/base/address.ts";
import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { type Coordinate, decodeCoordinate } from "../../../src/core/gossip/codec/coordinate.ts";
import { encodeVersions } from "../../../src/core/gossip/codec/message-codec.ts";
import {
  decodeConflictResponse,
  decodeFilter,
} from "../../../src/core/gossip/codec/query-payloads.ts";
import { decodeTags } from "../../../src/core/gossip/codec/tags.ts";
import type {
  PacketMessage,
  PushPull,
  SerfMessage,
  SerfState,
  StreamMessage,
} from "../../../src/core/gossip/messages.ts";
import { decodeKeyResponse } from "./key-payloads.ts";

/** A value in the file's notation. */
export type Reported =
  null | boolean | number | string | readonly Reported[] | { [key: string]: Reported };

export interface Vector {
  readonly id: string;
  readonly transport: "udp" | "tcp";
  readonly origin: string;
  readonly hex: string;
  readonly decoded: { readonly [key: string]: Reported };
}

export interface LzwVector {
  readonly id: string;
  readonly lzw: string;
  readonly plain?: string;
  readonly plainLength?: number;
  readonly plainSha256?: string;
}

interface VectorFile {
  readonly messages: readonly Vector[];
  readonly lzw: readonly LzwVector[];
  readonly encryption: readonly { readonly id: string; readonly hex: string }[];
}

export const vectors = JSON.parse(
  readFileSync(new URL("./vectors.json", import.meta.url), "utf8"),
) as VectorFile;

export function bytesOf(hex: string): FrozenBytes {
  return freeze(Uint8Array.from(Buffer.from(hex, "hex")));
}

export function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}

const reported = (bytes: Uint8Array): string => `0x${hexOf(bytes)}`;
const reportedOrNull = (bytes: Uint8Array): string | null =>
  bytes.length === 0 ? null : reported(bytes);

function tellSource(
  source: Address | null,
  sourceNode: string | null,
): { [key: string]: Reported } {
  return {
    ...(source === null ? {} : { SourceAddr: reported(source.ip), SourcePort: source.port }),
    ...(sourceNode === null ? {} : { SourceNode: sourceNode }),
  };
}

function tellTags(meta: FrozenBytes): { [key: string]: Reported } {
  return { tags: Object.fromEntries(decodeTags(meta)) };
}

function tellCoordinate({ adjustment, error, height, vector }: Coordinate): Reported {
  const coordinate = { Adjustment: adjustment, Error: error, Height: height, Vec: vector };
  return { pingVersion: 1, coordinate };
}

/** Converts a packet's or stream's message to the file's notation. */
export function tellMessage(message: PacketMessage | StreamMessage): { [key: string]: Reported } {
  switch (message.kind) {
    case "ping": {
      const { source, sourceNode } = message;
      const asked = { Node: message.node, SeqNo: message.sequence };
      return { type: 0, name: "ping", ...asked, ...tellSource(source, sourceNode) };
    }
    case "indirect-ping": {
      const { source, sourceNode, target } = message;
      const asked = { Node: message.node, SeqNo: message.sequence, Nack: message.nack };
      const where = { Port: target.port, Target: reported(target.ip) };
      const from = tellSource(source, sourceNode);
      return { type: 1, name: "indirectPing", ...asked, ...where, ...from };
    }
    case "ack": {
      const coordinate = decodeCoordinate(message.payload);
      return {
        type: 2,
        name: "ackResp",
        Payload: reportedOrNull(message.payload),
        SeqNo: message.sequence,
        ...(coordinate === null ? {} : { PayloadDecoded: tellCoordinate(coordinate) }),
      };
    }
    case "nack":
      return { type: 11, name: "nackResp", SeqNo: message.sequence };
    case "suspect":
    case "dead": {
      const { from, incarnation, node, kind } = message;
      const type = kind === "dead" ? 5 : 3;
      return { type, name: kind, From: from, Incarnation: incarnation, Node: node };
    }
    case "alive":
      return {
        type: 4,
        name: "alive",
        Addr: reported(message.address.ip),
        Incarnation: message.incarnation,
        Meta: reported(message.meta),
        Node: message.node,
        Port: message.address.port,
        Vsn: reported(encodeVersions(message.versions)),
        ...tellTags(message.meta),
      };
    case "user":
      return { type: 8, name: "user", ...tellSerf(message.message) };
    case "error":
      return { type: 13, name: "err", Error: message.text };
    case "push-pull":
      return tellPushPull(message);
  }
}

function tellPushPull({ join, nodes, nodesDropped, serf }: PushPull): { [key: string]: Reported } {
  const states = ["alive", "suspect", "dead", "left"];
  return {
    name: "pushPull",
    type: 6,
    Join: join,
    Nodes: nodes.length + nodesDropped,
    nodes: nodes.map((node) => ({
      Addr: reported(node.address.ip),
      Incarnation: node.incarnation,
      Meta: reported(node.meta),
      Name: node.node,
      Port: node.address.port,
      State: states.indexOf(node.state),
      Vsn: reported(encodeVersions(node.versions)),
      ...tellTags(node.meta),
    })),
    userState: serf === null ? null : tellState(serf),
  };
}

function tellState(state: SerfState): { [key: string]: Reported } {
  return {
    serfType: 2,
    serfName: "pushPull",
    EventLTime: state.eventTime,
    Events: state.events.map((slot) =>
      slot === null
        ? null
        : {
            LTime: slot.time,
            Events: slot.events.map(({ name, payload }) => ({
              Name: name,
              Payload: reported(payload),
            })),
          },
    ),
    LTime: state.time,
    LeftMembers: state.left,
    QueryLTime: state.queryTime,
    StatusLTimes: Object.fromEntries(state.statusTimes),
  };
}

/** Converts a Serf message to the file's notation. */
export function tellSerf(message: SerfMessage): { [key: string]: Reported } {
  switch (message.kind) {
    case "leave-intent": {
      const { time, node, prune } = message;
      return { serfType: 0, serfName: "leave", LTime: time, Node: node, Prune: prune };
    }
    case "join-intent":
      return { serfType: 1, serfName: "join", LTime: message.time, Node: message.node };
    case "state":
      return tellState(message);
    case "user-event":
      return {
        serfType: 3,
        serfName: "userEvent",
        CC: message.coalesce,
        LTime: message.time,
        Name: message.name,
        Payload: reported(message.payload),
      };
    case "query":
      return tellQuery(message);
    case "query-response":
      return tellResponse(message);
    case "relay":
      return {
        serfType: 9,
        serfName: "relay",
        DestAddr: { IP: reported(message.to.ip), Port: message.to.port, Zone: message.zone },
        DestName: message.node,
        inner: tellSerf(message.message),
      };
  }
}

function tellQuery(query: SerfMessage & { kind: "query" }): { [key: string]: Reported } {
  const filters = query.filters.map((bytes): Reported => {
    const filter = decodeFilter(bytes);
    if (filter === null) return null;
    if (filter.kind === "nodes") return { type: 0, value: filter.nodes };
    return { type: 1, value: { Expr: filter.expression, Tag: filter.tag } };
  });
  return {
    serfType: 4,
    serfName: "query",
    Addr: reported(query.source.ip),
    Filters: filters.length === 0 ? null : query.filters.map(reported),
    ...(filters.length === 0 ? {} : { FiltersDecoded: filters }),
    Flags: query.flags,
    ID: query.id,
    LTime: query.time,
    Name: query.name,
    Payload: reportedOrNull(query.payload),
    Port: query.source.port,
    RelayFactor: query.relayFactor,
    SourceNode: query.sourceNode,
    Timeout: query.timeoutNanos,
  };
}

function tellResponse(message: SerfMessage & { kind: "query-response" }): {
  [key: string]: Reported;
} {
  const conflict = decodeConflictResponse(message.payload);
  const keys = decodeKeyResponse(message.payload);
  return {
    serfType: 5,
    serfName: "queryResponse",
    Flags: message.flags,
    From: message.from,
    ID: message.id,
    LTime: message.time,
    Payload: reportedOrNull(message.payload),
    ...(conflict === null
      ? {}
      : {
          PayloadDecoded: {
            serfType: 6,
            serfName: "conflictResponse",
            Addr: reported(conflict.address.ip),
            DelegateCur: conflict.delegateCurrent,
            DelegateMax: conflict.delegateMax,
            DelegateMin: conflict.delegateMin,
            Name: conflict.node,
            Port: conflict.address.port,
            ProtocolCur: conflict.protocolCurrent,
            ProtocolMax: conflict.protocolMax,
            ProtocolMin: conflict.protocolMin,
            Status: conflict.status,
            Tags: Object.fromEntries(conflict.tags),
          },
        }),
    ...(keys === null
      ? {}
      : {
          PayloadDecoded: {
            serfType: 8,
            serfName: "keyResponse",
            Keys: keys.keys,
            Message: keys.message,
            PrimaryKey: keys.primaryKey,
            Result: keys.succeeded,
          },
        }),
  };
}

/**
 * A vector's expected messages in the same form: without wrappers and without the file's counts.
 */
export function expectedParts(decoded: { readonly [key: string]: Reported }): Reported[] {
  const { inner, parts, header, len: _, ...rest } = decoded as { [key: string]: Reported };
  const name = rest["name"];
  if (name === "hasCrc" || name === "compress")
    return expectedParts(inner as { [key: string]: Reported });
  if (name === "compound") {
    return (parts as { [key: string]: Reported }[]).flatMap((part) => expectedParts(part));
  }
  if (name !== "pushPull") return [inner === undefined ? rest : { ...rest, inner }];
  const { UserStateLen: _length, ...reported } = header as { [key: string]: Reported };
  const { trailingBytes: _trailing, userState, ...rest2 } = rest;
  const state = userState as { [key: string]: Reported };
  const ring = state["Events"] as
    | { length: number; nonNil: { [at: string]: Reported } }
    | Reported[];
  const events = Array.isArray(ring)
    ? ring
    : Array.from({ length: ring.length }, (__, at): Reported => ring.nonNil[at] ?? null);
  return [{ ...rest2, ...reported, userState: { ...state, Events: events } }];
}
