// Bugs with late, repeated or reordered messages, and with writes that complete after a truncation.
// Plans on the Raft core alone must detect most of them, with the checks of
// sim/solo/raft/message-oracle.ts.

import type { Hunt, Mutant } from "./mutant.ts";

const FIVE: Hunt = { by: "core", setting: { voters: 5, joiners: 0 } };
const REPEATS: Hunt = { by: "core", setting: { voters: 3, joiners: 0, repeats: true } };

export const LATE_MESSAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "stale-vote-reply-counted",
    breaks: "A candidate counts votes of earlier terms.",
    properties: ["core-safety", "core-keeps-running"],
    hunt: REPEATS,
    file: "src/raft/candidate.ts",
    find: "if (granted && term === this.#askedTerm) {",
    replace: "if (granted) {",
    knownSeed: 1,
  },
  {
    name: "stale-append-reply-counted",
    breaks: "A leader counts confirmations of an earlier term.",
    properties: ["core-safety", "core-keeps-running"],
    hunt: REPEATS,
    file: "src/raft/raft.ts",
    find: 'if (this.#role.kind !== "leader" || reply.term !== this.term) return null;',
    replace: 'if (this.#role.kind !== "leader") return null;',
    knownSeed: 11,
  },
  {
    name: "truncated-write-confirms-indexes",
    breaks: "A write that was truncated meanwhile still confirms its indexes (the ABA race).",
    properties: ["core-safety", "core-keeps-running"],
    hunt: FIVE,
    file: "src/raft/journal.ts",
    find: "for (const write of this.#pending) if (write.lastIndex > lastKept) write.lastIndex = lastKept;",
    replace: "",
    knownSeed: 7,
  },
  {
    name: "later-term-in-reply-ignored",
    breaks: "A leader that gets a reply from a later term stays in its own.",
    properties: ["core-recovers", "core-safety"],
    hunt: FIVE,
    file: "src/raft/raft.ts",
    find: 'case "append-reply":\n      case "read-reply":\n        return true;',
    replace:
      'case "read-reply":\n        return true;\n      case "append-reply":\n        return false;',
    knownSeed: 3,
  },
  {
    name: "round-of-former-leader-echoed",
    breaks:
      "A refusal to a former leader echoes its round, which it may count when it leads again.",
    properties: ["core-safety", "core-keeps-running"],
    hunt: FIVE,
    file: "src/raft/raft.ts",
    find: "if (request.term < this.term) return this.#refuseStaleLeader(from);",
    replace: `if (request.term < this.term) {
      const { term, server } = { term: this.term, server: this.#server };
      const [round, matchIndex] = [request.round, NO_INDEX];
      server.sendWhenDurable(from, { kind: "append-reply", term, round, matchIndex, conflict: null });
      return null;
    }`,
    knownSeed: 3,
  },
  {
    name: "no-pre-vote",
    breaks: "A follower that hears no leader enters a new term without a pre-vote.",
    source: "thesis 9.6, versity/scoutfs#328",
    properties: ["core-safety", "core-keeps-running"],
    hunt: FIVE,
    file: "src/raft/raft.ts",
    find: "if (this.#mayStand && !disk.isStuck(this.#now)) this.#becomePreCandidate();",
    replace: "if (this.#mayStand && !disk.isStuck(this.#now)) this.#becomeCandidate(false);",
    knownSeed: 1,
  },
  {
    name: "read-request-sent-once",
    breaks: "A member whose request to the leader was lost lets a linearizable read wait for ever.",
    properties: ["reader-hears", "latest-after-healing"],
    file: "src/raft/forwarded-reads.ts",
    find: "this.#isDue = true;",
    replace: "",
    knownSeed: 8,
  },
  {
    name: "reply-to-earlier-read-accepted",
    breaks: "A read gets the reply to an earlier one, and misses what was committed in between.",
    properties: ["stale-read", "read-confirmed"],
    file: "src/raft/forwarded-reads.ts",
    find: "if (term !== this.#term || sequence !== this.#sequence || readIndex === null) return [];",
    replace: "if (term !== this.#term || readIndex === null) return [];",
    knownSeed: 3,
  },
  {
    name: "durable-index-survives-truncation",
    breaks: "After a truncation the old durable index counts for the new entries.",
    source: "etcd, the ABA race",
    properties: ["core-safety", "core-keeps-running"],
    hunt: FIVE,
    file: "src/raft/journal.ts",
    find: "if (this.#durableIndex > lastKept) this.#durableIndex = lastKept;",
    replace: "",
    knownSeed: 4,
  },
];
