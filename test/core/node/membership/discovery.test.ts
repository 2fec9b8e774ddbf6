// Discovery on one node: the tags that it announces, the addresses that it dials, and that gossip
// alone removes no member.

import { expect, test } from "vitest";
import type { Instant, LogIndex, MemberId, NodeId, WallMs } from "../../../../src/core/base/ids.ts";
import { millis } from "../../../../src/core/base/ids.ts";
import {
  type Member,
  type MemberProcess,
  memberId,
  membershipOf,
} from "../../../../src/core/entries/cluster-members.ts";
import { type Seen, tagsOf } from "../../../../src/core/node/membership/candidates.ts";
import {
  Discovery,
  type DiscoveryView,
  ownTags,
} from "../../../../src/core/node/membership/discovery.ts";
import type { MemberInfo, NodeStatus } from "../../../../src/core/ports/client-requests.ts";

const CLUSTER = "00112233445566778899aabbccddeeff";
const SIDE = { clusterId: CLUSTER, founding: null, joinsAny: false };
const INSTANCE = "1".repeat(32);
const FOUNDING = {
  id: "f".repeat(32),
  clusterId: CLUSTER,
  at: 0 as WallMs,
  isNamedLater: false,
  madeOf: null,
};
const names = ["a", "b", "c"] as NodeId[];
const at = (ms: number) => (ms * 1000) as Instant;

const options = {
  address: "a:8400",
  bootstrap: false,
  expect: null,
  hasContacts: true,
  replacesWiped: true,
  tags: {},
  cleanupGrace: null,
};

function info(id: NodeId, isUp = true): MemberInfo {
  const said = { instance: INSTANCE, lag: 0, replication: null, answersAs: null };
  const plain = { isLeader: id === "a", ...said };
  return { id, address: `${id}:8400`, standing: "voter", isUp, ...plain };
}

function seen(
  name: NodeId,
  rest: Partial<Seen> = {},
  address = `${name}:8400`,
  run: { readonly start?: number } = {},
): Seen {
  const self = {
    name,
    address,
    stage: "member",
    instance: INSTANCE,
    expect: null,
    ...run,
  } as const;
  return { name, status: "alive", tags: tagsOf(SIDE, self), ...rest };
}

interface Reported {
  readonly role?: string;
  readonly members?: MemberInfo[];
  readonly gossip?: Seen[];
  readonly lastIndex?: number;
  /** In a cluster with an identity. */
  readonly leftToOperator?: readonly MemberProcess[];
}

/** What node a sees, which leads b and c. */
function view(reported: Reported = {}): DiscoveryView {
  const { role = "leader", members, gossip, lastIndex = 5, leftToOperator } = reported;
  const written: Member[] = names.map((name) => {
    return { id: memberId(name, INSTANCE), address: `${name}:8400` };
  });
  const status = {
    name: "a" as NodeId,
    clusterId: CLUSTER,
    state: "serving",
    role,
    lastIndex: lastIndex as LogIndex,
    members: members ?? names.map((name) => info(name)),
  } as unknown as NodeStatus;
  const raft = {
    self: memberId("a" as NodeId, INSTANCE) as MemberId,
    membership: membershipOf(
      lastIndex === 0 ? [] : written,
      [],
      leftToOperator === undefined ? undefined : FOUNDING,
      leftToOperator,
    ),
  };
  return { status, raft, gossip: gossip ?? names.map((name) => seen(name)) };
}

const made = (first = view()) => new Discovery(options, ownTags(options, first));
const nothing = { tags: null, findings: [], change: null, notices: [] };

test("a leader whose members are where the log says does nothing", () => {
  const discovery = made();
  expect(discovery.poll(at(0), view())).toEqual(nothing);
  expect(discovery.poll(at(300), view())).toEqual(nothing);
});

test.each(["failed", "left", "leaving"] as const)(
  "a member with the gossip status %s is not removed, whether it is up or down",
  (status) => {
    for (const isUp of [true, false]) {
      const members = [
        info(names[0] as NodeId),
        info(names[1] as NodeId),
        info("c" as NodeId, isUp),
      ];
      const gossip = [seen("a" as NodeId), seen("b" as NodeId), seen("c" as NodeId, { status })];
      const discovery = made();
      for (const ms of [0, 10_000, 3_600_000]) {
        expect(discovery.poll(at(ms), view({ members, gossip })).change).toBeNull();
      }
    }
  },
);

