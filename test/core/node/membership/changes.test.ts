// Which membership changes a leader begins by itself, and when they wait for others.

import { expect, test } from "vitest";
import type { Fault } from "../../../../src/core/base/faults.ts";
import {
  type Instant,
  type LogIndex,
  millis,
  NEVER,
  type NodeId,
  type Offset,
  type RequestId,
  type Term,
  type WallMs,
} from "../../../../src/core/base/ids.ts";
import {
  type Member,
  memberId,
  membershipOf,
} from "../../../../src/core/entries/cluster-members.ts";
import type { Founding } from "../../../../src/core/entries/founding.ts";
import { Changes } from "../../../../src/core/node/membership/changes.ts";
import { OutputDraft } from "../../../../src/core/node/output.ts";

const member = (name: string, instance = "1"): Member => {
  return { id: memberId(name as NodeId, instance.repeat(32)), address: `${name}:1` };
};
const [a, b, c, d] = [member("a"), member("b"), member("c"), member("d")];
/** They were wiped and came back; one has its old place as a learner, and is owed its vote. */
const again = member("c", "2");
const pendingVote: Member = { ...member("d", "2"), isOwedVote: true };
const NOT_LEADER: Fault = { code: "not-leader", leader: null, address: null };

const founding: Founding = {
  id: "f".repeat(32),
  at: 0 as WallMs,
  clusterId: "c".repeat(32),
  isNamedLater: false,
  madeOf: null,
};
const asked = {
  isCommitted: true,
  refusalAt: () => null,
  isFull: () => false,
  hindranceOf: () => null,
  startOf: () => 7,
  newFounding: () => founding,
  notLeader: () => NOT_LEADER,
  propose: () => undefined,
};

/** A leader that looks every 100 ms; whom it proposes as voters and learners, each at once. */
function led(voters: Member[], learners: Member[], answering: Member[], spanMs: number) {
  const changes = new Changes(true, new OutputDraft());
  const membership = membershipOf(voters, learners, founding);
  const greetings = answering.map(({ id, address }) => ({ member: id, address, awaits: false }));
  const view = { self: a.id, isLeader: true, membership, greetings, ...asked };
  const proposed: { readonly atMs: number; readonly names: string }[] = [];
  changes.follow(membership);
  for (let atMs = 0; atMs < spanMs; atMs += 100) {
    const now = millis(atMs) as number as Instant;
    if (!changes.isDue(now, 1)) continue;
    changes.advance(now, 1, {
      ...view,
      propose: ({ voters, learners }, then) => {
        const namesOf = (members: readonly Member[]) => {
          return members.map(({ id }) => (id as string).slice(0, 3)).join(" ");
        };
        proposed.push({ atMs, names: `${namesOf(voters)} | ${namesOf(learners)}` });
        const what = `${pendingVote.id} lacks entries`;
        const why = "not-caught-up";
        then({ kind: "refused", proposalId: 0, why, leader: null, what }, now);
      },
    });
  }
  return proposed;
}

test("A wiped member that never catches up does not prevent the replacement of the next", () => {
  const proposed = led([a, b, c], [pendingVote], [b, pendingVote, again], 8000);
  const kinds = [...new Set(proposed.map(({ names }) => names))];
  expect(kinds).toEqual(["a/1 b/1 c/1 d/2 | ", "a/1 b/1 | d/2 c/2"]);
  // First the one whose place is kept, then the one that has none; and the first again.
  const other = proposed.find(({ names }) => names === kinds[1]);
  expect(other?.atMs).toBe(5100);
});

test("A wiped member that never catches up is tried again after a pause", () => {
  const proposed = led([a, b, c], [pendingVote], [b, c, pendingVote], 16_000);
  const times = proposed.map(({ atMs }) => atMs);
  const pauses = times.slice(1).map((atMs, at) => atMs - (times[at] as number));
  expect(pauses.filter((pause) => pause > 100)).toEqual([5000]);
});

