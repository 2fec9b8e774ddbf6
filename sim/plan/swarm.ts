// Draws a plan from a seed. Each seed has only some kinds of faults and its own configuration,
// because a run with everything at once hides what single faults show (swarm testing).

import { Prng } from "../../src/base/prng.ts";
import { withDrill } from "./drill.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf, type Target } from "./plan.ts";
import type { Profile } from "./profiles.ts";
import { withAbsences } from "./swarm-absences.ts";
import { withBusyLog } from "./swarm-busy-log.ts";
import { withClassicGroup } from "./swarm-classic-groups.ts";
import { drawConsumers } from "./swarm-consumers.ts";
import { withEnding } from "./swarm-endings.ts";
import { withEpisodes } from "./swarm-episodes.ts";
import { drawExcerpt, type Source } from "./swarm-excerpts.ts";
import { withExtras } from "./swarm-extras.ts";
import {
  type Focus,
  focusOf,
  type Size,
  type Subject,
  sizeOf,
  slotOf,
  type Turn,
  turnOf,
  USUAL_SIZE,
} from "./swarm-focus.ts";
import { drawGroups } from "./swarm-groups.ts";
import { drawFocusedMishaps, drawMishaps, drawTarget, places } from "./swarm-mishaps.ts";
import { drawRestarts, withMistakes } from "./swarm-mistakes.ts";
import {
  type Changes,
  drawBackups,
  drawChanges,
  drawMaintenance,
  drawRemoval,
  withFinalChanges,
} from "./swarm-operators.ts";
import { withOverlaps } from "./swarm-overlaps.ts";
import { withRarity } from "./swarm-rarities.ts";
import { drawRecoveryDrill } from "./swarm-recovery-drills.ts";
import { withRaftExtras, withReforms } from "./swarm-reforms.ts";
import { drawSettings } from "./swarm-settings.ts";
import { drawSituations } from "./swarm-situations.ts";
import { drawLogSizes, drawStorage } from "./swarm-storage.ts";
import { withTails } from "./swarm-tails.ts";
import { drawDenseDrill, drawTopicDrill, drawTrimDrill } from "./swarm-topic-drills.ts";
import { drawTopics } from "./swarm-topics.ts";
import { optionsForTurns, withTurns } from "./swarm-turns.ts";
import { withWideTopic } from "./swarm-widths.ts";

type OperationDraft = PlanDraft["operations"][number];

const SOLO_STEPS = 400;

/** The plan that the commands run for a seed. */
export function drawPlan(seed: string, profile: Profile = "swarm"): Plan {
  return drawWith(seed, profile, drawMixedPlan);
}

/**
 * The plan of a seed. Equal seeds give equal plans. Plans of the profiles "quick" and "swarm" have
 * one log, so that an invariant may compare the state machines of all nodes.
 */
export function drawUnmixedPlan(seed: string, profile: Profile = "swarm"): Plan {
  return drawWith(seed, profile, drawWholePlan);
}

function drawWith(
  seed: string,
  profile: Profile,
  drawWhole: (seed: string, turn: Turn) => Plan,
): Plan {
  if (profile === "operator") return drawMistakenPlan(seed);
  const root = new Prng(seed).fork("plan");
  if (profile === "swarm") return drawWhole(seed, turnOf(seed, root.fork("focus")));
  if (profile !== "quick")
    return withAbsences(root.fork("absences"), drawRandomPart(seed, profile, null, null));
  const { turn, isWhole } = slotOf(seed, root.fork("focus"));
  return isWhole ? drawWhole(seed, turn) : drawExcerpt(root.fork("excerpt"), drawParts(seed, turn));
}

/**
 * A few whole plans are those of other profiles, because no others have gossip, a single founder, a
 * second cluster or a restored backup. They take the place of plans with many faults. Some short
 * plans are written for situations that random faults hardly ever cause: rarities have one, and
 * drills have several in a row.
 */
