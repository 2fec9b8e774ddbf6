// Draws plans in which all work of a log meets all other work: trims, backups, reads, copies of
// segments and new segments. Each takes a millisecond, so in other plans they hardly ever overlap.
// Here they come many times a second, and on each node some kinds of files are slow. All topics are
// trimmed, too: in other plans one that is not keeps every segment.

import type { Prng } from "../../src/base/prng.ts";
import type { FileEnding, PlanDraft } from "./plan.ts";
import { places } from "./swarm-mishaps.ts";
import { mishapsOf } from "./swarm-overlaps.ts";
import { drawLogSizes } from "./swarm-storage.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

const NODES = 3;
const WRITER = 0;
const TRIMMER = 1;
const APPOINTER = 2;
/** One of each for every node. */
const FIRST_KEEPER = 10;
const FIRST_SEEKER = 20;
const FIRST_READER = 30;
/** Two for every topic. */
const FIRST_OF_TOPICS = 40;

const BEGIN_MS = 700;
const ROUNDS = 2;
const ROUND_MS = 1700;
/** The last part of a round has no appends, so that trims can remove everything. */
const WRITING_MS = 1300;

const SLOW_FILES: readonly FileEnding[] = [
  ...([".index", ".seal", ".checkpoint.tmp", ".store.tmp", ".topics.tmp"] as const),
  ...([".incoming", "catalogue"] as const),
];
const CONDITIONS = [
  "corrupt",
  "lost end",
  "lost start",
  "lost start",
  "full",
  "cut",
  "cut",
] as const;

export function withBusyLog(
  prng: Prng,
  draft: Pick<PlanDraft, "format" | "seed" | "options">,
): PlanDraft {
  const sizes = { segmentBytesMax: prng.pick([3072, 6144]), indexEntriesMax: 16 };
  const memory = { preallocateBytes: prng.pick([0, 512]), cacheBytesMax: prng.pick([0, 0, 4096]) };
  // Topics with odd numbers are compacted.
  const topics = prng.pick([[], [0], [0], [0, 1], [0, 1]]);
  const starts = places(ROUNDS).map((nth) => BEGIN_MS + nth * ROUND_MS);
  const endsAtMs = BEGIN_MS + ROUNDS * ROUND_MS;
  const { operations, mishaps } = drawLostFirstEntries(prng.fork("last"), endsAtMs);
  return {
    ...draft,
    nodes: NODES,
    options: { ...draft.options, ...sizes, ...memory, ...drawLogSizes(prng.fork("sizes"), sizes) },
    ...(prng.chance(1, 3) ? { hasMachine: true } : {}),
    operations: [...starts.flatMap((atMs) => drawWork(prng, topics, atMs)), ...operations],
    mishaps: [...starts.flatMap((atMs) => drawHindrances(prng, topics, atMs)), ...mishaps],
    hasTrials: true,
    healAtMs: endsAtMs + 1200,
    finalBlackout: prng.chance(1, 2),
  };
}

