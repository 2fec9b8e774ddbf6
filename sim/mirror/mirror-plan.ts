// What a run of the mirror does, and how a seed draws it. An operator takes the steps one after the
// other, while the instances of the mirror run.

import { Prng } from "../../src/core/base/prng.ts";
import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import type { SideName } from "../../src/mirror/side.ts";
import { type Plan, planOf } from "../plan/plan.ts";

export interface PlannedTopic {
  readonly name: string;
  readonly partitions: number;
  /** Null unless the topic is compacted. */
  readonly tombstoneMs: number | null;
}

/** A fault of one instance. "late" delays a request, and "late-crash" also ends its process. */
export interface InstanceFault {
  readonly kind: "crash" | "freeze" | "late" | "late-crash" | "disconnect";
  readonly instance: number;
  /** It strikes at once, or waits for the nth such point. A question for the producer's count is an append, too. */
  readonly at: "now" | "after-batch" | (typeof POINTS)[number];
  readonly nth: number;
  readonly forMs: number;
}

export type Write = "append" | "commit" | "abort" | "delete-keys";
type TopicStep = Write | "trim" | "grow" | "keep-tombstones" | "other-writer";

export type MirrorStep =
  | InstanceFault
  | { readonly kind: TopicStep; readonly topic: string; readonly count: number }
  | { readonly kind: "delete-topic"; readonly topic: string; readonly side: SideName }
  | { readonly kind: "back-up" | "restore" | "crash-leader"; readonly side: SideName }
  /** Deletes the copies of the topics that the mirror has stopped, as its messages advise. */
  | { readonly kind: "obey" }
  /** Ends the faults so far, and waits until each topic is copied or stopped. */
  | { readonly kind: "settle" }
  | { readonly kind: "wait"; readonly forMs: number };

export interface MirrorPlan {
  readonly seed: string;
  readonly nodes: Readonly<Record<SideName, number>>;
  readonly topics: readonly PlannedTopic[];
  /** An instance that does not follow runs again and again, like a periodic job. */
  readonly instances: readonly { readonly follow: boolean }[];
  readonly name: string | null;
  readonly skipGaps: boolean;
  readonly steps: readonly MirrorStep[];
}

export const POLL_MS = 400;
export const LONG_TOMBSTONE_MS = 3_600_000;
const SHORT_TOMBSTONE_MS = 2000;
/** Compaction has removed a short-lived tombstone after this time. */
const EXPIRY_MS = 4 * SHORT_TOMBSTONE_MS;
const SIDES = ["source", "target"] as const;
const POINTS = ["before-append", "after-append", "before-commit", "after-commit"] as const;

interface Draw extends Pick<MirrorPlan, "topics" | "instances"> {
  readonly prng: Prng;
  /** The topic that the scene is about. */
  readonly topic: string;
}

const SETTLE: MirrorStep = { kind: "settle" };
const wait = (forMs: number): MirrorStep => ({ kind: "wait", forMs });

function write({ prng, topic }: Draw): MirrorStep {
  const kinds = ["append", "append", "commit", "abort", "delete-keys"] as const;
  const kind = topic === DEFAULT_TOPIC ? "append" : prng.pick(kinds);
  return { kind, topic, count: prng.pick([1, 1, 2, 6]) };
}

function strike({ prng, instances }: Draw, given: Partial<InstanceFault> = {}): InstanceFault {
  const kind = prng.pick(["crash", "freeze", "late", "late-crash", "disconnect"] as const);
  return {
    kind,
    instance: prng.below(instances.length),
    at: prng.pick(POINTS),
    nth: prng.pick([1, 1, 2, 3]),
    forMs: prng.pick([30, 300, 1000, 2500]),
    ...given,
  };
}

function strikeAll(draw: Draw, given: Partial<InstanceFault>): MirrorStep[] {
  return draw.instances.map((_, instance) => strike(draw, { ...given, instance }));
}

/** Deletes keys, and fills segments until the tombstones have expired. */
function expireTombstones({ topic }: Draw): MirrorStep[] {
  const fill: MirrorStep[] = [{ kind: "append", topic, count: 12 }, wait(EXPIRY_MS / 4)];
  return [{ kind: "delete-keys", topic, count: 4 }, ...fill, ...fill, ...fill, ...fill];
}

