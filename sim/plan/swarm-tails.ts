// Draws situations in which the uncommitted end of a log matters: it meets a snapshot, is replaced,
// becomes corrupt, or has a change of members that outlives its leader. One other is about sealed
// segments: they become corrupt, or are cleaned, before clients read them. All need many things in
// order, which other faults and many appends would disturb. So a few plans begin with one of them,
// and what else is drawn for these plans begins later.

import type { Prng } from "../../src/base/prng.ts";
import type { PlanDraft } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

interface Parts {
  readonly operations: readonly OperationDraft[];
  readonly mishaps: readonly MishapDraft[];
}

/** A plan without these parts. */
interface Rest {
  /** The first nodes are the members at the start. */
  readonly founders: number;
  readonly nodes: number;
  readonly options: PlanDraft["options"];
  readonly focus: Focus;
}

/** Clients and operators of these situations. */
const STEADY_WRITER = 225;
const LATE_WRITER = 226;
const SWEEPER = 227;
const APPOINTER = 228;
const REFORMER = 229;
const SEEKER = 249;
const FIRST_READER = 250;
/** No other client uses it. */
const SEALED_TOPIC = 12;

const BEGIN_MS = 2000;
const END_MS = 5200;

/** These would move the log, or its leader, too early. */
const DISTURBING: ReadonlySet<string> = new Set([
  "append",
  "append-stream",
  "trim",
  "transfer",
  "set-members",
]);

/** A trim removes whole segments, and many entries have to be sent before a reply. */
const SMALL_SEGMENTS = {
  segmentBytesMax: 4096,
  preallocateBytes: 512,
  retentionBytes: null,
  appendBytesMax: 8192,
  appendsInFlightMax: 8,
};

/** These parts of a plan, and in a few plans such a situation before them. */
export function withTails(
  prng: Prng,
  { founders, nodes, options, focus }: Rest,
  parts: Parts,
): Parts & Pick<PlanDraft, "options" | "network"> {
  const isTail = prng.chance(1, focus === "consensus" ? 5 : 16);
  const own = prng.fork("other situations");
  if (!isTail && !own.chance(1, 16)) return { options, ...parts };
  // Retention by age is checked, so no operator may trim then.
  const mayTrim = (options?.retentionMs ?? null) === null;
  const draws: (typeof drawLastingChange)[] = [drawCorruptTail];
  // These succeed less often.
  if (mayTrim) draws.push(...twice(drawShortenedLog), ...twice(drawOvertakenSnapshot));
  if (nodes > 3) draws.push(drawLastingChange);
  const draw = isTail ? prng.pick(draws) : own.pick([drawReplacedTail, drawSealedSegments]);
  const { operations, mishaps } = draw(isTail ? prng : own, founders, nodes);
  const writer = { kind: "append", client: STEADY_WRITER, bytes: 60 } as const;
  return {
    // Lost messages would disturb them.
    ...(draw === drawShortenedLog || draw === drawOvertakenSnapshot ? { network: {} } : {}),
    options: {
      ...options,
      ...(mayTrim ? SMALL_SEGMENTS : {}),
      ...(draw === drawSealedSegments ? { cacheBytesMax: 0 } : {}),
    },
    operations: [
      { ...writer, atMs: 500, times: 45, everyMs: 100 },
      ...operations,
      ...parts.operations.filter(({ kind, atMs }) => atMs >= END_MS || !DISTURBING.has(kind)),
    ],
    mishaps: [...mishaps, ...parts.mishaps.filter(({ atMs }) => atMs >= END_MS)],
  };
}

function twice<Item>(item: Item): [Item, Item] {
  return [item, item];
}

/** Clients learn with a first request who the leader is. */
function appendsAt(atMs: number): OperationDraft[] {
  const stream = { kind: "append-stream", client: LATE_WRITER } as const;
  return [
    { ...stream, atMs: atMs - 250, batches: 1 },
    { ...stream, atMs, batches: 100, bytes: 60 },
  ];
}

/**
 * A leader that is cut off appends many entries. The others trim their log meanwhile, so that a
 * snapshot replaces its longer one.
 */
function drawShortenedLog(prng: Prng): Parts {
  const trim = { kind: "trim", client: SWEEPER, times: 10, everyMs: 150 } as const;
  return {
    operations: [
      ...appendsAt(BEGIN_MS + 5),
      { ...trim, atMs: BEGIN_MS + 1000, keep: prng.pick([30, 60]) },
    ],
    mishaps: [{ kind: "partition", side: ["leader"], atMs: BEGIN_MS, forMs: 2500 }],
  };
}

/**
 * Entries reach a follower late. The leader believes them lost, has trimmed them, and sends a
 * snapshot in their place. That arrives after the entries, and before the follower knows that they
 * are committed: the leader does not get the replies that acknowledge them.
 */
function drawOvertakenSnapshot(prng: Prng, nodes: number): Parts {
  const node = prng.below(nodes);
  const [to, successor, lateMs] = [[node], (node + 1) % nodes, 800];
  const request = { kind: "rule", message: "append-request", to } as const;
  const reply = { kind: "rule", message: "append-reply", from: to } as const;
  const atMs = BEGIN_MS;
  return {
    operations: [
      { kind: "transfer", client: APPOINTER, atMs: atMs - 700, to: successor },
      ...appendsAt(atMs),
      { kind: "trim", client: SWEEPER, atMs: atMs + 100, times: 10, everyMs: 60, keep: 60 },
    ],
    mishaps: [
      { ...request, verdict: "deliver-after", afterMs: lateMs, atMs, forMs: 60 },
      { ...request, verdict: "drop", atMs: atMs + 60, forMs: 3000 },
      { kind: "rule", message: "snapshot", to, verdict: "drop", atMs, forMs: lateMs + 20 },
      { ...reply, verdict: "drop", atMs: atMs + lateMs - 10, forMs: 2300 },
    ],
  };
}

