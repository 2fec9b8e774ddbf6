// The identity of a cluster. It is created from random bytes when the cluster is founded, and never
// changes. Names of nodes and settings may be equal in two clusters; their identities are not. So
// nodes compare them before they exchange anything (src/node/peers/cluster-info.ts). Every membership in
// the log contains the identity, and every node stores it next to its term and vote
// (src/log/format/hard-state.ts).
//
//   at  size  field
//    0     1  1 if isNamedLater, else 0
//    1    16  id                           25   16  clusterId
//   17     8  at, in ms                    41   16  madeOf, or zeros

import { getId, getU64, putHex, putU64, viewOf } from "./encoding/bytes.ts";
import { isCount, type WallMs } from "./ids.ts";

export interface Founding {
  /** 32 lower-case hex digits, random. */
  readonly id: string;
  /** When the cluster was founded, for people. */
  readonly at: WallMs;
  /** The cluster id in messages between nodes; 32 hex digits. Two clusters may have the same. */
  readonly clusterId: string;
  /**
   * The cluster was founded by a release without identities and got this one later. Members that do
   * not know it yet are recognized by `clusterId` alone.
   */
  readonly isNamedLater: boolean;
  /** The cluster whose log this one began with, if it was restored or recovered. */
  readonly madeOf: string | null;
}

export const FOUNDING_BYTES = 57;
const NO_ID = "0".repeat(32);

export function putFounding(bytes: Uint8Array, at: number, founding: Founding): void {
  const { id, at: when, clusterId, isNamedLater, madeOf } = founding;
  bytes[at] = isNamedLater ? 1 : 0;
  putHex(bytes, at + 1, id);
  putU64(viewOf(bytes), at + 17, when);
  putHex(bytes, at + 25, clusterId);
  putHex(bytes, at + 41, madeOf ?? NO_ID);
}

/** Null if the bytes are invalid. */
export function getFounding(bytes: Uint8Array, at: number): Founding | null {
  if (at + FOUNDING_BYTES > bytes.length || (bytes[at] as number) > 1) return null;
  const when = getU64(viewOf(bytes), at + 17);
  const [id, madeOf] = [getId(bytes, at + 1), getId(bytes, at + 41)];
  if (id === NO_ID || !isCount(when)) return null;
  const isNamedLater = bytes[at] === 1;
  const from = madeOf === NO_ID ? null : madeOf;
  return { id, at: when as WallMs, clusterId: getId(bytes, at + 25), isNamedLater, madeOf: from };
}