function drawMixedPlan(seed: string, turn: Turn): Plan {
  const root = new Prng(seed).fork("plan");
  const focus = focusOf(turn, root.fork("focus"));
  if (focus === "faults") {
    if (root.fork("mistaken").chance(1, 7)) return drawUnmixedPlan(seed, "operator");
    if (root.fork("gossiping").chance(1, 15)) return drawUnmixedPlan(seed, "discovery");
    if (root.fork("busy log").chance(1, 7)) return drawBusyPlan(seed);
  }
  if (root.fork("as rarity").chance(1, 13)) return drawRarePlan(seed, turn);
  if (focus === "topics" && root.fork("instead scenes").chance(3, 13)) return drawDrillPlan(seed);
  return drawWholePlan(seed, turn);
}

/** Episodes, random faults, a last situation, and changes of members after healing. */
function drawWholePlan(seed: string, turn: Turn): Plan {
  const root = new Prng(seed).fork("plan");
  const changed = withFinalChanges(root.fork("final changes"), drawParts(seed, turn).ended);
  return withEpisodes(root.fork("episodes"), changed, turn);
}

function drawParts(seed: string, turn: Turn): Source {
  const root = new Prng(seed).fork("plan");
  const focus = focusOf(turn, root.fork("focus"));
  const plain = drawRandomPart(seed, "swarm", focus, turn);
  const varied = withRaftExtras(root.fork("raft"), plain, focus);
  const random = withExtras(root.fork("extras"), varied, focus);
  return { turn, focus, random, ended: withLastSituation(root, random, focus) };
}

/** A cluster with its clients, and faults at random times. */
function drawRandomPart(seed: string, profile: Profile, focus: Focus, turn: Focus): Plan {
  const root = new Prng(seed).fork("plan");
  const outline = drawOutline(root, profile, focus, turn);
  const { size, founders, healAtMs, changes } = outline;
  const { nodes } = changes;
  return planOf({
    format: 1,
    seed,
    nodes,
    ...(nodes > founders ? { founders } : {}),
    network: profile === "calm" ? {} : drawNetwork(root.fork("network"), profile, size),
    disk: drawDisk(root.fork("disk")),
    wallAheadMs: drawWalls(root.fork("walls"), nodes),
    driftPpm: drawDrifts(root.fork("drifts"), nodes),
    ...(focus === null ? drawProfiled(root, outline, profile) : drawFocused(root, outline, focus)),
    healAtMs,
    ...(profile === "discovery"
      ? drawDiscovery(root.fork("discovery"), founders, nodes > founders)
      : {}),
    bounded: profile !== "unbounded",
    ...settlingOf(profile, changes.hasMembers),
    // Plans with this focus take long anyway.
    ...(focus === "topics" ? { soloSteps: SOLO_STEPS } : {}),
    outside: profile === "calm" ? [] : drawOutside(root.fork("outside"), founders),
  });
}

/** What plans of all profiles have: a cluster, its options, and the work on the default topic. */
interface Outline {
  readonly size: Size;
  readonly founders: number;
  readonly healAtMs: number;
  readonly changes: Changes;
  readonly options: NonNullable<PlanDraft["options"]>;
  readonly operations: readonly OperationDraft[];
  /** Whether an operator or retention trims the log. */
  readonly isTrimmed: boolean;
}

/** What differs between swarm plans and those of other profiles. */
interface Contents extends Pick<PlanDraft, "options" | "network"> {
  readonly operations: readonly OperationDraft[];
  readonly mishaps: readonly PlanDraft["mishaps"][number][];
}

