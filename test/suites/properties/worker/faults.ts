// Faults that released workers had, as edits that switch their fixes off. Each has a seed whose story
// finds it, and the part of the error that names the broken promise.

import type { Edit } from "../../mutants/mutant.ts";

const FOLDER = "src/client";

export const FAULTS: readonly (Edit & { readonly seed: number; readonly error: string })[] = [
  {
    name: "retry-breaks-exactly-once",
    seed: 16,
    error: "exactly-once of",
    file: `${FOLDER}/workers/retry-topics.ts`,
    find: 'this.#isAtomic = policy.order === "partition";',
    replace: "this.#isAtomic = false;",
  },
  {
    name: "bad-start-serializes-process",
    seed: 61,
    error: "pace:",
    file: `${FOLDER}/workers/crash-watch.ts`,
    find: "return this.#suspects.has(offset);",
    replace: "return this.isSearching;",
  },
  {
    name: "timeout-hides-killing-record",
    seed: 7,
    error: "crashes:",
    file: `${FOLDER}/workers/attempts.ts`,
    find: "if (isAlone) await this.#unmark(attempt);",
    replace: "if (isAlone) await crashes.unmark();",
  },
  {
    name: "hot-key-hides-killing-record",
    seed: 219,
    error: "crashes:",
    file: `${FOLDER}/workers/crash-watch.ts`,
    find: "(this.#next ?? 0) < end || ",
    replace: "",
  },
  {
    name: "handover-hides-killing-record",
    seed: 50,
    error: "crashes:",
    file: `${FOLDER}/workers/partition-runner.ts`,
    find: "if (this.#batch === null) this.#endWatch();",
    replace: "this.#endWatch();",
  },
  {
    name: "deploy-repeats-window",
    seed: 1,
    error: "repeat of",
    file: `${FOLDER}/workers/partition-runner.ts`,
    find: "if (!this.#hasFinishedMore) return;",
    replace: "if (!this.#hasFinishedMore || this.#taken > 0) return;",
  },
  {
    name: "rollback-strands-retries",
    seed: 9,
    error: "has not ended within 180 s",
    file: `${FOLDER}/groups/group-calls.ts`,
    find: "join(added, { instance: null });",
    replace: "",
  },
  {
    name: "replay-takes-another-records-place",
    seed: 0,
    error: "identity:",
    file: `${FOLDER}/dead-letters/replay.ts`,
    find: 'parseRetryTopic(to ?? "")',
    replace: "null",
  },
];
