// The state of one partition during a Fetch.

import { isFault } from "../../../../core/base/faults.ts";
import type { TopicPlace } from "../../../../core/entries/topics.ts";
import type { FoundPartition } from "../../../../core/state/topic-state.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { type KafkaFault, refused } from "../errors.ts";
import type { Redirect } from "./read-routes.ts";

/** One partition of a request, and what was read of it. */
export interface Reading {
  readonly topic: TopicPlace & { readonly partition: number };
  /** Null if the request names the topic. */
  readonly topicId: string | null;
  readonly leaderEpoch: number;
  readonly fetchOffset: number;
  /** The partition as it was last seen, or why it cannot be read. */
  found: FoundPartition | KafkaFault;
  /** A redirect replaces the error. */
  redirect: Redirect | null;
  next: number;
  /** The leader epoch of the position `next`, once a read has moved it; else -1. */
  nextEpoch: number;
  readonly bytesMax: number;
  bytesLeft: number;
  readonly records: Uint8Array[];
  readonly isolation: "stable" | "uncommitted";
  /** Whether its client can be sent the markers of a restore. See GAP_MARKERS_SINCE. */
  readonly getsGapMarkers: boolean;
  /** Whether the marker of a restore was left out. */
  hasSkippedMarker: boolean;
}

/** A partition has this until it is looked up. */
export const NOT_LOCATED = refused(ERROR.none);

export function hasUnread({ found, next, isolation }: Reading): boolean {
  return (
    !isFault(found) && next < (isolation === "uncommitted" ? found.endOffset : found.stableOffset)
  );
}

export function isOffloaded({ found, next }: Reading): boolean {
  return !isFault(found) && found.offloaded !== undefined && next < found.localStart;
}
