// Bugs of backups, in src/node/backups.ts and in the part of src/log that keeps their files.

import type { Mutant } from "./mutant.ts";

export const BACKUP_MUTANTS: readonly Mutant[] = [
  {
    name: "backup-beyond-commit",
    breaks: "A backup includes uncommitted entries.",
    properties: ["precommitted-read", "backup-whole", "keeps-running"],
    file: "src/node/backups.ts",
    find: "const { committed: cut, startOffset } = this.#replica.state;",
    replace: "const { end: cut, startOffset } = this.#replica.state;",
    knownSeed: 6,
  },
  {
    name: "backup-without-read-index",
    breaks: "A backup ends at the node's own commit index, which may be old.",
    properties: ["stale-read", "backup-whole", "linearizability"],
    file: "src/node/requests.ts",
    find: "else this.#findReadIndex(now, request);\n  }",
    replace: "else this.#parts.backups.begin(now, request.requestId);\n  }",
    knownSeed: 6,
  },
  {
    name: "files-of-backup-trimmed",
    breaks: "A trim removes files that a backup has not read yet.",
    properties: ["backup-whole"],
    file: "src/node/backups.ts",
    find: "this.#replica.pin(from);",
    replace: "",
    knownSeed: 6,
  },
  {
    name: "backup-begins-with-newest-checkpoint",
    breaks: "A backup begins with the newest checkpoint, whatever entries follow.",
    properties: ["backup-whole", "trim-agreed", "trimmed-read", "recovered-log"],
    file: "src/log/maintenance.ts",
    find: "const file = checkpointFile(start.index);",
    replace: "const file = checkpointFile(this.#parts.checkpoints.newestIndex);",
    knownSeed: 1,
  },
  {
    name: "backup-without-its-last-entry",
    breaks: "A backup ends too early when one entry is left for its last part.",
    properties: [],
    hunt: { by: "tests", files: ["test/node/backups.test.ts"] },
    file: "src/node/backups.ts",
    find: "} else if (next <= cut.index) {",
    replace: "} else if (next < cut.index) {",
  },
  {
    name: "backup-reads-past-its-cut",
    breaks: "A backup fails when records are committed while it is under way.",
    properties: ["refusal-true"],
    file: "src/node/backups.ts",
    find: "{ from, lastIndex: cut.index, bytesMax }",
    replace: "{ from, lastIndex: this.#replica.state.committed.index, bytesMax }",
    knownSeed: 6,
  },
];
