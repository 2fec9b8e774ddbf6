// Draws situations that a crash would undo, because they are about what a running node remembers:
// a node leads again after it was deposed in the middle of its work, records grow old under one
// leader, all clocks leap ahead, or a consumer group changes together with the leader. Most plans
// have crashes until healing, so these situations get time of their own after all faults.

import type { Prng } from "../../src/base/prng.ts";
import { FOUNDING_AGAIN, type Plan, type PlanDraft, planOf } from "./plan.ts";
import { rightClocks, withWrongClocks } from "./swarm-clocks.ts";
import type { Focus } from "./swarm-focus.ts";
import { mayForge, withAbsence, withForgedEntry, withSlowReturn } from "./swarm-members-apart.ts";
import { places } from "./swarm-mishaps.ts";
import { withRebalance } from "./swarm-rebalances.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

const APPOINTER = 175;
const WRITER = 176;
const TOPIC_WRITER = 177;
const MEMBER = 178;
const TRIMMER = 174;
/** No other client uses them. */
const TOPIC = 8;
const COMPACTED_TOPIC = 29;
const GROUP = 3;

/** The time that the cluster gets to find a leader. */
const ELECTION_MS = 600;
const ENDING_MS = 3600;
/** Retention is only checked if the last leader has had some seconds for it. */
const LEADING_MS = 700;
const DAY_MS = 24 * 3_600_000;

/** The same plan, in some seeds with such a situation before healing. */
export function withEnding(prng: Prng, plan: Plan, focus: Focus): Plan {
  const { mishaps, operations, options } = plan;
  if (mishaps.some(({ kind }) => FOUNDING_AGAIN.has(kind))) return plan;
  const { healAtMs, calmAtMs = healAtMs } = plan;
  const calmed = { ...plan, calmAtMs, mishaps: mishaps.filter(({ atMs }) => atMs < healAtMs) };
  const isAged = options.retentionMs !== null;
  const hasTopics = operations.some(({ kind }) => kind === "create-topic");
  const wrong = prng.fork("wrong clocks");
  // Such a disk stays full until healing.
  const isFilled = mishaps.some(({ kind }) => kind === "disk-filled");
  if (!isFilled && (isAged || focus === "faults") && wrong.chance(1, 4))
    return planOf(withWrongClocks(wrong, calmed, healAtMs + ELECTION_MS));
  const forgery = prng.fork("forgery");
  if (mayForge(plan) && forgery.chance(1, focus === "faults" ? 2 : 10))
    return planOf(withForgedEntry(forgery, calmed, healAtMs + ELECTION_MS));
  // Records of topics would keep the files, and retention by age is checked.
  const mayLoseTrim = focus === "storage" && !isFilled && !isAged && !hasTopics;
  const loss = prng.fork("lost trim");
  if (mayLoseTrim && loss.chance(1, 6)) return planOf(withLostTrim(loss, calmed));
  // Most plans with this focus get no ending, to stay short.
  if (focus === "faults") return plan;
  if (isAged && prng.fork("leap").chance(1, 2)) return planOf(withLeap(calmed, hasTopics));
  const ageing = prng.fork("ageing");
  if (isAged && ageing.chance(3, 4))
    return planOf(ageing.chance(1, 2) ? withAgeing(calmed) : withAgeingAfterStart(calmed));
  const own = prng.fork("comeback");
  if (own.chance(1, hasTopics ? 4 : 16)) return planOf(withComeback(own, calmed, hasTopics));
  if (isFilled) return plan;
  const [group, clocks] = [prng.fork("rebalance"), prng.fork("clocks")];
  const growth = prng.fork("growth");
  if (hasTopics && growth.chance(1, 8)) return planOf(withGrowth(calmed));
  const absence = prng.fork("absence");
  const hasFounders = (plan.founders ?? plan.nodes) === plan.nodes;
  if (hasTopics && hasFounders && absence.chance(1, 7))
    return planOf(withAbsence(absence, calmed, healAtMs + ELECTION_MS));
  const slow = prng.fork("slow return");
  if (hasTopics && slow.chance(1, 8))
    return planOf(withSlowReturn(slow, calmed, healAtMs + ELECTION_MS));
  const backup = prng.fork("slow backup");
  if (hasTopics && group.chance(3, 5)) {
    const rebalanced = withRebalance(group, calmed, ELECTION_MS);
    const hasBackup = options.segmentBytesMax <= 8192 && backup.chance(1, 2);
    const more = hasBackup ? drawSlowBackup(backup, calmed) : [];
    return planOf({ ...rebalanced, operations: [...rebalanced.operations, ...more] });
  }
  if (hasTopics && clocks.chance(1, 2)) return planOf(withLeap(calmed, hasTopics));
  // Records of topics would keep the log from being trimmed, and retention by age is checked.
  const mayTrim = !hasTopics && !isAged && options.segmentBytesMax <= 8192;
  const lagging = prng.fork("lagging machine");
  if (mayTrim && lagging.chance(focus === "storage" ? 2 : 1, 8))
    return planOf(withLaggingMachine(lagging, calmed));
  if (clocks.chance(1, 12)) return planOf(withLeapAndBack(clocks, calmed));
  const error = prng.fork("clock error");
  if (error.chance(1, 16)) return planOf(withCorrectedClocks(error, calmed));
  const rot = prng.fork("spreading rot");
  const mayRot = mayTrim && options.cacheBytesMax <= 4096;
  return mayRot && rot.chance(1, 3) ? planOf(withSpreadingRot(rot, calmed)) : plan;
}

