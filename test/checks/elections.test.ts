// The checker of elections: it finds followers that vote too early, leaders that lead too long and
// nodes that ignore a later term, and accepts cases that only look like that.

import { beforeEach, describe, expect, it } from "vitest";
import { Elections } from "../../sim/checks/elections.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import type { NodeId } from "../../src/base/ids.ts";
import type { RaftMessage } from "../../src/raft/protocol.ts";
import {
  appendReply,
  appendRequest,
  entry,
  N1,
  N2,
  N3,
  status,
  voteReply,
  voteRequest,
} from "./cluster.ts";

const PLAN = planOf({
  format: 1,
  seed: "elections",
  nodes: 3,
  options: {
    electionTimeoutMinMs: 200,
    electionTimeoutMaxMs: 400,
    mailboxEventsMax: 4,
    turnEventsMax: 1,
  },
  operations: [],
  mishaps: [],
  healAtMs: 0,
});
const ms = (count: number) => count * 1000;

let findings: Finding[];
let elections: Elections;

beforeEach(() => {
  findings = [];
  elections = new Elections(PLAN, (finding) => void findings.push(finding));
});

/** A node that is nothing but its status. */
function node(name: NodeId, text: Parameters<typeof status>[1]): Computer {
  const host = { status: () => ({ state: "serving" }) };
  return { name, raft: status(name, text), host } as unknown as Computer;
}

const heartbeat = (term: number) => appendRequest(term, [0, 0], [], 0);
const preVote = (term: number): RaftMessage => ({ ...voteRequest(term), preVote: true });
const preGrant = (term: number): RaftMessage => ({ ...voteReply(term), preVote: true });

describe("a follower", () => {
  const follower = node(N2, { term: 3, leader: N1 });

  /** Hears its leader, is asked for a vote `askedMs` later, and gives it at once. */
  function grants(askedMs: number, request: RaftMessage = preVote(4)): void {
    elections.afterTurn(follower, 0);
    elections.taken(follower, N1, heartbeat(3), ms(10));
    elections.taken(follower, N3, request, ms(10 + askedMs));
    elections.sent(follower, N3, preGrant(4), ms(10 + askedMs));
  }

  it("is reported if it votes although it has just received a heartbeat", () => {
    grants(50);
    expect(findings).toEqual([
      {
        property: "leader-loyalty",
        facts: [
          "50000 us ago n2 heard from the leader of term 3",
          "n2 gives n3 its pre-vote for term 4",
        ],
        node: N2,
      },
    ]);
  });

  it("may vote when the last heartbeat was long ago", () => {
    grants(150);
    expect(findings).toEqual([]);
  });

  it("may vote for the server to which the leader itself has handed over", () => {
    grants(50, { ...preVote(4), transfer: true } as RaftMessage);
    expect(findings).toEqual([]);
  });

  it("may vote if the request came before the heartbeat", () => {
    elections.afterTurn(follower, 0);
    elections.taken(follower, N3, preVote(4), ms(10));
    elections.taken(follower, N1, heartbeat(3), ms(11));
    elections.sent(follower, N3, preGrant(4), ms(12));
    expect(findings).toEqual([]);
  });

  it("may vote if it has seen a later term since", () => {
    elections.afterTurn(follower, 0);
    elections.taken(follower, N1, heartbeat(3), ms(10));
    elections.taken(follower, N3, appendReply(4, 0), ms(11));
    elections.taken(follower, N3, preVote(5), ms(12));
    elections.sent(follower, N3, preGrant(5), ms(12));
    expect(findings).toEqual([]);
  });

  describe("whose gossip reports a failure (seed 1404299)", () => {
    beforeEach(() => {
      const plan = { ...PLAN, options: { ...PLAN.options, lostLeaderDivisor: 3 } };
      elections = new Elections(plan, (finding) => void findings.push(finding));
    });

    it.each([
      [N1, 3, 0],
      [N3, 3, 1],
      [N1, 1, 1],
    ])("may vote only if that ends its wait: %s, divisor %i", (peer, lostLeaderDivisor, count) => {
      const plan = { ...PLAN, options: { ...PLAN.options, lostLeaderDivisor } };
      elections = new Elections(plan, (finding) => void findings.push(finding));
      elections.afterTurn(follower, 0);
      elections.taken(follower, N1, heartbeat(3), ms(10));
      elections.peerFailed(N2, peer);
      elections.taken(follower, N3, preVote(4), ms(20));
      elections.sent(follower, N3, preGrant(4), ms(20));
      expect(findings).toHaveLength(count);
    });

    it.each([
      [0, 1],
      [1, 0],
    ])("must obey a later heartbeat, unless the report waits: %i waiting", (admin, count) => {
      const host = { ...follower.host, mail: () => ({ admin }) };
      elections.peerFailed(N2, N1);
      elections.afterTurn({ ...follower, host } as unknown as Computer, 0);
      elections.taken(follower, N1, heartbeat(3), ms(10));
      elections.taken(follower, N3, preVote(4), ms(20));
      elections.sent(follower, N3, preGrant(4), ms(20));
      expect(findings).toHaveLength(count);
    });

    it("may grant a request that waited, although a heartbeat follows it", () => {
      const host = { ...follower.host, mail: () => ({ admin: 0 }) };
      elections.taken(follower, N1, heartbeat(3), ms(10));
      elections.taken(follower, N3, preVote(4), ms(11));
      elections.peerFailed(N2, N1);
      elections.afterTurn({ ...follower, host } as unknown as Computer, ms(12));
      elections.taken(follower, N1, heartbeat(3), ms(13));
      elections.sent(follower, N3, preGrant(4), ms(14));
      expect(findings).toEqual([]);
    });
  });

  it.each([
    [N1, []],
    [N3, ["leader-loyalty"]],
  ])("may stand only if the link that it has refused was its leader's: %s", (peer, found) => {
    elections.afterTurn(follower, 0);
    elections.taken(follower, N1, heartbeat(3), ms(10));
    elections.linkRefused(N2, peer);
    elections.sent(follower, N3, preVote(4), ms(20));
    expect(findings.map(({ property }) => property)).toEqual(found);
  });

  it.each([
    [N1, []],
    [N3, ["term-adopted"]],
  ])("may miss a later term only on a link that it has refused: %s", (peer, found) => {
    elections.taken(follower, N1, heartbeat(4), ms(10));
    elections.linkRefused(N2, peer);
    for (let turn = 0; turn < 20; turn++) elections.afterTurn(follower, ms(10));
    expect(findings.map(({ property }) => property)).toEqual(found);
  });

  it("is not bound by a leader from before its own restart", () => {
    elections.afterTurn(follower, 0);
    elections.taken(follower, N1, heartbeat(3), ms(10));
    elections.wentDown(N2);
    elections.taken(follower, N3, preVote(4), ms(20));
    elections.sent(follower, N3, preGrant(4), ms(20));
    expect(findings).toEqual([]);
  });
});

