// What a host can rely on besides consensus: deadlines, hints, limits, and its own data.

import { expect, test } from "vitest";
import {
  after,
  type Instant,
  NEVER,
  type Offset,
  type WallMs,
} from "../../../src/core/base/ids.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import type { Draft } from "../../../src/core/entries/entry.ts";
import { Progress } from "../../../src/core/raft/leader/progress.ts";
import { RaftLog } from "../../../src/core/raft/raft-log.ts";
import { candidate, leader, voteReply } from "./roles.ts";
import {
  at,
  draftOf,
  id,
  ms,
  optionsOf,
  restoredOf,
  Subject,
  term,
  voteRequest,
} from "./subject.ts";

test("a new leader's heartbeats are due before its first output is taken", () => {
  const { raft, now } = candidate();
  raft.step(now, { kind: "received", from: id("b"), message: voteReply(1, true) });
  expect([raft.role, raft.deadline]).toEqual(["leader", now]);
});

test("a leader without peers needs no timer", () => {
  expect(new Subject("a", { voters: ["a"] }).lead().raft.deadline).toBe(NEVER);
});

test("a read is refused at its deadline, even if no output was taken since it arrived", () => {
  const server = leader();
  server.raft.step(server.now, { kind: "read-requested", readId: 1, deadline: server.now });
  expect(server.step({ kind: "deadline" }).reads).toMatchObject([{ kind: "refused", readId: 1 }]);
});

test("a leader that cannot commit keeps nothing of reads that have timed out", () => {
  const server = leader();
  for (const readId of [1, 2, 3])
    server
      .step({ kind: "read-requested", readId, deadline: after(server.now, ms(10)) })
      .elapse(ms(10));
  expect(server.reads).toHaveLength(3);
  expect(() => server.raft.check()).not.toThrow();
});

test("a deposed leader does not send its readers to a mere candidate", () => {
  const server = leader().step({ kind: "read-requested", readId: 1 });
  server.receive("b", voteRequest(2, 1, 1, false, true));
  expect(server.reads).toEqual([{ kind: "refused", readId: 1, leader: null }]);
});

test.each(["partition", "transaction", "idempotency"])("an entry has its draft's %s", (field) => {
  const fields = { [field]: { mark: field } };
  const server = leader()
    .forget()
    .step({ kind: "proposed", proposalId: 1, draft: { ...draftOf(1), ...fields } });
  expect(server.writes).toMatchObject([{ entries: [fields] }]);
});

test("trims may exceed the limit of uncommitted bytes by an eighth", () => {
  const server = leader({ options: { uncommittedBytesMax: 16_000 } })
    .ack("b", 1)
    .propose(0, 16_000 - 96);
  const trim = controlDraft({ kind: "trim", startOffset: 0 as Offset }, 0 as WallMs);
  const draft: Draft = { ...trim, bytes: new Uint8Array(1000) };
  for (const proposalId of [1, 2, 3]) server.step({ kind: "proposed", proposalId, draft });
  expect(server.verdicts).toMatchObject([{ kind: "refused", proposalId: 3, why: "overloaded" }]);
});

test("a leader sends no append after an entry whose term its host has not told it", () => {
  const server = leader({ log: [1, 1, 1, 1], base: 4, trimmedTo: 3 })
    .forget()
    .refuse("b", 4, 1, 1);
  expect(server.peer("b").nextIndex).toBe(2);
  expect(server.appends()).toEqual([]);
});

test("the restored terms stay the host's own", () => {
  const restored = restoredOf({ log: [1, 2], base: 1 });
  expect(new RaftLog(restored).lastTerm).toBe(2);
  expect(restored.termRuns).toEqual([{ term: term(1), firstIndex: at(1) }]);
});

test("the status of one peer is not taken for that of another with the same numbers", () => {
  const log = new RaftLog(restoredOf({}));
  const follow = (peer: string) => new Progress(id(peer), at(1), 0 as Instant, optionsOf("a"));
  const status = follow("b").status(log);
  expect(["b", "c"].map((peer) => follow(peer).hasStatus(status, log))).toEqual([true, false]);
});