test("A member is replaced only if another directory answers at its address", () => {
  expect(led([a, b, c, d], [], [b, c], 8000)).toEqual([]);
});

test("A change that waited for another is due as soon as that has ended (seed 3728)", () => {
  const output = new OutputDraft();
  const changes = new Changes(false, output);
  const now = millis(0) as number as Instant;
  const view = {
    self: a.id,
    isLeader: true,
    membership: membershipOf([a], [], founding),
    greetings: [],
    ...asked,
  };
  const change = { kind: "promote", name: "a" as NodeId } as const;
  for (const id of [1, 2]) {
    changes.request(now, { kind: "change-membership", requestId: id as RequestId, change });
  }
  const answered: number[] = [];
  for (let turn = 0; turn < 3 && changes.deadline <= now; turn++) {
    changes.advance(now, 1, view);
    answered.push(...(output.take()?.answers ?? []).map(({ requestId }) => requestId));
  }
  expect(answered).toEqual([1, 2]);
  expect(changes.deadline).toBe(NEVER);
});

test("A change whose patience ends between two attempts is not due until the next one", () => {
  const output = new OutputDraft();
  const changes = new Changes(false, output);
  const membership = membershipOf([a], [], founding);
  const view = { self: a.id, isLeader: true, membership, greetings: [], ...asked };
  const change = { kind: "add", name: "b" as NodeId, address: b.address, asVoter: true } as const;
  let now = 0 as Instant;
  changes.request(now, { kind: "change-membership", requestId: 1 as RequestId, change });
  changes.advance(now, 1, view);
  while (changes.deadline !== NEVER) {
    expect(changes.deadline).toBeGreaterThan(now);
    // Alarms ring late, so the attempts drift away from the end of the timeout.
    now = (changes.deadline + millis(1)) as Instant;
    changes.advance(now, 1, view);
  }
  expect(now).toBeLessThan(millis(5200));
  expect(output.take()?.answers).toMatchObject([{ fault: { code: "change-refused" } }]);
});

test("A change that a new leader has inherited is answered only when it is committed", () => {
  const output = new OutputDraft();
  const changes = new Changes(false, output);
  const membership = membershipOf([a, b], [c], founding);
  const view = { self: a.id, isLeader: true, membership, greetings: [], ...asked };
  const change = { kind: "demote", name: "c" as NodeId } as const;
  changes.request(0 as Instant, { kind: "change-membership", requestId: 1 as RequestId, change });
  changes.advance(0 as Instant, 1, { ...view, isCommitted: false });
  expect(output.take()).toBeNull();
  changes.advance(changes.deadline, 1, view);
  expect(output.take()?.answers).toEqual([{ kind: "done", requestId: 1 }]);
});

test.each([
  ["loses leadership", "not-leader"],
  ["stops", "not-serving"],
] as const)("A leader that %s does not refuse a change after a committed step", (_, code) => {
  const output = new OutputDraft();
  const changes = new Changes(false, output);
  const now = 0 as Instant;
  const membership = membershipOf([a, b], [c, d], founding);
  const view = { self: a.id, isLeader: true, membership, greetings: [], ...asked };
  for (const [nth, name] of ["c", "d"].entries()) {
    const change = { kind: "remove", name: name as NodeId } as const;
    changes.request(now, { kind: "change-membership", requestId: nth as RequestId, change });
  }
  const place = { index: 2 as LogIndex, term: 1 as Term, offset: 0 as Offset };
  changes.advance(now, 1, {
    ...view,
    propose: (_, then) => then({ kind: "committed", proposalId: 0, ...place }, now),
  });
  if (code === "not-leader") changes.advance(now, 0, { ...view, isLeader: false });
  else changes.abandon({ code, state: "stopping" });
  expect(output.take()?.answers).toMatchObject([
    { requestId: 0, fault: { code: "outcome-unknown" } },
    { requestId: 1, fault: { code } },
  ]);
});