function drawOutline(root: Prng, profile: Profile, focus: Focus, turn: Focus): Outline {
  const size = sizeOf(root.fork("size"), focus);
  const cluster = root.fork("cluster");
  const founders = cluster.pick(size.nodes);
  const healAtMs = cluster.between(...(HEAL_MS[profile] ?? size.healMs));
  const hasOperators = profile !== "discovery";
  const maintenance = drawMaintenance(root.fork("upkeep"), healAtMs, turn);
  const changes = hasOperators
    ? drawChanges(root.fork("members"), founders, healAtMs, size.changes, focus)
    : drawJoined(root, founders, healAtMs);
  const scripts = drawOperations(root.fork("operations"), founders, healAtMs, size);
  const operations = [
    ...(hasOperators ? scripts : withSomebodyPatient(scripts)),
    ...maintenance.operations,
    ...changes.operations,
    ...(hasOperators ? drawBackups(root.fork("backups"), changes.nodes, healAtMs) : []),
  ];
  const options = { ...drawOptions(root.fork("options"), size), ...maintenance.options };
  const isTrimmed = maintenance.options?.segmentBytesMax !== undefined;
  return { size, founders, healAtMs, changes, options, operations, isTrimmed };
}

function drawProfiled(root: Prng, outline: Outline, profile: Profile): Contents {
  const { size, founders, healAtMs, changes, options, operations } = outline;
  const mishaps = drawMishaps(root.fork("mishaps"), changes.nodes, healAtMs, profile);
  const topics = drawTopics(root.fork("topics"), founders, healAtMs, mishaps, size.topics, null);
  return {
    options: profile === "long" ? { ...options, ...UNHURRIED } : options,
    operations: [...operations, ...topics],
    mishaps,
  };
}

/** Swarm plans also have consumer groups, and situations that need several things at once. */
function drawFocused(root: Prng, outline: Outline, focus: Subject): Contents {
  const { size, founders, healAtMs, changes } = outline;
  const { nodes } = changes;
  const options = {
    ...outline.options,
    ...optionsForTurns(root.fork("turns"), founders),
    ...drawLogSizes(root.fork("log sizes"), outline.options),
  };
  const random = [
    ...(focus === "faults" || size.isStormy
      ? drawMishaps(root.fork("mishaps"), nodes, healAtMs, "swarm")
      : drawFocusedMishaps(root.fork("mishaps"), nodes, healAtMs, focus)),
    ...drawRestarts(root.fork("restarts"), founders, healAtMs),
  ];
  const isTrimmed = outline.isTrimmed || random.some(({ kind }) => TRIMMING.has(kind));
  // Retention by age is checked, so no operator may trim then.
  const mayTrim = isTrimmed && (options.retentionMs ?? null) === null;
  const topics = drawTopics(root.fork("topics"), founders, healAtMs, random, size.topics, focus);
  const hasTopics = topics.length > 0;
  const parts = { ...changes, founders, mayTrim, hasTopics, mishaps: random, focus, healAtMs };
  const situations = drawSituations(root.fork("situations"), parts, healAtMs);
  const storage = drawStorage(root.fork("storage"), parts);
  const mishaps = [...storage.mishaps, ...situations.mishaps];
  // A group that meets a second cluster begins again, which the checks of its work do not know.
  const mayHaveGroups = !mishaps.some(({ kind }) => FOUNDING_AGAIN.has(kind));
  const operations = [
    ...outline.operations,
    ...topics,
    ...(mayHaveGroups ? drawGroups(root.fork("groups"), topics, healAtMs, focus) : []),
    ...(hasTopics ? drawSettings(root.fork("settings"), founders, healAtMs) : []),
    ...situations.operations,
    ...storage.operations,
  ];
  const frame = { founders, nodes, healAtMs, options, focus };
  const events = withTurns(root.fork("turns"), frame, { operations, mishaps });
  return withTails(root.fork("log end"), frame, events);
}

