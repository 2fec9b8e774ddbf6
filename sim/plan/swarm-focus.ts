// The focus and the size of a plan. The focus of a swarm plan is the subject whose features and
// faults it nearly always has; seeds take turns. Most plans have few other faults: a cluster that
// is down most of the time compacts nothing and completes no change of members.

import type { Prng } from "../../src/base/prng.ts";

/** Any three seeds in a row have all of these. */
const TURNS = ["consensus", "storage", "topics"] as const;
export type Turn = (typeof TURNS)[number];
export type Subject = Turn | "faults";

const STORMY_FIFTHS: Readonly<Record<Turn, number>> = { consensus: 2, storage: 1, topics: 0 };

/** Null in other profiles than `swarm`. */
export type Focus = Subject | null;

export function turnOf(seed: string, prng: Prng): Turn {
  return itemOf(TURNS, seed, prng.fork("turn"));
}

/** What a seed of the profile "quick" runs of the plan of a turn. */
export interface Slot {
  readonly turn: Turn;
  readonly isWhole: boolean;
}

/**
 * Any three seeds in a row have an excerpt of each short turn, and a whole plan. Most whole plans
 * have topics, because excerpts have none.
 */
const SLOTS: readonly Slot[] = (
  ["topics", "consensus", "topics", "topics", "storage", "topics"] as const
).flatMap((turn) => [
  { turn: "consensus", isWhole: false },
  { turn: "storage", isWhole: false },
  { turn, isWhole: true },
]);

export function slotOf(seed: string, prng: Prng): Slot {
  return itemOf(SLOTS, seed, prng.fork("slot"));
}

/** Seeds take turns. A seed that is not a number gets a random item. */
function itemOf<Item>(items: readonly Item[], seed: string, prng: Prng): Item {
  const place = /^\d{1,15}$/.test(seed) ? Number(seed) : prng.below(items.length);
  return items[place % items.length] as Item;
}

/** Some plans have many faults in place of the situations of their turn. */
export function focusOf(turn: Turn, prng: Prng): Subject {
  return prng.chance(STORMY_FIFTHS[turn], 5) ? "faults" : turn;
}

/** A fraction, as numerator and denominator. */
type Share = readonly [number, number];
/** The minimum and the maximum. */
type Range = readonly [number, number];

/** How much there is in a plan, which decides how long its run takes. */
export interface Size {
  readonly nodes: readonly number[];
  /** Long enough for a fault, its effects and the next one, and short enough for many seeds. */
  readonly healMs: Range;
  /** The shortest election timeout. */
  readonly electionMs: readonly number[];
  readonly heartbeatMs: readonly number[];
  readonly turnEventsMax: readonly number[];
  /** In bytes per second. Scrubbing adds a quarter to the events of a short plan. */
  readonly scrubRates: readonly number[];
  /** The clients that append to the default topic, and the most of each kind that read it. */
  readonly writers: Range;
  readonly readersMax: number;
  /** How often a client reads in a quarter of the run, and asks for the end in all of it. */
  readonly reads: Range;
  readonly tails: Range;
  /** How often a cursor moves in a quarter of the run, and the plans with writers that fence. */
  readonly commits: Range;
  readonly rivals: Share;
  /** How often a client appends in one burst, and the time between two appends. */
  readonly burst: Range;
  readonly everyMs: readonly number[];
  /** The bytes of a burst. A new segment costs as much as ten appends, and few are enough. */
  readonly burstBytesMax: number;
  /** How many appends a streaming client has in flight. */
  readonly batches: readonly number[];
  /** The bursts whose appends have a producer. The others may be appended twice. */
  readonly producers: Share;
  /** The plans with topics, and with changes of members. */
  readonly topics: Share;
  readonly changes: Share;
  /** Whether there are many faults of all kinds. */
  readonly isStormy: boolean;
  /** The plans whose network may lose messages all the time. */
  readonly lossy: Share;
}

export const USUAL_SIZE: Size = {
  nodes: [3, 3, 5],
  healMs: [10_000, 18_000],
  electionMs: [150, 200, 300],
  heartbeatMs: [30, 50, 60],
  turnEventsMax: [1, 8, 64],
  scrubRates: [0, 0, 0, 40_000],
  writers: [4, 6],
  readersMax: 3,
  reads: [5, 15],
  tails: [10, 40],
  commits: [2, 6],
  rivals: [1, 3],
  burst: [20, 80],
  everyMs: [30, 100, 200, 400],
  burstBytesMax: Number.POSITIVE_INFINITY,
  batches: [10, 40, 256],
  producers: [4, 5],
  topics: [2, 5],
  changes: [2, 5],
  isStormy: true,
  lossy: [1, 1],
};

const SMALL: Size = {
  nodes: [3],
  healMs: [6100, 6800],
  electionMs: [150, 150, 200],
  heartbeatMs: [60],
  turnEventsMax: [8, 64, 64],
  scrubRates: [0, 0, 0, 0, 0, 0, 0, 40_000],
  writers: [2, 2],
  readersMax: 1,
  reads: [2, 6],
  tails: [8, 20],
  commits: [1, 3],
  rivals: [1, 8],
  burst: [3, 6],
  everyMs: [30, 100, 200],
  burstBytesMax: 2000,
  batches: [10, 40],
  producers: [1, 2],
  topics: [0, 1],
  changes: [1, 6],
  isStormy: false,
  lossy: [1, 4],
};

const FOCUSED_SIZES: Readonly<Record<Subject, Size>> = {
  consensus: { ...SMALL, nodes: [3, 3, 3, 3, 5], changes: [5, 6], lossy: [1, 2] },
  faults: {
    ...SMALL,
    nodes: [3, 3, 3, 3, 5],
    healMs: [7000, 8000],
    writers: [2, 3],
    burst: [5, 12],
    producers: [4, 5],
    isStormy: true,
    lossy: [1, 1],
  },
  storage: SMALL,
  topics: {
    ...SMALL,
    healMs: [7000, 8000],
    turnEventsMax: [1, 8, 64, 64],
    scrubRates: USUAL_SIZE.scrubRates,
    rivals: [1, 3],
    topics: [1, 1],
    changes: [1, 4],
  },
};

/** All subjects meet, with many clients and faults. */
const LARGE: Size = {
  ...USUAL_SIZE,
  nodes: [3, 5],
  turnEventsMax: [1, 1, 8, 64],
  burstBytesMax: 12_000,
  topics: [3, 5],
  changes: [17, 20],
};

/** Large plans replace only plans with topics, which are slow too. Other seeds stay quick. */
export function sizeOf(prng: Prng, focus: Focus): Size {
  if (focus === null) return USUAL_SIZE;
  return focus === "topics" && prng.chance(1, 12) ? LARGE : FOCUSED_SIZES[focus];
}
