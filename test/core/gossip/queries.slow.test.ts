// Queries: filters, acks, answers, relays and timeouts, and the limits on what a forged query can
// cause.
import { describe, expect, test } from "vitest";
import {
  addressOf,
  Fleet,
  type FleetNode,
  id,
  seconds,
} from "../../../sim/fuzzers/gossip/fleet.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { type Micros, millis } from "../../../src/core/base/ids.ts";
import { encodeMessage } from "../../../src/core/gossip/codec/message-codec.ts";
import { encodeFilter } from "../../../src/core/gossip/codec/query-payloads.ts";
import { encodeSerf } from "../../../src/core/gossip/codec/serf-codec.ts";
import { queryTimeout } from "../../../src/core/gossip/formulas.ts";
import {
  QUERY_ACK,
  QUERY_NO_BROADCAST,
  type Query,
  type QueryResponseMessage,
  type RelayMessage,
} from "../../../src/core/gossip/messages.ts";
import {
  OWN_QUERIES_MAX,
  QUERY_BYTES_MAX,
} from "../../../src/core/gossip/messaging/own-queries.ts";
import { UNANSWERED_MAX } from "../../../src/core/gossip/messaging/queries.ts";
import { RECENT_TIMES } from "../../../src/core/gossip/messaging/recent.ts";
import type {
  GossipDelivery,
  GossipRequestId,
  QueryId,
  Question,
} from "../../../src/core/gossip/protocol.ts";
import { ANSWER_BYTES_PER_SECOND } from "../../../src/core/gossip/reply-budget.ts";
import { decodeKeyResponse } from "./key-payloads.ts";
import { acquainted, alive, ofKind, type Sent, type Subject, time } from "./subject.ts";
import { bytesOf, hexOf, vectors } from "./vectors.ts";

const bytes = (text: string) => freeze(encodeUtf8(text));
const NOTHING = freeze(new Uint8Array(0));
const question = (more: Partial<Question> = {}): Question => ({
  name: "uptime",
  payload: NOTHING,
  filters: [],
  timeout: null,
  requestAck: true,
  relayFactor: 0,
  ...more,
});
/** A query of the member at `host`. */
const query = (host: number, then: number, more: Partial<Query> = {}): Query => ({
  kind: "query",
  time: time(then),
  id: 7,
  name: "uptime",
  payload: NOTHING,
  source: addressOf(host),
  sourceNode: id(`n${host}`),
  filters: [],
  flags: QUERY_ACK,
  relayFactor: 0,
  timeoutNanos: 3_200_000_000,
  ...more,
});
const serfIn = (packets: readonly Sent[]) =>
  packets.flatMap(({ to, messages }) =>
    messages.flatMap((message) =>
      message.kind === "user" ? [{ to, message: message.message }] : [],
    ),
  );
const responses = (packets: readonly Sent[]) =>
  serfIn(packets).filter(({ message }) => message.kind === "query-response");
const relays = (packets: readonly Sent[]) =>
  serfIn(packets).filter(({ message }) => message.kind === "relay");
const queriesIn = (packets: readonly Sent[]) =>
  ofKind(packets, "user").flatMap(({ message }) => (message.kind === "query" ? [message] : []));
const receivedQueries = (received: readonly GossipDelivery[]) =>
  received.flatMap((each) => (each.kind === "query" ? [each] : []));
const outcome = (received: readonly GossipDelivery[]) =>
  received.flatMap((each) => {
    if (each.kind === "query-ack") return [`ack ${each.from}`];
    if (each.kind === "query-answer") return [`${each.from}: ${each.payload.length} bytes`];
    if (each.kind !== "query-ended") return [];
    const { acks, answers, duplicates } = each.tally;
    return [`ended ${acks}/${answers}/${duplicates}`];
  });

let requests = 5000;
function ask(subject: Subject, more: Partial<Question> = {}) {
  requests += 1;
  const requestId = requests as GossipRequestId;
  return subject.step({ kind: "query", requestId, question: question(more) });
}
function answer(subject: Subject, queryId: QueryId, payload: string) {
  requests += 1;
  const requestId = requests as GossipRequestId;
  return subject.step({ kind: "answer-query", requestId, queryId, payload: bytes(payload) });
}
/** The query as other members receive it. */
function reported(subject: Subject): Query {
  const [first] = queriesIn(subject.pass(millis(400)));
  if (first === undefined) throw new Error("no query was told");
  return first;
}
const responseTo = (asked: Query, host: number, flags = 0): QueryResponseMessage => ({
  kind: "query-response",
  time: asked.time,
  id: asked.id,
  from: id(`n${host}`),
  flags,
  payload: flags === 0 ? bytes("ok") : NOTHING,
});

