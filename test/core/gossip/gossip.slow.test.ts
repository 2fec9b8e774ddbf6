// The rules of the protocol, tested on one machine with single messages. Section numbers refer to
// the SWIM and Lifeguard papers; the rest follows stock agents.
import { expect, test } from "vitest";
import { addressOf, id, seconds } from "../../../sim/fuzzers/gossip/fleet.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { type Instant, millis, NEVER, type StreamId } from "../../../src/core/base/ids.ts";
import { encodeStream } from "../../../src/core/gossip/codec/stream-codec.ts";
import { encodeTags } from "../../../src/core/gossip/codec/tags.ts";
import type { IndirectPing, Ping, StreamMessage } from "../../../src/core/gossip/messages.ts";
import {
  acquainted,
  alive,
  claimsOf,
  dead,
  ofKind,
  ping,
  Subject,
  suspect,
  written,
} from "./subject.ts";

// Replies.

test("a ping is acked to its source, with its sequence number", () => {
  const [answer] = new Subject().receive(9, { ...ping(77, 1), source: addressOf(5) });
  expect(answer?.to).toEqual(addressOf(5));
  expect(answer?.messages[0]).toMatchObject({ kind: "ack", sequence: 77 });
});

test("a ping without a source is acked to the packet's sender", () => {
  const bare: Ping = { kind: "ping", sequence: 7, node: null, source: null, sourceNode: null };
  expect(new Subject().receive(9, bare)).toMatchObject([
    { to: addressOf(9), messages: [{ kind: "ack", sequence: 7 }] },
  ]);
});

test("a ping for another member's name is not acked", () => {
  const subject = new Subject();
  expect(subject.receive(9, ping(7, 9, "somebody"))).toEqual([]);
  expect(subject.dropped).toEqual({ "not-for-us": 1 });
});

test("a suspect's ping is acked together with the suspicion", () => {
  const subject = acquainted(4);
  subject.receive(2, suspect(1, 1, 2));
  const [answer] = subject.receive(1, ping(5, 1));
  expect(answer?.messages.slice(0, 2)).toMatchObject([
    { kind: "ack", sequence: 5 },
    { kind: "suspect", node: "n1", from: "n0" },
  ]);
});

test("a member that comes back is probed again", () => {
  const subject = acquainted(2);
  subject.receive(2, dead(1, 1, 2));
  subject.receive(1, alive(1, 2));
  const probed = ofKind(subject.pass(seconds(3)), "ping").map(({ node }) => node);
  expect(probed).toContain("n1");
});

const asked = (nack: boolean): IndirectPing => ({
  kind: "indirect-ping",
  sequence: 40,
  node: id("n2"),
  target: addressOf(2),
  nack,
  source: addressOf(1),
  sourceNode: id("n1"),
});

test("an indirect ping forwards the ack with the original sequence number", () => {
  const subject = new Subject();
  const [pinged] = subject.receive(1, asked(true));
  expect(pinged?.to).toEqual(addressOf(2));
  expect(pinged?.messages[0]).toMatchObject({ kind: "ping", node: "n2" });
  const own = pinged?.messages[0] as Ping;
  expect(own.sourceNode).toBe("n0");
  expect(
    subject.receive(2, { kind: "ack", sequence: own.sequence, payload: freeze(Uint8Array.of(1)) }),
  ).toMatchObject([{ to: addressOf(1), messages: [{ kind: "ack", sequence: 40, payload: {} }] }]);
  expect(subject.pass(seconds(5))).toEqual([]);
});

test("an indirect ping without an ack sends a nack, and still forwards a late ack", () => {
  const subject = new Subject();
  const own = subject.receive(1, asked(true))[0]?.messages[0] as Ping;
  expect(subject.pass(millis(399))).toEqual([]);
  expect(subject.pass(millis(1))).toMatchObject([
    { to: addressOf(1), messages: [{ kind: "nack", sequence: 40 }] },
  ]);
  const late = subject.receive(2, {
    kind: "ack",
    sequence: own.sequence,
    payload: freeze(new Uint8Array()),
  });
  expect(late).toMatchObject([{ to: addressOf(1), messages: [{ kind: "ack", sequence: 40 }] }]);
});

test("no nack is sent to a member that does not understand it", () => {
  const subject = new Subject();
  subject.receive(1, asked(false));
  expect(subject.pass(seconds(5))).toEqual([]);
  expect(subject.gossip.deadline).toBe(NEVER);
});