/** A leader is cut off while it has work to do, and gets the leadership back from its successor. */
function withComeback(prng: Prng, plan: Plan, hasTopics: boolean): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const node = prng.below(plan.founders ?? plan.nodes);
  const cutAtMs = atMs + 1000 + prng.below(300);
  const transfer = { kind: "transfer", client: APPOINTER, to: node } as const;
  const operations: OperationDraft[] = [
    { ...transfer, atMs },
    { ...transfer, atMs: cutAtMs + 1400 },
    { kind: "append", client: WRITER, atMs, times: 16, everyMs: 150, bytes: 1200 },
    ...(hasTopics ? drawTopicWork(prng, atMs, cutAtMs) : []),
  ];
  const cut: MishapDraft = { kind: "partition", side: [node], atMs: cutAtMs, forMs: 1200 };
  return {
    ...plan,
    operations: [...plan.operations, ...operations],
    mishaps: [...plan.mishaps, cut],
    healAtMs: atMs + ENDING_MS + LEADING_MS,
    // The node has to lead until the end, when its work is checked.
    outside: [],
  };
}

/** Retention has records to remove all the time, and a group changes under each leader. */
function drawTopicWork(prng: Prng, atMs: number, cutAtMs: number): OperationDraft[] {
  const place = { client: TOPIC_WRITER, topic: TOPIC };
  const append = { kind: "topic-append", ...place, partition: 0, bytes: 1400 } as const;
  const member = { kind: "group-member", group: GROUP, workMs: 0 } as const;
  const joins = [atMs + 300, cutAtMs + 600, cutAtMs + 1700];
  return [
    { kind: "create-topic", ...place, atMs, partitions: 2, retentionMs: 50, retentionBytes: 1 },
    { ...append, atMs, times: 30, everyMs: 60 },
    ...joins.map((joinsAtMs, nth): OperationDraft => {
      const forMs = prng.pick(nth === 0 ? [1200, 1500] : [250, 400]);
      return { ...member, topics: [TOPIC], client: MEMBER + nth, atMs: joinsAtMs, forMs };
    }),
  ];
}

/**
 * A snapshot reaches a node whose state machine lags, because its disk reads slowly. In some plans
 * the node crashes while it installs the snapshot.
 */
function withLaggingMachine(prng: Prng, plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const founders = plan.founders ?? plan.nodes;
  const node = prng.below(founders);
  const append = { kind: "append", client: WRITER, atMs, bytes: 1400 } as const;
  const own = prng.fork("crash");
  const [how, nth] = [own.pick(["process", "power"] as const), own.between(1, 14)];
  const effect = { nth, of: "unlink", edge: "after" } as const;
  const crash = { kind: "crash", node, how, effect, atMs: atMs + 1600, downMs: 20 } as const;
  return {
    ...plan,
    hasMachine: true,
    options: { ...plan.options, cacheBytesMax: 0, segmentBytesMax: 4096 },
    operations: [
      ...plan.operations,
      { kind: "transfer", client: APPOINTER, atMs: atMs - 200, to: (node + 1) % founders },
      { ...append, times: 32, everyMs: 40 },
      { kind: "trim", client: TRIMMER, atMs: atMs + 1100, times: 4, everyMs: 120, keep: 0 },
    ],
    mishaps: [
      ...plan.mishaps,
      { kind: "slow-reads", node, byMs: 900, atMs, forMs: 2500 },
      { kind: "partition", side: [node], atMs: atMs + 800, forMs: 800 },
      ...(own.chance(1, 3) ? [crash] : []),
    ],
    healAtMs: atMs + 2500,
  };
}