test("a follower dials members where gossip sees them, and the leader commits the new address", () => {
  const gossip = [seen("a" as NodeId), seen("b" as NodeId), seen("c" as NodeId, {}, "c:9")];
  const hints = { kind: "addresses", members: [{ id: "c", address: "c:9" }] };
  const discovery = made();
  const follows = discovery.poll(at(0), view({ role: "follower", gossip }));
  expect(follows).toEqual({ ...nothing, findings: [hints] });
  expect(discovery.poll(at(250), view({ role: "follower", gossip }))).toEqual(nothing);
  // Its link is up there by now, and still the log has the old address.
  const members = names.map((name) => ({ ...info(name), address: name === "c" ? "c:9" : "x" }));
  const { change } = discovery.poll(at(500), view({ gossip, members }));
  expect(change).toEqual({
    kind: "add",
    name: "c",
    address: "c:9",
    asVoter: true,
    byDiscovery: true,
  });
  expect(discovery.poll(at(750), view()).findings).toEqual([{ kind: "addresses", members: [] }]);
});

test("a leader makes one change at a time, and waits after one that was refused", () => {
  const gossip = [...names, "d" as NodeId, "e" as NodeId].map((name) => seen(name));
  const discovery = made();
  const changeAt = (ms: number) => discovery.poll(at(ms), view({ gossip })).change?.name ?? null;
  expect(changeAt(0)).toBe("d");
  expect(changeAt(250)).toBeNull();
  const refused = discovery.changed(at(300), { code: "change-refused", what: "nobody answers" });
  expect(refused).toMatchObject({ facts: { member: "d", why: "nobody answers" } });
  expect(changeAt(500)).toBe("e");
  expect(discovery.changed(at(600), null)).toMatchObject({ what: "discovery-change" });
  expect(discovery.changed(at(600), null)).toBeNull();
  expect(changeAt(700)).toBe("e");
  discovery.changed(at(700), null);
  expect(changeAt(5_300)).toBe("d");
});

test("a node announces its tags when they change, and again if that failed", () => {
  const empty = view({ role: "none", members: [], gossip: [], lastIndex: 0 });
  const discovery = made(empty);
  expect(discovery.poll(at(0), empty).tags).toBeNull();
  const tags = { rpc_addr: "a:8400", cluster: CLUSTER, stage: "member", instance: INSTANCE };
  expect(discovery.poll(at(250), view()).tags).toEqual(tags);
  expect(discovery.poll(at(500), view()).tags).toBeNull();
  discovery.tagsNotSet();
  expect(discovery.poll(at(750), view()).tags).toEqual(tags);
  const chosen = new Discovery({ ...options, tags: { zone: "z1" } }, {});
  expect(chosen.poll(at(0), view()).tags).toEqual({ zone: "z1", ...tags });
});

test("a node founds with the expected ones a second after it met another member, once", () => {
  const waiting = (name: NodeId) => {
    const self = { name, address: `${name}:8400`, instance: INSTANCE } as const;
    return seen(name, { tags: tagsOf(SIDE, { ...self, stage: "empty", expect: 3 }) });
  };
  const gossip = names.map(waiting);
  const empty = view({ role: "none", members: [], gossip, lastIndex: 0 });
  const discovery = new Discovery({ ...options, expect: 3 }, {});
  const foundersAt = (ms: number) => {
    return discovery.poll(at(ms), empty).findings.flatMap((findings) => {
      return "members" in findings ? findings.members.map(({ id }) => id) : [];
    });
  };
  expect(foundersAt(0)).toEqual([]);
  expect(foundersAt(999)).toEqual([]);
  expect(foundersAt(1000)).toEqual(names);
  expect(foundersAt(2000)).toEqual([]);
});

test("a leader removes members that have failed for longer than the configured time", () => {
  const four = [...names, "d" as NodeId];
  const gossip = four.map((name) => seen(name, name === "d" ? { status: "failed" } : {}));
  const members = four.map((name) => info(name, name !== "d"));
  const grace = { ...options, cleanupGrace: millis(10_000) };
  const discovery = new Discovery(grace, ownTags(grace, view()));
  const changeAt = (ms: number) => discovery.poll(at(ms), view({ gossip, members })).change;
  expect(changeAt(0)).toBeNull();
  expect(changeAt(9_999)).toBeNull();
  expect(changeAt(10_000)).toEqual({ kind: "remove", name: "d", byDiscovery: true });
});

