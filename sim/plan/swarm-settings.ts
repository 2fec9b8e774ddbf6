// Draws topics of their own for settings that the shared topics do not have: one that expires after
// a few records, and one that is compacted only after it has got records without a key.

import type { Prng } from "../../src/base/prng.ts";
import type { PlanDraft } from "./plan.ts";
import { drawTarget } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];

const QUIET_WRITER = 170;
const CONVERTER = 171;
const CONVERTED_READER = 172;
const QUIET_TOPIC = 10;
const CONVERTED_TOPIC = 11;

/** For plans that have topics. */
export function drawSettings(prng: Prng, nodes: number, healAtMs: number): OperationDraft[] {
  const [quiet, converted] = [prng.fork("quiet"), prng.fork("converted")];
  return [
    ...(quiet.chance(1, 2) ? drawQuiet(quiet) : []),
    ...(converted.chance(3, 4) ? drawConverted(converted, nodes, healAtMs) : []),
  ];
}

/** Nothing follows its first records, so only time can make the leader look at it. */
function drawQuiet(prng: Prng): OperationDraft[] {
  const place = { client: QUIET_WRITER, topic: QUIET_TOPIC, atMs: prng.pick([600, 600, 2500]) };
  const retentionMs = prng.pick([200, 200, 1500]);
  return [
    { kind: "create-topic", ...place, partitions: 2, retentionMs },
    { kind: "topic-append", ...place, partition: 0 },
    { kind: "topic-append", ...place, partition: 1, times: 3, everyMs: prng.pick([0, 700]) },
  ];
}

function drawConverted(prng: Prng, nodes: number, healAtMs: number): OperationDraft[] {
  const place = { client: CONVERTER, topic: CONVERTED_TOPIC, atMs: 600 };
  const append = { kind: "topic-append", ...place, partition: 0, records: 3, bytes: 60 } as const;
  const settings = {
    cleanup: prng.pick(["compact", "compact", "compact", "compact,delete"] as const),
    compactAfterMs: prng.pick([0, 0, 2500, 60_000]),
    tombstoneMs: prng.pick([300, 1000, 60_000]),
    recordBytesMax: 200,
  };
  // A topic that is only compacted ignores its limits.
  const limits = settings.cleanup === "compact" && prng.chance(1, 3) ? { retentionMs: 200 } : {};
  const everyMs = Math.floor(healAtMs / 40);
  const read = { client: CONVERTED_READER, topic: CONVERTED_TOPIC, node: drawTarget(prng, nodes) };
  return [
    { kind: "create-topic", ...place, cleanup: "delete" },
    { ...append, times: 3 },
    { ...append, times: prng.pick([1, 2]), keyless: true },
    { kind: "configure-topic", ...place, ...settings, ...limits },
    { ...append, keyless: true },
    { ...append, times: 2, records: 1, bytes: prng.pick([197, 198]) },
    { ...append, times: 20, everyMs, producer: prng.chance(1, 2) },
    { kind: "list-topics", ...read, atMs: 1400 },
    { kind: "topic-read", ...read, atMs: 2500, times: 8, everyMs: 4 * everyMs, byId: true },
  ];
}
