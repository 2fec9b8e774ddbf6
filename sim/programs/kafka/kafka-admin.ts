// Creates topics through any Kafka broker, so that followers must pass the change to the leader.
// Afterwards every broker must show a topic that was acknowledged.

import { Metadata } from "../../../src/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/kafka/protocol/error-codes.ts";
import { CreateTopics } from "../../../src/kafka/protocol/topic-apis.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import type { Environment } from "../program-host.ts";
import { repeat, report } from "../schedule.ts";

export async function administer(
  environment: Environment,
  planned: ProgramOf<"kafka-admin">,
  id: number,
): Promise<void> {
  const { context, prng, dialKafka } = environment;
  const created: { name: string }[] = [];
  let count = 0;
  await repeat(environment, planned, async () => {
    const [one, other] = [0, 1].map(() => dialKafka(prng.pick(context.computers).address));
    const name = `kafka-${id}-${count++}`;
    const configs = [{ name: "segment.ms", value: `${count}` }];
    const response = await one?.send(CreateTopics, {
      topics: [{ name, numPartitions: 1, replicationFactor: -1, configs }],
    });
    if (response?.topics[0]?.errorCode === ERROR.none) created.push({ name });
    const metadata = await other?.send(Metadata, { topics: created });
    const lost = metadata?.topics.find(({ errorCode }) => errorCode !== ERROR.none);
    if (lost !== undefined)
      report(
        environment,
        "lost-write",
        `CreateTopics acknowledged ${lost.name}`,
        `Metadata answers ${lost.errorCode}`,
      );
    one?.close();
    other?.close();
  });
}
