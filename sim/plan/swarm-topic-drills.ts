// Draws drills with topics. In other plans some topic keeps its first record, so the log is never
// trimmed, and the entries of many clients share each segment.

import type { Prng } from "../../src/base/prng.ts";
import type { Drill, Stage } from "./drill.ts";
import { places } from "./swarm-mishaps.ts";

/** Topics with odd numbers are compacted. */
const TRIMMED_TOPIC = 0;
const KEPT_TOPIC = 2;
const COMPACTED_TOPIC = 1;

/** Each scene leaves records that would disturb those before it. */
export function drawTopicDrill(prng: Prng): Drill {
  return {
    options: { segmentBytesMax: 4096, cacheBytesMax: prng.pick([0, 0, 4096]) },
    scenes: [sharedTrims, sharedRefill, corruptPartition, shortAbsence],
  };
}

/** The run ends with trimmed topics and intact disks, so all needless files must be gone. */
export function drawTrimDrill(prng: Prng): Drill {
  return {
    options: { segmentBytesMax: 4096, cacheBytesMax: prng.pick([0, 4096]) },
    scenes: [sharedTrims, sharedTrims],
  };
}

/** One segment has more entries of a partition than a block of its topic file holds. */
export function drawDenseDrill(prng: Prng): Drill {
  return {
    options: { segmentBytesMax: 65_536, indexEntriesMax: 256, cacheBytesMax: prng.pick([0, 4096]) },
    scenes: [densePartition, corruptPartition],
  };
}

/** Two topics in the same segments are trimmed in any order. A follower is away, or restarts. */
function sharedTrims({ prng, follower: node, send, strike }: Stage): number {
  const place = { topic: TRIMMED_TOPIC, partition: 0 };
  const [rounds, everyMs] = [3, 500];
  send(0, { kind: "create-topic", topic: TRIMMED_TOPIC });
  for (const nth of places(rounds)) {
    const atMs = 50 + nth * everyMs;
    send(atMs, { kind: "append", times: 5, bytes: 1000 });
    send(atMs, { kind: "topic-append", ...place, times: 5, bytes: 1000 });
    const isLast = nth === rounds - 1;
    const drawKeep = (): number => (isLast ? 0 : prng.pick([0, 0, 3]));
    send(atMs + prng.pick([180, 180, 300]), { kind: "trim", keep: drawKeep() });
    if (isLast && prng.chance(1, 3)) send(atMs + 250, { kind: "delete-topic", topic: place.topic });
    else send(atMs + 250, { kind: "topic-trim", ...place, keep: drawKeep() });
    const trouble = prng.pick(["none", "cut", "restart", "restart"] as const);
    if (trouble === "cut") strike({ kind: "partition", side: [node], atMs, forMs: 400 });
    else if (trouble === "restart") {
      const how = prng.pick(["process", "power"] as const);
      strike({ kind: "crash", node, how, atMs: atMs + prng.below(300), downMs: 20 });
    }
    send(atMs + 420, { kind: "topic-read", ...place, node, by: "last", count: 5 });
  }
  return rounds * everyMs + 400;
}

/** A follower loses stores with records of two topics. One topic or both are trimmed meanwhile. */
function sharedRefill({ prng, follower: node, send, strike }: Stage): number {
  const place = { topic: TRIMMED_TOPIC, partition: 0 };
  const records = { times: 10, bytes: 1000 };
  const atMs = 450;
  send(0, { kind: "create-topic", topic: place.topic });
  send(50, { kind: "append", ...records });
  send(50, { kind: "topic-append", ...place, ...records });
  const file = prng.pick(["first-store", "middle-store"] as const);
  for (const _ of places(2)) strike({ kind: "lose-file", node, file, atMs, downMs: 20 });
  strike({ kind: "rule", to: [node], message: "refill", verdict: "drop", atMs, forMs: 600 });
  const drawKeep = (): number => prng.pick([0, 0, 0, 2, 5, 1000]);
  send(atMs + prng.pick([200, 300]), { kind: "trim", keep: drawKeep() });
  send(atMs + 250, { kind: "topic-trim", ...place, keep: drawKeep() });
  send(atMs + 500, { kind: "topic-read", ...place, node, times: 4, everyMs: 100 });
  return atMs + 1100;
}

/** Clients read a partition on a follower that cannot repair its corrupt entries yet. */
function corruptPartition({ prng, follower: node, send, strike }: Stage): number {
  const topic = KEPT_TOPIC;
  const [atMs, forMs] = [500, 600];
  const append = { kind: "topic-append", topic, partition: 0, records: 2, bytes: 400 } as const;
  send(0, { kind: "create-topic", topic }, { ...append, times: 16 });
  strike({ kind: "rule", to: [node], message: "frame", verdict: "drop", atMs, forMs });
  strike({ kind: "bit-rot", node, file: "topic-records", bits: prng.pick([2, 6]), atMs });
  for (const nth of places(8)) {
    const by = prng.pick(["offset", "offset", "time", "follow"] as const);
    const from = { by, perMille: prng.pick([0, prng.below(1000)]) };
    send(atMs + 10 + 60 * nth, { kind: "topic-read", topic, node, ...from });
  }
  return atMs + forMs + 400;
}

/** A node is removed, misses some keys, and returns before or after deletions expire. */
function shortAbsence({ prng, follower: node, send }: Stage): number {
  const topic = COMPACTED_TOPIC;
  const create = { kind: "create-topic", topic } as const;
  const keys = { kind: "topic-append", topic, partition: 0, records: 3, bytes: 200 } as const;
  const tombstoneMs = prng.pick([60_000, 60_000, 10_000, 300]);
  send(0, { ...create, tombstoneMs }, { ...keys, times: 14, everyMs: 120 });
  send(800, { kind: "remove-member", node });
  send(1700, { kind: "add-member", node });
  return 2100;
}

function densePartition({ prng, follower: node, send }: Stage): number {
  const topic = KEPT_TOPIC;
  const append = { kind: "topic-append", topic, bytes: 16, producer: true, times: 28 } as const;
  send(0, { kind: "create-topic", topic, partitions: 2 });
  // The rows of the second partition follow those of the first.
  for (const nth of places(10)) send(100, { ...append, partition: nth < 7 ? 0 : 1 });
  // A table leaves the memory when a checkpoint covers its segment, which may take the next one.
  send(800, { kind: "append", times: 20, bytes: 4500 });
  for (const nth of places(6)) {
    const from = { by: prng.pick(["offset", "time"] as const), perMille: prng.below(1000) };
    send(1200 + 20 * nth, { kind: "topic-read", topic, partition: nth % 2, node, ...from });
  }
  return 1400;
}
