// The protocols that the members of a classic group offer: which one the group uses, and what its
// bytes say about topics and partitions.

import { EMPTY_BYTES, equalBytes, type FrozenBytes } from "../base/encoding/bytes.ts";
import { decodeTopicLists } from "../entries/consumer-protocol.ts";
import {
  type ClassicDetails,
  CONSUMER_TYPE,
  type GroupMember,
  type MemberProtocol,
  type ProtocolOffer,
} from "../entries/groups.ts";
import type { GroupLog } from "./protocol.ts";

type Offers = readonly ProtocolOffer[];

/** The names that are in all lists, in the order of the first. */
export function commonProtocols(lists: readonly Offers[]): string[] {
  const names = lists[0]?.map(({ name }) => name) ?? [];
  return names.filter((name) => lists.every((list) => list.some((offer) => offer.name === name)));
}

/** Each member votes for the first protocol in its list that all know. The current one wins a tie. */
export function chooseProtocol(lists: readonly Offers[], current: MemberProtocol | null): string {
  const votes = new Map<string, number>(
    commonProtocols(lists).map((name) => [name, name === current?.name ? 0.5 : 0]),
  );
  for (const list of lists) {
    const vote = list.find(({ name }) => votes.has(name));
    if (vote !== undefined) votes.set(vote.name, (votes.get(vote.name) ?? 0) + 1);
  }
  return [...votes].sort(([, a], [, b]) => b - a)[0]?.[0] ?? "";
}

export function isSameOffer(a: Offers, b: Offers): boolean {
  if (a.length !== b.length) return false;
  return a.every((offer, at) => {
    const other = b[at];
    return other?.name === offer.name && equalBytes(offer.metadata, other.metadata);
  });
}

export function metadataFor(protocol: MemberProtocol | null, offers: Offers): FrozenBytes {
  return offers.find(({ name }) => name === protocol?.name)?.metadata ?? EMPTY_BYTES;
}

/** What a consumer wants and owns; nothing for other types of members. */
export function shareOf(
  protocol: MemberProtocol | null,
  { protocols, assignment }: ClassicDetails,
  log: GroupLog,
): Pick<GroupMember, "topics" | "partitions"> {
  if (protocol?.type !== CONSUMER_TYPE) return { topics: [], partitions: [] };
  const wanted = decodeTopicLists("subscription", metadataFor(protocol, protocols));
  const assigned = decodeTopicLists("assignment", assignment ?? EMPTY_BYTES) ?? [];
  const ids = [...assigned].flatMap(([topic, numbers]) => {
    const partitions = log.partitionsOf(topic);
    return numbers.flatMap((number) => partitions[number] ?? []);
  });
  return { topics: [...(wanted?.keys() ?? [])], partitions: ids.sort((a, b) => a - b) };
}
