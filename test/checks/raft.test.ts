// One case that must fail for each safety property of Raft. Each begins with a correct cluster in
// which n1 leads term 2 and has committed two entries.

import { expect, test } from "vitest";
import type { Property } from "../../sim/checks/violation.ts";
import { NO_TERM, type NodeId, type Offset, type WallMs } from "../../src/core/base/ids.ts";
import { type Membership, membershipOf } from "../../src/core/entries/cluster-members.ts";
import { type Entry, pointAfter } from "../../src/core/entries/entry.ts";
import {
  appendReply,
  appendRequest,
  entry,
  first,
  memberOf,
  N1,
  N2,
  N3,
  PaperCluster,
  status,
  voteReply,
  voteRequest,
} from "./cluster.ts";

const LEADS = { role: "leader", term: 2, vote: N1, last: [2, 2], commit: 2 } as const;

function membersOf(voters: readonly NodeId[], address = ""): Membership {
  return membershipOf(voters.map((name) => ({ id: memberOf(name), address })));
}

function changeAt(index: number, term: number, membership: Membership): Entry {
  return entry(index, term, { kind: "membership", control: { kind: "membership", membership } });
}

function correctCluster(): PaperCluster {
  const cluster = new PaperCluster();
  cluster.store([{ ...changeAt(1, 1, membersOf([N1, N2, N3])), prevTerm: NO_TERM }], N1, N2, N3);
  cluster.elect(2, [1, 1]);
  cluster.store([{ ...first(2, 2, 1), timestamp: 5 as WallMs }], N1, N2);
  cluster.look(N1, LEADS);
  return cluster;
}

function commitThird(cluster: PaperCluster, holders: NodeId[]): void {
  cluster.store([entry(3, 2)], ...holders);
  cluster.look(N1, { ...LEADS, last: [3, 2], commit: 3 });
}

const CASES: Partial<Record<Property, (cluster: PaperCluster) => void>> = {
  "election-safety": (c) => c.look(N2, LEADS),
  "elected-by-quorum": (c) => c.look(N2, { ...LEADS, term: 3, vote: N2 }),
  "one-vote-a-term": (c) => c.promises.sent(N2, N3, voteReply(2)),
  "vote-restriction": (c) => {
    c.look(N3, { role: "candidate", term: 3, vote: N3, last: [1, 1] });
    c.look(N1, { ...LEADS, role: "follower", term: 3, vote: N3 });
  },
  "leader-append-only": (c) => c.promises.sent(N1, N2, appendRequest(2, [2, 1], [])),
  "log-matching": (c) => c.store([{ ...first(2, 2, 1), bodyCrc: 1 }], N3),
  "leader-completeness": (c) => c.look(N3, { role: "leader", term: 3, last: [1, 1] }),
  "trim-agreed": (c) => {
    const control = { kind: "trim", startOffset: 99 as Offset } as const;
    c.store([entry(3, 2, { kind: "trim", control })], N1);
  },
  "commit-own-term": (c) => {
    c.store([entry(3, 2)], N1, N2);
    c.look(N1, { ...LEADS, term: 3, last: [3, 2], commit: 3 });
  },
  "commit-durable-quorum": (c) => commitThird(c, [N1]),
  "log-time-monotonic": (c) => commitThird(c, [N1, N2]),
  "committed-immutable": (c) => c.store([first(2, 3, 1)], N1),
  "state-machine-safety": (c) => c.look(N3, { term: 2, last: [2, 1], commit: 2 }),
  "commit-monotonic": (c) => c.look(N1, { ...LEADS, commit: 1 }),
  "hard-state-monotonic": (c) => c.look(N2, { term: 1 }),
  "recovered-log": (c) => {
    c.safety.crashed(N2, entry(2, 2));
    c.look(N2, { term: 2, vote: N1, last: [1, 1] });
  },
  "peers-make-sense": (c) => c.look(N1, { ...LEADS, dropped: "an impossible index" }),
  "snapshot-forward": (c) => c.safety.installs(N2, pointAfter(entry(2, 2)), entry(2, 2), null),
  "promise-vote": (c) => c.promises.sent(N3, N1, voteReply(2)),
  "promise-candidacy": (c) => c.promises.sent(N3, N1, voteRequest(3)),
  "promise-append": (c) => c.promises.sent(N2, N1, appendReply(2, 3)),
  "majorities-overlap": (c) => c.store([changeAt(3, 2, membersOf([N1]))], N1),
  "votes-kept": (c) => c.store([changeAt(3, 2, membersOf([N1, N2]))], N1),
  "membership-kept": (c) => c.store([changeAt(3, 2, membersOf([N1, N2, N3], "elsewhere"))], N1),
  "one-change": (c) =>
    c.store([changeAt(3, 2, membersOf([N1, N2])), changeAt(4, 2, membersOf([N1]))], N1),
  "membership-in-force": (c) =>
    c.safety.observe(N1, 1, { ...status(N1, LEADS), membership: membersOf([N1]) }),
  "leader-votes": (c) => c.look("n4" as NodeId, { ...LEADS, term: 3 }),
};

test.each(Object.entries(CASES))("%s can fail", (property, violate) => {
  const cluster = correctCluster();
  expect(cluster.findings).toEqual([]);
  violate(cluster);
  expect(cluster.findings.map((each) => each.property)).toContain(property);
});
