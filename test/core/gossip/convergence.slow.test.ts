// Members that received the same rumors in any order, duplicated or partly lost, agree after they
// have exchanged their tables.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { addressOf } from "../../../sim/fuzzers/gossip/fleet.ts";
import { encodeMessage } from "../../../src/core/gossip/codec/message-codec.ts";
import { sealPacket } from "../../../src/core/gossip/codec/packet-codec.ts";
import type { PacketMessage, PushPull } from "../../../src/core/gossip/messages.ts";
import { cases } from "../../effort.ts";
import {
  acquainted,
  alive,
  dead,
  joinIntent,
  leaveIntent,
  pushPull,
  type Subject,
  suspect,
} from "./subject.ts";

const others = fc.integer({ min: 1, max: 4 });
const incarnations = fc.integer({ min: 1, max: 5 });
/** Possible rumors about four members. */
const rumors: fc.Arbitrary<PacketMessage> = fc.oneof(
  fc.tuple(others, incarnations).map(([host, at]) => alive(host, at)),
  fc.tuple(others, incarnations, others).map(([host, at, from]) => suspect(host, at, from)),
  fc.tuple(others, incarnations, others).map(([host, at, from]) => dead(host, at, from)),
  fc.tuple(others, incarnations, fc.boolean()).map(([host, at, isJoin]) => ({
    kind: "user" as const,
    message: isJoin ? joinIntent(host, at) : leaveIntent(host, at),
  })),
);

function hear(subject: Subject, rumor: PacketMessage): void {
  const bytes = sealPacket([encodeMessage(rumor)], { crc: false, compress: false });
  subject.step({ kind: "packet", from: addressOf(200), bytes });
}

test("members agree after the same rumors, in any order and number", async () => {
  const drawn = fc.array(rumors, { maxLength: 14 }).chain((all) =>
    fc.record({
      all: fc.constant(all),
      shuffled: fc.shuffledSubarray([...all, ...all], { minLength: 0 }),
    }),
  );
  await fc.assert(
    fc.property(drawn, ({ all, shuffled }) => {
      const [one, other] = [acquainted(4), acquainted(4)];
      for (const rumor of all) hear(one, rumor);
      // Each at least once, some twice, in another order.
      const rest = all.filter((rumor) => !shuffled.includes(rumor));
      for (const rumor of [...shuffled, ...rest]) hear(other, rumor);
      expect(standings(other)).toEqual(standings(one));
    }),
  );
});

/**
 * Only state and incarnation, because the status for operators also depends on the order of events.
 */
function standings(subject: Subject): unknown {
  return subject.gossip
    .status()
    .members.filter(({ node }) => node !== "n0")
    .map(({ node, incarnation }) => [node, incarnation, subject.gossip.stateOf(node)]);
}

let streams = 0;

/** Sends one member's table to the other, as in a push/pull. */
function show(from: Subject, to: Subject): void {
  streams += 2;
  const asked = from.receiveStream(streams, 201, pushPull([]));
  const table = asked[0] as PushPull;
  const nodes = table.nodes.filter(({ node }) => node !== "n0");
  to.receiveStream(streams, 202, { ...table, nodes });
}

test("members that lost some rumors agree after a push/pull", async () => {
  const drawn = fc.array(fc.tuple(rumors, fc.boolean(), fc.boolean()), { maxLength: 14 });
  await fc.assert(
    fc.property(drawn, (all) => {
      const [one, other] = [acquainted(4), acquainted(4)];
      for (const [rumor, isKnownToOne, isKnownToOther] of all) {
        if (isKnownToOne) hear(one, rumor);
        if (isKnownToOther) hear(other, rumor);
      }
      // A death in a push/pull is a suspicion until its timeout; nobody refutes it here.
      for (let round = 0; round < 3; round++) {
        show(one, other);
        show(other, one);
        endSuspicions(one);
        endSuspicions(other);
      }
      expect(removed(other)).toEqual(removed(one));
    }),
    { numRuns: cases(60) },
  );
});

/** Lets every suspicion time out. */
function endSuspicions(subject: Subject): void {
  const isSuspected = () => [1, 2, 3, 4].some((host) => subject.stateOf(host) === "suspect");
  for (let turns = 0; turns < 10_000 && isSuspected(); turns++) {
    // Every probe is acked, so that no further suspicion arises.
    for (const { messages } of subject.wake()) {
      for (const message of messages) {
        if (message.kind !== "ping") continue;
        const { sequence } = message;
        hear(subject, { kind: "ack", sequence, payload: alive(1, 1).meta });
      }
    }
  }
}

/** Which members are present, with their incarnations. */
function removed(subject: Subject): unknown {
  return [1, 2, 3, 4].map((host) => {
    const member = subject.member(host);
    const isPresent = subject.stateOf(host) === "alive";
    return [member?.incarnation, isPresent];
  });
}