/** Each scene is a few steps. Most bring together what uniform draws would rarely do. */
const SCENES = {
  writes: (draw) => [write(draw), write(draw), wait(draw.prng.pick([0, 50, 600]))],
  fault: (draw) => [strike(draw), write(draw), wait(draw.prng.pick([0, 50, 600])), write(draw)],
  trim: (draw) => [
    write(draw),
    wait(draw.prng.pick([0, 600])),
    ...(draw.prng.chance(1, 2) ? strikeAll(draw, { kind: "crash", at: "now", forMs: 300 }) : []),
    write(draw),
    { kind: "trim", topic: draw.topic, count: draw.prng.below(3) },
    write(draw),
    SETTLE,
  ],
  /** An append is late, and the instance that follows finds its records trimmed, and is struck too. */
  "trim-race": (draw) => {
    const { prng, topic } = draw;
    const [first = 0, second = first] = prng.shuffled([...draw.instances.keys()]);
    const append: MirrorStep = { kind: "append", topic, count: prng.pick([1, 1, 2]) };
    const kind = first === second ? "late-crash" : prng.pick(["late-crash", "freeze"] as const);
    const at = prng.pick(["after-commit", "after-commit", "before-append"] as const);
    return [
      strike(draw, {
        kind: "crash",
        instance: second,
        at: "now",
        forMs: first === second ? 30 : 900,
      }),
      append,
      wait(600),
      strike(draw, { kind, instance: first, at: "before-append", nth: 1, forMs: 1000 }),
      append,
      wait(60),
      { kind: "trim", topic, count: 0 },
      append,
      ...strikeAll(draw, {
        kind: "crash",
        at,
        nth: at === "after-commit" ? prng.between(1, 3) : prng.between(4, 6),
        forMs: 1000,
      }),
      wait(1200),
      SETTLE,
    ];
  },
  deletion: (draw) => [
    ...(draw.prng.chance(1, 2) ? [strike(draw)] : []),
    write(draw),
    wait(draw.prng.pick([0, 25, 100])),
    { kind: "delete-topic", topic: draw.topic, side: draw.prng.pick(SIDES) },
    write(draw),
    wait(draw.prng.pick([0, 600])),
  ],
  /** One instance sleeps through the deletion of the copy, and the other does not finish the new one. */
  "deletion-race": (draw) => {
    const { prng, topic } = draw;
    const [first = 0, second = 0] = prng.shuffled([...draw.instances.keys()]);
    return [
      strike(draw, { kind: "freeze", instance: first, forMs: 1500 }),
      write(draw),
      wait(prng.pick([40, 100])),
      { kind: "delete-topic", topic, side: "target" },
      strike(draw, { kind: "crash", instance: second, nth: prng.between(1, 5), forMs: 2500 }),
      wait(2000),
      SETTLE,
    ];
  },
  absence: (draw) => [
    write(draw),
    wait(600),
    ...strikeAll(draw, {
      kind: draw.prng.pick(["crash", "freeze"] as const),
      at: "now",
      forMs: EXPIRY_MS + 500,
    }),
    ...expireTombstones(draw),
    ...(draw.prng.chance(1, 3)
      ? [{ kind: "keep-tombstones", topic: draw.topic, count: 0 } as const]
      : []),
    SETTLE,
  ],
  "interrupted-copy": (draw) => [
    { kind: "append", topic: draw.topic, count: 6 },
    ...strikeAll(draw, { kind: "crash", at: "now", forMs: 200 }),
    { kind: "delete-topic", topic: draw.topic, side: "target" },
    ...strikeAll(draw, {
      kind: "crash",
      at: "after-batch",
      nth: 1,
      forMs: EXPIRY_MS + 1000,
    }),
    wait(600),
    ...expireTombstones(draw),
    SETTLE,
  ],
  restore: (draw) => {
    const side = draw.prng.pick(SIDES);
    const between = [write(draw), strike(draw), write(draw), wait(draw.prng.pick([0, 600]))];
    const trim: MirrorStep[] = draw.prng.chance(1, 2)
      ? [SETTLE, { kind: "trim", topic: draw.topic, count: 1 }]
      : [];
    return [
      write(draw),
      ...trim,
      write(draw),
      { kind: "back-up", side },
      ...between,
      { kind: "restore", side },
    ];
  },
  "early-backup": ({ prng }) => [{ kind: "back-up", side: prng.pick(SIDES) }],
  "late-restore": ({ prng }) => [{ kind: "restore", side: prng.pick(SIDES) }],
  outage: (draw) => [write(draw), { kind: "crash-leader", side: draw.prng.pick(SIDES) }],
  growth: (draw) => [{ kind: "grow", topic: draw.topic, count: 1 }, write(draw)],
  "other-writer": (draw) => [
    strike(draw, { kind: "crash", at: "now", forMs: 30 }),
    write(draw),
    { kind: "other-writer", topic: draw.topic, count: 150 },
  ],
  obey: () => [{ kind: "obey" }],
} satisfies Record<string, (draw: Draw) => MirrorStep[]>;

