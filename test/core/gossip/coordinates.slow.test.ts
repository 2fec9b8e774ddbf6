// How a member sends, accepts and refuses coordinates, packet by packet.

import { expect, test } from "vitest";
import { id, seconds } from "../../../sim/fuzzers/gossip/fleet.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import { millis } from "../../../src/core/base/ids.ts";
import {
  type Coordinate,
  decodeCoordinate,
  encodeCoordinate,
} from "../../../src/core/gossip/codec/coordinate.ts";
import { encodeMessage } from "../../../src/core/gossip/codec/message-codec.ts";
import type { Ack } from "../../../src/core/gossip/messages.ts";
import type { GossipRequestId } from "../../../src/core/gossip/protocol.ts";
import { ORIGIN } from "../../../src/core/gossip/vivaldi.ts";
import { acquainted, ofKind, ping, type Sent, type Subject, suspect } from "./subject.ts";

const HERE: Coordinate = { ...ORIGIN, vector: [0.1, 0, 0, 0, 0, 0, 0, 0] };

const ack = (sequence: number, payload: FrozenBytes): Ack => ({ kind: "ack", sequence, payload });
const payloadOf = (answers: readonly Sent[]) => ofKind(answers, "ack")[0]?.payload ?? null;

/** The next ping of this member: its sequence number and target. */
function nextPing(subject: Subject): { readonly sequence: number; readonly host: number } {
  for (;;) {
    const asked = ofKind(subject.wake(), "ping")[0];
    if (asked?.node != null) return { sequence: asked.sequence, host: Number(asked.node.slice(1)) };
  }
}

test("acks carry the coordinate, unless coordinates are off", () => {
  const payload = payloadOf(acquainted(1).receive(1, ping(1, 1)));
  expect(payload === null ? null : decodeCoordinate(payload)).toEqual(ORIGIN);
  const silent = acquainted(1, { coordinates: false });
  expect(payloadOf(silent.receive(1, ping(1, 1)))).toEqual(EMPTY_BYTES);
});

test("an ack of its own ping moves a member and shows the other's coordinate", () => {
  const subject = acquainted(3);
  expect(subject.gossip.coordinateOf(id("n0"))).toBeNull();
  const { sequence, host } = nextPing(subject);
  subject.pass(millis(30));
  subject.receive(host, ack(sequence, encodeCoordinate(HERE)));
  expect(subject.gossip.coordinateOf(id(`n${host}`))).toEqual(HERE);
  const moved = subject.gossip.coordinateOf(id("n0"));
  expect(moved?.vector[0]).toBeGreaterThan(0);
  // From now on it sends its new coordinate.
  const payload = payloadOf(subject.receive(1, ping(9, 1)));
  expect(payload === null ? null : decodeCoordinate(payload)).toEqual(moved);
  expect(subject.gossip.roundTrip(id("n0"), id(`n${host}`))).toBeGreaterThan(0);
  expect(subject.gossip.roundTrip(id("n0"), id("nobody"))).toBeNull();
});

test("an invalid coordinate is counted and changes no position", () => {
  const subject = acquainted(1);
  const bad = [
    { ...HERE, height: -1 },
    { ...HERE, vector: [1, 2] },
    { ...HERE, error: 7 },
  ];
  for (const each of bad) {
    const { sequence } = nextPing(subject);
    subject.receive(1, ack(sequence, encodeCoordinate(each)));
  }
  const { sequence } = nextPing(subject);
  subject.receive(1, ack(sequence, new TextEncoder().encode("\u0001nonsense") as FrozenBytes));
  expect(subject.dropped).toEqual({ "bad-coordinate": 4 });
  expect(subject.gossip.coordinateOf(id("n0"))).toBeNull();
  expect(subject.gossip.coordinateOf(id("n1"))).toBeNull();
  // An ack without a coordinate is fine, too.
  subject.receive(1, ack(nextPing(subject).sequence, EMPTY_BYTES));
  expect(subject.dropped).toEqual({ "bad-coordinate": 4 });
  expect(subject.stateOf(1)).toBe("alive");
});

test("an ack that may have come through another member is not measured", () => {
  const subject = acquainted(4);
  const { sequence, host } = nextPing(subject);
  const asked = ofKind(subject.pass(millis(600)), "indirect-ping");
  expect(asked.length).toBeGreaterThan(0);
  subject.receive(host, ack(sequence, encodeCoordinate(HERE)));
  expect(subject.stateOf(host)).toBe("alive");
  expect(subject.gossip.coordinateOf(id(`n${host}`))).toBeNull();
});

test("a ping too small for a coordinate gets an ack without one", () => {
  const subject = acquainted(1);
  const small = { kind: "ping", sequence: 7, node: null, source: null, sourceNode: null } as const;
  const answers = subject.receive(1, small);
  expect(payloadOf(answers)).toEqual(EMPTY_BYTES);
  expect(answers[0]?.bytes).toBeLessThanOrEqual(3 * encodeMessage(small).length);
});

test("a suspect's ping is answered with the suspicion, if need be without a coordinate", () => {
  const subject = acquainted(4);
  subject.receive(2, suspect(1, 1, 2));
  const short = { ...ping(3, 1), node: null };
  const answers = subject.receive(1, short);
  expect(ofKind(answers, "suspect")).toHaveLength(1);
  expect(ofKind(answers, "ack")).toHaveLength(1);
});

test("an erased member's coordinate is forgotten", () => {
  const subject = acquainted(1);
  const { sequence } = nextPing(subject);
  subject.receive(1, ack(sequence, encodeCoordinate(HERE)));
  subject.pass(seconds(60));
  expect(subject.stateOf(1)).toBe("dead");
  expect(subject.gossip.coordinateOf(id("n1"))).toEqual(HERE);
  subject.step({
    kind: "force-leave",
    requestId: 1 as GossipRequestId,
    node: id("n1"),
    prune: true,
  });
  expect(subject.gossip.coordinateOf(id("n1"))).toBeNull();
});