/** What comes after all other faults and operations. */
function withLastSituation(root: Prng, plan: Plan, focus: Focus): Plan {
  // Plans with this focus get no overlaps, to stay short.
  if (focus === "faults") return withEnding(root.fork("ending"), plan, focus);
  const extended = withOverlaps(root.fork("overlaps"), plan, focus);
  // Only plans with topics get both an overlap and an ending.
  const isComplete = extended !== plan && focus !== "topics";
  const ended = isComplete ? extended : withEnding(root.fork("ending"), extended, focus);
  const reformed = withReforms(root.fork("reforms"), ended, focus);
  return withWideTopic(root.fork("wide"), withClassicGroup(root.fork("classic group"), reformed));
}

const TRIMMING: ReadonlySet<string> = new Set(["disk-filled", "shorten-retention"]);

/** A short plan in which the files of the logs change all the time. */
function drawBusyPlan(seed: string): Plan {
  const root = new Prng(seed).fork("busy plan");
  const options = drawOptions(root.fork("options"), sizeOf(root.fork("size"), "storage"));
  const draft = { format: 1, seed, options, disk: drawDisk(root.fork("disk")) } as const;
  return planOf(withBusyLog(root.fork("work"), draft));
}

/** One rare situation. A slow one takes the place of a plan with topics, which is slow too. */
function drawRarePlan(seed: string, turn: Turn): Plan {
  const root = new Prng(seed).fork("rare plan");
  const options = drawOptions(root.fork("options"), sizeOf(root.fork("size"), "storage"));
  const draft = { format: 1, seed, options, disk: drawDisk(root.fork("disk")) } as const;
  return planOf(withRarity(root.fork("rarity"), draft, turn === "topics"));
}

const DRILLS = [
  ...[drawRecoveryDrill, drawRecoveryDrill, drawRecoveryDrill],
  ...[drawTopicDrill, drawTopicDrill, drawTrimDrill, drawDenseDrill],
] as const;

/** A short plan with a few scenes that other plans hardly ever reach. */
function drawDrillPlan(seed: string): Plan {
  const root = new Prng(seed).fork("drill plan");
  const drill = root.fork("kind").pick(DRILLS)(root.fork("drill"));
  const options = {
    ...drawOptions(root.fork("options"), sizeOf(root.fork("size"), "storage")),
    ...drawLogSizes(root.fork("log sizes"), drill.options),
  };
  // A slow disk is a multiple of this, and scenes need writes that outlast an election.
  const disk = { ...drawDisk(root.fork("disk")), operationMeanMicros: 200 };
  const draft = { format: 1, seed, options, disk, soloSteps: SOLO_STEPS } as const;
  return planOf(withDrill(root.fork("scenes"), draft, drill));
}

/** Small clusters that are bootstrapped in different ways, with mistakes of operators. */
function drawMistakenPlan(seed: string): Plan {
  const root = new Prng(seed).fork("mistaken plan");
  const cluster = root.fork("cluster");
  const nodes = cluster.pick([3, 3, 5]);
  const healAtMs = cluster.between(12_000, 20_000);
  const isGossiping = cluster.chance(1, 3);
  const discovery = isGossiping ? drawDiscovery(root.fork("discovery"), nodes, false) : {};
  return planOf(
    withMistakes(root.fork("mistakes"), {
      format: 1,
      seed,
      nodes,
      options: drawOptions(root.fork("options")),
      network: drawNetwork(root.fork("network"), "operator"),
      disk: drawDisk(root.fork("disk")),
      operations: [
        ...withSomebodyPatient(drawOperations(root.fork("operations"), nodes, healAtMs)),
      ],
      mishaps: drawMishaps(root.fork("mishaps"), nodes, healAtMs, "operator"),
      healAtMs,
      settleMs: 180_000,
      ...discovery,
    }),
  );
}

/**
 * Unbounded plans may never recover, so they wait less. Plans with changes of members wait longer:
 * a leader gives up a change after half a minute if the new member does not come, and the next
 * leader is asked again.
 */