describe("a leader", () => {
  const leader = node(N1, { role: "leader", term: 3, vote: N1, leader: N1 });

  it("is reported if it keeps leading although no quorum has answered it", () => {
    for (let at = 0; at <= 900; at += 100) elections.afterTurn(leader, ms(at));
    expect(findings[0]).toEqual({
      property: "leader-has-quorum",
      facts: [
        "no quorum has replied to n1 in term 3 for 900000 us",
        "n1 still leads that term; 800000 us are enough to step down",
      ],
      node: N1,
    });
  });

  it("may lead as long as one of two others answers", () => {
    for (let at = 0; at <= 3000; at += 100) {
      elections.taken(leader, N3, appendReply(3, 0), ms(at));
      elections.afterTurn(leader, ms(at));
    }
    expect(findings).toEqual([]);
  });

  it("does not gain time from answers of another term", () => {
    for (let at = 0; at <= 900; at += 100) {
      elections.taken(leader, N3, appendReply(2, 0), ms(at));
      elections.afterTurn(leader, ms(at));
    }
    expect(findings[0]?.property).toBe("leader-has-quorum");
  });

  it("gets time to read its messages after a pause", () => {
    elections.afterTurn(leader, 0);
    elections.afterTurn(leader, ms(1));
    elections.resumed(N1, ms(5000));
    elections.afterTurn(leader, ms(5001));
    expect(findings).toEqual([]);
  });
});

describe("a node that sees a later term", () => {
  const leader = node(N1, { role: "leader", term: 3, vote: N1, leader: N1 });

  /** So many turns after an answer from term 5 came. */
  function turns(count: number): void {
    for (let left = count; left > 0; left--) elections.afterTurn(leader, ms(1));
  }

  it("is reported if it has read all messages and does not enter the term", () => {
    elections.taken(leader, N3, appendReply(5, 0), 0);
    turns(11);
    expect(findings).toEqual([]);
    turns(1);
    expect(findings).toEqual([
      {
        property: "term-adopted",
        facts: [
          "an append-reply of n3, of term 5, came into the mailbox of n1",
          "n1 is still in term 3",
        ],
        node: N1,
      },
    ]);
  });

  it("need not enter the term of a candidate's request, or of a granted pre-vote", () => {
    elections.taken(leader, N3, voteRequest(5), 0);
    elections.taken(leader, N3, preGrant(5), 0);
    turns(100);
    expect(findings).toEqual([]);
  });

  it("may have missed the message if the connection was replaced", () => {
    elections.taken(leader, N3, appendRequest(5, [0, 0], [entry(1, 5)], 0), 0);
    elections.taken(leader, N3, null, 0);
    turns(100);
    elections.taken(leader, N3, null, 0);
    elections.taken(leader, N3, appendReply(5, 0), 0);
    turns(100);
    expect(findings).toEqual([]);
  });
});
