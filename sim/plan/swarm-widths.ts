// Draws a topic that is larger than the units of formats, which no option can make small: more
// partitions and entries in a segment than a block of its topic file holds, and partitions on two
// pages of a checkpoint.

import type { Prng } from "../../src/base/prng.ts";
import { type Plan, type PlanDraft, planOf } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];

const MAKER = 140;
const FIRST_WRITER = 141;
const WRITERS = 8;
const PARTITIONS = 300;
/** No other client uses them. */
const FORMER_TOPIC = 24;
const WIDE_TOPIC = 26;

/** The same plan, in a few seeds with such a topic. */
export function withWideTopic(prng: Prng, plan: Plan): Plan {
  const { options, operations, mishaps } = plan;
  // Other parts of a plan have asked for small segments, and a small disk for small checkpoints.
  if (options.segmentBytesMax < 16_384 || mishaps.some(({ kind }) => kind === "disk-filled"))
    return plan;
  if (!operations.some(({ kind }) => kind === "create-topic") || !prng.chance(1, 2)) return plan;
  const [former, wide] = [FORMER_TOPIC, WIDE_TOPIC].map((topic) => ({ client: MAKER, topic }));
  // The rows of the last partition follow those of all others, so they cross a block.
  const appends = places(WRITERS).map((nth): OperationDraft => {
    const place = {
      client: FIRST_WRITER + nth,
      topic: WIDE_TOPIC,
      partition: nth < 4 ? PARTITIONS - 1 : null,
    };
    return { kind: "topic-append", ...place, atMs: 900, times: 50, bytes: 16, producer: true };
  });
  const sizes = { segmentBytesMax: 65_536, indexEntriesMax: 350, cacheBytesMax: 4096 };
  return planOf({
    ...plan,
    options: { ...options, ...sizes },
    operations: [
      ...operations,
      // Partitions are numbered in the order of their creation.
      { kind: "create-topic", ...former, atMs: 400, partitions: 900 },
      { kind: "delete-topic", ...former, atMs: 401 },
      { kind: "create-topic", ...wide, atMs: 402, partitions: PARTITIONS },
      ...appends,
    ],
  });
}
