// Bugs in the validation of messages that no correct peer sends. sim/solo/raft/bad-messages.ts
// sends such messages and checks that they have no effect.

import type { Hunt, Mutant } from "./mutant.ts";

const BAD_INPUT: Hunt = { by: "core", setting: { voters: 3, joiners: 2, badInput: true } };
const properties = ["core-safety", "core-keeps-running", "core-recovers"];

export const INPUT_MUTANTS: readonly Mutant[] = [
  {
    name: "impossible-term-accepted",
    breaks: "An impossibly high term is adopted, which leaves none for later elections.",
    properties,
    file: "src/raft/message-check.ts",
    find: "if (!isCount(message.term) || message.term > TERM_MAX) return",
    replace: "if (!isCount(message.term)) return",
    hunt: BAD_INPUT,
    knownSeed: 1,
  },
  {
    name: "replies-of-non-members-counted",
    breaks: "Replies of non-members count.",
    properties,
    file: "src/raft/raft.ts",
    find: 'return mayReply && message.term <= this.term ? null : "the sender is not a member";',
    replace: "return mayReply || !mayReply ? null : null;",
    hunt: BAD_INPUT,
    knownSeed: 1,
  },
  {
    name: "acknowledgement-beyond-the-log-counted",
    breaks: "An acknowledgement of entries that the leader does not have counts.",
    properties,
    file: "src/raft/leader.ts",
    find: 'if (reply.conflict === null && arrived > log.lastIndex) return "acknowledges unknown entries";',
    replace: "",
    hunt: BAD_INPUT,
    knownSeed: 3,
  },
  {
    name: "gap-between-entries-accepted",
    breaks: "Entries of a message are accepted although they do not follow one another.",
    properties,
    file: "src/raft/message-check.ts",
    find: "    if (broken !== null) return broken;\n    if (entry.term > term)",
    replace: "    if (entry.term > term)",
    hunt: BAD_INPUT,
    knownSeed: 4,
  },
];
