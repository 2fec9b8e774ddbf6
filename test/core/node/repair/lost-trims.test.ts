// A leader trims records on all members because one member lacks them. Only a trim that this member
// was told of may be the reason.

import { describe, expect, test } from "vitest";
import { concat, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import { type Instant, type MemberId, millis, type NodeId } from "../../../../src/core/base/ids.ts";
import { membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import { LOG_START, type LogPoint } from "../../../../src/core/entries/entry.ts";
import { NO_TOPICS } from "../../../../src/core/log/retention/trimmed.ts";
import { LostTrims } from "../../../../src/core/node/repair/lost-trims.ts";
import { RouteBytes } from "../../../../src/core/node/wire/head.ts";
import type { RefillMessage } from "../../../../src/core/node/wire/refill-wire.ts";
import { decodeMessage } from "../../../../src/core/node/wire/wire.ts";
import { Asked } from "../asked.ts";
import { gateOf } from "../fake-gate.ts";

const [A, B] = ["a/1", "b/2"] as MemberId[] as [MemberId, MemberId];
const pointAt = (index: number, endOffset: number) =>
  ({ ...LOG_START, index, endOffset }) as LogPoint;
const START = pointAt(10, 20);
const ROUTE = new RouteBytes({ clusterId: "0".repeat(32), from: "b" as NodeId, to: "a" as NodeId });
const TIMEOUT = millis(100);

/** A member of a cluster that `A` leads. Nothing is trimmed; a topic needs entry `keptFrom`. */
function memberOf({
  self = B,
  ids = [A, B],
  start = LOG_START,
  announced = { offset: 0, keptFrom: NO_TOPICS as number },
  keptFrom = null as number | null,
}) {
  const log = new Asked();
  const sent: RefillMessage[] = [];
  const membership = membershipOf(ids.map((id) => ({ id, address: "" })));
  const topics = {
    keptFrom,
    keptFromAt: () => keptFrom,
    all: [{ partitions: [1] }],
    needsEntriesUpTo: () => true,
    committedRecords: () => ({ endOffset: 9 }),
  };
  const ends = { committed: pointAt(50, 90), end: pointAt(50, 90) };
  const trims = { startOffset: 0, startOffsetAt: () => 0 };
  const state = { membership, committedMembership: membership, topics, ...ends, ...trims };
  const raft = { leader: A, role: self === A ? "leader" : "follower" };
  const here = {
    ...log,
    self,
    log: { origin: start, lacksStart: false },
    trims: { announced },
    raft,
    state,
  };
  const links = {
    routeTo: () => ({ link: 0, route: ROUTE }),
    send(_: unknown, parts: Uint8Array[]) {
      const decoded = decodeMessage(freeze(concat(parts)), 1000);
      if (decoded.kind === "refill") sent.push(decoded.message);
    },
  };
  const lost = new LostTrims(
    here as never,
    gateOf(here),
    links as never,
    { notice: () => undefined },
    TIMEOUT,
  );
  const wait = () => {
    for (const now of [0, TIMEOUT]) lost.advance(now as Instant);
  };
  const proposed = () => log.proposals.map(({ draft }) => draft.control);
  return { lost, log, sent, wait, proposed };
}

const TOLD = { offset: 20, keptFrom: NO_TOPICS };

function reportOf(start: LogPoint): RefillMessage {
  const member = memberOf({ start, announced: TOLD });
  member.wait();
  return member.sent[0] as RefillMessage;
}

describe("a member whose log begins after records that are kept", () => {
  test.each([
    ["nothing", { offset: 0, keptFrom: NO_TOPICS }, null, 0],
    ["a shorter trim", { offset: 19, keptFrom: NO_TOPICS }, null, 0],
    ["that trim", TOLD, null, 1],
    ["no trim of a topic that it lacks", TOLD, 4, 0],
    ["a shorter trim of that topic", { offset: 20, keptFrom: 10 }, 4, 0],
    ["both trims", { offset: 20, keptFrom: 11 }, 4, 1],
  ])("and was told of %s", (_, announced, keptFrom, reports) => {
    const follower = memberOf({ start: START, announced, keptFrom });
    const leader = memberOf({ self: A, start: START, announced, keptFrom });
    for (const member of [follower, leader]) member.wait();
    expect([follower.sent.length, leader.proposed().length]).toEqual([reports, reports]);
  });

  test("trims them at once if it is the only one", () => {
    const { lost, proposed } = memberOf({ self: A, ids: [A], start: START });
    lost.advance(0 as Instant);
    expect(proposed()).toEqual([{ kind: "trim", startOffset: 20 }]);
  });
});

describe("a leader", () => {
  test("trims for a report, but not for a late answer to a request for entries", () => {
    const { lost, wait, proposed } = memberOf({ self: A });
    lost.received(B, { ...reportOf(START), after: LOG_START.index });
    wait();
    expect(proposed()).toEqual([]);
    lost.received(B, reportOf(START));
    wait();
    expect(proposed()).toEqual([{ kind: "trim", startOffset: 20 }]);
  });

  test.each([
    [10, 1],
    [30, 0],
  ])("whose log begins after entry %i trims no more than was reported", (index, trims) => {
    const leader = memberOf({ self: A, start: pointAt(index, 0), keptFrom: 4 });
    leader.lost.received(B, { ...reportOf(START), begins: pointAt(10, 0) } as RefillMessage);
    leader.wait();
    leader.log.giveRead({ kind: "entries", entries: [] });
    expect(leader.proposed()).toHaveLength(trims);
  });
});
