// Draws endings in which the log of one member differs from those of the others for a while: it has
// a forged entry, was removed and returns, or catches up slowly with topics that were cleaned.

import type { Prng } from "../../src/base/prng.ts";
import type { Plan, PlanDraft } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];

const APPOINTER = 120;
const WRITER = 121;
const KEY_WRITER = 122;
const READER = 123;
const KEY_READER = 124;
const KEEPER = 125;
/** No other client uses them. Topics with odd numbers are compacted. */
const TRIMMED_TOPIC = 18;
const COMPACTED_TOPIC = 29;

/** A cluster of three can do without one disk only. */
const DAMAGING: ReadonlySet<string> = new Set(["wipe", "older-image", "lost-write", "disk-filled"]);

/** A later member, or an empty disk, could get the forged entry. So could a copy of a store. */
export function mayForge({ nodes, operations, mishaps }: Plan): boolean {
  const isChanged = operations.some(({ kind }) => /member|topic/.test(kind));
  return nodes === 3 && !isChanged && mishaps.every(({ kind }) => !DAMAGING.has(kind));
}

/** The node may lead when its entry is compared, and the first questions about it may be lost. */
export function withForgedEntry(prng: Prng, plan: Plan, atMs: number): PlanDraft {
  const [node = 0, other = 0] = prng.shuffled(places(plan.nodes));
  const append = { kind: "append", client: WRITER, bytes: 1400 } as const;
  const lost = { kind: "rule", message: "digest", verdict: "drop", atMs, forMs: 1400 } as const;
  const from = prng.pick([[], [], [node], [other]]);
  return {
    ...plan,
    options: { ...plan.options, segmentBytesMax: 8192 },
    operations: [
      ...plan.operations,
      { ...append, atMs, times: 6 },
      { ...append, atMs: atMs + 100, times: 2, everyMs: 50, bytes: 16 },
      { kind: "transfer", client: APPOINTER, atMs: atMs + 600, to: prng.pick([node, other]) },
      { ...append, atMs: atMs + 900, times: 7 },
    ],
    mishaps: [
      ...plan.mishaps,
      { kind: "forge", node, atMs: atMs + 300, forMs: 2900 },
      ...(from.length === 0 ? [] : [{ ...lost, from }]),
    ],
    healAtMs: atMs + 3300,
  };
}

/** A node is removed, misses some keys, and returns before or after deletions expire. */
export function withAbsence(prng: Prng, plan: Plan, atMs: number): PlanDraft {
  const place = { client: KEY_WRITER, topic: COMPACTED_TOPIC, atMs };
  const change = { client: APPOINTER, node: prng.below(plan.nodes) };
  return {
    ...plan,
    operations: [
      ...plan.operations,
      { kind: "transfer", client: APPOINTER, atMs: atMs - 200, to: (change.node + 1) % plan.nodes },
      { kind: "create-topic", ...place, tombstoneMs: prng.pick([60_000, 300]) },
      { kind: "topic-append", ...place, partition: 0, times: 12, everyMs: 120, records: 3 },
      { kind: "remove-member", ...change, atMs: atMs + 800 },
      { kind: "add-member", ...change, atMs: atMs + 1700 },
    ],
    healAtMs: atMs + 2000,
    outside: [],
  };
}

/**
 * A node is cut off while its topics are trimmed, compacted and cleaned. It then gets what is left
 * one entry at a time, and clients read there after each.
 */
export function withSlowReturn(prng: Prng, plan: Plan, atMs: number): PlanDraft {
  const founders = plan.founders ?? plan.nodes;
  const node = prng.below(founders);
  const [cutAtMs, backAtMs] = [atMs + 300, atMs + 1700];
  const trimmed = { client: WRITER, topic: TRIMMED_TOPIC };
  const compacted = { client: KEY_WRITER, topic: COMPACTED_TOPIC };
  const append = { kind: "topic-append", partition: 0, bytes: 600 } as const;
  const read = { kind: "topic-read", node, atMs: backAtMs, times: 30, everyMs: 40 } as const;
  const operations = [trimmed, compacted].flatMap((place): OperationDraft[] => [
    { kind: "create-topic", ...place, atMs },
    { ...append, ...place, atMs, times: 2 },
    { ...append, ...place, atMs: cutAtMs, times: 10 },
  ]);
  const slow = { kind: "rule", message: "append-reply", verdict: "deliver-after" } as const;
  return {
    ...plan,
    options: {
      ...plan.options,
      segmentBytesMax: 4096,
      appendBytesMax: 1024,
      appendsInFlightMax: 1,
    },
    operations: [
      ...plan.operations,
      { kind: "transfer", client: APPOINTER, atMs: atMs - 200, to: (node + 1) % founders },
      ...operations,
      { kind: "topic-trim", ...trimmed, atMs: cutAtMs + 300, keep: prng.between(2, 6) },
      // Only sealed segments are cleaned.
      { kind: "append", client: WRITER, atMs: cutAtMs + 350, times: 4, bytes: 1400 },
      {
        ...read,
        ...trimmed,
        client: READER,
        by: prng.pick(["offset", "offset", "time", "follow"]),
      },
      { ...read, ...compacted, client: KEY_READER, times: 12, everyMs: 100 },
      { kind: "backup", client: KEEPER, node, atMs: backAtMs + prng.below(600) },
    ],
    mishaps: [
      ...plan.mishaps,
      { kind: "partition", side: [node], atMs: cutAtMs, forMs: backAtMs - cutAtMs },
      { ...slow, from: [node], afterMs: 45, atMs: backAtMs, forMs: 1200 },
    ],
    healAtMs: backAtMs + 1200,
  };
}
