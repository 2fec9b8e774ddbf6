// Draws the story of a service from a seed: its topic, the options of two versions of its worker, how
// the handler treats each record, and what happens to its processes.

import { Prng } from "../../../../src/core/base/prng.ts";

/** A flaky record fails for its first second, and a broken one until its letter is replayed. */
export type Way = "healthy" | "flaky" | "broken" | "hangs-once" | "kills";

export type Version = ReturnType<typeof drawVersion>;
export type Story = ReturnType<typeof drawStory>;

function drawVersion(prng: Prng, isExactlyOnce: boolean) {
  return {
    order: !isExactlyOnce && prng.chance(3, 4) ? ("key" as const) : ("partition" as const),
    concurrency: prng.pick([1, 8, 8, 16]),
    retries: prng.pick([0, 2]),
    backoffMs: 100,
    retryDelaysMs: prng.pick<number[]>([[], [2000], [1500, 3000]]),
    commitIntervalMs: prng.pick([0, 0, 5000]),
    batchRecordsMax: prng.pick([7, 500]),
    batchTimeoutMs: prng.pick([1000, 10_000]),
  };
}

export function drawStory(seed: number) {
  const prng = new Prng(`worker/${seed}`);
  const isExactlyOnce = prng.chance(1, 3);
  const topic = prng.pick(["plain", "transactional", "compacted", "with-retention"] as const);
  const partitions = prng.pick([1, 2, 2]);
  const hotRecords = topic !== "compacted" && prng.chance(1, 2) ? 40 : 0;
  const records = Array.from({ length: 60 }, (_, n) => ({
    key: n < hotRecords ? "hot" : `key ${n}`,
    partition: n < hotRecords ? partitions - 1 : n % partitions,
    way: "healthy" as Way,
  }));
  for (const way of ["flaky", "broken", "hangs-once", "kills"] as const)
    if (prng.chance(1, 2)) prng.pick(records.slice(hotRecords)).way = way;
  return {
    seed,
    isExactlyOnce,
    topic,
    partitions,
    records,
    callMs: prng.pick([0, 20, 400, 400]),
    killMs: prng.pick([0, 1500, 1500]),
    stable: drawVersion(prng, isExactlyOnce),
    next: drawVersion(prng, isExactlyOnce),
    event: prng.pick([
      "none",
      "two-bad-starts",
      "crash-after-append",
      "deploy-and-go-back",
      "failing-canary",
      "two-slow-processes",
    ] as const),
  };
}
