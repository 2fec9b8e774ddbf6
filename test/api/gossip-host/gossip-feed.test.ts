// What a node does with received events and queries: log lines, answers and subscriptions.
import { expect, test } from "vitest";
import {
  GossipFeed,
  ITEMS_WAITING_MAX,
  LOG_LINES_PER_SECOND,
  SUBSCRIBERS_MAX,
  streamFeed,
  streamReplies,
} from "../../../src/api/gossip-host/gossip-feed.ts";
import {
  type QuerySummary,
  RunningQuery,
} from "../../../src/api/gossip-host/membership-messages.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import { type Instant, millis, type NodeId } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import type { GossipRequestId } from "../../../src/core/gossip/protocol.ts";

const payload = Uint8Array.of(1, 2, 3);
const event = (name: string) => ({ name, payload, coalesced: false, time: 7 });

function makeFeed() {
  const notices: Notice[] = [];
  const clock = { at: 0, now: () => clock.at as Instant };
  const telemetry = { notice: (notice: Notice) => void notices.push(notice) };
  const answers = { version: () => "1.2.3" };
  return { messaging: new GossipFeed({ telemetry, clock, answers }), notices, clock };
}

test("a node logs events, with a limit on lines per second", () => {
  const { messaging, notices, clock } = makeFeed();
  for (let each = 0; each < LOG_LINES_PER_SECOND + 5; each++) messaging.event(event("deploy"));
  expect(notices).toHaveLength(LOG_LINES_PER_SECOND);
  const facts = { event: "deploy", bytes: 3, eventTime: 7 };
  expect(notices[0]).toEqual({ level: "info", what: "gossip-event", facts });
  clock.at = 1_000_000;
  messaging.event(event("deploy"));
  expect(notices.at(-1)?.facts).toEqual({ ...facts, unlogged: 5 });
});

test("a node answers the queries it knows, and no others", async () => {
  const { messaging, notices } = makeFeed();
  const answers: string[] = [];
  const ask = (name: string) =>
    messaging.query({
      name,
      payload,
      from: "n2",
      respond: async (answer) => {
        answers.push(String(answer));
        throw new Error("time is up");
      },
    });
  for (const name of ["version", "uptime", "constructor"]) ask(name);
  await Promise.resolve();
  expect(answers).toEqual(["1.2.3"]);
  expect(notices.map(({ facts }) => facts["answered"])).toEqual([true, false, false]);
});

test("a subscriber receives items in order, and the number of those it missed", async () => {
  const { messaging } = makeFeed();
  const watch = messaging.watch();
  if (watch === null) throw new Error("nobody else watches");
  for (let each = 0; each < ITEMS_WAITING_MAX + 3; each++) messaging.event(event(`e${each}`));
  const seen: string[] = [];
  const caller = new Caller("ann");
  const watching = streamFeed(caller, "n1", watch, {
    write: (messages) => {
      seen.push(messages.kind === "missed" ? `missed ${messages.missed}` : messages.name);
      if (messages.kind === "missed") messaging.event(event("later"));
      if (seen.at(-1) === "later") caller.leave();
      return null;
    },
  });
  expect(await watching).toBeNull();
  expect(seen.slice(0, 3)).toEqual(["n1", "e0", "e1"]);
  expect(seen.slice(-2)).toEqual(["missed 3", "later"]);
  expect(seen).toHaveLength(1 + ITEMS_WAITING_MAX + 2);
});

test("subscriptions are limited, and end when the node stops", async () => {
  const { messaging } = makeFeed();
  const nowhere = { write: () => null };
  const callers = Array.from({ length: SUBSCRIBERS_MAX }, () => new Caller("ann"));
  const watches = callers.map((caller) => streamFeed(caller, "n1", messaging.watch(), nowhere));
  const refused = await streamFeed(new Caller("ann"), "n1", messaging.watch(), nowhere);
  expect(refused).toMatchObject({ code: "overloaded", what: "watchers" });
  callers[0]?.leave();
  expect(await watches[0]).toBeNull();
  const next = messaging.watch();
  expect(next).not.toBeNull();
  messaging.close();
  expect(await Promise.all(watches)).toEqual(watches.map(() => null));
});

const requestId = 1 as GossipRequestId;
const from = "n2" as NodeId;

test("a query's replies are streamed from its start to its summary", async () => {
  const running = new RunningQuery();
  const seen: unknown[] = [];
  const sink = {
    write: (messages: unknown) => {
      seen.push(messages);
      return null;
    },
  };
  running.begin(millis(1500));
  const reported = streamReplies(new Caller("root"), running, sink);
  running.receive({ kind: "query-ack", requestId, from });
  await Promise.resolve();
  running.receive({ kind: "query-answer", requestId, from, payload: freeze(payload) });
  running.receive({
    kind: "query-ended",
    requestId,
    tally: { acks: 1, answers: 1, duplicates: 2 },
  });
  await reported;
  expect(seen).toEqual([
    { kind: "begun", timeoutMs: 1500 },
    { kind: "ack", from: "n2" },
    { kind: "answer", from: "n2", payload },
    { kind: "ended", acks: 1, answers: 1, duplicates: 2, unread: 0 },
  ]);
});

test("the stream of a query ends when the caller disconnects", async () => {
  const running = new RunningQuery();
  const caller = new Caller("root");
  const kinds: string[] = [];
  const reported = streamReplies(caller, running, {
    write: ({ kind }) => {
      kinds.push(kind);
      return null;
    },
  });
  await Promise.resolve();
  running.receive({ kind: "query-ack", requestId, from });
  caller.leave();
  await reported;
  expect(kinds).not.toContain("ack");
});

test("unread replies are limited and counted", async () => {
  const running = new RunningQuery();
  const bytes = freeze(new Uint8Array(60_000));
  for (let each = 0; each < 100; each++) {
    running.receive({ kind: "query-answer", requestId, from, payload: bytes });
  }
  running.close({ acks: 0, answers: 100, duplicates: 0 });
  let kept = 0;
  for await (const reply of running) if (reply.kind === "answer") kept += 1;
  expect(kept).toBe(Math.floor((4 << 20) / 60_000));
  const summary: QuerySummary = await running.ended;
  expect(summary).toEqual({ acks: 0, answers: 100, duplicates: 0, unread: 100 - kept });
});
