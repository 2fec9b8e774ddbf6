// Serf's view: intents before and after the change they announce, statuses, joining and leaving.
import { expect, test } from "vitest";
import { addressOf, seconds } from "../../../sim/fuzzers/gossip/fleet.ts";
import { millis, type StreamId } from "../../../src/core/base/ids.ts";
import { encodeStream } from "../../../src/core/gossip/codec/stream-codec.ts";
import { LAN_PROFILE } from "../../../src/core/gossip/profiles.ts";
import type { GossipRequestId } from "../../../src/core/gossip/protocol.ts";
import {
  acquainted,
  alive,
  dead,
  joinIntent,
  leaveIntent,
  ofKind,
  pushPull,
  record,
  Subject,
  serfState,
  time,
} from "./subject.ts";

test("a member with a leave intent is leaving, and has left once it is gone", () => {
  const subject = acquainted(3);
  subject.receiveSerf(2, leaveIntent(1, 5));
  expect(subject.member(1)?.status).toBe("leaving");
  subject.receive(2, dead(1, 1, 2));
  expect(subject.output.memberEvents).toMatchObject([
    { kind: "leave", member: { status: "left" } },
  ]);
});

test("an older intent changes nothing", () => {
  const subject = acquainted(3);
  subject.receiveSerf(2, joinIntent(1, 6));
  subject.receiveSerf(2, leaveIntent(1, 5));
  expect(subject.member(1)?.status).toBe("alive");
  subject.receiveSerf(2, leaveIntent(1, 7));
  subject.receiveSerf(2, joinIntent(1, 7));
  expect(subject.member(1)?.status).toBe("leaving");
  subject.receiveSerf(2, joinIntent(1, 8));
  expect(subject.member(1)?.status).toBe("alive");
});

test("an intent that arrives before its member is kept for a while", () => {
  const early = new Subject();
  early.receiveSerf(2, leaveIntent(1, 5));
  early.receiveSerf(2, joinIntent(1, 4));
  early.receive(1, alive(1, 1));
  expect(early.member(1)?.status).toBe("leaving");
  const late = new Subject();
  late.receiveSerf(2, leaveIntent(1, 5));
  late.pass(seconds(301));
  late.receive(1, alive(1, 1));
  expect(late.member(1)?.status).toBe("alive");
});

test("a member refutes a wrong leave intent with a later time", () => {
  const subject = acquainted(2);
  subject.receiveSerf(1, leaveIntent(0, 40));
  const intents = ofKind(subject.pass(millis(400)), "user").map(({ message }) => message);
  expect(intents).toContainEqual({ kind: "join-intent", node: "n0", time: 41 });
  expect(subject.gossip.status().time).toBe(42);
});

test("a time that no clock can have reached is ignored", () => {
  const subject = acquainted(2);
  subject.receiveSerf(1, leaveIntent(2, 2 ** 40));
  expect(subject.member(2)?.status).toBe("alive");
  expect(subject.dropped).toEqual({ "time-jump": 1 });
  expect(subject.gossip.status().time).toBe(1);
});

test("a failed member that is forced out has left, and with prune is erased", () => {
  const subject = acquainted(3);
  subject.receive(2, dead(1, 1, 2));
  subject.receiveSerf(2, leaveIntent(1, 5));
  expect(subject.output.memberEvents).toMatchObject([{ kind: "leave" }]);
  subject.receiveSerf(2, leaveIntent(1, 6, true));
  expect(subject.output.memberEvents).toMatchObject([{ kind: "reap", member: { node: "n1" } }]);
  expect(subject.member(1)).toBeUndefined();
});

test("a live member that is pruned is erased only after it had time to refute", () => {
  const subject = acquainted(3);
  subject.receiveSerf(2, leaveIntent(1, 5, true));
  subject.receive(2, dead(1, 1, 1));
  expect(subject.member(1)?.status).toBe("left");
  subject.pass(seconds(6));
  expect(subject.member(1)).toBeUndefined();
});

test("a member that comes back before it is pruned stays", () => {
  const subject = acquainted(3);
  subject.receiveSerf(2, leaveIntent(1, 5, true));
  subject.receive(2, dead(1, 1, 2));
  subject.receive(1, alive(1, 2));
  subject.pass(seconds(7));
  expect(subject.member(1)).toBeDefined();
});

test("a member that declares its own departure has left, although its intent was lost", () => {
  const subject = acquainted(3);
  subject.receive(2, dead(1, 1, 1));
  expect(subject.member(1)?.status).toBe("left");
});

test("a member that others list as leaving learns it from a push/pull and refutes it", () => {
  const subject = acquainted(2);
  subject.receiveStream(2, 1, pushPull([record(1, 1)], serfState({ n0: 6, n1: 1 }, ["n0"])));
  expect(subject.gossip.status().time).toBe(8);
  const intents = ofKind(subject.pass(millis(400)), "user").map(({ message }) => message);
  expect(intents).toContainEqual({ kind: "join-intent", node: "n0", time: 7 });
});

test("a push/pull lists leaving members among those that left", () => {
  const subject = acquainted(2);
  subject.receiveSerf(2, leaveIntent(1, 5));
  const [reply] = subject.receiveStream(2, 2, pushPull([record(2, 1)]));
  expect(reply).toMatchObject({ serf: { left: ["n1"] } });
});

test("after joining, a member broadcasts a join intent with the latest time", () => {
  const subject = new Subject();
  const requestId = 7 as GossipRequestId;
  subject.step({ kind: "join", requestId, addresses: [addressOf(1)] });
  const streamId = 1 as StreamId;
  subject.step({ kind: "stream-opened", streamId, peer: addressOf(1), dialed: true });
  const reply = { ...pushPull([record(1, 1)]), serf: { ...serfState({ n1: 4 }), time: time(30) } };
  subject.step({ kind: "stream-bytes", streamId, bytes: encodeStream(reply, { compress: true }) });
  expect(subject.output.answers).toMatchObject([{ kind: "joined", requestId, reached: 1 }]);
  const intents = ofKind(subject.pass(millis(400)), "user").map(({ message }) => message);
  expect(intents).toContainEqual({ kind: "join-intent", node: "n0", time: 30 });
});

test("a leaving member broadcasts its intent and then its departure", () => {
  const subject = acquainted(3);
  subject.pass(millis(1));
  const requestId = 7 as GossipRequestId;
  subject.step({ kind: "leave", requestId });
  const order: string[] = [];
  for (let turns = 0; turns < 100 && subject.gossip.status().state === "leaving"; turns++) {
    for (const message of subject.wake().flatMap(({ messages }) => messages)) {
      if (message.kind === "user") order.push(message.message.kind);
      else if (message.kind === "dead") order.push(message.kind);
    }
  }
  expect(order).toEqual([...Array(4).fill("leave-intent"), ...Array(4).fill("dead")]);
  expect(subject.output.answers).toEqual([{ kind: "done", requestId }]);
});

test("a leaving member stops waiting for its broadcasts after a timeout", () => {
  const subject = acquainted(3, { profile: { ...LAN_PROFILE, retransmitMult: 1000 } });
  subject.step({ kind: "leave", requestId: 7 as GossipRequestId });
  subject.pass(millis(10_999));
  expect(subject.gossip.status().state).toBe("leaving");
  subject.pass(millis(1));
  expect(subject.gossip.status().state).toBe("left");
});
