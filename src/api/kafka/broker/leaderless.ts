// A member without a leader closes the connection, because only that makes most clients ask another
// member. A consumer of kafka-python would throw that out of its loop. So it gets errors that it
// retries instead, as from a broker of Kafka that has lost its controllers.

import { Metadata } from "../protocol/cluster-apis.ts";
import { ERROR } from "../protocol/error-codes.ts";
import { FindCoordinator } from "../protocol/group-apis.ts";
import type { Api, RequestOf, ResponseOf } from "../protocol/schema.ts";
import { mayBePythonConsumer } from "./client-kinds.ts";
import { CATCH_UP, clusterOf } from "./cluster.ts";
import { NO_COORDINATOR } from "./groups/coordinator.ts";
import type { KafkaCall } from "./handler.ts";

export function mayAnswerWithoutLeader(api: Api): boolean {
  return api === Metadata || api === FindCoordinator;
}

/** Null if the usual handling applies. The response names only brokers, so it needs no right. */
export function responseWithoutLeader(
  api: Api,
  request: unknown,
  call: KafkaCall,
  hasWaited = false,
): object | null {
  if (!mayAnswerWithoutLeader(api)) return null;
  const status = mayBePythonConsumer(call) ? call.service.status() : null;
  if (status === null || status.leader !== null) return null;
  // While this request waits, the client would send others to the members that are down.
  if (api === FindCoordinator) {
    const { coordinatorKeys } = request as RequestOf<typeof FindCoordinator>;
    const coordinators = coordinatorKeys.map((key) => ({ key, ...NO_COORDINATOR }));
    return { ...NO_COORDINATOR, coordinators };
  }
  // Metadata without partitions makes a group rebalance, so an ordinary election is waited for.
  const now = call.clock.now();
  if (!hasWaited && now - (call.history.leaderlessSince() ?? now) < CATCH_UP) return null;
  const { topics: asked, allowAutoTopicCreation } = request as RequestOf<typeof Metadata>;
  // That is the admin client, which would report that there are no topics.
  if (asked === null && !allowAutoTopicCreation) return null;
  // The client must keep the other members, in case this one fails too.
  const { id, brokers } = clusterOf(call.history.lastWithLeader ?? status, call.listener);
  const topics = (asked ?? []).map((topic) => ({ ...topic, errorCode: ERROR.leaderNotAvailable }));
  // The client also throws if a response has only one topic, and that has an error.
  if (topics.length === 1) topics.push(...topics);
  return { brokers, clusterId: id, topics } satisfies ResponseOf<typeof Metadata>;
}
