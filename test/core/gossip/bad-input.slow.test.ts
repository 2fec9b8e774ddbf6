// Invalid and hostile input: nothing throws, only valid claims change the member table, and no
// input makes a member flood another one.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { addressOf, id, seconds } from "../../../sim/fuzzers/gossip/fleet.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant, StreamId } from "../../../src/core/base/ids.ts";
import { encodeMessage } from "../../../src/core/gossip/codec/message-codec.ts";
import { readPacket, sealPacket } from "../../../src/core/gossip/codec/packet-codec.ts";
import { encodeStream } from "../../../src/core/gossip/codec/stream-codec.ts";
import type { PacketMessage } from "../../../src/core/gossip/messages.ts";
import { AMPLIFICATION_MAX } from "../../../src/core/gossip/reply-budget.ts";
import { EARLY_INTENTS_MAX } from "../../../src/core/gossip/serf-members.ts";
import { RELAYS_MAX } from "../../../src/core/gossip/swim/responder.ts";
import { cases } from "../../effort.ts";
import {
  acquainted,
  alive,
  dead,
  joinIntent,
  leaveIntent,
  pushPull,
  record,
  type Subject,
  serfState,
  suspect,
} from "./subject.ts";

const hosts = fc.integer({ min: 0, max: 5 });
const counts = fc.oneof(
  fc.integer({ min: 0, max: 4 }),
  fc.integer({ min: 0, max: 0xffff_ffff }),
  fc.constantFrom(0xffff_ffff, 0xffff_fffe, 0x8000_0000),
);
const times = fc.oneof(fc.integer({ min: 0, max: 9 }), fc.maxSafeNat());
const places = fc.integer({ min: 1, max: 200 }).map((host) => addressOf(host));
const maybeHost = fc.option(hosts.map((host) => id(`n${host}`)));
const askers = { source: fc.option(places), sourceNode: maybeHost, node: maybeHost };

/** Well-formed messages with random contents. */
const messages: fc.Arbitrary<PacketMessage> = fc.oneof(
  fc.record({ kind: fc.constant("ping" as const), sequence: counts, ...askers }),
  fc.record({
    kind: fc.constant("indirect-ping" as const),
    sequence: counts,
    target: places,
    nack: fc.boolean(),
    ...askers,
  }),
  counts.map((sequence) => ({ kind: "nack" as const, sequence })),
  counts.map((sequence) => {
    return { kind: "ack" as const, sequence, payload: freeze(new Uint8Array(3)) };
  }),
  fc.tuple(hosts, counts, hosts).map(([host, at, from]) => suspect(host, at, from)),
  fc.tuple(hosts, counts, hosts).map(([host, at, from]) => dead(host, at, from)),
  fc.tuple(hosts, counts, places).map(([host, at, address]) => alive(host, at, { address })),
  fc.tuple(hosts, times, fc.boolean()).map(([host, at, isJoin]) => ({
    kind: "user" as const,
    message: isJoin ? joinIntent(host, at) : leaveIntent(host, at, at % 2 === 0),
  })),
);

const packets = fc
  .tuple(fc.array(messages, { minLength: 1, maxLength: 12 }), fc.boolean(), fc.boolean())
  .map(([all, crc, compress]) => sealPacket(all.map(encodeMessage), { crc, compress }));

const mutations = fc.array(
  fc.record({ at: fc.nat(), byte: fc.integer({ min: 0, max: 255 }), isCut: fc.boolean() }),
  { minLength: 1, maxLength: 4 },
);

function mutated(
  bytes: Uint8Array,
  changes: readonly { at: number; byte: number; isCut: boolean }[],
) {
  let changed = bytes.slice();
  for (const { at, byte, isCut } of changes) {
    const place = at % Math.max(1, changed.length);
    if (isCut) changed = changed.slice(0, place);
    else if (changed.length > 0) changed[place] = byte;
  }
  return freeze(changed);
}

/** The member table without counters. */
function beliefs(subject: Subject): unknown {
  const { members, incarnation, time, rumors, state } = subject.gossip.status();
  return { members, incarnation, time, rumors, state };
}

