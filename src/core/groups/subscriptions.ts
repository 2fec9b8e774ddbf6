// What the members of a server-assigned group ask for, and whether its entry has room for that.

import { utf8Length } from "../base/encoding/utf8.ts";
import { type Fault, limitReached } from "../base/faults.ts";
import {
  type ConsumerDetails,
  GROUP_MEMBERS_MAX,
  isSameList,
  MEMBER_TOPICS_MAX,
} from "../entries/groups.ts";
import type { ConsumerHeartbeatRequest } from "./group-requests.ts";
import { TOO_LARGE } from "./host.ts";

/** The rest of an entry of 4 MiB has room for the most members and partitions. */
export const TERMS_BYTES_MAX = 2_750_000;

export interface Terms {
  readonly topics: readonly string[];
  readonly rebalanceTimeoutMs: number;
  readonly consumer?: ConsumerDetails | undefined;
}

/** The terms of a member after its heartbeat: `before` itself if they are the same. */
export function termsAfter(request: ConsumerHeartbeatRequest, before: Terms | undefined): Terms {
  // A client that joins again says everything.
  const { topics: known = [], consumer: last } = (request.epoch === 0 ? null : before) ?? {};
  const { clientId, host } = last ?? request;
  const names = new Set(request.names?.toSorted() ?? known.slice(0, last?.named));
  const pattern = request.pattern ?? last?.pattern ?? "";
  const matched = request.matched ?? (pattern === last?.pattern ? known.slice(last.named) : []);
  const topics = [...names, ...matched.filter((name) => !names.has(name))];
  const wantsRanges = request.wantsRanges ?? last?.wantsRanges ?? false;
  const rebalanceTimeoutMs = request.rebalanceTimeoutMs ?? before?.rebalanceTimeoutMs ?? 0;
  const details = { pattern, named: names.size, wantsRanges, isAway: request.epoch === "away" };
  const isSame =
    rebalanceTimeoutMs === before?.rebalanceTimeoutMs &&
    isSameList(topics, before.topics) &&
    Object.entries(details).every(
      ([key, value]) => before.consumer?.[key as keyof typeof details] === value,
    );
  return isSame ? before : { topics, rebalanceTimeoutMs, consumer: { clientId, host, ...details } };
}

/** PERF: members with equal topics share one list. */
export function sharedList(topics: readonly string[], others: readonly Terms[]): readonly string[] {
  const lists = new Set(others.map((other) => other.topics));
  return [...lists].find((list) => isSameList(list, topics)) ?? topics;
}

/** Why a group cannot have this member besides the others; null if it can. */
export function validateSize(member: Terms, others: readonly Terms[]): Fault | null {
  if (member.topics.length > MEMBER_TOPICS_MAX) {
    const what = `a member can have at most ${MEMBER_TOPICS_MAX} topics; divide them among several groups`;
    return { code: "malformed", what };
  }
  if (others.length >= GROUP_MEMBERS_MAX) return limitReached("group-members");
  const all = [...others, member];
  let bytes = bytesOfLists(all.map(({ topics }) => topics));
  for (const { consumer } of all)
    if (consumer)
      bytes += consumer.clientId.length + consumer.host.length + utf8Length(consumer.pattern);
  return bytes > TERMS_BYTES_MAX ? TOO_LARGE : null;
}

/** The most that these lists take in an entry, where a list that equals the one before takes none. */
function bytesOfLists(lists: readonly (readonly string[])[]): number {
  const counts = new Map<readonly string[], number>();
  for (const list of lists) counts.set(list, (counts.get(list) ?? 0) + 1);
  let bytes = 0;
  for (const [list, count] of counts) {
    const runs = Math.min(count, lists.length - count + 1);
    bytes += runs * list.reduce((sum, name) => sum + name.length + 2, 0);
  }
  return bytes;
}
