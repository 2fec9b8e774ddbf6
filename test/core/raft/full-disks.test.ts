// How a server with a full disk still takes part, so that a trim can make room: it votes, and the
// leader keeps sending it entries. The leader also knows when a majority has no room.
// test/core/log/full-disk.test.ts tests the log's part.

import { describe, expect, test } from "vitest";
import type { LogIndex, Offset, WallMs, WriteId } from "../../../src/core/base/ids.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { appendRequest, at, id, logOf, ms, Subject, term, voteRequest } from "./subject.ts";

const FULL = { kind: "disk-full", isFull: true } as const;
const ROOMY = { kind: "disk-full", isFull: false } as const;

/**
 * The acknowledgement of a peer with a full disk: entries up to `match` are durable, and entries up
 * to `waiting` wait for room.
 */
function ackFull(leader: Subject, from: string, match: number, waiting: number): Subject {
  return leader.receive(from, {
    kind: "append-reply",
    term: leader.raft.term,
    round: leader.round,
    matchIndex: at(match),
    conflict: null,
    waitingIndex: at(waiting),
  });
}

describe("a follower whose disk is full", () => {
  const waiting = () => {
    const server = new Subject("a").receive("b", appendRequest(1, logOf([1]), 0));
    server.autoPersist = false;
    return server
      .step(FULL)
      .receive("b", appendRequest(1, logOf([1, 1, 1]), 1))
      .forget();
  };

  test("says at once which entries have arrived, and that they wait for room", () => {
    const server = new Subject("a").receive("b", appendRequest(1, logOf([1]), 0)).forget();
    server.autoPersist = false;
    server.step(FULL).receive("b", appendRequest(1, logOf([1, 1, 1]), 1));
    expect(server.sent("append-reply").at(-1)).toMatchObject({ matchIndex: 1, waitingIndex: 3 });
  });

  test("says so, too, if the disk fills up later, and when there is room again", () => {
    const server = new Subject("a").receive("b", appendRequest(1, logOf([1]), 0));
    server.autoPersist = false;
    server.receive("b", appendRequest(1, logOf([1, 1]), 1)).forget();
    server.step(FULL);
    expect(server.sent("append-reply")).toMatchObject([{ matchIndex: 1, waitingIndex: 2 }]);
    server.forget().step(ROOMY);
    expect(server.sent("append-reply")).toMatchObject([{ matchIndex: 1 }]);
    expect(server.sent("append-reply")[0]).not.toHaveProperty("waitingIndex");
  });

  test("votes once its vote is durable, even if entries before it wait for room", () => {
    const server = waiting();
    server.elapse(ms(400)).forget();
    server.receive("c", voteRequest(5, 3, 1));
    expect(server.sent("vote-reply")).toEqual([]);
    const writeId = server.writes.at(-1)?.writeId ?? (0 as WriteId);
    server.step({ kind: "hard-state-persisted", writeId });
    expect(server.sent("vote-reply")).toMatchObject([{ to: "c", term: 5, granted: true }]);
    expect(server.status).toMatchObject({ durableIndex: 1, lastIndex: 3 });
  });
});

