// Draws the episodes with which most swarm plans begin. An episode is one ordinary trouble of a
// cluster, which a crowd of requests and a second event meet. Random faults cause each of these in
// few plans, and the next crash often hides what went wrong. So an episode has a healthy cluster to
// itself, and no fault follows it until all members have caught up.

import type { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf } from "./plan.ts";
import { Crowds, type Features, FILLED_BYTES_MAX, type Request } from "./swarm-crowds.ts";
import type { Turn } from "./swarm-focus.ts";
import { places } from "./swarm-mishaps.ts";

type MishapDraft = PlanDraft["mishaps"][number];

/** What an episode uses. Its times count from its own beginning. */
interface Scene extends Features {
  readonly prng: Prng;
  readonly plan: Plan;
  readonly crowds: Crowds;
  readonly leader: number;
  /** The same in all episodes of a plan, so that its troubles add up. */
  readonly follower: number;
  readonly other: number;
  readonly founders: readonly number[];
  /** The time that the others need to replace a leader. */
  readonly electionMs: number;
  send(atMs: number, ...requests: Request[]): void;
  strike(...mishaps: MishapDraft[]): void;
}

/** Returns the time after which the cluster should be healthy again. */
type Episode = (scene: Scene) => number;

/** Each row is one episode of a plan, drawn from these. */
const EPISODES: Readonly<Record<Turn, readonly (readonly Episode[])[]>> = {
  consensus: [[deposal], [change], [deposal, change], [restart]],
  storage: [[absence], [absence], [fullDisk], [rot, lostFile]],
  topics: [[deposal], [restart], [absence, change], [fullDisk], [rot], [lostFile, deposal]],
};

/** The time in which a cluster is founded. */
const FOUNDING_MS = 300;
/** The time in which the members show that they have caught up, and leadership is transferred. */
const CASTING_MS = 200;
/** A node that returns has links and all entries again after this long. */
const RETURN_MS = 400;

/** The plan after some episodes. A few plans have none, so that their faults meet an empty log. */
export function withEpisodes(prng: Prng, plan: Plan, turn: Turn): Plan {
  if (prng.chance(1, 20)) return plan;
  // Plans with topics are slow anyway, so they get all episodes.
  const count = plan.nodes > 4 || plan.calmAtMs !== undefined ? 1 : 2;
  return withRows(prng, plan, () =>
    prng.shuffled(EPISODES[turn]).slice(0, turn === "topics" ? undefined : count),
  );
}

/** The plan after an outage and `count` episodes. An excerpt may have no other fault. */
export function withExcerptEpisodes(prng: Prng, plan: Plan, turn: Turn, count: number): Plan {
  return withRows(prng, plan, () => [[outage], ...prng.shuffled(EPISODES[turn]).slice(0, count)]);
}

function withRows(prng: Prng, plan: Plan, drawRows: () => (readonly Episode[])[]): Plan {
  const { options, operations, calmAtMs } = plan;
  const features = featuresOf(plan);
  const crowds = new Crowds(features);
  const mishaps: MishapDraft[] = [];
  const founders = places(plan.founders ?? plan.nodes);
  const [follower = 0, ...others] = prng.shuffled(founders);
  const electionMs = options.electionTimeoutMaxMs + 100;
  let endMs = FOUNDING_MS + electionMs;
  crowds.send(endMs - 100, crowds.drawFirst(prng));
  crowds.send(endMs, crowds.drawWrites(prng));
  for (const [nth, some] of drawRows().entries()) {
    const own = prng.fork(`episode ${nth}`);
    const [leader = 0, other = 0] = own.shuffled(others);
    const beginMs = endMs + CASTING_MS;
    mishaps.push({ kind: "respite", atMs: endMs, isGuided: true });
    crowds.send(beginMs - 80, [{ kind: "transfer", to: leader }]);
    const episode = own.pick(some);
    const forMs = episode({
      ...{ ...features, prng: own, plan, crowds, leader, follower, other, founders, electionMs },
      send: (atMs, ...requests) => crowds.send(beginMs + atMs, requests),
      strike: (...rows) => mishaps.push(...rows.map((row) => later(row, beginMs))),
    });
    endMs = beginMs + forMs;
  }
  const byMs = endMs - FOUNDING_MS;
  // Faults of the first start stay there.
  const rest = plan.mishaps.map((row) => (row.atMs === 0 ? row : later(row, byMs)));
  return planOf({
    ...plan,
    operations: [...crowds.operations, ...operations.map((row) => later(row, byMs))],
    mishaps: [...mishaps, { kind: "respite", atMs: endMs }, ...rest],
    healAtMs: plan.healAtMs + byMs,
    ...(calmAtMs === undefined ? {} : { calmAtMs: calmAtMs + byMs }),
  });
}

