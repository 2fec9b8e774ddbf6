// Bugs of compaction by key: in what it removes, in what it keeps for readers, and in how members
// agree on deletions.

import type { Mutant } from "./mutant.ts";

const BY_LOG = {
  properties: [],
  hunt: { by: "tests", files: ["test/log/compaction.test.ts"] },
} as const;
const BY_PLAN = {
  properties: [],
  hunt: { by: "tests", files: ["test/sim/topics.test.ts"] },
} as const;
const BY_NODE = {
  properties: [],
  hunt: { by: "tests", files: ["test/node/compacting.test.ts"] },
} as const;

export const COMPACTION_MUTANTS: readonly Mutant[] = [
  {
    name: "compaction-keeps-the-first-record",
    breaks: "Of the records with one key the oldest stays, and the latest goes.",
    ...BY_LOG,
    file: "src/node/latest-records.ts",
    find: "      latest.offsets.set(text, offset);\n",
    replace: "      if (before === undefined) latest.offsets.set(text, offset);\n",
  },
  {
    name: "compaction-takes-records-without-a-key",
    breaks: "Records without a key count as replaced by each other.",
    ...BY_LOG,
    file: "src/node/latest-records.ts",
    find: "  const last = key === null ? undefined : offsets.get(textOf(key));\n",
    replace: "  const last = key === null ? end : offsets.get(textOf(key));\n",
  },
  {
    name: "compaction-takes-the-last-record",
    breaks: "The last record of a partition goes if it deletes a key, and a reader finds no end.",
    source: "Pulsar #2591",
    ...BY_NODE,
    file: "src/node/latest-records.ts",
    find: " || offset + 1 === end;",
    replace: ";",
  },
  {
    name: "compaction-moves-records",
    breaks: "Records that stay in a batch get the offsets of those that went.",
    ...BY_LOG,
    file: "src/base/record-batch.ts",
    find: "  return encodeBatch(views.map(({ key, ...rest }) => (key === null ? rest : { key, ...rest })));",
    replace:
      "  return encodeBatch(views.map(({ key, offsetDelta: _, ...rest }) => (key === null ? rest : { key, ...rest })));",
  },
  {
    name: "compacted-batch-not-compressed",
    breaks: "What is left of a compressed batch is stored as it is, and cannot be read.",
    ...BY_LOG,
    file: "src/node/latest-records.ts",
    find: "    return head.codec === 0 || this.#packing === null ? batch : this.#packing.pack(batch);",
    replace: "    return batch;",
  },
  {
    name: "gap-ends-a-read",
    breaks: "A read that begins at a record which compaction has removed finds nothing.",
    source: "TANK #37",
    ...BY_LOG,
    file: "src/log/partition-reader.ts",
    find: "    return next;\n  }\n\n  /** The last of the segments",
    replace: "    return null;\n  }\n\n  /** The last of the segments",
  },
  {
    name: "compacted-body-checked-by-the-original",
    breaks: "What is left of a body is compared with the checksum of the original one.",
    ...BY_LOG,
    file: "src/log/frame.ts",
    find: "=== (head.remainsCrc ?? head.bodyCrc)",
    replace: "=== head.bodyCrc",
  },
  {
    name: "compaction-does-not-wait-for-members",
    breaks: "A key comes back on a member that was down while the others removed its deletion.",
    source: "Redpanda #28087",
    ...BY_PLAN,
    file: "src/node/compacting.ts",
    find: "through = Math.min(through, this.#others.get(member)?.get(id) ?? 0) as LogIndex;",
    replace: "",
  },
  {
    name: "silent-member-counts-as-compacted",
    breaks: "After a restart a node removes deletions that a member which is down has not seen.",
    source: "Redpanda #23231",
    ...BY_PLAN,
    file: "src/node/compacting.ts",
    find: "this.#others.get(member)?.get(id) ?? 0",
    replace: "this.#others.get(member)?.get(id) ?? through",
  },
  {
    name: "deletions-go-at-once",
    breaks: "A reader that has seen a key never sees its deletion.",
    ...BY_NODE,
    file: "src/node/compacting.ts",
    find: "const isDue = now - known.since >= millis(settings.tombstoneMs);",
    replace: "const isDue = true;",
  },
  {
    name: "new-deletions-go-with-old-ones",
    breaks: "When old deletions are due, new ones are removed with them.",
    source: "https://github.com/apache/kafka/pull/2251",
    ...BY_NODE,
    file: "src/node/compacting.ts",
    find: "const before = Math.min(isDue ? known.through : known.before, through) as LogIndex;",
    replace: "const before = Math.min(isDue ? through : known.before, through) as LogIndex;",
  },
  {
    name: "young-records-compacted",
    breaks: "Compaction does not leave records alone for the time that the topic sets.",
    ...BY_NODE,
    file: "src/node/compacting.ts",
    find: '    if (entry.timestamp > youngest) return "whole";\n',
    replace: "",
  },
  {
    name: "skipped-segment-counts-as-compacted",
    breaks: "A member says that it has removed older records although it could not.",
    ...BY_NODE,
    file: "src/node/compacting.ts",
    find: "through: earlierOf(earlierOf(cleanedTo, lastIndex), rest?.found.through),",
    replace: "through: earlierOf(lastIndex, rest?.found.through),",
  },
  {
    name: "compacted-topic-trimmed-too-far",
    breaks: "The log loses the only record of a key together with replaced ones.",
    ...BY_NODE,
    file: "src/node/latest-records.ts",
    find: "for (const offset of latest.offsets.values()) if (offset < first) first = offset;",
    replace: "first = latest.end;",
  },
  {
    name: "first-keyless-record-overwritten",
    breaks: "The trim after a compaction removes records without a key.",
    properties: ["compaction-keeps"],
    file: "src/node/latest-records.ts",
    find: "latest.firstPlain ??= offset;",
    replace: "latest.firstPlain = offset;",
    knownSeed: 50,
  },
  {
    name: "compaction-lag-uses-tombstone-time",
    breaks: "Compaction ignores how long a topic wants its records kept uncompacted.",
    properties: ["compaction-keeps"],
    file: "src/node/compacting.ts",
    find: "job.time - chosen.topic.settings.compactAfterMs;",
    replace: "job.time - chosen.topic.settings.tombstoneMs;",
    knownSeed: 19,
  },
  {
    name: "copy-sealed-before-its-name-is-durable",
    breaks:
      "After a crash and then a power failure, a segment has its old store with the seal of its copy.",
    properties: [],
    hunt: { by: "tests", files: ["test/log/cleaner.test.ts"] },
    file: "src/log/segment-recovery.ts",
    find: '    yield* perform({ kind: "sync-dir" });\n    yield* perform(...writeSeal(seal));\n',
    replace: "    yield* perform(...writeSeal(seal));\n",
  },
  {
    name: "repaired-segment-not-cleaned",
    breaks:
      "A segment that had a corrupt entry keeps the space of removed records after its repair.",
    properties: [],
    hunt: { by: "tests", files: ["test/node/cleaning.test.ts"] },
    file: "src/node/cleaning.ts",
    find: "    if (this.#replica.state.topics.isUsed) this.#hasTrims = true;\n",
    replace: "",
  },
];