function drawWork(prng: Prng, topics: readonly number[], atMs: number): OperationDraft[] {
  const every = (everyMs: number, forMs = ROUND_MS) => {
    return { atMs, everyMs, times: Math.floor(forMs / everyMs) };
  };
  const keep = prng.pick([0, 0, 4, 10]);
  const ofTopics = topics.flatMap((topic): OperationDraft[] => {
    const client = FIRST_OF_TOPICS + 2 * topic;
    const batches = { partition: 0, records: 3, bytes: 300, ...every(100, WRITING_MS) };
    const trim = { kind: "topic-trim", client: client + 1, topic } as const;
    const deletion = { ...trim, kind: "delete-topic", atMs: atMs + WRITING_MS } as const;
    return [
      { kind: "create-topic", client, topic, atMs },
      { kind: "topic-append", client, topic, ...batches },
      prng.chance(1, 5) ? deletion : { ...trim, ...every(prng.pick([70, 280])), keep },
    ];
  });
  const ofNodes = places(NODES).flatMap((node): OperationDraft[] => {
    const backup = { kind: "backup", client: FIRST_KEEPER + node, node } as const;
    const seek = { kind: "seek", client: FIRST_SEEKER + node, node, ...every(60) } as const;
    const read = { kind: "topic-read", client: FIRST_READER + node, node, ...every(110) } as const;
    const pauseMs = prng.pick([0, 0, 60]);
    return prng
      .shuffled<OperationDraft>([
        { ...backup, ...every(130), partBytes: 8192, pauseMs },
        prng.chance(1, 3) ? { ...seek, by: "time" } : { ...seek, by: "last", count: 12 },
        ...topics.slice(-1).map((topic) => ({ ...read, topic, by: "last", count: 30 }) as const),
      ])
      .slice(0, 2);
  });
  return [
    { kind: "append", client: WRITER, bytes: 1400, ...every(70, WRITING_MS) },
    { kind: "trim", client: TRIMMER, ...every(prng.pick([70, 140, 400])), keep },
    ...ofTopics,
    ...ofNodes,
  ];
}

/** Slow files and corrupt indexes on all nodes, and a rare condition of one. */
function drawHindrances(prng: Prng, topics: readonly number[], atMs: number): MishapDraft[] {
  const slow = places(NODES).flatMap((node): MishapDraft[] => {
    const spell = { node, atMs, forMs: ROUND_MS - 1 };
    const files = prng.pick([{}, {}, { files: ".checkpoint" }, { files: ".index" }] as const);
    const rots = places(prng.pick([0, 6])).map((nth): MishapDraft => {
      return { kind: "bit-rot", node, file: "index", bits: 40, atMs: atMs + 250 * (nth + 1) };
    });
    return [
      { kind: "slow-reads", ...spell, ...files, byMs: prng.pick([20, 80]) },
      { kind: "slow-disk", ...spell, files: prng.pick(SLOW_FILES), times: prng.pick([30, 100]) },
      ...rots,
    ];
  });
  const node = prng.below(NODES);
  const rotten = topics.length > 0 && prng.chance(1, 2) ? "topic-records" : "records";
  const spell = { node, atMs: atMs + 400 + prng.below(300), forMs: 600 };
  const condition = mishapsOf(prng.pick(CONDITIONS), { ...spell, followers: [], rotten });
  // The node needs a snapshot or a repair when its condition ends, and finds little room.
  const full = { kind: "disk-error", error: "full", failPerMille: 600, restartMs: 20 } as const;
  const after = { ...spell, atMs: spell.atMs + spell.forMs, forMs: 400 };
  const effect = { nth: prng.between(1, 6), of: "unlink", edge: "after" } as const;
  const how = prng.pick(["process", "power"] as const);
  const next = prng.pick<MishapDraft[]>([
    [],
    [{ ...full, ...after }],
    [{ ...full, ...after, files: ".incoming" }],
    [{ kind: "crash", node, how, effect, atMs: after.atMs, downMs: 20 }],
  ]);
  return [...slow, ...condition, ...next];
}

/** Everything is trimmed. Then the leader is cut off, and the first entries of its log are lost. */
function drawLostFirstEntries(prng: Prng, atMs: number): Pick<PlanDraft, "operations" | "mishaps"> {
  const append = { kind: "append", client: WRITER, producer: false } as const;
  const batches = { times: 4, bytes: prng.pick([100, 1400]) };
  return {
    operations: [
      { kind: "transfer", client: APPOINTER, atMs, to: prng.below(NODES) },
      { ...append, atMs: atMs + 100 },
      { kind: "trim", client: WRITER, atMs: atMs + 150, keep: 0 },
      { ...append, atMs: atMs + 410, ...batches },
    ],
    mishaps: [{ kind: "partition", side: ["leader"], atMs: atMs + 400, forMs: 700 }],
  };
}