export function later<Row extends { readonly atMs: number }>(row: Row, byMs: number): Row {
  return { ...row, atMs: row.atMs + byMs };
}

function featuresOf({ operations, mishaps, options }: Plan): Features {
  const hasTopics = operations.some(({ kind }) => kind === "create-topic");
  const isAged =
    options.retentionMs !== null || mishaps.some(({ kind }) => kind === "shorten-retention");
  return {
    hasTopics,
    hasGroups: hasTopics && !mishaps.some(({ kind }) => FOUNDING_AGAIN.has(kind)),
    // Retention by age is checked, so no operator may trim then.
    mayTrim: !isAged,
  };
}

function crashOf({ prng }: Scene, node: number | "leader", atMs: number, downMs = 20): MishapDraft {
  const how = prng.pick(["process", "power", "stop"] as const);
  if (how === "stop") return { kind: "stop", node, atMs, downMs };
  return { kind: "crash", node, how, atMs, downMs };
}

function fill({ send, crowds, plan }: Scene, atMs: number): void {
  send(atMs, ...crowds.filling(plan.options.segmentBytesMax));
}

function crowd({ send, crowds, prng }: Scene, atMs: number, node: number): void {
  send(atMs, ...crowds.drawWrites(prng));
  send(atMs + prng.pick([0, 3, 10]), ...crowds.drawReads(prng, node));
}

/**
 * A follower is cut off during a stream of appends. Another node loses its power while it writes
 * them, and so does the follower when it catches up. Then the leader hands over.
 */
function outage({ prng, leader, follower, other, send, strike }: Scene): number {
  const effect = { nth: prng.between(1, 3), of: "sync", edge: "before" } as const;
  const crash = { kind: "crash", how: "power", downMs: 20 } as const;
  strike({ kind: "partition", side: [follower], atMs: 0, forMs: 100 });
  strike({ ...crash, node: prng.pick([other, other, leader]), effect, atMs: 0 });
  strike({ ...crash, node: follower, effect: { ...effect, nth: 1 }, atMs: 100 });
  send(5, { kind: "append-stream", batches: 16 }, { kind: "append" });
  send(100, { kind: "transfer", to: other });
  return 100;
}

/** A follower is away while the others trim their log, so that it needs a snapshot. */
function absence(scene: Scene): number {
  const { prng, follower: node, other, send, strike } = scene;
  const backMs = 400;
  if (prng.chance(3, 4)) strike({ kind: "partition", side: [node], atMs: 0, forMs: backMs });
  else strike(crashOf(scene, node, 0, backMs));
  if (prng.chance(1, 3)) send(0, { kind: "transfer", to: other });
  fill(scene, 60);
  // The log can only begin at a checkpoint, and the trim makes one at its end.
  if (scene.mayTrim) send(230, { kind: "trim", keep: 0 });
  if (prng.chance(1, 2)) send(330, { kind: "append" });
  const spell = { atMs: backMs, forMs: RETURN_MS };
  const twist = prng.pick(["none", "loss", "sender", "crash", "unheard", "restart"] as const);
  if (twist === "loss") {
    const lost = { skip: prng.below(3), count: 1, verdict: "drop" } as const;
    strike({ kind: "rule", to: [node], message: "snapshot", ...lost, ...spell });
  } else if (twist === "sender") {
    strike({ kind: "slow-disk", node, files: ".incoming", times: 300, ...spell });
    send(backMs + prng.between(100, 300), { kind: "transfer", to: null });
  } else if (twist === "crash") {
    const how = prng.pick(["process", "power"] as const);
    const nth = prng.between(1, 24);
    strike({ kind: "crash-at-moment", moment: "install", nth, how, atMs: backMs, downMs: 20 });
  } else if (twist === "unheard") {
    // The first reply tells the leader that it has to send a snapshot.
    const lost = { skip: prng.between(1, 2), verdict: "drop" } as const;
    strike({ kind: "rule", from: [node], message: "append-reply", ...lost, ...spell });
    strike(crashOf(scene, node, backMs + RETURN_MS));
  }
  crowd(scene, backMs + prng.pick([50, RETURN_MS - 100]), node);
  if (twist === "restart") strike(crashOf(scene, node, backMs + RETURN_MS));
  return backMs + (twist === "none" ? 1 : 2) * RETURN_MS;
}