describe("a leader", () => {
  const OPTIONS = { appendsInFlightMax: 2, appendBytesMax: 100, uncommittedBytesMax: 2000 };

  test("keeps sending to a peer that waits for room, up to all uncommitted entries", () => {
    const leader = new Subject("a", { options: OPTIONS }).lead("b", "c").ack("b", 1).ack("c", 1);
    for (let n = 1; n <= 8; n++) leader.propose(n);
    leader.forget();
    expect(leader.peer("b")).toMatchObject({ inFlight: 2, nextIndex: 4 });
    for (let round = 0; round < 4; round++) {
      const { nextIndex } = leader.peer("b");
      ackFull(leader, "b", 1, nextIndex - 1);
    }
    expect(leader.peer("b")).toMatchObject({ matchIndex: 1, nextIndex: 10, isFull: true });
    expect(leader.status.commitIndex).toBe(1);
  });

  test.each([
    ["sends a full peer the trim behind a very large uncommitted entry", 1, 4],
    ["sends a full peer nothing behind a very large committed entry", 2, 3],
  ])("%s", (_, commitIndex, nextIndex) => {
    const leader = new Subject("a", { options: OPTIONS }).lead("b", "c").ack("b", 1).ack("c", 1);
    const large = draftOf([{ value: new Uint8Array(40_000) }], 0 as WallMs);
    leader.step({ kind: "proposed", proposalId: 1, draft: large }).ack("c", commitIndex);
    const draft = controlDraft({ kind: "trim", startOffset: 3 as Offset }, 0 as WallMs);
    ackFull(leader, "b", 1, 2).step({ kind: "proposed", proposalId: 2, draft });
    expect(leader.status).toMatchObject({ commitIndex, lastIndex: 3 });
    expect(leader.peer("b")).toMatchObject({ nextIndex });
  });

  test("asks again for entries that waited at a peer and are not reported any more", () => {
    const leader = new Subject("a", { options: OPTIONS }).lead("b", "c").ack("b", 1).ack("c", 1);
    leader.propose(1).propose(2);
    ackFull(leader, "b", 1, 3);
    expect(leader.peer("b")).toMatchObject({ inFlight: 0, nextIndex: 4 });
    leader.ack("b", 1);
    expect(leader.peer("b")).toMatchObject({ inFlight: 1, isFull: false });
    leader.elapse(ms(60)).forget().ack("b", 1);
    const asked = leader.sent("append-request").filter(({ to, prevIndex }) => {
      return to === "b" && prevIndex === 3;
    });
    expect(asked).toHaveLength(1);
  });

  test("knows when a majority has no room, itself included", () => {
    const leader = new Subject("a").lead("b", "c").ack("b", 1).ack("c", 1);
    ackFull(leader, "b", 1, 1);
    expect(leader.raft.isQuorumFull).toBe(false);
    leader.step(FULL);
    expect(leader.raft.isQuorumFull).toBe(true);
    leader.ack("b", 1);
    expect(leader.raft.isQuorumFull).toBe(false);
  });

  test("accepts a trim while records are refused as overloaded", () => {
    const leader = new Subject("a", { options: { uncommittedBytesMax: 1000 } }).lead("b", "c");
    for (let n = 1; n <= 12; n++) leader.propose(n);
    const refused = () => leader.verdicts.filter(({ kind }) => kind === "refused").length;
    expect(refused()).toBeGreaterThan(0);
    const before = refused();
    const draft = controlDraft({ kind: "trim", startOffset: 3 as Offset }, 0 as WallMs);
    leader.step({ kind: "proposed", proposalId: 99, draft });
    expect(refused()).toBe(before);
  });

  test.each([300, 1000])("accepts a trim behind one entry that exceeds the limit of %i", (max) => {
    const leader = new Subject("a", { options: { uncommittedBytesMax: max } }).lead("b", "c");
    const large = draftOf([{ value: new Uint8Array(5000) }], 0 as WallMs);
    leader.ack("b", 1).ack("c", 1).step({ kind: "proposed", proposalId: 1, draft: large });
    const draft = controlDraft({ kind: "trim", startOffset: 3 as Offset }, 0 as WallMs);
    leader.step({ kind: "proposed", proposalId: 2, draft });
    expect(leader.status).toMatchObject({ commitIndex: 1, lastIndex: 3 });
  });

  test("keeps room for a trim that goes further, however often others are repeated", () => {
    const leader = new Subject("a", { options: { uncommittedBytesMax: 4000 } }).lead("b", "c");
    const draft = controlDraft({ kind: "trim", startOffset: 3 as Offset }, 0 as WallMs);
    for (let proposalId = 1; proposalId <= 99; proposalId++) {
      const repeated = controlDraft({ kind: "trim", startOffset: 2 as Offset }, 0 as WallMs);
      leader.step({ kind: "proposed", proposalId, draft: { ...repeated, isRepeated: true } });
    }
    const { lastIndex } = leader.status;
    expect(lastIndex).toBeLessThan(99);
    leader.step({ kind: "proposed", proposalId: 100, draft });
    expect(leader.status.lastIndex).toBe(lastIndex + 1);
  });

  test("accepts a trim and a deletion of a topic however many entries it has from others", () => {
    const options = { uncommittedBytesMax: 400 };
    const log = Array.from({ length: 20 }, () => 1);
    const leader = new Subject("a", { options, log, voters: ["a", "b", "c"] }).lead("b", "c");
    leader.propose(1);
    const trim = controlDraft({ kind: "trim", startOffset: 3 as Offset }, 0 as WallMs);
    const change = { kind: "delete", name: "orders" } as const;
    const deletion = controlDraft({ kind: "topic", change }, 0 as WallMs);
    leader.step({ kind: "proposed", proposalId: 2, draft: trim });
    const { lastIndex } = leader.status;
    expect(leader.verdicts).toMatchObject([{ proposalId: 1, kind: "refused", why: "overloaded" }]);
    const other = new Subject("a", { options, log, voters: ["a", "b", "c"] }).lead("b", "c");
    other.step({ kind: "proposed", proposalId: 2, draft: deletion });
    expect([lastIndex, other.status.lastIndex]).toEqual([22, 22]);
  });

  test("tells only peers without room which records are trimmed", () => {
    const committedTrims = () => ({ startOffset: 7 as Offset, keptFrom: 2 as LogIndex });
    const leader = new Subject("a", { options: { committedTrims } }).lead("b", "c");
    leader.ack("b", 1).ack("c", 1);
    ackFull(leader, "b", 1, 1).forget().elapse(ms(60));
    const reported = leader
      .sent("append-request")
      .map(({ to, startOffset: reported, keptFrom: kept }) => [to, reported, kept]);
    expect(reported).toEqual([
      ["b", 7, 2],
      ["c", undefined, undefined],
    ]);
  });

  test("hands over to a peer with room rather than to one with a longer log", () => {
    const leader = new Subject("a").lead("b", "c").ack("b", 1).ack("c", 1).propose(1);
    ackFull(leader.ack("c", 1), "b", 2, 2).forget().transfer(1, null);
    expect(leader.status.transferTo).toBe(id("c"));
  });
});