describe("a query of ours", () => {
  test("waits for the calculated or the given timeout", () => {
    const subject = acquainted(11);
    const usual = queryTimeout(millis(200), 16, 12);
    expect(usual).toBe(millis(6400));
    expect(ask(subject).answers[0]).toMatchObject({ kind: "asked", timeout: usual });
    const timeout = millis(1500);
    expect(ask(subject, { timeout }).answers[0]).toMatchObject({ kind: "asked", timeout });
    const waits = queriesIn(subject.pass(millis(400))).map(({ timeoutNanos }) => timeoutNanos);
    expect(new Set(waits)).toEqual(new Set([6_400_000_000, 1_500_000_000]));
    expect(ask(subject, { timeout: 1e15 as Micros }).answers[0]).toMatchObject({
      timeout: 3_600_000_000,
    });
  });

  test("is delivered, acked and answered by this member, too", () => {
    const subject = acquainted(0);
    const output = ask(subject);
    expect(outcome(output.deliveries)).toEqual(["ack n0"]);
    const [received] = receivedQueries(output.deliveries);
    expect(received).toMatchObject({ name: "uptime", from: "n0", time: 1 });
    expect(output.packets).toEqual([]);
    expect(outcome(answer(subject, received?.queryId as QueryId, "fine").deliveries)).toEqual([
      "n0: 4 bytes",
    ]);
    expect(subject.gossip.status().queryTime).toBe(2);
  });

  test("counts one ack and one answer for each name until its timeout", () => {
    const subject = acquainted(3);
    ask(subject, { filters: [{ kind: "nodes", nodes: [id("n1"), id("n2")] }] });
    const asked = reported(subject);
    const seen: string[] = [];
    const hear = (host: number, response: QueryResponseMessage) => {
      subject.receiveSerf(host, response);
      seen.push(...outcome(subject.output.deliveries));
    };
    hear(1, responseTo(asked, 1, QUERY_ACK));
    hear(1, responseTo(asked, 1));
    hear(2, responseTo(asked, 2));
    hear(1, responseTo(asked, 1, QUERY_ACK));
    hear(3, responseTo(asked, 2));
    hear(2, { ...responseTo(asked, 2, QUERY_ACK), id: asked.id ^ 1 });
    hear(2, { ...responseTo(asked, 2, QUERY_ACK), time: time(99) });
    expect(seen).toEqual(["ack n1", "n1: 2 bytes", "n2: 2 bytes"]);
    expect(subject.dropped).toEqual({ "no-such-query": 2 });
    const end = subject.now + seconds(5);
    while (subject.gossip.deadline <= end) {
      subject.wake();
      seen.push(...outcome(subject.output.deliveries));
    }
    expect(seen.slice(3)).toEqual(["ended 1/2/2"]);
    // Late answers are usual and not counted.
    hear(2, responseTo(asked, 2, QUERY_ACK));
    expect(subject.dropped).toEqual({ "no-such-query": 2 });
    expect(seen).toHaveLength(4);
  });

  test("is limited to 1024 bytes, and so is the number of running queries", () => {
    const subject = acquainted(0);
    ask(subject);
    const least = query(100, 2, { id: 0x7fff_ffff, sourceNode: id("n0") });
    // A longer payload needs two more bytes for its length.
    const spare = QUERY_BYTES_MAX - encodeSerf(least).length - 2;
    const withPayload = (length: number) =>
      ask(subject, { payload: freeze(new Uint8Array(length)) }).answers[0];
    expect(withPayload(spare + 1)).toMatchObject({ why: "too-large" });
    expect(withPayload(spare)).toMatchObject({ kind: "asked" });
    for (let each = 2; each < OWN_QUERIES_MAX; each++) ask(subject);
    expect(ask(subject).answers[0]).toMatchObject({ why: "overloaded" });
  });

  test("ends when we leave", () => {
    const subject = acquainted(0);
    ask(subject, { timeout: seconds(100) });
    subject.step({ kind: "leave", requestId: 1 as GossipRequestId });
    const seen = outcome(subject.output.deliveries);
    const end = subject.now + seconds(20);
    while (subject.gossip.deadline <= end) {
      subject.wake();
      seen.push(...outcome(subject.output.deliveries));
    }
    expect(seen).toEqual(["ended 1/0/0"]);
  });
});