function settlingOf(profile: Profile, hasMembers: boolean): Pick<PlanDraft, "settleMs"> {
  if (profile === "discovery") return {};
  if (profile === "unbounded") return { settleMs: hasMembers ? 45_000 : 15_000 };
  if (!hasMembers) return {};
  return { settleMs: profile === "long" ? 240_000 : 120_000 };
}

const HEAL_MS: Partial<Record<Profile, readonly [number, number]>> = {
  // Half of the time most messages are lost, or the nodes have not met yet.
  network: [18_000, 24_000],
  discovery: [18_000, 24_000],
  long: [3_600_000, 7_200_000],
};
/** Long runs have slow networks, because heartbeats would take most of the time. */
const UNHURRIED = {
  electionTimeoutMinMs: 1500,
  electionTimeoutMaxMs: 3000,
  heartbeatIntervalMs: 500,
  redialMaxMs: 5000,
} as const;

/**
 * In half of the seeds all nodes return; in the others a quorum has to recover without the rest.
 */
function drawOutside(prng: Prng, nodes: number): PlanDraft["outside"] {
  if (prng.chance(1, 2)) return [];
  const count = prng.between(1, Math.floor((nodes - 1) / 2));
  const some: Target[] = prng.shuffled(places(nodes)).slice(0, count);
  // With the leader among them, the other nodes must elect a new one.
  if (prng.chance(1, 2)) some[0] = "leader";
  const hangs = prng.fork("outside-disk");
  return some.map((node) => {
    const how = prng.pick(WAYS_OUT);
    return { node, how: hangs.chance(1, 6) ? "disk-hang" : how };
  });
}

/** A hanging disk is drawn separately. */
const WAYS_OUT = ["power", "pause", "cut", "deaf", "silent"] as const;

function drawOptions(prng: Prng, size = USUAL_SIZE): PlanDraft["options"] {
  const electionTimeoutMinMs = prng.pick(size.electionMs);
  return {
    electionTimeoutMinMs,
    electionTimeoutMaxMs: electionTimeoutMinMs * prng.pick([2, 2, 3]),
    heartbeatIntervalMs: prng.pick(size.heartbeatMs),
    appendBytesMax: prng.pick([1024, 8192, 65_536]),
    appendsInFlightMax: prng.pick([1, 2, 8, 32]),
    uncommittedBytesMax: prng.pick([32_768, 4_194_304]),
    readsWaitingMax: prng.pick([2, 256]),
    segmentBytesMax: prng.pick([8192, 16_384, 65_536]),
    indexEntriesMax: prng.pick([64, 256, 1024]),
    preallocateBytes: prng.pick([0, 4096, 16_384]),
    cacheBytesMax: prng.pick([0, 4096, 65_536]),
    mailboxEventsMax: prng.pick([16, 64, 256]),
    turnEventsMax: prng.pick(size.turnEventsMax),
    producersMax: prng.pick([32, 1024]),
    lostLeaderDivisor: prng.fork("leader-lost").pick([1, 1, 1, 3, 1, 3, 1, 3]),
    commitNoticeMicros: prng.fork("commit-told").pick([0, 0, 0, 0, 0, 0, 0, 5000]),
    scrubBytesPerSecond: prng.fork("scrub").pick(size.scrubRates),
    clockPatienceMs: prng.fork("clocks").pick([3_600_000, 2400, 600]),
  };
}

/** Nodes that join by gossip after the founders, and one that an operator removes. */
function drawJoined(root: Prng, founders: number, healAtMs: number) {
  const nodes = founders + drawLate(root.fork("late"));
  const operations = drawRemoval(root.fork("removal"), nodes, healAtMs);
  return { nodes, hasMembers: false, operations };
}

/** Nodes that join by gossip after the founders. */
function drawLate(prng: Prng): number {
  return prng.pick([0, 0, 1, 1, 2]);
}