/** Full followers remove records for a trim that they never get. Then their leader crashes. */
function withLostTrim(prng: Prng, plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const founders = plan.founders ?? plan.nodes;
  const leader = prng.below(founders);
  const append = { kind: "append", client: WRITER, everyMs: 20, bytes: 700 } as const;
  const trim = { kind: "trim", client: TRIMMER, repeats: false } as const;
  // Otherwise the operator would trim everything after healing, which hides a trim that stays lost.
  const spell = { atMs: atMs + 1000, freedAfterMs: 1300 };
  const filled = { kind: "disk-filled", roomBytes: 0, ...spell } as const;
  const fills = places(founders)
    .filter((node) => node !== leader)
    .map((node): MishapDraft => ({ ...filled, node }));
  const downMs = 1000 + 2 * plan.options.electionTimeoutMaxMs;
  return {
    ...plan,
    options: { ...plan.options, segmentBytesMax: 4096, preallocateBytes: 0, retentionBytes: null },
    operations: [
      ...plan.operations,
      { kind: "transfer", client: APPOINTER, atMs, to: leader },
      // The operator learns who leads.
      { ...trim, atMs: atMs + 400, keep: 1_000_000 },
      { ...append, atMs, times: 40 },
      { ...append, atMs: atMs + 1100, times: 3 },
      { ...trim, atMs: atMs + 1600, keep: prng.pick([0, 5, 15]) },
    ],
    mishaps: [
      ...plan.mishaps,
      ...fills,
      { kind: "rule", message: "append-request", verdict: "drop", atMs: atMs + 1500, forMs: 700 },
      { kind: "crash", node: leader, how: "process", atMs: atMs + 2200, downMs },
    ],
    healAtMs: atMs + 2200 + downMs,
  };
}

/** A node that is cut off finds corrupt records again and again, and cannot repair any yet. */
function withSpreadingRot(prng: Prng, plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const cutAtMs = atMs + 900;
  const node = prng.below(plan.founders ?? plan.nodes);
  const seeks = Array.from({ length: 24 }, (_, nth): OperationDraft => {
    const place = { node, by: "last", count: prng.between(8, 30) } as const;
    return { kind: "seek", client: TOPIC_WRITER, atMs: cutAtMs + 25 * nth, ...place };
  });
  const rots = [0, 200, 400].map((afterMs): MishapDraft => {
    return { kind: "bit-rot", node, file: "records", bits: 10, atMs: cutAtMs + afterMs };
  });
  return {
    ...plan,
    operations: [
      ...plan.operations,
      // Damage is spread over all stores, so few should be left.
      { kind: "trim", client: TRIMMER, atMs, keep: 0 },
      { kind: "append", client: WRITER, atMs, times: 30, everyMs: 20, bytes: 700 },
      ...seeks,
    ],
    mishaps: [
      ...plan.mishaps,
      { kind: "partition", side: [node], atMs: cutAtMs, forMs: 700 },
      ...rots,
    ],
    healAtMs: cutAtMs + 700,
  };
}

/** A topic grows far beyond its size limit, and only new segments make the leader look. */
function withGrowth(plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const place = { client: TOPIC_WRITER, topic: TOPIC, atMs };
  const often = { atMs: atMs + 1200, times: 12, everyMs: 20, bytes: 1400 };
  // With an age limit anywhere, the leader looks at all topics again and again.
  const ageless = plan.operations.map((each) => {
    return "retentionMs" in each ? { ...each, retentionMs: null } : each;
  });
  return {
    ...plan,
    options: { ...plan.options, segmentBytesMax: 3072, retentionBytes: null, retentionMs: null },
    operations: [
      ...ageless,
      { kind: "create-topic", ...place, retentionBytes: 1000 },
      { kind: "topic-append", ...place, ...often, partition: 0 },
    ],
    healAtMs: atMs + ENDING_MS,
    outside: [],
  };
}

/** Keys are replaced, and segments are sealed, while a backup has not read them yet. */
function drawSlowBackup(prng: Prng, plan: Plan): OperationDraft[] {
  const atMs = plan.healAtMs + ELECTION_MS;
  const place = { client: TOPIC_WRITER, topic: COMPACTED_TOPIC, atMs };
  const parts = { node: prng.below(plan.founders ?? plan.nodes), partBytes: 1024, pauseMs: 300 };
  const often = { times: 16, everyMs: 80, records: 4, bytes: 350 };
  return [
    { kind: "create-topic", ...place },
    { kind: "topic-append", ...place, partition: 0, ...often },
    { kind: "backup", client: WRITER, atMs: atMs + 400, ...parts },
  ];
}

/** One leader sees several segments reach the age limit, also after the last append. */
function withAgeing(plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const append = { kind: "append", client: WRITER, atMs, times: 12, everyMs: 100 } as const;
  // The log is empty by then.
  const last = { ...append, atMs: atMs + 2800, times: 1 };
  return {
    ...plan,
    ...rightClocks(plan),
    options: { ...plan.options, retentionMs: 500, segmentBytesMax: 3072 },
    operations: [...plan.operations, { ...append, bytes: 1200 }, last],
    // Long enough for the last record to be overdue.
    healAtMs: atMs + ENDING_MS + 2 * LEADING_MS,
    outside: [],
  };
}