/** A leader is cut off while it appends. Its entries are replaced, and it leads again. */
function deposal(scene: Scene): number {
  const { prng, leader, follower, electionMs, crowds, send, strike } = scene;
  const backMs = electionMs + 100;
  strike({ kind: "partition", side: [leader], atMs: 20, forMs: backMs - 20 });
  const demotes = prng.chance(1, 2);
  if (demotes) send(21, { kind: "demote-member", node: follower });
  if (prng.chance(2, 3)) crowd(scene, 30, leader);
  else if (!demotes) send(30, ...crowds.drawWrites(prng).slice(0, 1));
  // The end that is replaced has several writes and segments.
  if (prng.chance(1, 3)) fill(scene, 80);
  const twist = prng.pick(["none", "restart", "successor", "crash"] as const);
  if (twist === "restart") strike(crashOf(scene, leader, 150));
  else if (twist === "successor") strike(crashOf(scene, "leader", backMs - 5, electionMs + 200));
  else if (twist === "crash") {
    const how = prng.pick(["process", "power"] as const);
    strike({ kind: "crash-at-moment", moment: "truncation", how, atMs: 20, downMs: 20 });
  }
  const endMs = backMs + RETURN_MS + (twist === "successor" ? electionMs + 200 : 0);
  if (demotes) send(endMs, { kind: "promote-member", node: follower });
  send(endMs - 80, { kind: "transfer", to: leader });
  crowd(scene, endMs, leader);
  return endMs + 100;
}

/** Several voters change at once, perhaps with the leader, and change back. */
function change(scene: Scene): number {
  const { prng, plan, leader, follower, other, founders, electionMs, send, strike } = scene;
  // A node that was a member before would be refused for its old records of compacted topics.
  const spare = plan.nodes > founders.length && !scene.hasTopics ? founders.length : null;
  const replaced = prng.pick([leader, follower]);
  const voters =
    spare !== null && prng.chance(2, 3)
      ? [...founders.filter((node) => node !== replaced), spare]
      : [prng.pick([leader, other])];
  const stays = scene.hasTopics || prng.chance(1, 2);
  const learners = founders.filter((node) => stays && !voters.includes(node));
  send(0, { kind: "set-members", voters, learners });
  // These wait behind the change, or meet the leader while it hands over.
  if (prng.chance(1, 2)) send(2, { kind: "add-member", node: voters[0] ?? leader });
  if (prng.chance(1, 3)) send(prng.between(3, 20), { kind: "transfer", to: null });
  crowd(scene, prng.pick([0, 100]), prng.pick(founders));
  const twist = prng.pick(["none", "leader", "leader", "restart"] as const);
  if (twist === "leader") {
    const moment = {
      moment: "joint",
      nth: prng.between(1, 2),
      atMs: 0,
      downMs: prng.pick([20, electionMs]),
    } as const;
    strike({ kind: "crash-at-moment", how: prng.pick(["process", "power"]), ...moment });
  } else if (twist === "restart") strike(...voters.map((node) => crashOf(scene, node, RETURN_MS)));
  const backMs = RETURN_MS + (twist === "none" ? 0 : electionMs + 100);
  send(backMs, { kind: "set-members", voters: [...founders] });
  return backMs + RETURN_MS;
}

/** Nodes stop or fail while requests wait there. Their next starts meet requests, too. */
function restart(scene: Scene): number {
  const { prng, leader, follower, founders, electionMs, send, strike } = scene;
  const node = prng.pick([leader, leader, follower]);
  const spell = { atMs: 0, forMs: 100 };
  strike(
    prng.chance(1, 2)
      ? { kind: "slow-disk", node, times: 30, ...spell }
      : { kind: "rule", to: [node], verdict: "deliver-after", afterMs: 25, ...spell },
  );
  crowd(scene, 10, node);
  const twist = prng.pick(["one", "all", "sync", "roll"] as const);
  const atMs = prng.between(20, 60);
  const backMs = 100 + (node === leader || twist === "all" ? electionMs : RETURN_MS);
  if (twist === "sync") {
    strike({
      kind: "disk-error",
      node,
      error: "sync",
      failPerMille: 1000,
      restartMs: 100,
      ...spell,
    });
    // What the failed sync has left in the cache of the system is lost only now.
    strike({ kind: "crash", node, how: "power", atMs: backMs + 150, downMs: 20 });
  } else if (twist === "roll") {
    fill(scene, atMs);
    const effect = { nth: prng.between(1, 3), of: "sync-dir", edge: "after" } as const;
    strike({ kind: "crash", node, how: "power", effect, atMs, downMs: 20 });
  } else strike(...(twist === "all" ? founders : [node]).map((each) => crashOf(scene, each, atMs)));
  send(atMs + 40, ...scene.crowds.drawReads(prng, follower));
  crowd(scene, backMs, node);
  return backMs + (twist === "sync" ? 150 + RETURN_MS : 100);
}