/** Gossip has its own losses, and takes longer to suspect a member than an election takes. */
function drawDiscovery(
  prng: Prng,
  nodes: number,
  hasLate: boolean,
): Pick<PlanDraft, "discovery" | "settleMs"> {
  const maybe = (perMilles: readonly number[]) => (prng.chance(1, 3) ? 0 : prng.pick(perMilles));
  const shuffled = prng.shuffled(places(nodes));
  const some = shuffled.slice(0, prng.between(1, nodes));
  // Other nodes do not know a late one, so at least one of its contacts must still be up.
  const contacts = hasLate ? shuffled : some;
  const discovery = {
    expect: nodes,
    contacts,
    lateMs: prng.fork("late").pick([0, 3000, 10_000, 20_000]),
    cleanupMs: prng.fork("cleanup").pick([null, null, 500, 3000]),
    delayMeanMicros: prng.pick([300, 3000, 30_000]),
    dropPerMille: maybe([10, 100, 300]),
    duplicatePerMille: maybe([10, 200]),
    dialFailPerMille: maybe([50, 500]),
  };
  return { discovery, settleMs: 180_000 };
}

function drawNetwork(prng: Prng, profile: Profile, size = USUAL_SIZE): PlanDraft["network"] {
  /** Each seed has about half of these faults; in the network profile three quarters. */
  const without = profile === "network" ? 4 : 2;
  const maybe = (perMilles: readonly number[]) =>
    prng.chance(1, without) ? 0 : prng.pick(perMilles);
  return {
    delayMinMicros: prng.pick([50, 200, 1000]),
    delayMeanMicros: prng.pick([100, 500, 2000, 5000]),
    dropPerMille: maybe([2, 10, 40, 100]),
    duplicatePerMille: maybe([5, 30, 150]),
    replayPerMille: maybe([100, 500]),
    reorderPerMille: maybe([10, 100, 500]),
    linkFramesMax: prng.pick([4, 32, 256]),
    transitFramesMax: prng.fork("transit").pick([0, 0, 0, 2, 6, 20]),
    overflow: prng.fork("overflow").pick(["oldest", "newest"] as const),
    clientDropPerMille: maybe([5, 20, 60]),
    clientLatePerMille: maybe([5, 20, 60]),
    ...(prng.fork("lossy").chance(...size.lossy) ? {} : LOSSLESS),
  };
}

const LOSSLESS = { dropPerMille: 0, transitFramesMax: 0, clientDropPerMille: 0 } as const;

function drawDisk(prng: Prng): PlanDraft["disk"] {
  return {
    operationMeanMicros: prng.pick([10, 40, 200]),
    syncMeanMicros: prng.pick([200, 1000, 4000]),
    slowPerMille: prng.chance(1, 2) ? 0 : prng.pick([1, 5]),
  };
}

function drawWalls(prng: Prng, nodes: number): number[] {
  if (prng.chance(1, 2)) return [];
  const boundMs = prng.pick([5, 200, 60_000]);
  return Array.from({ length: nodes }, () => prng.between(-boundMs, boundMs));
}

/** The drift of a good clock, a bad one, or one in a virtual machine. */
function drawDrifts(prng: Prng, nodes: number): number[] {
  if (prng.chance(1, 2)) return [];
  const boundPpm = prng.pick([50, 500, 20_000, 100_000]);
  return Array.from({ length: nodes }, () => prng.between(-boundPpm, boundPpm));
}

// ---- what clients do ----