/**
 * A leader that is cut off appends many entries, some of which become corrupt. It restarts, and
 * finds that out before the others replace them.
 */
function drawCorruptTail(prng: Prng, nodes: number): Parts {
  const node = prng.below(nodes);
  const atMs = BEGIN_MS;
  return {
    operations: [
      { kind: "transfer", client: APPOINTER, atMs: atMs - 700, to: node },
      ...appendsAt(atMs + 5),
    ],
    mishaps: [
      { kind: "partition", side: [node], atMs, forMs: 2000 },
      { kind: "bit-rot", node, file: "uncommitted", bits: 2, atMs: atMs + 300 },
      { kind: "crash", node, how: "process", atMs: atMs + 320, downMs: 20 },
    ],
  };
}

/**
 * A leader that is cut off appends many entries, which the others replace later. Either its disk is
 * full by then, and some of them wait for room; or it crashes while they are replaced, or before
 * its log is as long as it was.
 */
function drawReplacedTail(prng: Prng, nodes: number): Parts {
  const node = prng.below(nodes);
  const [atMs, forMs] = [BEGIN_MS, 2000];
  const how = prng.pick(["process", "power"] as const);
  const effect = { nth: prng.between(3, 9), of: "sync", edge: "after" } as const;
  const end: MishapDraft = prng.chance(1, 3)
    ? { kind: "disk-filled", node, roomBytes: 0, atMs: atMs + 8 }
    : { kind: "crash", node, how, effect, atMs: atMs + forMs - 5, downMs: 300 };
  return {
    operations: [
      { kind: "transfer", client: APPOINTER, atMs: atMs - 700, to: node },
      ...appendsAt(atMs + 5),
    ],
    mishaps: [{ kind: "partition", side: [node], atMs, forMs }, end],
  };
}

/**
 * A topic fills several segments. While a node is cut off, some of its copies become corrupt, and
 * clients read there. Later the topic is trimmed within a batch, and clients read from there on.
 * Others read by log times that several entries have.
 */
function drawSealedSegments(prng: Prng, nodes: number): Parts {
  const node = prng.below(nodes);
  const atMs = BEGIN_MS;
  const place = { topic: SEALED_TOPIC, partition: 0 };
  const writer = { client: REFORMER, ...place, records: 10, times: 40, everyMs: 20 };
  const read = { kind: "topic-read", ...place, times: 20, everyMs: 60 } as const;
  const seek = { kind: "seek", client: SEEKER, node: prng.below(nodes) } as const;
  const trim = { kind: "topic-trim", client: SWEEPER, ...place } as const;
  const later = Array.from({ length: 3 }, (_, nth): OperationDraft => {
    const often = { atMs: END_MS - 300 + 500 * nth, times: 5, everyMs: 100 };
    return { ...read, client: FIRST_READER + nth, ...often, node: prng.below(nodes), by: "follow" };
  });
  return {
    operations: [
      { kind: "create-topic", client: REFORMER, atMs: 700, topic: SEALED_TOPIC },
      { kind: "topic-append", ...writer, atMs: 900 },
      ...appendsAt(1000),
      { ...read, client: APPOINTER, atMs: atMs + 120, node },
      { ...seek, atMs: atMs + 300, times: 8, everyMs: 20, by: "offset", perMille: 300 },
      { ...seek, atMs: atMs + 600, times: 40, everyMs: 20, by: "shared-time" },
      { ...trim, atMs: atMs + 2000, keep: prng.pick([75, 155]) },
      ...later,
    ],
    mishaps: [
      { kind: "partition", side: [node], atMs, forMs: 1500 },
      { kind: "bit-rot", node, file: "store", bits: 8, atMs: atMs + 100 },
    ],
  };
}

/**
 * Several voters change at once. Acknowledgements are late, so the joint membership lasts until its
 * leader crashes, or until a transfer of leadership begins, of which the successor never learns.
 */
function drawLastingChange(prng: Prng, founders: number, nodes: number): Parts {
  const atMs = BEGIN_MS;
  const all = Array.from({ length: nodes }, (_, place) => place);
  const members = all.slice(0, founders);
  const set = { kind: "set-members", client: REFORMER } as const;
  const entrant = { kind: "add-member", client: REFORMER, node: founders, asVoter: false } as const;
  // Another node takes the place of the first one, or two of five leave.
  const hasEntrant = nodes > founders;
  const voters = hasEntrant ? all.slice(1, founders + 1) : all.slice(0, 3);
  const late = { verdict: "deliver-after", afterMs: 60 } as const;
  const end: MishapDraft = prng.chance(1, 2)
    ? { kind: "rule", message: "timeout-now", verdict: "drop", atMs, forMs: 2500 }
    : { kind: "crash", node: "leader", how: "process", atMs: atMs + 80, downMs: 1500 };
  return {
    operations: [
      { ...set, atMs: atMs - 1400, voters: members },
      ...(hasEntrant ? [{ ...entrant, atMs: atMs - 1300 }] : []),
      { ...set, atMs, voters },
      { kind: "transfer", client: APPOINTER, atMs, to: null, inJointMs: 800 },
      { ...set, atMs: atMs + 2800, voters: members },
    ],
    mishaps: [end, { kind: "rule", message: "append-reply", ...late, atMs, forMs: 2500 }],
  };
}