test("an unexpected ack is counted, a late or duplicated one is not", () => {
  const subject = new Subject();
  const own = subject.receive(1, asked(true))[0]?.messages[0] as Ping;
  for (let turns = 0; turns < 2; turns++) {
    subject.receive(2, { kind: "ack", sequence: own.sequence, payload: freeze(new Uint8Array()) });
  }
  expect(subject.dropped).toEqual({});
  subject.receive(1, { kind: "ack", sequence: 9, payload: freeze(new Uint8Array()) });
  subject.receive(1, { kind: "nack", sequence: 9 });
  expect(subject.dropped).toEqual({ "no-such-ping": 2 });
});

// Probing (SWIM, section 3.1).

/** Wakes the machine until it sends a ping. */
function nextPing(subject: Subject): Ping {
  for (let turns = 0; turns < 200; turns++) {
    const [found] = ofKind(subject.wake(), "ping");
    if (found !== undefined) return found;
  }
  throw new Error("it pings nobody");
}

test("without an ack in time, a member tries indirect pings and a stream", () => {
  const subject = acquainted(6);
  const first = nextPing(subject);
  const packets = subject.pass(millis(500));
  const helpers = ofKind(packets, "indirect-ping");
  expect(helpers).toHaveLength(3);
  for (const each of helpers) {
    expect(each).toMatchObject({ sequence: first.sequence, node: first.node, nack: true });
  }
  const places = packets.filter(({ messages }) => messages[0]?.kind === "indirect-ping");
  expect(new Set(places.map(({ to }) => to.ip[3])).size).toBe(3);
  expect(subject.output.dials).toHaveLength(1);
});

test("an indirect ack prevents the suspicion", () => {
  const subject = acquainted(6);
  const { sequence, node } = nextPing(subject);
  subject.pass(millis(700));
  subject.receive(3, { kind: "ack", sequence, payload: freeze(new Uint8Array()) });
  subject.pass(millis(301));
  expect(subject.gossip.stateOf(id(node ?? ""))).toBe("alive");
  expect(subject.gossip.status().healthScore).toBe(0);
});

test("an ack on the stream alone prevents the suspicion and is reported", () => {
  const subject = acquainted(2);
  const { sequence, node } = nextPing(subject);
  subject.pass(millis(500));
  const streamId = 1 as StreamId;
  const host = Number(node?.slice(1));
  expect(subject.output.dials).toEqual([{ streamId, to: addressOf(host) }]);
  const opened = { kind: "stream-opened", streamId, peer: addressOf(host), dialed: true } as const;
  expect(written(subject.step(opened))).toMatchObject([{ kind: "ping", sequence, node }]);
  const ack: StreamMessage = { kind: "ack", sequence, payload: freeze(new Uint8Array()) };
  const bytes = encodeStream(ack, { compress: false });
  subject.step({ kind: "stream-bytes", streamId, bytes });
  subject.now = (subject.now + 500_000) as Instant;
  subject.step({ kind: "deadline" });
  expect(subject.output.notices).toMatchObject([
    { what: "gossip-reached-only-by-stream", facts: { member: node } },
  ]);
  expect(subject.stateOf(host)).toBe("alive");
});

test("a member that does not answer in any way is suspected, and the health score rises", () => {
  const subject = acquainted(5);
  const { node } = nextPing(subject);
  subject.pass(millis(999));
  expect(subject.gossip.stateOf(id(node ?? ""))).toBe("alive");
  subject.pass(millis(1));
  expect(subject.gossip.stateOf(id(node ?? ""))).toBe("suspect");
  // Three helpers that understand nacks, and none sent one (Lifeguard, section IV-A).
  expect(subject.gossip.status().healthScore).toBe(3);
});

test("nacks of all helpers keep the health score", () => {
  const subject = acquainted(5);
  const { sequence, node } = nextPing(subject);
  subject.pass(millis(600));
  for (let helper = 0; helper < 3; helper++) subject.receive(3, { kind: "nack", sequence });
  subject.pass(millis(400));
  expect(subject.gossip.stateOf(id(node ?? ""))).toBe("suspect");
  expect(subject.gossip.status().healthScore).toBe(0);
});

test("a higher health score lengthens the wait for an ack", () => {
  const subject = acquainted(5);
  nextPing(subject);
  const [next] = ofKind(subject.pass(millis(1000)), "ping");
  const { sequence, node } = next as Ping;
  // A score of three: four times the interval.
  subject.pass(millis(3999));
  expect(subject.gossip.stateOf(id(node ?? ""))).toBe("alive");
  subject.receive(1, { kind: "ack", sequence, payload: freeze(new Uint8Array()) });
  expect(subject.gossip.status().healthScore).toBe(2);
});

test("waking up far too late raises the health score", () => {
  const subject = acquainted(3);
  subject.now = (subject.gossip.deadline + seconds(30)) as Instant;
  subject.step({ kind: "deadline" });
  expect(subject.gossip.status().healthScore).toBe(1);
});

