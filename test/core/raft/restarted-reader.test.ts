// A host of `cairnlog/raft` may give a member the same seed at each start. The member must still tell
// the reply to its new read from a late reply to one that it sent before the restart.

import { expect, test } from "vitest";
import { type Instant, type MemberId, RaftNode, restoredFrom } from "../../../src/exports/raft.ts";

const VOTERS = ["ada", "bob", "cy"];
const NOW = 0 as Instant;

function startFollower() {
  const restored = restoredFrom(VOTERS, { term: 1, votedFor: null } as never, []);
  const raft = new RaftNode({ id: "bob", voters: VOTERS, seed: "bob", restored }, NOW);
  const step = (event: object) => {
    raft.step(NOW, event as never);
    return raft.takeOutput();
  };
  const receive = (message: object) =>
    step({ kind: "received", from: "ada" as MemberId, message: { term: 1, ...message } });
  const log = { prevIndex: 0, prevTerm: 0, commitIndex: 0, round: 1, entries: [] };
  receive({ kind: "append-request", ...log });
  const [send] = step({ kind: "read-requested", readId: 1, deadline: 5e6 })?.sends ?? [];
  const { sequence } = (send as unknown as { message: { sequence: number } }).message;
  const reply = (sequence: number, readIndex: number) =>
    receive({ kind: "read-reply", sequence, readIndex })?.reads ?? [];
  return { sequence, reply };
}

test("a member that restarts with the same seed ignores a late reply to its earlier read", () => {
  const before = startFollower();
  const after = startFollower();
  expect(after.reply(before.sequence, 1)).toEqual([]);
  expect(after.reply(after.sequence, 2)).toEqual([{ kind: "ready", readId: 1, readIndex: 2 }]);
});
