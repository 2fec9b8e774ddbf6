// Draws what clients do with topics: they share a few names, and create, configure and delete them
// while others write and read.

import type { Prng } from "../../src/base/prng.ts";
import type { PlanDraft } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";
import { drawTarget } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];

/** Above the clients of other operations, except the streaming one. */
const FIRST_CLIENT = 210;
const LIMITER = 216;
const TAIL_READER = 217;
const RIVAL = 218;
const CHURNER = 220;

/** A new segment with topics costs as much as thirty appends. */
const BURST_BYTES_MAX = 3500;

/** Only this share of the plans has topics: the logs of the others are as before topics existed. */
export function drawTopics(
  prng: Prng,
  nodes: number,
  healAtMs: number,
  mishaps: PlanDraft["mishaps"],
  share: readonly [number, number],
  focus: Focus,
): OperationDraft[] {
  if (!prng.chance(...share)) return [];
  const topics = prng.between(1, 3);
  const often = focus === "topics" ? 2 : 1;
  let client = FIRST_CLIENT;
  const operations = drawAdmin(prng.fork("admin"), client++, topics, healAtMs);
  for (let left = prng.between(1, 3); left > 0; left--) {
    operations.push(...drawWriter(prng.fork(`writer ${left}`), client++, topics, healAtMs));
  }
  for (let left = prng.between(1, 2); left > 0; left--) {
    operations.push(...drawReader(prng.fork(`reader ${left}`), client++, topics, nodes, healAtMs));
  }
  const times = prng.fork("tails").between(20, 60);
  const everyMs = Math.floor((healAtMs - 1000) / (times + 1));
  const place = { topic: 0, partition: 0 };
  operations.push({ kind: "topic-tail", client: TAIL_READER, atMs: 900, times, everyMs, ...place });
  if (prng.fork("rivals").chance(often, 3))
    operations.push(...drawRivals(prng.fork("rivalry"), RIVAL, healAtMs));
  if (prng.fork("churn").chance(often, 3)) {
    // A leader that is cut off goes on appending what will be truncated.
    const cut = mishaps.find(({ kind, atMs }) => kind === "partition" && atMs < healAtMs - 2500);
    const atMs = Math.max(700, (cut?.atMs ?? prng.fork("when").below(healAtMs - 4000)) - 500);
    operations.push(...drawChurn(prng.fork("churning"), CHURNER, topics, nodes, atMs));
  }
  // Topics with odd numbers are compacted.
  const first = prng.fork("first").below(2);
  const placed = operations.map((operation) => {
    return "topic" in operation ? { ...operation, topic: operation.topic + first } : operation;
  });
  const limited = first + (first % 2);
  if (limited >= first + topics || !prng.fork("limits").chance(often, 4)) return placed;
  return [...placed, ...drawLimits(prng.fork("limiting"), LIMITER, limited, healAtMs)];
}

/** Limits the size or age of a topic's records, changes the limits, and fills the topic. */
function drawLimits(prng: Prng, client: number, topic: number, healAtMs: number): OperationDraft[] {
  const spanMs = Math.floor((healAtMs - 1000) / 3);
  return [0, 1, 2].flatMap((third): OperationDraft[] => {
    const atMs = 1000 + third * spanMs;
    const retentionBytes = prng.pick([null, 1, 3000, 3000, 20_000]);
    const retentionMs = prng.pick([null, null, 1000, 3000]);
    const place = { client, topic, atMs: atMs + prng.below(spanMs) };
    const often = { times: prng.between(4, 8), everyMs: 50, bytes: 1000 };
    return [
      { kind: "configure-topic", ...place, retentionBytes, retentionMs },
      { kind: "topic-append", ...place, ...often, partition: 0 },
    ];
  });
}

/** Two writers that fence each other off from a partition. Of two trims, the second is smaller. */
function drawRivals(prng: Prng, client: number, healAtMs: number): OperationDraft[] {
  const turnMs = Math.floor((healAtMs - 2000) / 4);
  return [0, 1, 2, 3].flatMap((turn): OperationDraft[] => {
    const atMs = 1000 + turn * turnMs;
    const place = { client: client + (turn % 2), topic: 0, partition: 0 };
    const often = { times: prng.between(3, 6), everyMs: 100, fenced: true };
    return [
      { kind: "topic-fence", ...place, atMs },
      { kind: "topic-append", ...place, atMs: atMs + 100, ...often },
      { kind: "topic-trim", ...place, atMs: atMs + 800, keep: prng.pick([0, 3]) },
      { kind: "topic-trim", ...place, atMs: atMs + 801, keep: 40 },
    ];
  });
}