describe("a query of another member", () => {
  test("of a stock agent is forwarded once with the same bytes", () => {
    const wanted = ["udp-serf-query", "udp-serf-query-filters"];
    for (const vector of vectors.messages.filter((one) => wanted.includes(one.id))) {
      const subject = acquainted(1);
      subject.pass(seconds(5));
      for (let times = 0; times < 2; times++) {
        subject.step({ kind: "packet", from: addressOf(1), bytes: bytesOf(vector.hex) });
      }
      const passed = queriesIn(subject.pass(seconds(5)));
      const hex = passed.map((message) => hexOf(encodeMessage({ kind: "user", message })));
      expect([vector.id, hex]).toEqual([vector.id, Array(4).fill(vector.hex.slice(10))]);
    }
  });

  test("is acked at once if it asks for that, and answered once", () => {
    const subject = acquainted(2);
    const packets = subject.receiveSerf(2, query(1, 5));
    expect(responses(packets)).toEqual([
      { to: addressOf(1), message: responseTo(query(1, 5), 0, QUERY_ACK) },
    ]);
    const [received] = receivedQueries(subject.output.deliveries);
    const queryId = received?.queryId as QueryId;
    expect(received).toMatchObject({ name: "uptime", from: "n1", endsAt: subject.now + 3_200_000 });
    expect(subject.receiveSerf(2, query(1, 5))).toEqual([]);
    expect(answer(subject, queryId, "fine").packets.map(({ to }) => to)).toEqual([addressOf(1)]);
    expect(answer(subject, queryId, "again").answers[0]).toMatchObject({ why: "unknown-query" });
    expect(responses(subject.receiveSerf(2, query(1, 6, { flags: 0 })))).toEqual([]);
    const [late] = receivedQueries(subject.output.deliveries);
    subject.pass(seconds(4));
    const tooLate = answer(subject, late?.queryId as QueryId, "late");
    expect(tooLate.answers[0]).toMatchObject({ why: "unknown-query" });
  });

  test("whose filters do not match is forwarded, but neither acked nor delivered", () => {
    const subject = acquainted(1, { tags: new Map([["role", "web"]]) });
    subject.pass(seconds(5));
    const filters = [encodeFilter({ kind: "tag", tag: "role", expression: "^db$" })];
    expect(responses(subject.receiveSerf(1, query(1, 5, { filters })))).toEqual([]);
    expect(subject.output.deliveries).toEqual([]);
    expect(queriesIn(subject.pass(seconds(5)))).toHaveLength(4);
    const evil = [encodeFilter({ kind: "tag", tag: "role", expression: "(" })];
    subject.receiveSerf(1, query(1, 6, { filters: evil }));
    expect(subject.output.deliveries).toEqual([]);
    expect(subject.dropped).toEqual({ "unreadable-filter": 1 });
  });

  test("that asks not to be forwarded is only answered", () => {
    const subject = acquainted(1);
    subject.pass(seconds(5));
    const packets = subject.receiveSerf(1, query(1, 5, { flags: QUERY_ACK | QUERY_NO_BROADCAST }));
    expect(responses(packets)).toHaveLength(1);
    expect(queriesIn(subject.pass(seconds(5)))).toEqual([]);
  });

  test("with an old or impossible time or an invalid address is dropped with a reason", () => {
    const subject = acquainted(1);
    subject.receiveSerf(1, query(1, 2000));
    subject.receiveSerf(1, query(1, 2000 - RECENT_TIMES));
    subject.receiveSerf(1, query(1, 2 ** 50));
    subject.receiveSerf(1, query(1, 2001, { source: { ...addressOf(1), port: 0 } }));
    subject.receiveSerf(1, query(1, 2002, { name: "_serf_nonsense" }));
    expect(receivedQueries(subject.output.deliveries)).toEqual([]);
    expect(subject.dropped).toEqual({
      "too-old": 1,
      "time-jump": 1,
      malformed: 1,
      "unknown-query": 1,
    });
  });

  test("named _serf_ping is only acked", () => {
    const subject = acquainted(1);
    const packets = subject.receiveSerf(1, query(1, 5, { name: "_serf_ping" }));
    expect(responses(packets)).toHaveLength(1);
    expect(subject.output.deliveries).toEqual([]);
  });

  test("about keys is refused with a hint", () => {
    const subject = acquainted(1);
    const [response] = responses(
      subject.receiveSerf(1, query(1, 5, { name: "_serf_list-keys", flags: 0 })),
    );
    const payload =
      response?.message.kind === "query-response" ? response.message.payload : NOTHING;
    const answered = decodeKeyResponse(payload);
    expect(answered).toMatchObject({ succeeded: false, keys: [] });
    expect(answered?.message).toContain("cairn keys");
    expect(subject.output.deliveries).toEqual([]);
  });

  test("is refused when too many wait for an answer", () => {
    const subject = acquainted(1);
    for (let each = 0; each < UNANSWERED_MAX; each++) subject.receiveSerf(1, query(1, each + 1));
    expect(responses(subject.receiveSerf(1, query(1, UNANSWERED_MAX + 1)))).toEqual([]);
    expect(subject.dropped).toEqual({ "queue-full": 1 });
    subject.pass(seconds(4));
    subject.receiveSerf(1, query(1, UNANSWERED_MAX + 2));
    expect(receivedQueries(subject.output.deliveries)).toHaveLength(1);
  });

  test("is answered with at most 1024 bytes", () => {
    const subject = acquainted(1);
    subject.receiveSerf(1, query(1, 5));
    const queryId = receivedQueries(subject.output.deliveries)[0]?.queryId as QueryId;
    const long = "x".repeat(1024);
    expect(answer(subject, queryId, long).answers[0]).toMatchObject({ why: "too-large" });
    expect(answer(subject, queryId, long.slice(100)).answers[0]).toMatchObject({ kind: "done" });
  });
});

