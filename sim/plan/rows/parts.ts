// Faults and requests that several rows use.

import type { FaultTarget, PlannedEffect } from "../plan.ts";
import { places, type Script, type ScriptedFault, type ScriptedRequest } from "../script.ts";

type Of<Kind> = Extract<ScriptedFault, { kind: Kind }>;
type Message = NonNullable<Of<"rule">["message"]>;
type Filter = Pick<Of<"rule">, "from" | "to" | "skip" | "count">;

export const DAY_MS = 24 * 3_600_000;
/** A node that returns has its links and all entries again after this long. */
export const RETURN_MS = 400;
/** Three large records fill a small segment. */
export const LARGE = { kind: "append", bytes: 1400 } as const;
export const SMALL_SEGMENTS = { segmentBytesMax: 4096 } as const;

export function crash(
  s: Script,
  node: FaultTarget,
  downMs = 20,
  effect: PlannedEffect | null = null,
): Of<"crash"> {
  return { kind: "crash", node, how: s.pick("process", "power"), downMs, effect };
}

export function crashAt(
  s: Script,
  moment: Of<"crash-at-moment">["moment"],
  nth = 1,
): Of<"crash-at-moment"> {
  return { kind: "crash-at-moment", moment, nth, how: s.pick("process", "power"), downMs: 20 };
}

export function crashOrStop(s: Script, node: FaultTarget, downMs = 20): ScriptedFault {
  return s.oneIn(3) ? { kind: "stop", node, downMs } : crash(s, node, downMs);
}

export function cut(node: FaultTarget, forMs: number): ScriptedFault {
  return { kind: "partition", side: [node], forMs };
}

/** During a stream of appends one node is cut off, and two lose their power before an fsync. */
export function outage(s: Script, atMs: number): void {
  const effect = { nth: 1, of: "sync", edge: "before" } as const;
  const loss = { kind: "crash", how: "power", effect, downMs: 20 } as const;
  s.strike(atMs, cut(s.follower, 100), { ...loss, node: s.pick(s.other, "leader") });
  s.strike(atMs + 100, { ...loss, node: s.follower });
  s.send(atMs, { kind: "append-stream", batches: 16 }, { kind: "append" });
  s.send(atMs, { kind: "append", producer: false, repeated: true, times: 2 });
  s.send(atMs + 100, { kind: "transfer" });
}

export function drop(message: Message, forMs: number, filter: Filter = {}): ScriptedFault {
  return { kind: "rule", verdict: "drop", message, forMs, ...filter };
}

export function delay(
  message: Message,
  afterMs: number,
  forMs: number,
  filter: Filter = {},
): ScriptedFault {
  return { kind: "rule", verdict: "deliver-after", message, afterMs, forMs, ...filter };
}

export function failing(
  node: FaultTarget,
  error: Of<"disk-error">["error"],
  forMs: number,
  failPerMille = 1000,
): Of<"disk-error"> {
  return { kind: "disk-error", node, error, forMs, failPerMille, restartMs: 100 };
}

export function rot(node: FaultTarget, file: Of<"bit-rot">["file"], bits: number): ScriptedFault {
  return { kind: "bit-rot", node, file, bits };
}

/** Longer than a node waits for its disk. */
export function stall(s: Script, node: FaultTarget): Of<"disk-stall"> {
  return { kind: "disk-stall", node, forMs: Math.ceil(4.5 * s.options.electionTimeoutMaxMs) };
}

export function stepClocks(nodes: readonly number[], byMs: number): ScriptedFault[] {
  return nodes.map((node) => ({ kind: "wall-step", node, byMs }));
}

/** The node starts without the end of its log. */
export function loseEnd(node: number): ScriptedFault[] {
  return [rot(node, "last-header", 1), { kind: "crash", node, how: "process", downMs: 20 }];
}

/** A repair takes milliseconds. These faults hold it back, so that other events can meet it. */
export function impair(
  s: Script,
  node: number,
  condition: "corrupt" | "lost end" | "lost start" | "full" | "read" | "slow" | "stalled" | "cut",
  forMs: number,
): ScriptedFault[] {
  const to = [node];
  switch (condition) {
    case "corrupt": {
      const file = s.has("topics") && s.oneIn(2) ? "topic-records" : "records";
      return [drop("frame", forMs, { to }), rot(node, file, s.pick(2, 16))];
    }
    case "lost end":
      return [drop("append-request", 300, { to }), ...loseEnd(node)];
    case "lost start":
      return [
        drop("refill", forMs, { to }),
        drop("transfer", forMs, { to }),
        { kind: "lose-file", node, file: "first-store", downMs: 20 },
      ];
    case "slow":
      return [{ kind: "slow-disk", node, times: 30, forMs }];
    case "stalled":
      return [{ kind: "disk-stall", node, forMs }];
    case "cut":
      return [cut(node, forMs)];
    default:
      return [failing(node, condition, forMs)];
  }
}

/** Segments are small enough for a short run to seal and remove some. Returns their size. */
export function limitSegments(s: Script): number {
  s.tune({ segmentBytesMax: Math.min(s.options.segmentBytesMax, 8192) });
  return s.options.segmentBytesMax;
}

/** The topics and the group that all crowds of a plan share. */
const [PLAIN, COMPACTED, PASSING, GROUP] = [0, 1, 3, 0];

