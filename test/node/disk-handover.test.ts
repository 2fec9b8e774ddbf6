// When a leader whose disk fills up hands over: early, and not because of an old warning.
import { expect, test } from "vitest";
import { type Instant, millis, type NodeId, type Term } from "../../src/base/ids.ts";
import { type Member, memberId, membershipOf } from "../../src/entries/cluster-members.ts";
import { DiskHandover } from "../../src/node/duties/disk-handover.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";

const MEMBERS = ["n1", "n2"].map(
  (name): Member => ({ id: memberId(name as NodeId, "0".repeat(32)), address: name }),
);

/** `isFull`: so is the disk of the only other member. */
function leading(isFull = false): { handover: DiskHandover; offers: number[] } {
  const offers: number[] = [];
  const handover = new DiskHandover({
    raft: {
      role: "leader",
      term: 3 as Term,
      status: () => ({ peers: [{ peer: MEMBERS[1]?.id, isFull }] }) as unknown as RaftStatus,
    },
    state: { membership: membershipOf(MEMBERS) },
    transferLeadership: (now) => void offers.push(now),
  });
  return { handover, offers };
}

const at = (ms: number): Instant => millis(ms) as number as Instant;

test("a disk that is almost full makes one offer, a full one makes one every five seconds", () => {
  const { handover, offers } = leading();
  handover.room("scarce");
  for (let ms = 1000; ms < 9000; ms += 100) handover.maybeHandOver(at(ms));
  expect(offers).toEqual([at(1000)]);
  handover.room("full");
  for (let ms = 9000; ms < 20_000; ms += 100) handover.maybeHandOver(at(ms));
  expect(offers).toEqual([at(1000), at(9000), at(14_000), at(19_000)]);
});

test("an almost full disk soon after an offer makes none, not even later (seed 210849)", () => {
  const { handover, offers } = leading();
  handover.room("scarce");
  handover.maybeHandOver(at(1000));
  handover.room("plenty");
  handover.room("scarce");
  for (let ms = 2000; ms < 9000; ms += 100) handover.maybeHandOver(at(ms));
  expect(offers).toEqual([at(1000)]);
  handover.room("plenty");
  handover.room("scarce");
  handover.maybeHandOver(at(9000));
  expect(offers).toEqual([at(1000), at(9000)]);
});

test("nothing is offered if the others have no room either", () => {
  const { handover, offers } = leading(true);
  handover.room("full");
  for (let ms = 1000; ms < 20_000; ms += 100) handover.maybeHandOver(at(ms));
  expect(offers).toEqual([]);
});
