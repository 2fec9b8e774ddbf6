// The moments of a Kafka client's work that a proxy can see, and at which it can hold a message.

export const PROXY_POINTS = [
  "before-append",
  "after-append",
  "before-commit",
  "after-commit",
  "after-fetch",
] as const;

/** "before": the request has not reached the cluster. "after": the response has not reached the client. */
export type ProxyPoint = (typeof PROXY_POINTS)[number];

/** Stands in for the topic when a transaction is committed. */
export const TRANSACTION = "transaction";

/** A message about several topics passes one point for each. */
export interface Passage {
  readonly at: ProxyPoint;
  readonly topic: string;
}