/** Creates the topics of crowds just before a scene, if the plan has topics. */
export function prepareCrowds(s: Script): void {
  if (!s.has("topics")) return;
  const ages = {
    compactAfterMs: s.pick(0, 0, 400, 1200),
    tombstoneMs: s.pick(200, 60_000, 60_000),
  };
  s.send(-200, { kind: "create-topic", topic: PLAIN, partitions: s.pick(1, 2) });
  s.send(-200, { kind: "create-topic", topic: COMPACTED, ...ages });
}

/** Appends enough records to seal a segment. */
export function fill(s: Script, atMs: number): void {
  const batches = Math.ceil(limitSegments(s) / LARGE.bytes) + 1;
  const append = { kind: "topic-append", partition: 0, records: 12, bytes: 40 } as const;
  if (s.has("topics")) for (const topic of [PLAIN, COMPACTED]) s.send(atMs, { ...append, topic });
  s.send(atMs, { ...LARGE, kind: "append-stream", batches });
}

/**
 * Requests of all kinds arrive at once. They share turns, writes and messages, so a crowd costs
 * much less than the same requests one by one, and one fault meets them all.
 */
export function crowd(s: Script, atMs: number, node: number): void {
  const guarded = { kind: "append", guarded: true, producer: false } as const;
  const cursor = { kind: "commit-cursor", cursor: 7, ttlMs: s.pick(0, 300) } as const;
  // Requests with conditions come in pairs that compete.
  const writes: ScriptedRequest[][] = [
    [{ kind: "append-stream", batches: s.pick(2, 12), records: s.pick(1, 3) }],
    [{ kind: "append", records: 3, gap: s.oneIn(4) }],
    [guarded, guarded],
    [{ kind: "fence" }, { kind: "append", fenced: true, producer: false }],
    [cursor, { ...cursor, drop: s.oneIn(3) }],
    s.allows("trims") ? [{ kind: "trim", keep: s.pick(5, 30) }] : [],
    ...(s.has("topics") ? topicWrites(s) : []),
  ];
  const some = s.prng.shuffled(writes).filter(() => s.oneIn(2));
  for (const request of some.flat()) s.send(atMs, request);
  readers(s, atMs + s.pick(0, 3, 10), node);
}

function topicWrites(s: Script): ScriptedRequest[][] {
  const place = { topic: PLAIN, partition: 0 };
  const append = { kind: "topic-append", ...place, records: 3 } as const;
  const [guarded, fenced] = [
    { ...append, guarded: true },
    { ...append, fenced: true },
  ];
  const life = { forMs: s.pick(300, 900), leaves: !s.oneIn(4) };
  return [
    [{ ...append, producer: true, packed: s.oneIn(3) }],
    [{ ...append, topic: COMPACTED, records: 6, bytes: 40 }],
    [guarded, guarded],
    [{ kind: "topic-fence", ...place }, fenced],
    [{ kind: "topic-trim", ...place, keep: s.pick(1, 4) }],
    [{ kind: "configure-topic", topic: PLAIN, partitions: s.pick(null, null, 3) }],
    [
      { kind: s.pick("create-topic", "delete-topic"), topic: PASSING },
      { ...append, topic: PASSING },
    ],
    s.oneIn(2) ? [{ kind: "group-member", group: GROUP, topics: [PLAIN], ...life }] : [],
  ];
}

/** A crowd that reads old and new records at one node. */
export function readers(s: Script, atMs: number, node: number): void {
  const reads: ScriptedRequest[] = [
    ...places(s.pick(3, 7)).map(() => seek(s, node)),
    ...places(s.pick(0, 1, 2)).map(() => backup(s, node)),
    { kind: "check-tail" },
    { kind: "fetch-cursor", node, cursor: 7, consistency: "linearizable" },
  ];
  if (s.has("topics")) {
    reads.push(...[PLAIN, PLAIN, COMPACTED].map((topic) => topicRead(s, node, topic)));
    reads.push({ kind: "topic-tail", topic: PLAIN }, { kind: "list-topics", node, topic: PASSING });
  }
  for (const read of reads) if (!s.oneIn(3)) s.send(atMs, read);
}

export function seek(s: Script, node: FaultTarget): Extract<ScriptedRequest, { kind: "seek" }> {
  const by = s.pick("offset", "offset", "time", "shared-time", "last");
  const from = {
    by,
    perMille: s.oneIn(4) ? s.pick(0, 1000) : s.prng.below(1000),
    count: s.pick(1, 5, 40),
  };
  return {
    kind: "seek",
    node,
    ...from,
    consistency: s.pick("local", "local", "leader", "linearizable"),
  };
}

export function topicRead(
  s: Script,
  node: FaultTarget,
  topic: number,
): Extract<ScriptedRequest, { kind: "topic-read" }> {
  const by = s.pick("offset", "offset", "time", "last", "follow");
  const from = { by, perMille: s.pick(0, 0, s.prng.below(1000), 1000), count: s.pick(1, 2, 4, 20) };
  return { kind: "topic-read", node, topic, ...from, byId: s.oneIn(3), times: 2 };
}

export function backup(s: Script, node: FaultTarget): Extract<ScriptedRequest, { kind: "backup" }> {
  const parts = { partBytes: s.pick(1024, 8192, 8192, 65_536), pauseMs: s.pick(0, 0, 30, 150) };
  return { kind: "backup", node, ...parts, incremental: s.oneIn(5) };
}
