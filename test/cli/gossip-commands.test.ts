// The output of `cairn event`, `cairn query` and `cairn reachability`: text from members cannot
// control the terminal, and missing members are named with a hint.

import { expect, test } from "vitest";
import { RPC } from "../../src/api/proto/rpcs.ts";
import { jsonOf as eventJson, lineOf as eventLine } from "../../src/cli/gossip/event.ts";
import { jsonOf as queryJson, lineOf as queryLine } from "../../src/cli/gossip/query.ts";
import { compare, describeReachability } from "../../src/cli/gossip/reachability.ts";
import { renderLine } from "../../src/terminal/terminal.ts";
import { naming } from "../naming.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const { empty: EMPTY_QUERY_MESSAGE } = RPC.Query.response;
const { empty: EMPTY_WATCH_MESSAGE } = RPC.WatchEvents.response;
const EVIL = "\u001b[2J\u009b1m\u007f\n";

test("each message is one line, without characters that a terminal would interpret", () => {
  const event = { ...EMPTY_WATCH_MESSAGE, kind: "event", name: `a${EVIL}`, time: 3 };
  expect(renderLine(eventLine({ ...event, payload: bytes(`ä${EVIL}`) }) ?? "")).toBe(
    "event t3: a\\u001b[2J\\u009b1m\\u007f\\n: ä\\u001b[2J\\u009b1m\\u007f\\n",
  );
  const binary = { ...event, name: "b", payload: Uint8Array.of(0xff, 0xfe), coalesced: true };
  expect(eventLine(binary)).toBe("event t3, coalesced: b: base64 //4=");
  expect(eventLine({ ...EMPTY_WATCH_MESSAGE, kind: "query", name: "q" })).toBe(
    "query from unknown: q",
  );
  const missed = { ...EMPTY_WATCH_MESSAGE, kind: "missed", missed: 4 };
  expect(eventLine(missed)).toEqual(naming(4, "dropped"));
  expect([eventLine(EMPTY_WATCH_MESSAGE), eventJson(EMPTY_WATCH_MESSAGE)]).toEqual([null, null]);
  expect(JSON.parse(eventJson(binary) ?? "")).toMatchObject({
    kind: "event",
    name: "b",
    payloadBase64: "//4=",
    time: 3,
    coalesced: true,
  });
});

test("each reply to a query is one line, followed by the totals", () => {
  expect(queryLine({ ...EMPTY_QUERY_MESSAGE, kind: "begun", timeoutMs: 3200 })).toBe(
    "query sent; waiting 3.2 s for responses",
  );
  expect(
    renderLine(queryLine({ ...EMPTY_QUERY_MESSAGE, kind: "ack", from: `n1${EVIL}` }) ?? ""),
  ).toBe("ack from n1\\u001b[2J\\u009b1m\\u007f\\n");
  const answer = { ...EMPTY_QUERY_MESSAGE, kind: "answer", from: "n1", payload: bytes("3 days") };
  expect(queryLine(answer)).toBe("response from n1: 3 days");
  expect(queryJson(answer)).toBe('{"kind":"answer","from":"n1","payload":"3 days"}');
  const ended = { ...EMPTY_QUERY_MESSAGE, kind: "ended", acks: 1, answers: 2 };
  expect(queryLine(ended)).toBe("1 ack, 2 responses");
  expect(queryLine({ ...ended, duplicates: 1 })).toBe("1 ack, 2 responses, 1 duplicate");
  expect([queryLine(EMPTY_QUERY_MESSAGE), queryJson(EMPTY_QUERY_MESSAGE)]).toEqual([null, null]);
});

test("a missing, unexpected or repeated ack is reported with a hint", () => {
  const names = ["n2", "n1", "n3"];
  expect(describeReachability(compare(names, names, 0))).toEqual([
    "3 acks from 3 live members",
    naming("all"),
  ]);
  const lines = describeReachability(compare(names, ["n1", "n2", "n4"], 1));
  expect(lines[0]).toBe("3 acks from 3 live members");
  expect(lines[1]).toMatch(/^n3 .*UDP/);
  expect(lines[2]).toMatch(/^n4 /);
  expect(lines[3]).toEqual(naming(1, "same name"));
  expect(lines).toHaveLength(4);
});
