// What the commands, the doctor and the console say about a group: why it makes no progress, how many
// processes it has, and how many retries wait.

import type {
  CairnClient,
  GroupDescription,
  GroupPosition,
  GroupStall,
} from "../../client/client.ts";
import { CairnError } from "../../client/errors.ts";
import { ownerOf } from "../../client/workers/retry-topics.ts";
import { parseRetryTopic } from "../../core/base/dead-letters.ts";

/** This many offsets of a retry topic are read to count its records. More are estimated from those. */
const COUNTED_OFFSETS_MAX = 200;

const REASONS: Readonly<Record<GroupStall["reason"], string>> = {
  outage: "its worker waits for the end of an outage",
  paused: "its worker is paused",
  retrying: "its worker waits to try a record again",
  stopped: "an error has stopped its worker",
  transaction: "an open transaction holds it back",
  "no-members": "it has no members",
  unknown: "its members commit nothing there",
};

/** Says why, with the error or the transaction. */
export function describeReason({ reason, error, transaction }: GroupStall): string {
  // A later release may have more reasons.
  const why = REASONS[reason] ?? reason;
  const detail = reason === "transaction" ? transaction : error;
  return detail === "" ? why : `${why}: ${detail}`;
}

export function describeStall(stall: GroupStall): string {
  const since = new Date(stall.sinceMs).toISOString().replace(/\.\d+/, "");
  return `no progress in ${stall.topic}/${stall.partition} since ${since}; ${describeReason(stall)}`;
}

export function isOwnRetryTopic(group: string, topic: string): boolean {
  return parseRetryTopic(topic)?.owner === ownerOf(group);
}

/** Leaves out the second member with which a worker reads the retry topics that appeared after its start. */
export function listProcesses({
  name,
  members,
}: Pick<GroupDescription, "name" | "members">): GroupDescription["members"] {
  const isSecond = ({ topics }: (typeof members)[number]) =>
    topics.length > 0 && topics.every((topic) => isOwnRetryTopic(name, topic));
  return members.every(isSecond) ? members : members.filter((member) => !isSecond(member));
}

export function measureLag({ offset, startOffset, endOffset }: GroupPosition): number {
  return Math.max(0, endOffset - Math.max(startOffset, offset ?? 0));
}

/**
 * The lag of a position. In a retry topic it counts the records, because the marker of each one's
 * transaction has an offset too. `denied` collects the topics not to read again, because denials raise an alert.
 */
export async function countWaiting(
  client: CairnClient,
  position: GroupPosition,
  denied: Set<string> = new Set(),
): Promise<number> {
  const [{ topic, partition, endOffset }, lag] = [position, measureLag(position)];
  if (lag === 0 || denied.has(topic) || parseRetryTopic(topic) === null) return lag;
  const [from, limit] = [endOffset - lag, Math.min(lag, COUNTED_OFFSETS_MAX)];
  const options = { partition, from, limit, ifTrimmed: "earliest", ifHeld: "end" } as const;
  try {
    const offsets = await Array.fromAsync(
      client.topic(topic).read(options),
      ({ offset }) => offset,
    );
    return Math.round((offsets.filter((offset) => offset < from + limit).length * lag) / limit);
  } catch (error) {
    const code = error instanceof CairnError ? error.code : null;
    if (code === "permission-denied") denied.add(topic);
    else if (code !== "unknown-topic" && code !== "topic-deleted") throw error;
    return lag;
  }
}
