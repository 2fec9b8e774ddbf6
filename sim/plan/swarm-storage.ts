// Draws what reaches the rare work of a log: small pieces in which it reads and writes, faults of
// one kind of file, and faults that meet a stop, a snapshot or compaction. A fault of the whole
// disk nearly always strikes the active store, which gets most operations.

import type { LogSizes } from "../../src/base/log-sizes.ts";
import type { Prng } from "../../src/base/prng.ts";
import type { FileEnding, PlanDraft } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];
type Options = NonNullable<PlanDraft["options"]>;

interface Parts {
  readonly operations: readonly OperationDraft[];
  readonly mishaps: readonly MishapDraft[];
}

/** What the plan contains already. */
interface Rest {
  readonly founders: number;
  readonly healAtMs: number;
  /** Whether an operator may trim the log. */
  readonly mayTrim: boolean;
  readonly hasTopics: boolean;
  readonly focus: Focus;
  readonly mishaps: readonly MishapDraft[];
}

/** Clients and operators of these situations. */
const WRITER = 190;
const TRIMMER = 191;
const READER = 192;
const APPOINTER = 193;
const FILLER = 194;
/** No other client uses them. Topics with odd numbers are compacted. */
const COMPACTED_TOPIC = 7;
const DELETED_TOPIC = 6;

/** Situations that need a working cluster come first. Other mishaps of that time come later. */
const BEGIN_MS = 600;
const CALM_MS = 2700;
const POSTPONED_MS = 1200;

/** A scan reads whole sectors. */
const SECTOR_BYTES = 512;

/** These cause thousands of reads if they are small. */
const COSTLY_SIZES: ReadonlySet<string> = new Set(["blocksMax", "compactReadBytes"]);

/** Most plans have small sizes, each of them in most of these plans. */
export function drawLogSizes(prng: Prng, { segmentBytesMax = 65_536 }: Options): Options {
  if (!prng.chance(7, 8)) return {};
  const sectors = Math.ceil(segmentBytesMax / prng.pick([2, 5]) / SECTOR_BYTES);
  const all: Record<keyof LogSizes, readonly number[]> = {
    scanChunkBytes: [sectors * SECTOR_BYTES],
    checkpointFirstBytes: [64, 200],
    checkpointPieceBytes: [200, 700],
    readsInFlightMax: [1, 3],
    readBytesMax: [3000, 8000],
    probeBytes: [16, 200],
    gapBytes: [0, 500],
    spanBytesMax: [300, 2000],
    spanSegmentsMax: [1, 2],
    hintsMax: [0, 2],
    blockSlots: [5, 16],
    largeEntryBytes: [0, 300],
    rowsAtOnce: [1, 3],
    blocksMax: [2, 8],
    groupBytesMax: [1000, 3000],
    largeGroupBytes: [500],
    slackMin: [1, 16],
    surplusSealsMax: [0],
    applyBytesMax: [1, 1500],
    digestReadBytes: [1500],
    compactReadBytes: [1, 1500],
    compactRecordsMin: [20],
    keysBytesMax: [400, 1500],
    blockRecords: [1, 8],
  };
  const some = Object.entries(all).flatMap(([name, sizes]) => {
    const own = prng.fork(name);
    return own.chance(COSTLY_SIZES.has(name) ? 1 : 3, 4) ? [[name, own.pick(sizes)]] : [];
  });
  return {
    logSizes: Object.fromEntries(some),
    refillBytesMax: prng.pick([500, 3000]),
    ...(prng.chance(1, 4) ? { backlogBytesMax: 4096 } : {}),
  };
}

