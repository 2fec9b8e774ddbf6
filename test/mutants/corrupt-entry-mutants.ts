// Bugs in the recovery of corrupt entries, from peers or with `cairn recover`.

import type { Hunt, Mutant } from "./mutant.ts";

const testsIn = (...files: readonly string[]): Hunt => ({ by: "tests", files });
const LOG_TESTS = testsIn("test/log/corrupt-entries.test.ts");
const NODE_TESTS = testsIn("test/node/entry-repair.test.ts");
const RECOVER_TESTS = testsIn(
  "test/cli/recover-corrupt-entries.test.ts",
  "test/cli/recover-survey.test.ts",
);

export const CORRUPT_ENTRY_MUTANTS: readonly Mutant[] = [
  {
    name: "candidate-with-corrupt-entries",
    breaks: "A server with corrupt entries stands for election.",
    source: "Protocol-Aware Recovery, FAST 2018",
    properties: [],
    file: "src/raft/server.ts",
    find: "return this.loss === 0 && !this.hasCorruptEntries;",
    replace: "return this.loss === 0;",
    hunt: testsIn("test/raft/corrupt-entries.test.ts"),
  },
  {
    name: "leader-gives-up-during-repair",
    breaks: "A leader hands over because of an entry that its peers are restoring.",
    properties: ["stable-when-healed"],
    file: "src/node/log-protection.ts",
    find: "if (this.#entryRepair?.isTrimmed(index) === true) this.#handover.entryLacks();",
    replace: "this.#handover.entryLacks();",
    hunt: testsIn("test/sim/log-protection.test.ts"),
  },
  {
    name: "repair-with-uncommitted-entry",
    breaks: "A peer sends the body of an entry that a later leader may replace.",
    properties: [],
    file: "src/node/entry-repair.ts",
    find: "index > state.committed.index || raft?.termAt(index) !== term",
    replace: "raft?.termAt(index) !== term",
    hunt: NODE_TESTS,
  },
  {
    name: "repair-with-any-entry",
    breaks: "A corrupt entry is replaced by any valid frame that a peer sends.",
    properties: [],
    file: "src/node/entry-repair.ts",
    find: "if (!isRight) return",
    replace: "if (frame.length < 8) return",
    hunt: NODE_TESTS,
  },
  {
    name: "read-ends-at-corrupt-entry",
    breaks: "A read ends at a corrupt entry as if the log ended there.",
    properties: [],
    file: "src/log/reader.ts",
    find: 'if (firstCorrupt === first) return { kind: "failed", fault: BEING_RESTORED };',
    replace: "if (firstCorrupt === first) return NOTHING;",
    hunt: LOG_TESTS,
  },
  {
    name: "repair-not-read-back",
    breaks: "A corrupt entry counts as restored although the disk returns other bytes.",
    properties: [],
    file: "src/log/corrupt-entries.ts",
    find: "return equalBytes(yield* readAt(file, position, frame.length), frame);",
    replace: "return (yield* readAt(file, position, frame.length)).length === frame.length;",
    hunt: LOG_TESTS,
  },
  {
    name: "corrupt-durable-entry-truncated",
    breaks: "After a crash a corrupt entry behind a clean stop is cut silently as a torn write.",
    properties: [],
    file: "src/log/opening.ts",
    find: "if (corruptEntries.length === 0) return state;",
    replace: "if (corruptEntries.length >= 0) return state;",
    hunt: LOG_TESTS,
  },
  {
    name: "recovered-log-ends-with-missing-entry",
    breaks: "A recovered part of a log ends with the entry that is missing.",
    properties: [],
    file: "src/offline/recover-parts.ts",
    find: "endAt(index - 1, offset);",
    replace: "endAt(index, offset);",
    hunt: RECOVER_TESTS,
  },
  {
    name: "recovered-entry-of-another-term",
    breaks: "A missing entry is taken from another directory, whatever entry it has there.",
    properties: [],
    file: "src/offline/recover-copy.ts",
    find: "if (!isFrameOf(head, entry.frame) && !isVersionOf(head, entry.frame)) continue;",
    replace: "",
    hunt: RECOVER_TESTS,
  },
  {
    name: "recovery-refused-without-electable-node",
    breaks: "Recovery is refused although no node can become leader.",
    properties: [],
    file: "src/offline/recover-survey.ts",
    find: "return corruptEntries.length === 0 && membership.voters.includes(member);",
    replace: "return corruptEntries.length >= 0 && membership.voters.includes(member);",
    hunt: RECOVER_TESTS,
  },
  {
    name: "known-corrupt-entry-added-again",
    breaks: "A second corrupt entry in a segment crashes the node while the first is not restored.",
    properties: ["keeps-running"],
    file: "src/log/corrupt-entries.ts",
    find: "if (this.at(entry.head.index) === null) this.add(entry);",
    replace: "this.add(entry);",
    knownSeed: 190,
  },
  {
    name: "log-cut-before-corrupt-entry-behind-loss",
    breaks: "A corrupt entry behind lost files makes a node remove all entries behind these files.",
    properties: [],
    file: "src/log/opening.ts",
    find: "{ ...facts, beginsWith, durableThrough }",
    replace: "{ ...facts, beginsWith }",
    hunt: testsIn("test/log/refill.test.ts"),
  },
];