/** For three seconds, a topic is created, changed and deleted again and again while it is used. */
function drawChurn(
  prng: Prng,
  client: number,
  topic: number,
  nodes: number,
  atMs: number,
): OperationDraft[] {
  const everyMs = prng.pick([50, 150]);
  const forMs = 3000;
  const often = (nth: number, every = everyMs) => {
    return { client: client + nth, topic, atMs, times: Math.floor(forMs / every), everyMs: every };
  };
  const follow = { node: drawTarget(prng, nodes), by: "follow", perMille: 0 } as const;
  return [
    { kind: "create-topic", ...often(0), partitions: prng.pick([1, 3]) },
    { kind: "delete-topic", ...often(1, 4 * everyMs) },
    { kind: "configure-topic", ...often(2, 3 * everyMs), partitions: prng.pick([null, 3]) },
    { kind: "topic-append", ...often(3), partition: 0 },
    { kind: "topic-read", ...often(4), ...follow },
  ];
}

/** Creates all topics, and then deletes, configures, trims and creates them again. */
function drawAdmin(prng: Prng, client: number, topics: number, healAtMs: number): OperationDraft[] {
  const operations: OperationDraft[] = [];
  for (let topic = 0; topic < topics; topic++) {
    const partitions = prng.pick([1, 1, 2, 4]);
    const atMs = prng.pick([400, 400, 400, 3000]);
    operations.push({ kind: "create-topic", client, atMs, topic, partitions });
  }
  for (let left = prng.between(0, 8); left > 0; left--) {
    const place = { client, atMs: 1000 + prng.below(healAtMs - 1500), topic: prng.below(topics) };
    const partition = prng.pick([0, 0, 1]);
    switch (prng.pick(["recreate", "configure", "trim", "trim", "fence"] as const)) {
      case "recreate": {
        const again = { ...place, atMs: place.atMs + prng.pick([1, 300]) };
        operations.push({ kind: "delete-topic", ...place });
        operations.push({ kind: "create-topic", ...again, partitions: prng.pick([1, 2, 3]) });
        break;
      }
      case "configure":
        operations.push({ kind: "configure-topic", ...place, partitions: prng.pick([null, 2, 5]) });
        break;
      case "trim":
        operations.push({ kind: "topic-trim", ...place, partition, keep: prng.pick([0, 5, 50]) });
        break;
      case "fence":
        operations.push({ kind: "topic-fence", ...place, partition, guarded: prng.chance(1, 3) });
    }
  }
  return operations;
}

function drawWriter(
  prng: Prng,
  client: number,
  topics: number,
  healAtMs: number,
): OperationDraft[] {
  const bursts = prng.between(2, 4);
  const spanMs = Math.floor((healAtMs - 600) / bursts);
  return Array.from({ length: bursts }, (_, burst) => {
    const everyMs = prng.pick([30, 100, 300]);
    const producer = prng.chance(1, 2);
    const records = prng.pick([1, 1, 3, 10]);
    const times = Math.min(Math.floor(spanMs / everyMs), prng.between(5, 16));
    return {
      kind: "topic-append",
      client,
      atMs: 600 + burst * spanMs,
      times,
      everyMs,
      topic: prng.below(topics),
      partition: producer ? prng.pick([0, 0, 1]) : prng.pick([null, null, 0]),
      records,
      bytes: Math.min(
        prng.pick([16, 100, 400]),
        Math.floor(Math.min(1500, BURST_BYTES_MAX / times) / records),
      ),
      producer,
      guarded: prng.chance(1, 8),
      fenced: prng.chance(1, 8),
      ...(prng.fork(`packed ${burst}`).chance(1, 3) ? { packed: true } : {}),
    } as const;
  });
}

function drawReader(
  prng: Prng,
  client: number,
  topics: number,
  nodes: number,
  healAtMs: number,
): OperationDraft[] {
  const rounds = 5;
  const spanMs = Math.floor((healAtMs - 700) / rounds);
  return Array.from({ length: rounds }, (_, round): OperationDraft[] => {
    const topic = prng.below(topics);
    const partition = prng.pick([0, 0, 1]);
    const atMs = 700 + round * spanMs;
    const often = {
      client,
      atMs,
      times: prng.between(3, 10),
      everyMs: prng.pick([50, 200]),
      topic,
    };
    const node = drawTarget(prng, nodes);
    const by = prng.pick(["offset", "offset", "time", "last", "follow", "follow"] as const);
    const perMille = prng.pick([0, 0, 500, 950]);
    const read = { ...often, partition, node, by, perMille, count: prng.pick([1, 20]) };
    const byId = prng.fork(`by id ${round}`).chance(1, 2);
    const after = { ...often, atMs: atMs + Math.floor(spanMs / 2), times: prng.between(1, 5) };
    return [
      { kind: "topic-read", ...read, ...(byId ? { byId } : {}) },
      prng.chance(1, 3)
        ? { kind: "list-topics", ...after, node }
        : { kind: "topic-tail", ...after, partition },
    ];
  }).flat();
}