function drawOperations(
  prng: Prng,
  nodes: number,
  healAtMs: number,
  size = USUAL_SIZE,
): OperationDraft[] {
  const operations: OperationDraft[] = [];
  let client = 0;
  for (let left = prng.between(...size.writers); left > 0; left--)
    operations.push(...drawBursts(prng, client++, healAtMs, size));
  for (let left = prng.between(1, Math.min(2, size.readersMax)); left > 0; left--) {
    const times = prng.between(...size.tails);
    const everyMs = Math.floor(healAtMs / (times + 1));
    operations.push({ kind: "check-tail", client: client++, atMs: 500, times, everyMs });
  }
  for (let left = prng.between(1, size.readersMax); left > 0; left--)
    operations.push(...drawReads(prng, client++, nodes, healAtMs, size));
  for (const node of prng.shuffled(places(nodes)).slice(0, prng.between(1, size.readersMax))) {
    const fromPerMille = prng.pick([0, 0, 500, 1000]);
    operations.push({
      kind: "stream",
      client: client++,
      atMs: prng.below(healAtMs),
      node,
      fromPerMille,
    });
  }
  operations.push(...drawConsumers(prng.fork("consumers"), nodes, healAtMs, client, size));
  operations.push(...drawStreams(prng.fork("pipeline"), healAtMs, size));
  return operations;
}

/**
 * The nodes may not meet before healing, when clients begin no new calls. One client therefore
 * keeps trying its first append until there is a cluster.
 */
function withSomebodyPatient(operations: readonly OperationDraft[]): readonly OperationDraft[] {
  const isPatient = (operation: OperationDraft | undefined) =>
    operation?.kind === "append" && operation.producer && !operation.guarded && !operation.gap;
  const clients = new Set(operations.map(({ client }) => client));
  const firsts = [...clients].map((client) => operations.find((each) => each.client === client));
  const [first, ...others] = operations;
  if (first?.kind !== "append" || firsts.some(isPatient)) return operations;
  return [{ ...first, producer: true, guarded: false, gap: false }, ...others];
}

/** Above all other clients of a plan. */
const STREAMING_CLIENT = 255;

/** In some plans a client has many appends in flight. */
function drawStreams(prng: Prng, healAtMs: number, size: Size): OperationDraft[] {
  if (!prng.chance(1, 8)) return [];
  return [0, 1, 2].map((third) => ({
    kind: "append-stream",
    client: STREAMING_CLIENT,
    atMs: 700 + prng.below(500) + third * Math.floor((healAtMs - 1500) / 3),
    batches: prng.pick(size.batches),
    records: prng.pick([1, 1, 3]),
  }));
}

const BATCH_BYTES_MAX = 1500;

/** The appends of one client: a few bursts of different kinds. */
function drawBursts(prng: Prng, client: number, healAtMs: number, size: Size): OperationDraft[] {
  const bursts = prng.between(2, 4);
  const spanMs = Math.floor((healAtMs - 500) / bursts);
  return Array.from({ length: bursts }, (_, burst) => {
    const everyMs = prng.pick(size.everyMs);
    const timesMax = Math.floor(spanMs / everyMs);
    const records = prng.pick([1, 1, 1, 3, 10]);
    const bytes = prng.pick([16, 60, 100, 250, 1200]);
    const times = Math.min(timesMax, prng.between(...size.burst));
    // Larger batches would fill several segments each, and take most of the time.
    const batchBytes = Math.min(BATCH_BYTES_MAX, size.burstBytesMax / times);
    return {
      kind: "append",
      client,
      atMs: 300 + burst * spanMs,
      times,
      everyMs,
      records,
      bytes: Math.min(bytes, Math.floor(batchBytes / records)),
      producer: prng.chance(...size.producers),
      guarded: prng.chance(1, 8),
      gap: prng.fork(`gap ${burst}`).chance(1, 6),
      repeated: prng.fork(`repeated ${burst}`).chance(1, 2),
    };
  });
}

function drawReads(
  prng: Prng,
  client: number,
  nodes: number,
  healAtMs: number,
  size: Size,
): OperationDraft[] {
  return Array.from({ length: 4 }, (_, quarter) => ({
    kind: "read",
    client,
    atMs: 500 + quarter * Math.floor(healAtMs / 4),
    times: prng.between(...size.reads),
    everyMs: prng.between(50, 400),
    node: drawTarget(prng, nodes),
    fromPerMille: prng.pick([0, 300, 700, 950, 990]),
  }));
}
