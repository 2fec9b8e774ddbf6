// The topics that tools must not take for those of applications.

import { DEFAULT_TOPIC } from "../../../core/entries/topics.ts";

/**
 * Cairn keeps this state elsewhere. A tool that reads such a topic must find none, because from an
 * empty one it would conclude that there are no groups or transactions.
 */
const OF_KAFKA: readonly string[] = [
  "__consumer_offsets",
  "__transaction_state",
  "__share_group_state",
  "__cluster_metadata",
];

/** Kafka's clients cannot create a topic of this name. */
export function isReserved(name: string): boolean {
  return OF_KAFKA.includes(name);
}

/** Tools leave such a topic out when they list, copy or delete all topics. */
export function isInternal(name: string): boolean {
  return name === DEFAULT_TOPIC || isReserved(name);
}
