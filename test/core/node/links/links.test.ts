// Which nodes may send on a link: hellos, certificates, clusters and redialing. The test controls
// the time.

import { describe, expect, test } from "vitest";
import { concat, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import {
  type Instant,
  type LinkId,
  type LogIndex,
  millis,
  NEVER,
  type NodeId,
  type Term,
} from "../../../../src/core/base/ids.ts";
import { memberId, peerIdentity } from "../../../../src/core/entries/cluster-members.ts";
import { Links } from "../../../../src/core/node/links/links.ts";
import type { LinksOutput } from "../../../../src/core/node/protocol.ts";
import type { ClusterInfo } from "../../../../src/core/node/wire/cluster-info.ts";
import { RouteBytes } from "../../../../src/core/node/wire/head.ts";
import { encodeRaft } from "../../../../src/core/node/wire/raft-wire.ts";
import { decodeMessage, encodeHello, type Hello } from "../../../../src/core/node/wire/wire.ts";
import type { RaftMessage } from "../../../../src/core/raft/protocol.ts";
import { emptyNodeOf } from "../wire/empty-node.ts";

const CLUSTER = "00112233445566778899aabbccddeeff";
const OTHER_CLUSTER = "ffffffffffffffffffffffffffffffff";
const a = "a" as NodeId;
const b = "b" as NodeId;
const c = "c" as NodeId;
const at = (ms: number) => millis(ms) as number as Instant;

const HELLO: Hello = {
  protocolMin: 2,
  protocolMax: 2,
  instanceId: "0123456789abcdef0123456789abcdef",
  lane: "control",
  awaits: false,
  address: "",
  clusterInfo: { ...emptyNodeOf(CLUSTER), hasLog: true },
};

const OTHER_HELLO: Hello = { ...HELLO, instanceId: "fedcba9876543210fedcba9876543210" };
const memberB = memberId(b, HELLO.instanceId);
const otherB = memberId(b, OTHER_HELLO.instanceId);

const VOTE: RaftMessage = {
  kind: "vote-request",
  term: 1 as Term,
  lastIndex: 0 as LogIndex,
  lastTerm: 0 as Term,
  preVote: false,
  transfer: false,
};

const CLUSTER_INFO: ClusterInfo = { ...emptyNodeOf(CLUSTER), isClusterIdGiven: true };

function linksOfA(awaits = (_: NodeId) => false): Links {
  return new Links(
    {
      self: a,
      clusterInfo: () => CLUSTER_INFO,
      claim: () => "none",
      instanceId: HELLO.instanceId,
      address: "a:1",
      contacts: [a, b, c].map((id) => ({ id, address: `${id}:1` })),
      redialMin: millis(10),
      redialMax: millis(40),
      bodyBytesMax: 1000,
      acceptedMax: 4,
      unknownDialersMax: 1,
      awaits,
    },
    at(0),
  );
}

function take(links: Links): LinksOutput {
  return links.takeOutput() ?? { dials: [], sends: [], closes: [], notices: [] };
}

const helloOf = (from: NodeId, to: NodeId, hello = HELLO, clusterId = CLUSTER) => {
  const sent = { ...hello, clusterInfo: { ...hello.clusterInfo, clusterId } };
  return freeze(concat(encodeHello(new RouteBytes({ clusterId, from, to }), sent)));
};

const voteOf = (from: NodeId, to: NodeId, clusterId = CLUSTER) =>
  freeze(concat(encodeRaft(new RouteBytes({ clusterId, from, to }), VOTE)));

/** A link that was accepted from `from`, with a certificate for that member. */
function accept(links: Links, link: number, identity: readonly string[] | null): LinkId {
  links.opened(at(0), link as LinkId, false, identity);
  return link as LinkId;
}

describe("a node with peers", () => {
  test("dials each peer on both lanes, says hello, and sends only after the answer", () => {
    const links = linksOfA();
    links.alarm(at(0));
    const { dials } = take(links);
    expect(dials.map(({ peer, lane }) => `${peer} ${lane}`)).toEqual([
      "b control",
      "b bulk",
      "c control",
      "c bulk",
    ]);
    const link = dials[0]?.link as LinkId;
    links.opened(at(1), link, true, [peerIdentity(b)]);
    expect(take(links).sends.map((send) => send.link)).toEqual([link]);
    expect(links.routeTo(memberB, "control")).toBeNull();
    links.frame(at(2), link, helloOf(b, a));
    expect(links.routeTo(memberB, "control")?.link).toBe(link);
    expect(links.routeTo(memberB, "bulk")).toBeNull();
    expect(links.routeTo(otherB, "control")).toBeNull();
  });

  test("knows a lost peer's Kafka address, and failed dials do not renew it", () => {
    const links = linksOfA();
    links.alarm(at(0));
    const link = take(links).dials[0]?.link as LinkId;
    links.opened(at(1), link, true, [peerIdentity(b)]);
    const reach = { commitIndex: 0 as LogIndex, lastIndex: 0 as LogIndex, lastTerm: 0 as Term };
    const clusterInfo = { ...CLUSTER_INFO, claim: "none", reach, kafkaAddress: "b:9092" } as const;
    links.frame(at(2), link, helloOf(b, a, { ...HELLO, clusterInfo }));
    expect(links.clusterInfoOf(memberB, at(50))?.kafkaAddress).toBe("b:9092");
    links.closed(at(100), link, "reset");
    links.alarm(at(200));
    links.closed(at(201), take(links).dials[0]?.link as LinkId, "refused");
    expect(links.clusterInfoOf(memberB, at(99))?.kafkaAddress).toBe("b:9092");
    expect(links.clusterInfoOf(memberB, at(101))?.kafkaAddress).toBeUndefined();
  });

  test("accepts one of two processes with the same data directory, and notifies both", () => {
    const links = linksOfA();
    const notices: unknown[] = [];
    const refused: number[] = [];
    for (let turn = 0; turn < 20; turn++) {
      const start = 1 + (turn % 2);
      const link = (101 + 2 * turn) as LinkId;
      links.opened(at(turn), link, false, [peerIdentity(b)], `10.0.0.${start}:5000`);
      links.frame(at(turn), link, helloOf(b, a, { ...HELLO, start }));
      const output = take(links);
      notices.push(...output.notices);
      for (const { parts } of output.sends) {
        const answer = decodeMessage(freeze(concat(parts)), 1000);
        if (answer.kind === "hello" && answer.hello.toCopy === true) refused.push(turn);
      }
      links.closed(at(turn), (link - 4) as LinkId, "the other end has closed it");
    }
    expect(refused.length).toBeGreaterThan(4);
    expect(refused.every((turn) => turn % 2 === 1)).toBe(true);
    const facts = { peer: "b", at: "10.0.0.1:5000", copyAt: "10.0.0.2:5000", count: 1 };
    expect(notices).toEqual([expect.objectContaining({ facts: expect.objectContaining(facts) })]);
  });

  test("sends a new hello when its cluster or founders change", () => {
    const links = linksOfA();
    expect(links.deadline).toBe(at(0));
    links.alarm(at(0));
    const { dials } = take(links);
    expect(links.deadline).toBeGreaterThan(at(10));
    links.closed(at(5), dials[0]?.link as LinkId, "refused");
    expect(links.deadline).toBe(at(15));
    links.alarm(at(15));
    const again = take(links).dials[0]?.link as LinkId;
    expect(links.deadline).toBeGreaterThan(at(15));
    for (const { link, peer } of [...dials.slice(1), { link: again, peer: b }]) {
      expect(links.deadline).toBeLessThan(NEVER);
      links.opened(at(16), link, true, [peerIdentity(peer)]);
      links.frame(at(16), link, helloOf(peer, a));
    }
    expect(links.deadline).toBe(NEVER);
    accept(links, 1, [peerIdentity(b)]);
    expect(links.deadline).toBeLessThan(NEVER);
  });

  test("gives up a link without a hello, and closes a silent accepted one", () => {
    const links = linksOfA();
    links.alarm(at(0));
    const dialed = take(links).dials[0]?.link as LinkId;
    links.opened(at(0), dialed, true, null);
    accept(links, 1, null);
    take(links);
    links.alarm(at(4999));
    expect(take(links).closes).toEqual([]);
    links.alarm(at(5000));
    const closed = take(links).closes.map(({ link }) => link);
    expect(closed).toContain(dialed);
    expect(closed).toContain(1);
  });
});

describe("an accepted link", () => {
  test("is accepted when its certificate is valid for the member it names", () => {
    const links = linksOfA();
    const link = accept(links, 1, ["b", peerIdentity(b)]);
    expect(links.frame(at(1), link, helloOf(b, a))).toBeNull();
    expect(take(links).sends.map((send) => send.link)).toEqual([link]);
    expect(links.frame(at(1), link, voteOf(b, a))).toMatchObject({
      from: memberB,
      payload: { kind: "raft", message: VOTE },
    });
  });

  const refusals: [string, readonly string[] | null, () => ReturnType<typeof helloOf>, RegExp][] = [
    ["meant for somebody else", null, () => helloOf(b, c), /b looks for c, this is a/],
    ["of a second node of its name", null, () => helloOf(a, a), /another node is named a/],
    ["of a client's certificate", ["root"], () => helloOf(b, a), /root is not valid for b/],
    ["of another member's certificate", [peerIdentity(c)], () => helloOf(b, a), /is not valid for/],
    [
      "of a certificate that only has the member's plain name",
      ["b"],
      () => helloOf(b, a),
      /is not valid for b.peer.cairn/,
    ],
    [
      "of a protocol from the future",
      null,
      () => helloOf(b, a, { ...HELLO, protocolMin: 7, protocolMax: 9 }),
      /protocol 7 to 9/,
    ],
    [
      "of a protocol that is no longer spoken",
      null,
      () => helloOf(b, a, { ...HELLO, protocolMin: 1, protocolMax: 1 }),
      /protocol 1 to 1 is not supported/,
    ],
    ["before its hello", null, () => voteOf(b, a), /before the hello/],
    ["of garbage", null, () => freeze(new Uint8Array([1, 2, 3])), /malformed/],
  ];
  test.each(refusals)("%s is closed with the reason", (_, identity, frame, why) => {
    const links = linksOfA();
    const link = accept(links, 1, identity);
    expect(links.frame(at(1), link, frame())).toBeNull();
    const { closes, notices, sends } = take(links);
    expect(sends).toEqual([]);
    expect(closes[0]?.why).toMatch(why);
    expect(notices[0]?.what).toBe("peer-link-refused");
    expect(links.frame(at(1), link, helloOf(b, a))).toBeNull();
  });

  test("is logged once a minute, however often nodes of another cluster dial", () => {
    const links = linksOfA();
    const reported: unknown[] = [];
    for (let second = 0; second <= 60; second++) {
      const link = (2 * second + 1) as LinkId;
      links.opened(at(second * 1000), link, false, [peerIdentity(b)]);
      links.frame(at(second * 1000), link, helloOf(b, a, HELLO, OTHER_CLUSTER));
      expect(links.frame(at(second * 1000), link, voteOf(b, a, OTHER_CLUSTER))).toBeNull();
      links.closed(at(second * 1000), link, "closed");
      const { notices } = take(links);
      reported.push(...notices.map(({ facts }) => [second, facts["count"], facts["untold"]]));
    }
    expect(reported).toEqual([
      [0, 1, 0],
      [60, 61, 59],
    ]);
  });

  test("stays open after an impossible message, which is logged once a minute", () => {
    const links = linksOfA();
    const link = accept(links, 1, [peerIdentity(b)]);
    links.frame(at(1), link, helloOf(b, a));
    take(links);
    for (let second = 1; second <= 61; second++) {
      links.dropped(at(second * 1000), memberB, "invalid term");
    }
    const facts = { from: memberB, why: "invalid term" };
    expect(take(links)).toMatchObject({
      closes: [],
      notices: [
        { level: "warn", what: "peer-message-dropped", facts: { ...facts, count: 1, untold: 0 } },
        { level: "warn", what: "peer-message-dropped", facts: { ...facts, count: 61, untold: 59 } },
      ],
    });
    expect(links.frame(at(62_000), link, voteOf(b, a))?.from).toBe(memberB);
  });

  test("on which a member names another sender is closed", () => {
    const links = linksOfA();
    const link = accept(links, 1, [peerIdentity(b)]);
    links.frame(at(1), link, helloOf(b, a));
    take(links);
    expect(links.frame(at(1), link, voteOf(c, a))).toBeNull();
    expect(take(links).closes[0]?.why).toMatch(/b spoke as c/);
  });

  test("above the limit is closed at once", () => {
    const links = linksOfA();
    for (const link of [1, 3, 5, 7]) accept(links, link, null);
    take(links);
    accept(links, 9, null);
    expect(take(links).closes).toEqual([{ link: 9, why: "too many links" }]);
  });
});

describe("a node of another cluster that proves its name", () => {
  const z = "z" as NodeId;
  const hello = { ...HELLO, address: "z:1" };

  test("is accepted, and dialed at the address it gives, until it is gone", () => {
    const links = linksOfA();
    links.alarm(at(0));
    const link = accept(links, 1, [peerIdentity(z)]);
    take(links);
    links.frame(at(1), link, helloOf(z, a, hello));
    links.alarm(at(1));
    const { dials } = take(links);
    expect(dials.map(({ peer, address }) => `${peer} ${address}`)).toEqual(["z z:1", "z z:1"]);
    const member = memberId(z, HELLO.instanceId);
    expect(links.frame(at(1), link, voteOf(z, a))?.from).toBe(member);
    links.closed(at(2), link, "reset");
    expect(take(links).closes.map(({ why }) => why)).toEqual([
      "no longer a member",
      "no longer a member",
    ]);
  });

  test("is accepted and not dialed if there are too many", () => {
    const links = linksOfA();
    links.alarm(at(0));
    for (const [place, name] of ["x", "y"].entries()) {
      const from = name as NodeId;
      const link = accept(links, 1 + 2 * place, null);
      links.frame(at(1), link, helloOf(from, a, { ...HELLO, address: `${name}:1` }));
      expect(links.frame(at(1), link, voteOf(from, a))?.from).toBe(
        memberId(from, HELLO.instanceId),
      );
    }
    take(links);
    links.alarm(at(1));
    expect(new Set(take(links).dials.map(({ peer }) => peer))).toEqual(new Set(["x"]));
  });
});

describe("an address that is dialed", () => {
  /** Dials all there is to dial, and answers b's links as `hello` says. */
  function answer(links: Links, ms: number, hello: Hello): void {
    links.alarm(at(ms));
    for (const { link, peer } of take(links).dials) {
      if (peer !== b) continue;
      links.opened(at(ms), link, true, null);
      const { lane } = link % 4 === 2 ? { lane: "control" as const } : { lane: "bulk" as const };
      links.frame(at(ms), link, helloOf(b, a, { ...hello, lane }));
    }
    take(links);
  }

  test("of a new membership is dialed from then on, and one that is in none no more", () => {
    const links = linksOfA();
    links.alarm(at(0));
    take(links);
    links.setMembers(at(1), [{ id: "d" as NodeId, address: "d:1" }]);
    links.alarm(at(1));
    expect(new Set(take(links).dials.map(({ address }) => address))).toEqual(new Set(["d:1"]));
    links.setMembers(at(2), []);
    expect(take(links).closes.length).toBe(2);
  });

  test("that a member has left for another is not dialed while the member is linked there", () => {
    const links = linksOfA();
    answer(links, 0, HELLO);
    links.setMembers(at(1), [{ id: b, address: "b:2" }]);
    const former = links.routeTo(memberB, "control")?.link as LinkId;
    answer(links, 1, HELLO);
    links.closed(at(2), former, "replaced by a newer link");
    expect(links.routeTo(memberB, "control")).not.toBeNull();
    links.alarm(at(30));
    expect(
      take(links).dials.filter(({ peer, address }) => peer === b && address === "b:1"),
    ).toEqual([]);
  });

  test("that a change of members waits for is dialed although the member is linked at another", () => {
    const links = linksOfA();
    const dialedAt = (ms: number) => {
      links.alarm(at(ms));
      const dials = take(links).dials.filter(({ peer }) => peer === b);
      return dials.map(({ address, lane }) => `${address} ${lane}`);
    };
    answer(links, 0, HELLO);
    const former = [links.routeTo(memberB, "control"), links.routeTo(memberB, "bulk")];
    const members = [{ id: b, address: "b:2" }];
    links.setMembers(at(1), members);
    answer(links, 1, HELLO);
    for (const route of former) links.closed(at(2), route?.link as LinkId, "replaced");
    expect(dialedAt(30)).toEqual([]);
    links.setMembers(at(31), members, [{ id: b, address: "b:1" }]);
    expect(dialedAt(70)).toEqual(["b:1 control"]);
  });
});

describe("a hello", () => {
  test("tells only the founder that its sender waits for it, and only while it does", () => {
    let isEmpty = true;
    const links = linksOfA((founder) => isEmpty && founder === b);
    const said = (link: number, from: NodeId) => {
      accept(links, link, null);
      take(links);
      links.frame(at(1), link as LinkId, helloOf(from, a));
      const [send] = take(links).sends;
      const decoded = decodeMessage(freeze(concat(send?.parts ?? [])), 0);
      return decoded.kind === "hello" && decoded.hello.awaits;
    };
    expect(said(1, b)).toBe(true);
    expect(said(3, c)).toBe(false);
    isEmpty = false;
    expect(said(5, b)).toBe(false);
  });
});

test("a node that learns of founders dials them, and nodes without a hello get one", () => {
  const links = linksOfA();
  links.setContacts(at(0), []);
  accept(links, 1, null);
  take(links);
  links.setContacts(at(1), [{ id: c, address: "c:9" }]);
  expect(take(links).closes.map(({ link }) => link)).toEqual([1]);
  links.alarm(at(1));
  expect(take(links).dials.map(({ address }) => address)).toEqual(["c:9", "c:9"]);
});

test("a node also dials a member where gossip has seen it, until it is seen elsewhere", () => {
  const links = linksOfA();
  links.alarm(at(0));
  expect(take(links).dials.map(({ address }) => address)).toEqual(["b:1", "b:1", "c:1", "c:1"]);
  links.setHints(at(1), [{ id: c, address: "c:9" }]);
  links.alarm(at(1));
  expect(take(links).dials.map(({ address }) => address)).toEqual(["c:9", "c:9"]);
  links.setHints(at(2), []);
  expect(take(links).closes.map(({ why }) => why)).toEqual(Array(2).fill("no longer a member"));
});

test("the process of a member is the one that said hello last, on any link, up or down", () => {
  const links = linksOfA();
  links.alarm(at(0));
  const link = take(links).dials[0]?.link as LinkId;
  links.opened(at(1), link, true, [peerIdentity(b)]);
  expect(links.startOf(memberB)).toBe(0);
  links.frame(at(2), link, helloOf(b, a, { ...HELLO, start: 7 }));
  expect(links.startOf(memberB)).toBe(7);
  links.closed(at(3), link, "gone");
  expect(links.startOf(memberB)).toBe(7);
  // It was restarted, and dials first.
  const accepted = accept(links, 1, [peerIdentity(b)]);
  links.frame(at(4), accepted, helloOf(b, a, { ...HELLO, start: 8 }));
  expect(links.startOf(memberB)).toBe(8);
});