export type MirrorScene = keyof typeof SCENES;

export const SCENE_NAMES = Object.keys(SCENES) as readonly MirrorScene[];
/** These need a compacted topic with short-lived tombstones. */
const TOMBSTONE_SCENES: readonly MirrorScene[] = ["absence", "interrupted-copy"];

/** With `only`, the plan has that scene and no other but writes. */
export function drawMirrorPlan(seed: string, only?: MirrorScene): MirrorPlan {
  const prng = new Prng(seed).fork("sim.mirror");
  const needsTombstones = only !== undefined && TOMBSTONE_SCENES.includes(only);
  const tombstoneMs = needsTombstones || prng.chance(2, 3) ? SHORT_TOMBSTONE_MS : LONG_TOMBSTONE_MS;
  const plain = { name: "orders", partitions: prng.pick([1, 1, 2]), tombstoneMs: null };
  const compacted = { name: "prices", partitions: prng.pick([1, 1, 2]), tombstoneMs };
  const builtIn = { name: DEFAULT_TOPIC, partitions: 1, tombstoneMs: null };
  const mixes: PlannedTopic[][] = [[plain], [compacted], [plain, compacted], [plain, builtIn]];
  const topics = needsTombstones ? [compacted] : prng.pick(mixes);
  // Without faults the mirror has no reason to stop, however short-lived the tombstones are.
  const isCalm = only === undefined ? prng.chance(1, 8) : only === "writes";
  const instances = Array.from({ length: isCalm ? 1 : prng.pick([1, 2, 2, 2]) }, () => ({
    follow: isCalm || prng.chance(3, 4),
  }));
  // Each run has only some kinds of scene, so that one which stops a topic does not hide the others.
  const chosen = SCENE_NAMES.filter(() => prng.chance(1, 3));
  const usual: MirrorScene[] = [
    "writes",
    "fault",
    "obey",
    ...(prng.chance(1, 2) ? TOMBSTONE_SCENES : []),
  ];
  const scenes: MirrorScene[] =
    isCalm || only ? ["writes", only ?? "writes", only ?? "writes"] : [...usual, ...chosen];
  const steps = Array.from({ length: isCalm ? 24 : only ? 4 : prng.between(4, 12) }, () => {
    const [scene, topic] = [prng.pick(scenes), prng.pick(topics)];
    const fits = !TOMBSTONE_SCENES.includes(scene) || topic.tombstoneMs === SHORT_TOMBSTONE_MS;
    return SCENES[fits ? scene : "fault"]({ prng, topics, instances, topic: topic.name });
  }).flat();
  return {
    seed,
    nodes: { source: prng.pick([1, 1, 3]), target: prng.pick([1, 1, 3]) },
    topics,
    instances,
    name: prng.pick([null, "standby"]),
    skipGaps: !isCalm && (only === "trim-race" || prng.chance(1, 2)),
    steps,
  };
}

/** The two clusters, without clients. Their segments are small, so that compaction soon has work. */
export function planClusters({ seed, nodes }: MirrorPlan): Plan {
  return planOf({
    format: 1,
    seed,
    nodes: nodes.source + nodes.target,
    second: { nodes: nodes.target },
    options: {
      heartbeatIntervalMs: 100,
      electionTimeoutMinMs: 300,
      electionTimeoutMaxMs: 600,
      segmentBytesMax: 4096,
      preallocateBytes: 0,
      cleanAfterMs: 200,
      scrubBytesPerSecond: 0,
      logSizes: { compactRecordsMin: 4 },
    },
    operations: [],
    mishaps: [],
    healAtMs: 2 ** 42,
  });
}