describe("relays", () => {
  test("are as many as requested, if there are enough members besides the sender", () => {
    const subject = acquainted(4);
    const long = { name: "uptime".repeat(20), relayFactor: 2 };
    const packets = subject.receiveSerf(2, query(1, 5, long));
    expect(responses(packets)).toHaveLength(1);
    const sent = relays(packets);
    expect(sent).toHaveLength(2);
    for (const { to, message } of sent) {
      expect([addressOf(2), addressOf(3), addressOf(4)]).toContainEqual(to);
      const wanted = {
        to: addressOf(1),
        node: "n1",
        message: responseTo(query(1, 5), 0, QUERY_ACK),
      };
      expect(message).toMatchObject(wanted);
    }
    expect(relays(subject.receiveSerf(2, query(1, 6, { ...long, relayFactor: 5 })))).toEqual([]);
  });

  test("forward answers only, and to ourselves without a packet", () => {
    const subject = acquainted(2);
    const relay = (message: RelayMessage["message"], host: number): RelayMessage => ({
      kind: "relay",
      to: addressOf(host),
      zone: "",
      node: id(`n${host}`),
      message,
    });
    const inner = responseTo(query(2, 5), 1);
    expect(responses(subject.receiveSerf(1, relay(inner, 2)))).toEqual([
      { to: addressOf(2), message: inner },
    ]);
    ask(subject);
    const asked = reported(subject);
    expect(subject.receiveSerf(1, relay(responseTo(asked, 2), 100))).toEqual([]);
    expect(outcome(subject.output.deliveries)).toEqual(["n2: 2 bytes"]);
    expect(subject.receiveSerf(1, relay(query(2, 9), 2))).toEqual([]);
    expect(subject.dropped).toEqual({ malformed: 1 });
  });
});

