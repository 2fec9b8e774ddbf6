// What nodes and clients agree on about dead letters. A dead letter is a record with more headers,
// so those headers do not count against the limit on a record's size.

/** The start of the names of these headers. */
export const DEAD_HEADER_PREFIX = "cairn-dead-";

/** This many bytes of such headers, names and values together, are free in each record. */
export const DEAD_HEADERS_BYTES_MAX: number = 16 * 1024;

/** The group whose lag in a topic of dead letters is the number of letters that wait. */
export function waitingGroupOf(topic: string): string {
  return `${topic}.waiting`;
}

/** The name of a topic of dead letters with this ending is the topic that stores which were replayed. */
export const PROGRESS_SUFFIX = ".replayed";

/** GROUP.retry-DELAY.TOPIC holds the records of TOPIC that GROUP will try again after DELAY. */
const RETRY_TOPIC = /^([a-z0-9_-]+)\.retry-(\d+)(ms|s|m|h)\.(.+)$/;

export const DELAY_UNITS_MS: Readonly<Record<string, number>> = {
  h: 3_600_000,
  m: 60_000,
  s: 1000,
  ms: 1,
};

export interface RetryTopic {
  /** The group's name, with a hash if a topic cannot have that name. */
  readonly owner: string;
  readonly delayMs: number;
  readonly source: string;
}

/** Null for any other topic. */
export function parseRetryTopic(name: string): RetryTopic | null {
  const [, owner, count, unit = "", source = ""] = RETRY_TOPIC.exec(name) ?? [];
  if (owner === undefined) return null;
  return { owner, delayMs: Number(count) * (DELAY_UNITS_MS[unit] ?? 1), source };
}

/** What the records are that a group has not passed in a topic. */
export function kindOfLag(group: string, topic: string): "records" | "retries" | "dead-letters" {
  if (group === waitingGroupOf(topic)) return "dead-letters";
  return RETRY_TOPIC.test(topic) ? "retries" : "records";
}
