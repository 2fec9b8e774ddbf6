// Draws requests of all kinds that arrive at the same moment. They share turns, writes and
// messages, so a crowd costs much less than the same requests one by one, and one fault meets all.

import type { Prng } from "../../src/base/prng.ts";
import type { PlanDraft } from "./plan.ts";

type OperationDraft = PlanDraft["operations"][number];
type Unsent<Row> = Row extends unknown ? Omit<Row, "client" | "atMs"> : never;
/** An operation without its client and its time. */
export type Request = Unsent<OperationDraft>;

/** What a plan allows. */
export interface Features {
  readonly hasTopics: boolean;
  readonly hasGroups: boolean;
  readonly mayTrim: boolean;
}

/** A client has one call at a time, so these clients take turns. */
const FIRST_CLIENT = 24;
const CLIENTS = 32;
/** One operator asks for these, so that a retry cannot undo the change that follows it. */
const ORDERED: ReadonlySet<string> = new Set(["set-members", "demote-member", "promote-member"]);
const REFORMER = FIRST_CLIENT + CLIENTS;
/** Topics with odd numbers are compacted. */
const TOPIC = 14;
const COMPACTED_TOPIC = 13;
const PASSING_TOPIC = 15;
const GROUP = 1;

const CONSISTENCIES = ["local", "local", "leader", "linearizable"] as const;

export class Crowds {
  readonly operations: OperationDraft[] = [];
  readonly #features: Features;

  constructor(features: Features) {
    this.#features = features;
  }

  send(atMs: number, requests: readonly Request[]): void {
    for (const request of requests) {
      const next = FIRST_CLIENT + (this.operations.length % CLIENTS);
      const client = ORDERED.has(request.kind) ? REFORMER : next;
      this.operations.push({ ...request, client, atMs });
    }
  }

  /** Creates what the other requests use. */
  drawFirst(prng: Prng): Request[] {
    if (!this.#features.hasTopics) return [];
    const ages = { compactAfterMs: prng.pick([0, 400, 1200]), tombstoneMs: 60_000 };
    return [
      { kind: "create-topic", topic: TOPIC, partitions: prng.pick([1, 2]) },
      { kind: "create-topic", topic: COMPACTED_TOPIC, ...ages },
    ];
  }

  /** Each request appends an entry, unless it is refused. Those with conditions come in pairs. */
  drawWrites(prng: Prng): Request[] {
    const { hasTopics, hasGroups, mayTrim } = this.#features;
    const guarded = { kind: "append", guarded: true, producer: false } as const;
    const cursor = { kind: "commit-cursor", cursor: 7, ttlMs: prng.pick([0, 300]) } as const;
    const all: Request[][] = [
      [{ kind: "append-stream", batches: prng.pick([2, 12]), records: prng.pick([1, 3]) }],
      [{ kind: "append", records: 3, gap: prng.chance(1, 4) }],
      [guarded, guarded],
      [{ kind: "fence" }, { kind: "append", fenced: true, producer: false }],
      [cursor, { ...cursor, drop: prng.chance(1, 3) }],
      mayTrim ? [{ kind: "trim", keep: prng.pick([5, 30]) }] : [],
      ...(hasTopics ? drawTopicWrites(prng) : []),
      hasGroups ? [drawMember(prng)] : [],
    ];
    return prng.shuffled(all).flatMap((requests) => (prng.chance(1, 2) ? requests : []));
  }

  /** Reads of old and new records at one node. */
  drawReads(prng: Prng, node: number): Request[] {
    const seeks = Array.from({ length: prng.pick([2, 5]) }, (): Request => {
      const by = prng.pick(["offset", "offset", "time", "shared-time", "last"] as const);
      const consistency = prng.pick(CONSISTENCIES);
      return { kind: "seek", node, by, perMille: prng.below(1001), consistency };
    });
    const backup = { kind: "backup", node, partBytes: 8192, pauseMs: prng.pick([0, 30]) } as const;
    const all: Request[][] = [
      [{ kind: "check-tail" }],
      [{ kind: "fetch-cursor", node, cursor: 7, consistency: "linearizable" }],
      prng.pick([[], [backup], [backup, backup]]),
      ...(this.#features.hasTopics ? drawTopicReads(prng, node) : []),
    ];
    return [...seeks, ...all.flatMap((requests) => (prng.chance(2, 3) ? requests : []))];
  }

  /** Records that begin a new segment, if segments are small. */
  filling(segmentBytes: number): Request[] {
    const batches = segmentBytes > FILLED_BYTES_MAX ? 3 : Math.ceil(segmentBytes / 1400) + 1;
    const keys = { kind: "topic-append", topic: COMPACTED_TOPIC, partition: 0 } as const;
    return [
      { kind: "append-stream", batches, bytes: 1400 },
      ...(this.#features.hasTopics ? [{ ...keys, records: 12, bytes: 40 }] : []),
    ];
  }
}

export const FILLED_BYTES_MAX = 8192;

function drawTopicWrites(prng: Prng): Request[][] {
  const place = { topic: TOPIC, partition: 0 };
  const append = { kind: "topic-append", ...place, records: 3 } as const;
  const guarded = { ...append, guarded: true };
  const passing = { topic: PASSING_TOPIC };
  return [
    [{ ...append, producer: true, packed: prng.chance(1, 3) }],
    [{ ...append, topic: COMPACTED_TOPIC, records: 6, bytes: 40 }],
    [guarded, guarded],
    [
      { kind: "topic-fence", ...place },
      { ...append, fenced: true },
    ],
    [{ kind: "topic-trim", ...place, keep: prng.pick([1, 4]) }],
    [{ kind: "configure-topic", topic: TOPIC, partitions: prng.pick([null, null, 3]) }],
    [
      { kind: prng.pick(["create-topic", "delete-topic"] as const), ...passing },
      { ...append, ...passing },
    ],
  ];
}

function drawTopicReads(prng: Prng, node: number): Request[][] {
  const read = (topic: number): Request => {
    const by = prng.pick(["offset", "time", "last", "last", "follow"] as const);
    const from = { by, perMille: prng.pick([0, 500, 1000]), count: prng.between(1, 4) };
    return { kind: "topic-read", node, topic, ...from, times: 2 };
  };
  return [
    [read(TOPIC), read(TOPIC)],
    [read(COMPACTED_TOPIC)],
    [{ kind: "topic-tail", topic: TOPIC }],
    [{ kind: "list-topics", node, topic: PASSING_TOPIC }],
  ];
}

/** Some members get no partition, because others have all. */
function drawMember(prng: Prng): Request {
  const life = { forMs: prng.pick([300, 900, 2000]), leaves: prng.chance(3, 4) };
  return { kind: "group-member", group: GROUP, topics: [TOPIC], ...life };
}