/** The mishaps that are returned include those of `rest`. */
export function drawStorage(prng: Prng, rest: Rest): Parts {
  const often = rest.focus === "storage" || rest.focus === "topics" ? 2 : 1;
  const maybe = (name: string, oneIn: number, draw: (own: Prng, rest: Rest) => Parts) => {
    const own = prng.fork(name);
    return own.chance(often, oneIn) ? [draw(own, rest)] : [];
  };
  const early = [
    // Records of topics would keep the log from being trimmed.
    ...(rest.mayTrim && !rest.hasTopics ? maybe("snapshots", 12, drawHinderedSnapshots) : []),
    ...(rest.hasTopics ? maybe("cleaning", 2, drawHinderedCleaning) : []),
  ];
  if (early.length === 0 && rest.mayTrim && !rest.hasTopics)
    early.push(...maybe("refill", 12, drawOvertakenRefill));
  const mishaps = rest.mishaps.map((mishap) => {
    const mayDisturb = early.length > 0 && mishap.atMs < CALM_MS;
    return mayDisturb ? { ...mishap, atMs: mishap.atMs + POSTPONED_MS } : mishap;
  });
  const stops = prng.fork("stops");
  const parts = [
    { operations: [], mishaps },
    ...early,
    ...maybe("files", 2, drawFileFaults),
    ...maybe("reads", 6, drawCorruptReads),
    ...maybe("full stop", 10, drawStopWhileFull),
    ...(stops.chance(1, 2) ? [drawStopsInTrouble(stops, mishaps)] : []),
  ];
  return {
    operations: parts.flatMap(({ operations }) => operations),
    mishaps: parts.flatMap(({ mishaps }) => mishaps),
  };
}

const ENDINGS: readonly FileEnding[] = [".index", ".seal", ".checkpoint.tmp", "catalogue"];
const TOPIC_ENDINGS: readonly FileEnding[] = [".topics.tmp", ".topics.tmp", ".store.tmp"];

/** Operations on one kind of file are slow or fail, or the node crashes at one of them. */
function drawFileFaults(prng: Prng, { founders, healAtMs, hasTopics }: Rest): Parts {
  const mishaps = Array.from({ length: prng.between(1, 3) }, (): MishapDraft => {
    const files = prng.pick(hasTopics && prng.chance(2, 3) ? TOPIC_ENDINGS : ENDINGS);
    const place = { node: prng.below(founders), atMs: 1500 + prng.below(healAtMs - 4000) };
    const spell = { ...place, files, forMs: prng.pick([1000, 3000]) };
    const kind = prng.pick(["crash", "crash", "slow", "error"] as const);
    if (kind === "slow") return { kind: "slow-disk", ...spell, times: prng.pick([20, 300]) };
    if (kind === "error") {
      const error = prng.pick(["full", "full", "read", "write", "sync"] as const);
      const failPerMille = prng.pick([300, 1000]);
      return { kind: "disk-error", ...spell, error, failPerMille, restartMs: 200 };
    }
    const effect = { nth: prng.between(1, 4), of: "any", edge: "after", files } as const;
    return { kind: "crash", ...place, how: prng.pick(["process", "power"]), effect, downMs: 20 };
  });
  return { operations: [], mishaps };
}

/** An operator stops a node whose disk is full, slow or failing, as operators do. */
function drawStopsInTrouble(prng: Prng, mishaps: readonly MishapDraft[]): Parts {
  const stops = mishaps.flatMap((mishap): MishapDraft[] => {
    const { kind, atMs } = mishap;
    if (kind !== "disk-filled" && kind !== "disk-error" && kind !== "slow-disk") return [];
    const afterMs = prng.below(kind === "disk-filled" ? 2000 : mishap.forMs);
    return [
      { kind: "stop", node: mishap.node, atMs: atMs + afterMs, downMs: prng.pick([20, 300]) },
    ];
  });
  return { operations: [], mishaps: stops };
}

/** A disk stays full until entries wait for room, and then its node is stopped. */
function drawStopWhileFull(prng: Prng, { founders, healAtMs }: Rest): Parts {
  const node = prng.below(founders);
  const atMs = 1500 + prng.below(healAtMs - 3000);
  const full = { kind: "disk-error", error: "full", failPerMille: 1000, restartMs: 200 } as const;
  return {
    operations: [{ kind: "append", client: FILLER, atMs, times: 8, everyMs: 40, bytes: 1400 }],
    mishaps: [
      { ...full, node, atMs, forMs: 700 },
      { kind: "stop", node, atMs: atMs + 600, downMs: 150 },
    ],
  };
}

/** Records become corrupt on a node that cannot reach its peers, and clients read there. */
function drawCorruptReads(prng: Prng, { founders, healAtMs }: Rest): Parts {
  const node = prng.below(founders);
  const atMs = 3000 + prng.below(healAtMs - 4500);
  const seek = { kind: "seek", client: READER, node, by: "offset", times: 3, everyMs: 15 } as const;
  return {
    operations: Array.from({ length: 10 }, (_, nth) => {
      return { ...seek, atMs: atMs + 20 + 60 * nth, perMille: prng.below(900) };
    }),
    mishaps: [
      { kind: "partition", side: [node], atMs, forMs: 700 },
      { kind: "bit-rot", node, file: "records", bits: 8, atMs: atMs + 10 },
      // The node knows of the first damage by now, and cannot repair it yet.
      { kind: "bit-rot", node, file: "records", bits: 8, atMs: atMs + 300 },
    ],
  };
}