test("a ping to a suspect carries the suspicion (Lifeguard, section IV-C)", () => {
  const subject = acquainted(1);
  subject.receive(9, suspect(1, 1, 9));
  const packets = subject.pass(seconds(1)).filter(({ messages }) => messages[0]?.kind === "ping");
  expect(packets[0]?.messages).toMatchObject([
    { kind: "ping", node: "n1" },
    { kind: "suspect", node: "n1", from: "n0", incarnation: 1 },
  ]);
});

// Claims.

test("a member with port 0 is not accepted", () => {
  const subject = new Subject();
  subject.receive(1, alive(1, 1, { address: addressOf(1, 0) }));
  expect(subject.stateOf(1)).toBeNull();
  expect(subject.dropped).toEqual({ malformed: 1 });
});

test("a member refutes its suspicion or death with the next incarnation", () => {
  const subject = acquainted(3);
  subject.receive(1, suspect(0, 1, 1));
  expect(subject.incarnation).toBe(2);
  subject.receive(1, { ...dead(0, 7, 1) });
  expect(subject.incarnation).toBe(8);
  expect(claimsOf(subject.pass(millis(200)), 0)[0]).toMatchObject({
    kind: "alive",
    incarnation: 8,
  });
  expect(subject.gossip.status().healthScore).toBe(2);
});

test("a member does not refute an old claim again", () => {
  const subject = acquainted(2);
  subject.receive(1, suspect(0, 1, 1));
  subject.receive(1, suspect(0, 1, 2), dead(0, 1, 1), alive(0, 1, { address: addressOf(100) }));
  expect(subject.incarnation).toBe(2);
});

test("a restarted member refutes what it announced before the restart", () => {
  const subject = acquainted(1);
  subject.receive(
    1,
    alive(0, 1, { address: addressOf(100), meta: encodeTags(new Map([["a", "b"]])) }),
  );
  expect(subject.incarnation).toBe(2);
  subject.receive(1, alive(0, 9, { address: addressOf(100) }));
  expect(subject.incarnation).toBe(10);
});

test("a member does not refute another one with its name, but counts and reports it", () => {
  const subject = acquainted(1);
  subject.receive(1, alive(0, 5));
  expect(subject.incarnation).toBe(1);
  expect(subject.dropped).toEqual({ "name-conflict": 1 });
  const reported = subject.output.notices.map(({ what }) => what);
  expect(reported).toEqual(["gossip-name-contested", "gossip-dropped"]);
});

test("a member ignores an incarnation that is impossibly high", () => {
  const subject = acquainted(1);
  subject.receive(1, suspect(0, 0xffff_ffff, 1), dead(1, 0xffff_fff0, 1), alive(2, 0xffff_ffff));
  expect(subject.incarnation).toBe(1);
  expect(subject.stateOf(1)).toBe("alive");
  expect(subject.stateOf(2)).toBeNull();
  expect(subject.dropped).toEqual({ "incarnation-jump": 3 });
});

test("only an alive claim adds an unknown member", () => {
  const subject = acquainted(1);
  subject.receive(1, suspect(7, 1, 1), dead(7, 1, 1));
  expect(subject.stateOf(7)).toBeNull();
  subject.receive(1, alive(7, 1));
  expect(subject.stateOf(7)).toBe("alive");
  expect(subject.output.memberEvents).toMatchObject([{ kind: "join", member: { node: "n7" } }]);
});

test("a suspicion lasts as long as the formula says, and less with each confirmation", () => {
  for (const [voices, lasts] of [
    [0, 24_000],
    [1, 11_381],
    [2, 4000],
  ] as const) {
    const subject = acquainted(5);
    const began = subject.now;
    subject.receive(2, suspect(1, 1, 2));
    for (let voice = 0; voice < voices; voice++) subject.receive(3, suspect(1, 1, 3 + voice));
    while (subject.stateOf(1) === "suspect") {
      // Every probe is acked, so that our own suspicion does not confirm this one.
      for (const { sequence } of ofKind(subject.wake(), "ping")) {
        subject.receive(2, { kind: "ack", sequence, payload: freeze(new Uint8Array()) });
      }
    }
    expect(subject.now - began, `${voices}`).toBe(millis(lasts));
    expect(subject.stateOf(1)).toBe("dead");
  }
});

test("a refutation ends the suspicion", () => {
  const subject = acquainted(5);
  subject.receive(2, suspect(1, 1, 2));
  subject.receive(2, alive(1, 1));
  expect(subject.stateOf(1)).toBe("suspect");
  subject.receive(2, alive(1, 2));
  expect(subject.stateOf(1)).toBe("alive");
  subject.receive(2, suspect(1, 1, 3), dead(1, 1, 3));
  expect(subject.stateOf(1)).toBe("alive");
});

