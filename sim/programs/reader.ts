// A program that reads a topic with the client library. It gets each record once and in order,
// except those that retention or compaction has removed.

import { CairnError } from "../../src/client/client.ts";
import type { ProgramOf } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { maybeReport, repeat, topicOf } from "./schedule.ts";
import type { ServedRecords } from "./served-records.ts";

export async function read(
  environment: ProgramEnvironment,
  planned: ProgramOf<"reader">,
  served: ServedRecords,
): Promise<void> {
  const topic = topicOf(planned);
  const client = environment.connect({ attemptTimeoutMs: 500 });
  /** By partition. */
  const next: number[] = [];
  const readOn = async (follow: boolean, signal = new AbortController().signal) => {
    const { partitions } = await client.describeTopic(topic, { signal });
    const options = { follow, signal, ifTrimmed: "earliest" } as const;
    const records =
      planned.topic === null
        ? client.read({ ...options, from: next[0] ?? 0 })
        : client.topic(topic).read({ ...options, from: [...next] });
    for await (const record of records) {
      const { partition = 0, offset } = record;
      maybeReport(environment, served.findMisread(topic, partition, next[partition] ?? 0, record));
      next[partition] = offset + 1;
    }
    // A read that ends without an error has all that was acknowledged before it.
    for (const [partition, { startOffset, endOffset }] of partitions.entries()) {
      const from = Math.max(startOffset, next[partition] ?? 0);
      maybeReport(environment, served.findSkipped(topic, partition, from, endOffset));
    }
  };
  await repeat(environment, planned, async () => {
    const over = new AbortController();
    void Promise.race([sleep(planned.forMs), environment.healed]).then(() => over.abort(null));
    await outcomeOf(readOn(planned.follows, over.signal));
  });
  await environment.healed;
  for (;;) {
    const outcome = await outcomeOf(readOn(false));
    if (!(outcome instanceof CairnError) || outcome.code === "unknown-topic") break;
    await sleep(100);
  }
  client.destroy();
}