/** All nodes restart after the last append, so that only time can make the next leader look. */
function withAgeingAfterStart(plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const right = rightClocks(plan);
  const stop = { kind: "stop", atMs: atMs + 800, downMs: 20 } as const;
  const append = { kind: "append", client: WRITER, atMs, times: 12, bytes: 1200 } as const;
  return {
    ...plan,
    ...right,
    options: { ...plan.options, retentionMs: 1500, segmentBytesMax: 3072 },
    operations: [...plan.operations, append],
    mishaps: [...right.mishaps, ...places(plan.nodes).map((node) => ({ ...stop, node }))],
    healAtMs: atMs + ENDING_MS + LEADING_MS,
    outside: [],
  };
}

function leapsOf({ nodes }: Plan, atMs: number, byMs: number): MishapDraft[] {
  return Array.from({ length: nodes }, (_, node) => ({ kind: "wall-step", node, atMs, byMs }));
}

/** All clocks leap ahead, and stay there after the nodes have accepted it. */
function withLeap(plan: Plan, hasTopics: boolean): PlanDraft {
  const atMs = plan.healAtMs;
  const often = { atMs, times: 12, everyMs: 100, bytes: 1200 };
  const place = { client: TOPIC_WRITER, topic: TOPIC };
  const ofTopic: OperationDraft[] = [
    { kind: "create-topic", ...place, atMs, retentionMs: 3000 },
    { kind: "topic-append", ...place, ...often, partition: 0 },
  ];
  const right = rightClocks(plan);
  const retentionMs = plan.options.retentionMs === null ? null : 3000;
  return {
    ...plan,
    ...right,
    options: { ...plan.options, retentionMs, clockPatienceMs: 600, segmentBytesMax: 3072 },
    operations: [
      ...plan.operations,
      // Several segments: the leader looks when the first one is old, and the others are young.
      { kind: "append", client: WRITER, ...often },
      { kind: "append", client: WRITER, atMs: atMs + 1700, times: 4, everyMs: 100 },
      ...(hasTopics ? ofTopic : []),
    ],
    mishaps: [...right.mishaps, ...leapsOf(plan, atMs + 1600, 365 * DAY_MS)],
    healAtMs: atMs + ENDING_MS,
  };
}

/**
 * All clocks are corrected after the nodes have accepted a leap. The leader that sets log time back
 * cannot commit that, and its entry is truncated.
 */
function withLeapAndBack(prng: Prng, plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const backAtMs = atMs + 1100;
  const right = rightClocks(plan);
  const unsent = { kind: "rule", message: "append-request", verdict: "drop" } as const;
  const seek = { kind: "seek", client: TOPIC_WRITER, by: "shared-time" } as const;
  return {
    ...plan,
    ...right,
    options: { ...plan.options, clockPatienceMs: 600 },
    operations: [
      ...plan.operations,
      { kind: "append", client: WRITER, atMs: atMs + 700, times: 3, everyMs: 100 },
      { ...seek, node: prng.below(plan.nodes), atMs: backAtMs + 1700, times: 5, everyMs: 50 },
    ],
    mishaps: [
      ...right.mishaps,
      ...leapsOf(plan, atMs, 365 * DAY_MS),
      ...leapsOf(plan, backAtMs, -365 * DAY_MS),
      { ...unsent, from: ["leader"], atMs: backAtMs, forMs: 300 },
      { kind: "partition", side: ["leader"], atMs: backAtMs + 250, forMs: 1300 },
    ],
    // Trials read by the times around the entry that sets log time back.
    hasTrials: true,
    healAtMs: backAtMs + 2000,
  };
}

/** The clocks of all followers are wrong, and are corrected while the leader still doubts them. */
function withCorrectedClocks(prng: Prng, plan: Plan): PlanDraft {
  const atMs = plan.healAtMs + ELECTION_MS;
  const leader = prng.below(plan.founders ?? plan.nodes);
  const right = rightClocks(plan);
  const steps = [...leapsOf(plan, atMs, 365 * DAY_MS), ...leapsOf(plan, atMs + 300, -365 * DAY_MS)];
  return {
    ...plan,
    ...right,
    options: { ...plan.options, clockPatienceMs: 600 },
    operations: [
      ...plan.operations,
      { kind: "transfer", client: APPOINTER, atMs: atMs - 300, to: leader },
      { kind: "append", client: WRITER, atMs: atMs + 700, times: 2, everyMs: 100 },
    ],
    mishaps: [...right.mishaps, ...steps.filter((each) => "node" in each && each.node !== leader)],
    healAtMs: atMs + 1000,
    outside: [],
  };
}
