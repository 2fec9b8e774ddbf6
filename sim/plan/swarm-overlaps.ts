// Draws two lasting conditions of nodes at the same time, and requests and a change of the leader
// that meet them. A node repairs a corrupt entry or a lost file within milliseconds, so independent
// faults hardly ever find it in such a condition. Here the repair is held back. The situation comes
// after all other faults, so that a majority runs, and no crash undoes what the nodes remember.

import type { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";
import { places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

const WRITER = 130;
const READER = 131;
const FIRST_KEEPER = 132;
const ADMINISTRATOR = 134;
const APPOINTER = 135;
const TOPIC_WRITER = 136;
const KEY_WRITER = 137;
/** No other client uses them. Topics with odd numbers are compacted. */
const TRIMMED_TOPIC = 22;
const COMPACTED_TOPIC = 23;

/** These are also drawn as the second condition. */
const WORSE_DISKS = ["full", "full", "unreadable", "slow", "stalled"] as const;
const CONDITIONS = [
  ...["corrupt", "corrupt", "corrupt", "lost end", "lost end", "lost start"],
  ...["full", "followers full", "followers full", "unreadable"],
] as const;
type Condition = (typeof CONDITIONS | typeof WORSE_DISKS)[number] | "cut";

const REPEATED: ReadonlySet<Condition> = new Set(["lost end", "lost start", "full"]);
const AGAIN_MS = 250;

/** What happens to the leadership meanwhile. */
const MOVES = ["none", "transfer", "crash", "stall", "stop"] as const;
/** The leader is demoted, or a node is demoted before it is cut off. */
const CHANGES = ["resign", "resign", "learner"] as const;

/** Longer plans get several rounds. */
const LONG_MS = 11_000;
/** The cluster finds a leader and clients write, before the conditions begin. */
const PREPARING_MS = 800;
/** The time that nodes get to notice their conditions. */
const NOTICING_MS = 300;
/** Longer than a leader waits for its disk (src/raft/disk-health.ts). */
const STALL_TIMEOUTS = 4.5;

/** Where and when the conditions are. */
interface Spell {
  readonly node: number;
  readonly followers: readonly number[];
  /** The entries that become corrupt. */
  readonly rotten: "records" | "topic-records";
  readonly atMs: number;
  readonly forMs: number;
}

interface Round {
  readonly operations: OperationDraft[];
  readonly mishaps: MishapDraft[];
  readonly endsAtMs: number;
}

/** The same plan, in some seeds with such situations after its other faults. */
export function withOverlaps(prng: Prng, plan: Plan, focus: Focus): Plan {
  const { healAtMs: calmAtMs, mishaps } = plan;
  // A filled disk stays full until healing.
  if (mishaps.some(({ kind }) => FOUNDING_AGAIN.has(kind) || kind === "disk-filled")) return plan;
  // What takes time comes together, so that most seeds take little.
  const count = calmAtMs > LONG_MS ? 2 : prng.pick(focus === "topics" ? [0, 1] : [0, 0, 0, 1]);
  if (count === 0) return plan;
  const rounds: Round[] = [];
  let healAtMs = calmAtMs;
  for (const nth of places(count)) {
    const round = drawRound(prng.fork(`round ${nth}`), plan, healAtMs + PREPARING_MS);
    rounds.push(round);
    healAtMs = round.endsAtMs;
  }
  const earlier = mishaps.filter(({ atMs }) => atMs < calmAtMs);
  return planOf({
    ...plan,
    operations: [...plan.operations, ...rounds.flatMap((round) => round.operations)],
    mishaps: [...earlier, ...rounds.flatMap((round) => round.mishaps)],
    calmAtMs,
    healAtMs,
  });
}

function drawRound(prng: Prng, plan: Plan, atMs: number): Round {
  const founders = plan.founders ?? plan.nodes;
  const has = (kind: string) => plan.operations.some((each) => each.kind === kind);
  const hasMembers = has("add-member") || has("set-members");
  const move = prng.pick(hasMembers && prng.chance(1, 2) ? CHANGES : MOVES);
  const stallMs = Math.ceil(STALL_TIMEOUTS * plan.options.electionTimeoutMaxMs);
  const forMs = move === "stall" ? NOTICING_MS + stallMs : move === "learner" ? 2500 : 1000;
  const [leader = 0, follower = 0, other = 0] = prng.shuffled(places(founders));
  // A node that loses its only store stays down.
  const hasStores = plan.options.segmentBytesMax <= 8192;
  const conditions = CONDITIONS.filter((each) => hasStores || each !== "lost start");
  const hindrances: readonly Condition[] = move === "learner" ? ["cut"] : conditions;
  const first = prng.pick(hindrances);
  const second = prng.pick(WORSE_DISKS.filter((each) => each !== first));
  const node = move !== "learner" && prng.chance(1, 4) ? leader : follower;
  const followers = places(founders).filter((place) => place !== leader);
  const hasTopics = has("create-topic");
  const rotten = hasTopics && prng.chance(1, 2) ? "topic-records" : "records";
  const spell: Spell = { node, followers, rotten, atMs, forMs };
  const elsewhere = prng.chance(1, 4) ? { node: other } : {};
  const operations: OperationDraft[] = [
    { kind: "transfer", client: APPOINTER, atMs: atMs - 400, to: leader },
    ...drawRequests(prng, spell),
    ...(hasTopics ? topicRequestsOf(spell) : []),
  ];
  const mishaps = [
    ...mishapsOf(first, spell),
    ...(prng.chance(2, 3) ? mishapsOf(second, { ...spell, ...elsewhere }) : []),
  ];
  // The condition comes again before the first one has ended. Another disk is full then.
  if (
    REPEATED.has(first) &&
    move !== "stall" &&
    prng.fork("again").chance(first === "full" ? 3 : 1, 3)
  ) {
    const again = { ...spell, atMs: atMs + AGAIN_MS, forMs: forMs - AGAIN_MS };
    mishaps.push(...mishapsOf(first, first === "full" ? { ...again, node: leader } : again));
  }
  const [movesAtMs, endsAtMs] = [atMs + NOTICING_MS, atMs + forMs];
  const operator = { client: ADMINISTRATOR, atMs: movesAtMs };
  if (move === "transfer")
    operations.push({ kind: "transfer", ...operator, client: APPOINTER, to: node });
  else if (move === "crash")
    mishaps.push({ kind: "crash", node: "leader", how: "process", atMs: movesAtMs, downMs: 700 });
  else if (move === "stall")
    mishaps.push({ kind: "disk-stall", node: "leader", atMs: movesAtMs, forMs: stallMs });
  else if (move === "stop") mishaps.push({ kind: "stop", node, atMs: endsAtMs - 300, downMs: 20 });
  else if (move !== "none") {
    const demoted = move === "resign" ? { node: "leader" as const } : { node, atMs: atMs - 200 };
    const voters = places(founders);
    operations.push({ kind: "demote-member", ...operator, ...demoted });
    operations.push({ kind: "set-members", ...operator, atMs: endsAtMs - 100, voters });
  }
  return { operations, mishaps, endsAtMs };
}

export function mishapsOf(condition: Condition, spell: Spell): MishapDraft[] {
  const { node, followers, rotten, atMs, forMs } = spell;
  const unsent = { kind: "rule", to: [node], verdict: "drop", atMs, forMs } satisfies MishapDraft;
  const errors = { kind: "disk-error", failPerMille: 1000, restartMs: 200 } as const;
  // A node that has lost a file opens its log before its disk gets worse.
  const later = { node, atMs: atMs + 100, forMs: forMs - 100 };
  switch (condition) {
    case "corrupt":
      return [
        { ...unsent, message: "frame" },
        { kind: "bit-rot", node, file: rotten, bits: 16, atMs },
      ];
    case "lost end":
      return [
        { ...unsent, message: "append-request", forMs: NOTICING_MS },
        { kind: "bit-rot", node, file: "last-header", bits: 1, atMs },
        { kind: "crash", node, how: "process", atMs, downMs: 20 },
      ];
    case "lost start":
      return [
        { ...unsent, message: "refill" },
        { kind: "lose-file", node, file: "first-store", atMs, downMs: 20 },
      ];
    case "full":
      return [{ ...errors, error: "full", ...later }];
    case "followers full":
      return followers.map((place) => ({ ...errors, error: "full", ...later, node: place }));
    case "unreadable":
      return [{ ...errors, error: "read", ...later }];
    case "slow":
      return [{ kind: "slow-disk", times: 30, ...later }];
    case "stalled":
      return [{ kind: "disk-stall", ...later }];
    case "cut":
      return [{ kind: "partition", side: [node], atMs, forMs }];
  }
}

/** Appends, reads of old records, and two backups at once. */
function drawRequests(prng: Prng, { node, atMs }: Spell): OperationDraft[] {
  const append = { kind: "append", client: WRITER, bytes: 1400 } as const;
  const backups = places(prng.pick([0, 0, 1, 2])).map((nth): OperationDraft => {
    const incremental = prng.fork(`incremental ${nth}`).chance(1, 3);
    const parts = { partBytes: 4096, pauseMs: 40, ...(incremental ? { incremental } : {}) };
    const beginsAtMs = atMs + prng.pick([-100, NOTICING_MS]);
    return { kind: "backup", client: FIRST_KEEPER + nth, atMs: beginsAtMs, node, ...parts };
  });
  const seeks = places(6).map((nth): OperationDraft => {
    const place = { by: prng.pick(["offset", "offset", "time"] as const), perMille: 130 * nth };
    return { kind: "seek", client: READER, atMs: atMs + 20 + 40 * nth, node, ...place };
  });
  return [
    { ...append, atMs: atMs - 400, times: 3, everyMs: 50, bytes: 300 },
    { ...append, atMs: atMs + 100, times: 6, everyMs: 130 },
    ...backups,
    ...seeks,
  ];
}

/** A topic is trimmed in its middle, and keys are deleted that the node has from before. */
function topicRequestsOf({ atMs }: Spell): OperationDraft[] {
  const early = { atMs: atMs - 500 };
  const trimmed = { client: TOPIC_WRITER, topic: TRIMMED_TOPIC };
  const compacted = { client: KEY_WRITER, topic: COMPACTED_TOPIC };
  const append = { kind: "topic-append", partition: 0 } as const;
  const keys = { ...append, ...compacted, records: 14, bytes: 100 };
  return [
    { kind: "create-topic", ...trimmed, ...early },
    { ...append, ...trimmed, ...early, times: 5, bytes: 1000 },
    { kind: "topic-trim", ...trimmed, atMs: atMs + NOTICING_MS, keep: 3 },
    { kind: "create-topic", ...compacted, ...early, tombstoneMs: 200 },
    { ...keys, ...early, times: 2 },
    { ...keys, atMs: atMs + 100, times: 3 },
  ];
}