/**
 * A node falls behind the start of the log while that goes on moving. It had no room for its last
 * checkpoint, or is so slow to write snapshots that newer ones overtake them.
 */
function drawHinderedSnapshots(prng: Prng, { founders }: Rest): Parts {
  const node = prng.below(founders);
  const atMs = BEGIN_MS;
  const full = { kind: "disk-error", error: "full", failPerMille: 1000, restartMs: 20 } as const;
  const slow = { kind: "slow-disk", files: ".incoming", times: prng.pick([300, 1000]) } as const;
  const crash = {
    kind: "crash-at-moment",
    moment: "install",
    how: "power",
    atMs,
    downMs: 20,
  } as const;
  return {
    operations: [
      { kind: "append", client: WRITER, atMs, times: 38, everyMs: 50, bytes: 1400 },
      { kind: "trim", client: TRIMMER, atMs: atMs + 500, times: 20, everyMs: 75, keep: 5 },
      // Each leader has other checkpoints.
      { kind: "transfer", client: APPOINTER, atMs: atMs + 1300, times: 4, everyMs: 150, to: null },
    ],
    mishaps: [
      { ...full, node, files: ".checkpoint.tmp", atMs, forMs: 1100 },
      { kind: "partition", side: [node], atMs: atMs + 500, forMs: 600 },
      { ...slow, node, atMs: atMs + 1100, forMs: 1000 },
      ...(prng.chance(1, 3) ? [{ ...crash, nth: prng.between(1, 12) }] : []),
    ],
  };
}

/** A node loses several stores, and the others trim some of those records before it asks. */
function drawOvertakenRefill(prng: Prng, { founders }: Rest): Parts {
  const node = prng.below(founders);
  const atMs = BEGIN_MS + 1100;
  const lost = { kind: "lose-file", node, file: "middle-store", downMs: 300 } as const;
  return {
    operations: [
      { kind: "append", client: WRITER, atMs: BEGIN_MS, times: 30, everyMs: 30, bytes: 1400 },
      { kind: "trim", client: TRIMMER, atMs: atMs - 300, keep: 100_000 },
      { kind: "trim", client: TRIMMER, atMs: atMs + 20, keep: prng.pick([30, 60, 100]) },
    ],
    mishaps: [0, 1, 2, 3].map((nth) => ({ ...lost, atMs: atMs + nth })),
  };
}

/**
 * Two topics fill some segments. One is compacted, and the other one is deleted. Meanwhile a node
 * has no room for copies, or its records become corrupt while the others compact theirs.
 */
function drawHinderedCleaning(prng: Prng, { founders, healAtMs }: Rest): Parts {
  const node = prng.below(founders);
  const atMs = BEGIN_MS;
  const append = { kind: "topic-append", partition: 0, records: 4, bytes: 300 } as const;
  const [compacted, deleted] = [
    { client: WRITER, topic: COMPACTED_TOPIC },
    { client: TRIMMER, topic: DELETED_TOPIC },
  ];
  const full = { kind: "disk-error", error: "full", failPerMille: 300, restartMs: 20 } as const;
  const mishaps: MishapDraft[] = prng.chance(1, 2)
    ? [{ ...full, node, files: ".store.tmp", atMs, forMs: 4000 }]
    : [
        { kind: "partition", side: [node], atMs: atMs + 600, forMs: 1500 },
        { kind: "bit-rot", node, file: "topic-records", bits: 3, atMs: atMs + 610 },
      ];
  return {
    operations: [
      { kind: "create-topic", ...compacted, atMs },
      { ...append, ...compacted, atMs: atMs + 50, times: 12, everyMs: 90 },
      { kind: "create-topic", ...deleted, atMs },
      { ...append, ...deleted, atMs: atMs + 50, times: 7, everyMs: 70 },
      { kind: "delete-topic", ...deleted, atMs: prng.pick([atMs + 1500, healAtMs - 300]) },
    ],
    mishaps,
  };
}