test("a leader also removes a member that gossip never knew, counting only while it is down", () => {
  const four = [...names, "d" as NodeId];
  const grace = { ...options, cleanupGrace: millis(10_000) };
  const discovery = new Discovery(grace, ownTags(grace, view()));
  const changeAt = (ms: number, isUp: boolean) => {
    const members = four.map((name) => info(name, isUp || name !== "d"));
    return discovery.poll(at(ms), view({ gossip: names.map((name) => seen(name)), members }))
      .change;
  };
  expect(changeAt(0, true)).toBeNull();
  expect(changeAt(20_000, false)).toBeNull();
  expect(changeAt(29_999, false)).toBeNull();
  expect(changeAt(30_000, false)).toEqual({ kind: "remove", name: "d", byDiscovery: true });
});

test("a member that returns while it is being removed for its absence is admitted again", () => {
  const four = [...names, "d" as NodeId];
  const away = four.map((name) => seen(name, name === "d" ? { status: "failed" } : {}));
  const back = four.map((name) => seen(name));
  const grace = { ...options, cleanupGrace: millis(10_000) };
  const admission = { kind: "add", name: "d", address: "d:8400", asVoter: true, byDiscovery: true };
  // Whoever leads by then: each watches for itself.
  for (const role of ["leader", "follower"]) {
    const discovery = new Discovery(grace, ownTags(grace, view()));
    const look = (ms: number, reported: Reported) =>
      discovery.poll(at(ms), view({ role, ...reported }));
    const members = four.map((name) => info(name, name !== "d"));
    look(0, { gossip: away, members });
    look(10_000, { gossip: away, members });
    // There again, and the removal is not committed yet.
    look(10_250, { gossip: back, members });
    discovery.changed(at(10_300), null);
    const { change } = look(10_500, { role: "leader", gossip: back });
    expect(change).toEqual(admission);
  }
});

test("a member that a leader removed as failed is added by a later one that saw it alive", () => {
  const four = [...names, "d" as NodeId];
  const gossip = four.map((name) => seen(name, {}, undefined, { start: 7 }));
  const discovery = made();
  const look = (ms: number, reported: Reported) => {
    return discovery.poll(at(ms), view({ leftToOperator: [], gossip, ...reported })).change;
  };
  look(0, { role: "follower", members: four.map((name) => info(name)) });
  look(250, { role: "follower" });
  expect(look(500, {})).toEqual({
    kind: "add",
    name: "d",
    address: "d:8400",
    asVoter: true,
    byDiscovery: true,
  });
});

test("a member that an operator removed is added again once it is restarted, and not before", () => {
  const gossip = (start: number) => {
    return [...names, "d" as NodeId].map((name) => seen(name, {}, undefined, { start }));
  };
  const leftToOperator = [{ id: memberId("d" as NodeId, INSTANCE), start: 7 }];
  // The leader itself was started after the removal.
  const discovery = made();
  const look = (ms: number, seen: Seen[]) => {
    return discovery.poll(at(ms), view({ leftToOperator, gossip: seen })).change;
  };
  expect(look(0, gossip(7))).toBeNull();
  // Others believed for a moment that it had failed.
  expect(look(250, gossip(7).slice(0, 3))).toBeNull();
  expect(look(500, gossip(7))).toBeNull();
  expect(look(750, gossip(8))).toMatchObject({ kind: "add", name: "d" });
});

test("a new node that has met only other new nodes asks its contacts again", () => {
  const other = seen("b" as NodeId);
  const empty = { ...other, tags: { ...other.tags, stage: "empty" } };
  const alone = { role: "follower", lastIndex: 0, members: [] };
  const discovery = new Discovery(options, {});
  const asks = (ms: number, gossip: Seen[]) =>
    discovery.poll(at(ms), view({ ...alone, gossip })).joinsAgain === true;
  const answers = [0, 9000, 10_000, 11_000, 20_000].map((ms) => asks(ms, [empty]));
  expect(answers).toEqual([false, false, true, false, true]);
  expect(asks(40_000, [empty, seen("c" as NodeId)])).toBe(false);
});
