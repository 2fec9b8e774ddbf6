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

/** GROUP.retry-DELAY.TOPIC holds the records of TOPIC that GROUP will try again after DELAY. */
export const RETRY_TOPIC: RegExp = /^([a-z0-9_-]+)\.retry-(\d+)(ms|s|m|h)\.(.+)$/;

/** What the records are that a group has not passed in a topic. */
export function kindOfLag(group: string, topic: string): "records" | "retries" | "dead-letters" {
  if (group === waitingGroupOf(topic)) return "dead-letters";
  return RETRY_TOPIC.test(topic) ? "retries" : "records";
}