test("a reply about waiting entries that were never sent is ignored", () => {
  const leader = new Subject("a").lead("b", "c");
  const before = leader.status.dropped;
  ackFull(leader, "b", 1, 5);
  expect(leader.status).toMatchObject({ dropped: before + 1, term: term(leader.raft.term) });
});

describe("a change of members", () => {
  const leading = (...others: string[]) => {
    const leader = new Subject("a", { voters: ["a", ...others] }).lead(...others);
    for (const other of others) leader.ack(other, 1);
    return leader.forget();
  };
  const refusalFor = (name: string) => [
    { why: "not-caught-up", what: expect.stringMatching(`^${name} has a full disk`) },
  ];

  test("is refused while the new majority needs a full disk", () => {
    const leader = ackFull(leading("b", "c"), "b", 1, 1).change(1, ["a", "b"]);
    expect(leader.verdicts).toMatchObject(refusalFor("b"));
    expect(leader.ack("b", 1).change(2, ["a", "b"]).status.membership.voters).toEqual(["a", "b"]);
  });

  test("is refused if that is the leader's disk", () => {
    const leader = leading("b", "c").step(FULL).change(1, ["a", "b"]);
    expect(leader.verdicts).toMatchObject(refusalFor("a"));
  });

  test("is refused if the new majority needs either a full disk or a silent voter", () => {
    const leader = leading("b", "c", "d", "e");
    for (let nth = 0; nth < 2; nth++) leader.elapse(ms(100)).ack("d", 1).ack("e", 1);
    ackFull(leader, "b", 1, 1).change(1, ["a", "b", "c", "d"]);
    expect(leader.verdicts).toMatchObject(refusalFor("b"));
  });

  test("may remove the voter whose disk is full", () => {
    const leader = ackFull(leading("b", "c"), "b", 1, 1).change(1, ["a", "c"]);
    expect(leader.status.membership.voters).toEqual(["a", "c"]);
  });
});