function hear(subject: Subject, bytes: ReturnType<typeof freeze>): number {
  const { packets: answers } = subject.step({ kind: "packet", from: addressOf(9), bytes });
  return answers.reduce((sum, answer) => sum + answer.bytes.length, 0);
}

test("invalid bytes change nothing and are counted", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
      const { parts, drops } = readPacket(freeze(bytes));
      fc.pre(parts.length === 0);
      const subject = acquainted(3);
      const before = beliefs(subject);
      expect(hear(subject, freeze(bytes))).toBe(0);
      expect(beliefs(subject)).toEqual(before);
      const counted = Object.values(subject.dropped).reduce((sum, count) => sum + count, 0);
      expect(counted).toBe(drops.length);
      expect(subject.output.notices.length).toBeLessThanOrEqual(1);
    }),
  );
});

test("a packet with a wrong checksum changes nothing", async () => {
  await fc.assert(
    fc.property(fc.array(messages, { minLength: 1, maxLength: 6 }), fc.nat(), (all, at) => {
      const bytes = sealPacket(all.map(encodeMessage), { crc: true, compress: false }).slice();
      const place = 1 + (at % (bytes.length - 1));
      bytes[place] = (bytes[place] ?? 0) ^ 1;
      const subject = acquainted(3);
      const before = beliefs(subject);
      expect(hear(subject, freeze(bytes))).toBe(0);
      expect(beliefs(subject)).toEqual(before);
      expect(subject.dropped).toEqual({ "crc-mismatch": 1 });
    }),
  );
});

test("absurd messages and mutated packets never throw and never stop the timers", async () => {
  const seen = fc.array(fc.tuple(packets, mutations, fc.boolean()), { maxLength: 12 });
  await fc.assert(
    fc.property(seen, (all) => {
      const subject = acquainted(3, { membersMax: 6 });
      for (const [packet, changes, isWhole] of all) {
        hear(subject, isWhole ? packet : mutated(packet, changes));
        subject.pass(seconds(1));
      }
      subject.pass(seconds(60));
      // A changed byte in a name is a new member, as long as there is room.
      expect(subject.gossip.status().members.length).toBeLessThanOrEqual(7);
    }),
    { numRuns: cases(60) },
  );
});

test("n received bytes make a member send at most 3n bytes at once", async () => {
  await fc.assert(
    fc.property(fc.array(packets, { minLength: 1, maxLength: 6 }), (all) => {
      const subject = acquainted(5);
      // An indirect ping's budget also covers its later ack or nack.
      let [received, sent] = [0, 0];
      for (const packet of all) {
        received += packet.length;
        sent += hear(subject, packet);
        expect(sent).toBeLessThanOrEqual(AMPLIFICATION_MAX * received);
      }
    }),
  );
});

test("a ping too small for its ack gets none, and all pings of a packet share its budget", () => {
  const subject = acquainted(5);
  const tiny = encodeMessage({
    kind: "ping",
    sequence: 1,
    node: null,
    source: null,
    sourceNode: null,
  });
  const many = sealPacket(
    Array.from({ length: 127 }, () => tiny),
    { crc: false, compress: true },
  );
  const sent = hear(subject, many);
  expect(sent).toBeGreaterThan(0);
  expect(sent).toBeLessThanOrEqual(3 * many.length);
  expect(subject.dropped["answer-too-large"]).toBeGreaterThan(50);
});

test("a member can still refute after absurd claims", async () => {
  await fc.assert(
    fc.property(fc.array(messages, { maxLength: 40 }), (all) => {
      const subject = acquainted(3);
      for (const message of all) subject.receive(9, message);
      expect(subject.incarnation).toBeLessThanOrEqual(2 + all.length * (1 + (1 << 20)));
    }),
  );
});