test("each confirmation is forwarded once, and no more than are needed", () => {
  const subject = acquainted(6);
  subject.pass(seconds(3));
  const voices = [2, 2, 3, 3, 4, 5].map((from) => {
    subject.receive(from, suspect(1, 1, from));
    return claimsOf(subject.pass(millis(200)), 1).map((claim) => {
      return claim.kind === "suspect" ? claim.from : claim.kind;
    });
  });
  const passedOn = new Set(voices.flat());
  expect([...passedOn].filter((from) => from !== "n0").sort()).toEqual(["n2", "n3", "n4"]);
});

test("a dead member that announces its departure has left", () => {
  const subject = acquainted(3);
  subject.receive(2, dead(1, 1, 2));
  expect(subject.output.memberEvents).toMatchObject([{ kind: "fail" }]);
  subject.receive(2, dead(1, 1, 1));
  expect(subject.output.memberEvents).toMatchObject([{ kind: "leave" }]);
  expect(subject.member(1)?.status).toBe("left");
  subject.receive(2, dead(1, 1, 2));
  expect(subject.stateOf(1)).toBe("left");
});

test("a restarted member learns at once that it was declared dead", () => {
  const subject = acquainted(3);
  subject.receive(2, dead(1, 4, 2));
  expect(subject.receive(2, alive(1, 1))).toEqual([]);
  expect(subject.receive(1, alive(1, 1))).toMatchObject([
    { to: addressOf(1), messages: [{ kind: "dead", node: "n1", incarnation: 4 }] },
  ]);
});

test("rumors go to members that died recently, but not to those that left", () => {
  const subject = acquainted(2);
  subject.pass(seconds(4));
  subject.receive(9, dead(1, 1, 9), dead(2, 1, 2));
  const packets = subject.pass(seconds(2));
  expect(packets.some(({ to }) => to.ip[3] === 1)).toBe(true);
  expect(packets.some(({ to }) => to.ip[3] === 2)).toBe(false);
});

test("members with incompatible versions are refused", () => {
  const subject = new Subject();
  const versions = { ...alive(1, 1).versions, protocolMin: 6, protocolMax: 7, protocolCurrent: 6 };
  subject.receive(1, alive(1, 1, { versions }));
  expect(subject.stateOf(1)).toBeNull();
  expect(subject.dropped).toEqual({ incompatible: 1 });
});

test("an ack for another ping does not count", () => {
  const subject = acquainted(2);
  const { sequence, node } = nextPing(subject);
  subject.receive(1, { kind: "ack", sequence: sequence + 5, payload: freeze(new Uint8Array()) });
  subject.receive(1, { kind: "ack", sequence: sequence - 1, payload: freeze(new Uint8Array()) });
  subject.pass(millis(1000));
  expect(subject.gossip.stateOf(id(node ?? ""))).toBe("suspect");
});

test("a dead member's name becomes free for another address only after a while", () => {
  const subject = acquainted(3);
  subject.receive(2, dead(1, 1, 2));
  subject.now = (subject.now + seconds(29)) as Instant;
  subject.receive(9, alive(1, 2, { address: addressOf(9) }));
  expect(subject.stateOf(1)).toBe("dead");
  expect(subject.dropped).toEqual({ "name-conflict": 1 });
  subject.now = (subject.now + seconds(1)) as Instant;
  subject.receive(9, alive(1, 1, { address: addressOf(9) }));
  expect(subject.stateOf(1)).toBe("dead");
  subject.receive(9, alive(1, 2, { address: addressOf(9) }));
  expect(subject.member(1)).toMatchObject({ status: "alive", address: addressOf(9) });
});

test("a suspect's name is not free, but that of a member that left is", () => {
  const subject = acquainted(3);
  subject.receive(2, suspect(1, 1, 2), dead(2, 1, 2));
  subject.receive(
    9,
    alive(1, 2, { address: addressOf(9) }),
    alive(2, 2, { address: addressOf(8) }),
  );
  expect([1, 2].map((host) => subject.member(host)?.address)).toEqual([addressOf(1), addressOf(8)]);
});

test("a suspect's new tags are broadcast beside the suspicion, not instead of it", () => {
  const subject = acquainted(5);
  subject.pass(millis(1));
  const meta = encodeTags(new Map([["a", "b"]]));
  subject.receive(2, suspect(1, 2, 2), alive(1, 2, { meta }));
  expect(subject.output.memberEvents).toMatchObject([{ kind: "update", member: { node: "n1" } }]);
  const reported = claimsOf(subject.pass(millis(200)), 1).map(({ kind, incarnation }) => {
    return `${kind} ${incarnation}`;
  });
  expect(new Set(reported)).toEqual(new Set(["suspect 2", "alive 2"]));
});