describe("a forged query", () => {
  const stranger = { source: addressOf(200), sourceNode: id("n1") };
  const sizeOf = (message: Query) => encodeMessage({ kind: "user", message }).length;

  test("makes a member send at most three bytes for each of its own to an unknown address", () => {
    const subject = acquainted(5);
    const forged = query(1, 5, { ...stranger, relayFactor: 5 });
    const packets = subject.receiveSerf(1, forged);
    const queryId = receivedQueries(subject.output.deliveries)[0]?.queryId as QueryId;
    let sent = packets.reduce((sum, packet) => sum + packet.bytes, 0);
    const late = answer(subject, queryId, "x".repeat(900));
    expect(late.answers[0]).toMatchObject({ why: "overloaded" });
    sent += late.packets.reduce((sum, packet) => sum + packet.bytes.length, 0);
    expect(sent).toBeGreaterThan(0);
    expect(sent).toBeLessThanOrEqual(3 * sizeOf(forged));
  });

  test("makes known members receive long answers only within the shared allowance", () => {
    const subject = acquainted(5);
    let sent = 0;
    for (let each = 1; each <= 200; each++) {
      subject.receiveSerf(1, query(1, each, { relayFactor: 2 }));
      const queryId = receivedQueries(subject.output.deliveries)[0]?.queryId as QueryId;
      for (const { bytes: packet } of answer(subject, queryId, "x".repeat(900)).packets) {
        sent += packet.length;
      }
    }
    expect(sent).toBeGreaterThan(ANSWER_BYTES_PER_SECOND - 3000);
    const paid = 200 * 3 * sizeOf(query(1, 200));
    expect(sent).toBeLessThanOrEqual(ANSWER_BYTES_PER_SECOND + paid);
    // A member that is gone gets no long answers.
    const removed = acquainted(2);
    removed.receive(2, {
      kind: "dead",
      node: id("n1"),
      incarnation: alive(1, 1).incarnation,
      from: id("n2"),
    });
    removed.receiveSerf(2, query(1, 5));
    const queryId = receivedQueries(removed.output.deliveries)[0]?.queryId as QueryId;
    expect(answer(removed, queryId, "x".repeat(900)).answers[0]).toMatchObject({
      why: "overloaded",
    });
  });
});

describe("in a fleet", () => {
  const askAt = (fleet: Fleet, node: FleetNode, more: Partial<Question> = {}) =>
    fleet.ask(node, (requestId) => ({ kind: "query", requestId, question: question(more) }));
  const acksOf = (node: FleetNode) =>
    node.deliveries
      .flatMap((each) => (each.kind === "query-ack" ? [String(each.from)] : []))
      .sort();
  const endOf = (node: FleetNode) =>
    outcome(node.deliveries).find((each) => each.startsWith("ended"));

  test("every member acks once", () => {
    const fleet = new Fleet("queries");
    const nodes = fleet.startAll(12);
    fleet.runUntil(() => fleet.isWhole(), seconds(30));
    const asker = nodes[7] as FleetNode;
    askAt(fleet, asker);
    fleet.run(seconds(7));
    expect(acksOf(asker)).toEqual(nodes.map(({ name }) => name).sort());
    expect(endOf(asker)).toBe("ended 12/0/0");
  });

  test("only matching members ack", () => {
    const fleet = new Fleet("filters");
    const first = fleet.start("n1");
    for (let at = 2; at <= 9; at++) {
      const tags = new Map([["role", at % 2 === 0 ? "web" : "db"]]);
      fleet.join(fleet.start(`n${at}`, { tags }), first);
    }
    fleet.runUntil(() => fleet.isWhole(), seconds(30));
    const nodes = { kind: "nodes", nodes: ["n2", "n3", "n4"].map(id) } as const;
    askAt(fleet, first, { filters: [{ kind: "tag", tag: "role", expression: "^w" }, nodes] });
    fleet.run(seconds(7));
    expect(acksOf(first)).toEqual(["n2", "n4"]);
  });

  test("an answer that cannot be sent directly arrives through a relay", () => {
    for (const relayFactor of [0, 2]) {
      const fleet = new Fleet(`relay/${relayFactor}`);
      const nodes = fleet.startAll(5);
      fleet.runUntil(() => fleet.isWhole(), seconds(30));
      fleet.run(seconds(5));
      const [asker, , far] = nodes as [FleetNode, FleetNode, FleetNode];
      // Cut in one direction only, and too briefly for a suspicion.
      fleet.isOpen = (from, to) => from !== far.name || to !== asker.name;
      askAt(fleet, asker, { relayFactor });
      fleet.run(seconds(4));
      expect([relayFactor, acksOf(asker).length]).toEqual([relayFactor, relayFactor === 0 ? 4 : 5]);
    }
  });

  test("the host's answer reaches the sender of the query", () => {
    const fleet = new Fleet("answers");
    const [asker, other] = fleet.startAll(2) as [FleetNode, FleetNode];
    fleet.run(seconds(5));
    askAt(fleet, asker, { requestAck: false });
    fleet.runUntil(() => receivedQueries(other.deliveries).length > 0, seconds(3));
    const queryId = receivedQueries(other.deliveries)[0]?.queryId as QueryId;
    fleet.ask(other, (requestId) => {
      return { kind: "answer-query", requestId, queryId, payload: bytes("3 days") };
    });
    fleet.run(seconds(4));
    expect(outcome(asker.deliveries)).toEqual(["n2: 6 bytes", "ended 0/1/0"]);
  });
});
