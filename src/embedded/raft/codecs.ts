// What a host of bare Raft stores and sends, as bytes with checksums. Entries and Raft's messages have the
// formats of Cairn's own nodes. Each decoder returns null for damaged bytes, and copies the others.

import { concat, freeze } from "../../core/base/encoding/bytes.ts";
import { decodeUtf8, encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import type { NodeId, Term } from "../../core/base/ids.ts";
import { decodeMembership, encodeMembership } from "../../core/entries/cluster-members.ts";
import type { Entry, HardState, Snapshot } from "../../core/entries/entry.ts";
import { decodeFrame, FRAME_BODY_BYTES_MAX, FRAME_LIMITS } from "../../core/log/format/frame.ts";
import { RouteBytes } from "../../core/node/wire/head.ts";
import { encodeRaft } from "../../core/node/wire/raft-wire.ts";
import { decodeMessage as decodePeerMessage } from "../../core/node/wire/wire.ts";
import type { RaftMessage } from "../../core/raft/protocol.ts";
import { decodeRecord, encodeRecord } from "./records.ts";

/** It replaces the entries that the leader no longer has. Its receiver gives Raft "snapshot-received". */
export interface WholeSnapshotMessage {
  readonly kind: "snapshot";
  readonly term: Term;
  readonly round: number;
  readonly snapshot: Snapshot;
}

/** A message with its sender and its receiver. */
export interface RaftEnvelope {
  /** 32 hex digits, by which the receiver can tell messages of another cluster. Default: zeros. */
  readonly clusterId?: string;
  readonly from: string;
  readonly to: string;
  readonly message: RaftMessage | WholeSnapshotMessage;
}

export const NO_CLUSTER: string = "0".repeat(32);
/** The other messages begin with the version of their format. */
const SNAPSHOT_TAG = 0xff;

export function encodeMessage(envelope: RaftEnvelope): Uint8Array {
  const { clusterId = NO_CLUSTER, from, to, message } = envelope;
  if (message.kind !== "snapshot") {
    const route = new RouteBytes({ clusterId, from: from as NodeId, to: to as NodeId });
    return concat(encodeRaft(route, message));
  }
  const { term, round, snapshot } = message;
  const head = encodeJson({ clusterId, from, to, term, round });
  return concat([Uint8Array.of(SNAPSHOT_TAG), encodeRecord([head, encodeSnapshot(snapshot)])]);
}

export function decodeMessage(bytes: Uint8Array): Required<RaftEnvelope> | null {
  if (bytes[0] !== SNAPSHOT_TAG) {
    const decoded = decodePeerMessage(freeze(new Uint8Array(bytes)), FRAME_BODY_BYTES_MAX);
    return decoded.kind === "raft" ? { ...decoded.route, message: decoded.message } : null;
  }
  const [head, body] = decodeRecord(bytes.subarray(1)) ?? [];
  const fields = decodeJson<Omit<Required<RaftEnvelope> & WholeSnapshotMessage, "message">>(head);
  const snapshot = body && decodeSnapshot(body);
  if (fields === null || !snapshot) return null;
  const { clusterId, from, to, term, round } = fields;
  return { clusterId, from, to, message: { kind: "snapshot", term, round, snapshot } };
}

export function encodeEntry({ frame }: Entry): Uint8Array {
  return new Uint8Array(frame);
}

export function decodeEntry(bytes: Uint8Array): Entry | null {
  const decoded = decodeFrame(new Uint8Array(bytes), 0, FRAME_LIMITS);
  return decoded.kind === "entry" && decoded.length === bytes.length ? decoded.entry : null;
}

export function encodeHardState(hardState: HardState): Uint8Array {
  return encodeRecord([encodeJson(hardState)]);
}

export function decodeHardState(bytes: Uint8Array): HardState | null {
  const hardState = decodeJson<HardState>(decodeRecord(bytes)?.[0]);
  return hardState?.votedFor === undefined ? null : hardState;
}

export function encodeSnapshot({ at, membership, state }: Snapshot): Uint8Array {
  return encodeRecord([encodeJson(at), encodeMembership(membership), state]);
}

export function decodeSnapshot(bytes: Uint8Array): Snapshot | null {
  const [point, members, state] = decodeRecord(bytes) ?? [];
  const [at, membership] = [
    decodeJson<Snapshot["at"]>(point),
    members && decodeMembership(members),
  ];
  return at && membership && state
    ? { at, membership, state: freeze(new Uint8Array(state)) }
    : null;
}

export function encodeJson(value: object): Uint8Array {
  return encodeUtf8(JSON.stringify(value));
}

export function decodeJson<Value>(bytes: Uint8Array | undefined): Value | null {
  try {
    return JSON.parse((bytes && decodeUtf8(bytes)) ?? "");
  } catch {
    return null;
  }
}