test("streams with any bytes in any pieces never throw and are closed", async () => {
  const bodies = fc.oneof(
    fc.uint8Array({ maxLength: 200 }),
    fc
      .tuple(fc.array(fc.tuple(hosts, counts), { maxLength: 5 }), fc.boolean())
      .map(([all, compress]) =>
        encodeStream(
          pushPull(
            all.map(([host, at]) => record(host, at)),
            serfState({ n1: 3 }),
          ),
          {
            compress,
          },
        ),
      ),
  );
  const seen = fc.array(fc.tuple(bodies, mutations, fc.integer({ min: 1, max: 40 })), {
    maxLength: 5,
  });
  await fc.assert(
    fc.property(seen, (all) => {
      const subject = acquainted(2);
      for (const [at, [body, changes, piece]] of all.entries()) {
        const streamId = (2 * at + 2) as StreamId;
        subject.step({ kind: "stream-opened", streamId, peer: addressOf(9), dialed: false });
        const bytes = mutated(body, changes);
        for (let from = 0; from < bytes.length; from += piece) {
          const next = freeze(bytes.slice(from, from + piece));
          subject.step({ kind: "stream-bytes", streamId, bytes: next });
        }
      }
      subject.pass(seconds(11));
      const isOurs = subject.output.dials.length;
      expect(subject.gossip.status().streams).toBeLessThanOrEqual(isOurs + 3);
    }),
    { numRuns: cases(60) },
  );
});

test("events of an unknown or closed stream are ignored", () => {
  const subject = acquainted(1);
  const streamId = 98 as StreamId;
  subject.step({ kind: "stream-bytes", streamId, bytes: freeze(new Uint8Array(4)) });
  subject.step({ kind: "stream-closed", streamId, why: "reset" });
  subject.step({
    kind: "stream-opened",
    streamId: 97 as StreamId,
    peer: addressOf(1),
    dialed: true,
  });
  expect(subject.output.streamWrites).toEqual([]);
});

test("a member refuses too many indirect pings at once, and recovers", () => {
  const subject = acquainted(1);
  for (let at = 0; at <= RELAYS_MAX; at++) {
    subject.receive(1, {
      kind: "indirect-ping",
      sequence: at,
      node: id("n9"),
      target: addressOf(9),
      nack: true,
      source: addressOf(1),
      sourceNode: id("n1"),
    });
  }
  expect(subject.dropped["queue-full"]).toBe(1);
  subject.now = (subject.now + seconds(2)) as Instant;
  subject.step({ kind: "deadline" });
  expect(subject.output.packets.length).toBeGreaterThanOrEqual(RELAYS_MAX);
});

test("intents for members that never appear are dropped, the oldest first", () => {
  const subject = acquainted(1, { rumorsMax: 32 });
  for (let at = 0; at < EARLY_INTENTS_MAX + 10; at++) {
    const node = id(`ghost-${at}`);
    subject.receiveSerf(1, { kind: "leave-intent", node, time: joinTime(7), prune: false });
  }
  expect(subject.gossip.status().rumors).toBeLessThanOrEqual(64);
  subject.receive(1, alive(2, 1, { node: id("ghost-3") }));
  subject.receive(1, alive(3, 1, { node: id("ghost-900") }));
  const status = (name: string) =>
    subject.gossip.status().members.find(({ node }) => node === name)?.status;
  expect([status("ghost-3"), status("ghost-900")]).toEqual(["alive", "leaving"]);
});

function joinTime(at: number) {
  const intent = joinIntent(1, at);
  if (intent.kind !== "join-intent") throw new Error("an intent");
  return intent.time;
}

test("a member that has left ignores all messages", () => {
  const subject = acquainted(0);
  subject.step({ kind: "leave", requestId: 1 as never });
  const bytes = sealPacket([encodeMessage(alive(1, 1))], { crc: false, compress: false });
  expect(hear(subject, bytes)).toBe(0);
  subject.step({
    kind: "stream-opened",
    streamId: 2 as StreamId,
    peer: addressOf(1),
    dialed: false,
  });
  expect(subject.output.streamCloses).toMatchObject([{ streamId: 2 }]);
  expect(subject.dropped).toEqual({ "after-leave": 2 });
});