/** Disks have no room for some writes, while the log grows, is trimmed or gets a new term. */
function fullDisk(scene: Scene): number {
  const { prng, leader, follower, other, send, strike } = scene;
  const node = prng.pick([follower, follower, leader]);
  const forMs = prng.pick([500, 1200]);
  const full = { kind: "disk-error", error: "full", restartMs: 20 } as const;
  strike({ ...full, node, failPerMille: prng.pick([300, 1000, 1000]), atMs: 0, forMs });
  // No majority has room.
  if (prng.chance(1, 3)) strike({ ...full, node: other, failPerMille: 1000, atMs: 0, forMs });
  fill(scene, 10);
  crowd(scene, prng.pick([10, 150]), node);
  const move = prng.pick(["none", "transfer", "crash"] as const);
  if (move === "transfer") send(250, { kind: "transfer", to: other });
  else if (move === "crash") strike(crashOf(scene, "leader", 100, 300));
  if (scene.mayTrim && prng.chance(1, 2)) send(prng.pick([350, forMs]), { kind: "trim", keep: 0 });
  if (prng.chance(1, 4)) strike(crashOf(scene, node, forMs - 100));
  return forMs + 2 * RETURN_MS;
}

/** Files of a follower become corrupt twice, and clients read there each time. */
function rot(scene: Scene): number {
  const { prng, follower: node, crowds, send, strike } = scene;
  fill(scene, 0);
  // A start empties the cache.
  if (scene.plan.options.cacheBytesMax > 0) strike(crashOf(scene, node, 100));
  for (const atMs of [350, 600]) {
    const records = scene.hasTopics && prng.chance(1, 2) ? "topic-records" : "records";
    strike({ kind: "bit-rot", node, file: records, bits: prng.pick([1, 2]), atMs });
    if (prng.chance(1, 2)) strike({ kind: "bit-rot", node, file: "index", bits: 8, atMs });
    send(atMs + 1, ...crowds.drawReads(prng, node), {
      kind: "backup",
      node,
      times: 2,
      everyMs: 120,
    });
  }
  return 600 + RETURN_MS;
}

/** A follower starts without the beginning or the end of its log, or without another file. */
function lostFile(scene: Scene): number {
  const { prng, plan, follower: node, other, send, strike } = scene;
  fill(scene, 0);
  const atMs = 150;
  // A node that loses its only store stays down.
  const hasStores = plan.options.segmentBytesMax <= FILLED_BYTES_MAX;
  const file = prng.pick(["first-store", "first-store", "end", "end", "index", "seal"] as const);
  if (file === "end" || !hasStores) {
    strike({ kind: "bit-rot", node, file: "last-header", bits: 1, atMs });
    strike({ kind: "crash", node, how: "process", atMs, downMs: 100 });
  } else strike({ kind: "lose-file", node, file, atMs, downMs: 100 });
  // The node asks again after an election timeout, and its timers run meanwhile.
  if (file === "first-store" && hasStores && prng.fork("refill delay").chance(2, 3))
    strike({ kind: "rule", to: [node], message: "refill", verdict: "drop", atMs, forMs: 300 });
  const twist = prng.pick(["none", "transfer", "trim"] as const);
  if (twist === "transfer") send(atMs + 10, { kind: "transfer", to: other });
  if (twist === "trim" && scene.mayTrim) send(atMs + 10, { kind: "trim", keep: prng.pick([0, 3]) });
  // Without appends, nothing but the repair itself moves the node on.
  send(atMs + prng.pick([130, 300]), ...scene.crowds.drawReads(prng, node));
  return atMs + 2 * RETURN_MS;
}
