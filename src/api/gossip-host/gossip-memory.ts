// What a gossip member stores for a restart: its incarnation, so that its first message refutes
// what was claimed about it before, and the other members, so that it finds one even if all
// configured addresses are gone. The format is described in docs/internals/formats.md;
// src/adapters/gossip/gossip-file.ts writes the file.

import { describeAddress, splitHostPort } from "../../core/base/address.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import { decodeUtf8, encodeUtf8 } from "../../core/base/encoding/utf8.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { parseIp } from "../../core/base/parse-ip.ts";
import type { Incarnation } from "../../core/gossip/messages.ts";
import type { GossipStatus, RememberedMember } from "../../core/gossip/protocol.ts";
import { INCARNATION_FIRST_MAX } from "../../core/gossip/swim/claims.ts";

export interface Remembered {
  /** The highest incarnation that this member has used. */
  readonly incarnation: Incarnation;
  /** All other members that have not left, including failed ones; `addr` is `host:port`. */
  readonly members: readonly { readonly name: string; readonly addr: string }[];
}

/** Stores the memory. */
export interface GossipMemory {
  /** From before the restart; null when there is none or it is invalid. */
  readonly remembered: Remembered | null;
  /** Replaces the stored memory soon; the latest call wins. The implementation reports failures. */
  keep(remembered: Remembered): void;
}

/**
 * The current memory of a member. After leaving, it lists no members, so that a restart does not
 * rejoin.
 */
export function toRemember({
  self,
  state,
  incarnation,
  members,
  missed,
}: GossipStatus): Remembered {
  const others = members.filter(({ node, status }) => node !== self && status !== "left");
  const known = state === "running" ? [...others, ...missed] : [];
  const stored = known.map(({ node, address }) => ({ name: node, addr: describeAddress(address) }));
  return { incarnation, members: stored };
}

/** The remembered members, as an option for the gossip machine. */
export function rememberedMembers(remembered: Remembered | null): readonly RememberedMember[] {
  return (remembered?.members ?? []).flatMap(({ name, addr }) => {
    const place = splitHostPort(addr, 0);
    const ip = place === null ? null : parseIp(place.host);
    if (place === null || ip === null) return [];
    return [{ node: name as NodeId, address: { ip, port: place.port } }];
  });
}

const MAGIC = "cairn-gossip";
const VERSION = 1;
/** The most members that are stored. More are not needed, because it is enough to reach one. */
export const MEMBERS_MAX = 4096;

/** The first line has the format's name, version and checksum; the second is JSON. */
export function encodeRemembered({ incarnation, members }: Remembered): Uint8Array {
  const body = encodeUtf8(
    `${JSON.stringify({ incarnation, members: members.slice(0, MEMBERS_MAX) })}\n`,
  );
  const head = encodeUtf8(`${MAGIC} ${VERSION} ${checksum(body)}\n`);
  const bytes = new Uint8Array(head.length + body.length);
  bytes.set(head);
  bytes.set(body, head.length);
  return bytes;
}

/** Null for invalid bytes; the member can start without them. */
export function decodeRemembered(bytes: Uint8Array): Remembered | null {
  const headEnd = bytes.indexOf(0x0a);
  if (headEnd < 0) return null;
  const body = bytes.subarray(headEnd + 1);
  const expected = `${MAGIC} ${VERSION} ${checksum(body)}`;
  if (decodeUtf8(bytes.subarray(0, headEnd)) !== expected) return null;
  return rememberedIn(JSON.parse(decodeUtf8(body) ?? "null"));
}

function rememberedIn(value: unknown): Remembered | null {
  if (typeof value !== "object" || value === null) return null;
  const { incarnation, members } = value as Record<string, unknown>;
  const isCount = Number.isSafeInteger(incarnation) && (incarnation as number) > 0;
  if (!isCount || (incarnation as number) >= INCARNATION_FIRST_MAX) return null;
  if (!Array.isArray(members)) return null;
  const known: { name: string; addr: string }[] = [];
  for (const { name, addr } of members) {
    if (typeof name === "string" && typeof addr === "string") known.push({ name, addr });
  }
  return { incarnation: incarnation as Incarnation, members: known };
}

function checksum(body: Uint8Array): string {
  return crc32c(body).toString(16).padStart(8, "0");
}
