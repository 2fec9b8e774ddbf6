// The checker for clusters that exchange anything although they were founded separately: it finds
// each case, and accepts those that only look like one.

import { beforeEach, describe, expect, it } from "vitest";
import { FoundingTracker } from "../../sim/checks/clusters/foundings.ts";
import { History } from "../../sim/clients/history.ts";
import type { Computer, Stage, Violation } from "../../sim/observe/observer.ts";
import type { Answer } from "../../src/base/client-requests.ts";
import { memberId, membershipOf } from "../../src/base/cluster-members.ts";
import { type Control, type Entry, LOG_START } from "../../src/base/entry.ts";
import type { Instant, MemberId, NodeId, RequestId } from "../../src/base/ids.ts";
import type { RaftMessage } from "../../src/raft/protocol.ts";
import { entriesAfter, entryAfter, openedLog } from "../log/driver.ts";
import { appendReply, entry, first, N1, N2, N3, status, voteReply } from "./cluster.ts";
import { appendedAt, asked } from "./entries.ts";

let violations: Violation[];
let foundings: FoundingTracker;
let nodes: Computer[];
let history: History;
let stage: { now: Instant } & Record<string, unknown>;

const instanceOf = (name: NodeId, digit: string): MemberId => memberId(name, digit.repeat(32));

/** An entry that says who the members are. */
function members(at: Entry, ...ids: readonly MemberId[]): Entry {
  const membership = membershipOf(ids.map((id) => ({ id, address: "" })));
  const control: Control = { kind: "membership", membership };
  return {
    ...at,
    kind: "membership",
    count: 0,
    control,
    bodyCrc: ids.join().length * 7 + at.index,
  };
}

beforeEach(() => {
  violations = [];
  nodes = [N1, N2, N3].map((name, place) => {
    const raft = { ...status(name, { term: 1 }), self: instanceOf(name, String(place)) };
    return { name, place, life: 1, raft, disk: {}, host: null } as unknown as Computer;
  });
  history = new History();
  foundings = founding();
});

function founding(): FoundingTracker {
  const watching = new FoundingTracker();
  const report = (violation: Violation) => void violations.push(violation);
  stage = { nodes, now: 7_000_000 as Instant, history, report };
  watching.attach(stage as unknown as Stage);
  return watching;
}

const [one, two, three] = [0, 1, 2].map((place) => () => nodes[place] as Computer) as [
  () => Computer,
  () => Computer,
  () => Computer,
];
const found = () => violations.map(({ property, facts }) => [property, ...facts]);
const BY_N1 = "founding 1 (by n1 at 7.000 s)";
const BY_N2 = "founding 2 (by n2 at 7.000 s)";

/** n1 and n2 each found a cluster; their first entries differ by the instances that they name. */
function foundTwo(): void {
  foundings.wrote(one(), members(first(1, 1, 0), instanceOf(N1, "0")));
  foundings.wrote(two(), members(first(1, 1, 0), instanceOf(N2, "1"), instanceOf(N1, "5")));
}

describe("a log", () => {
  it("stays that of a node whose files were deleted, until its disk is replaced", () => {
    foundTwo();
    for (const node of nodes) Object.assign(node.disk, { writtenImage: () => new Map() });
    foundings.diskTampered(one());
    for (const node of [one(), two()]) foundings.nodeCrashed(node);
    expect([foundings.of(one())?.number, foundings.of(two())]).toEqual([1, null]);
    foundings.diskReplaced(one());
    expect(foundings.of(one())).toBeNull();
  });

  it("may be founded beside another one, and nodes without a log join it", () => {
    foundTwo();
    foundings.wrote(one(), entry(2, 2));
    foundings.wrote(three(), entry(2, 2));
    const numbers = nodes.map((node) => foundings.of(node)?.number);
    expect([numbers, found()]).toEqual([[1, 2, 1], []]);
    expect(foundings.firstBy(nodes)?.founder).toBe(N1);
  });

  it("gets no record of another cluster", () => {
    foundTwo();
    foundings.wrote(one(), entry(2, 2));
    foundings.wrote(two(), entry(2, 2));
    expect(found()).toEqual([
      [
        "foundings-apart",
        `n2 has the log of ${BY_N2}`,
        expect.stringMatching(/^it writes rec.* 1/),
      ],
    ]);
  });

  it("may be replaced with its disk", () => {
    foundTwo();
    foundings.wrote(one(), entry(2, 2));
    foundings.diskReplaced(two());
    foundings.wrote(two(), entry(2, 2));
    expect([foundings.of(two())?.number, found()]).toEqual([1, []]);
  });

  it("accepts no member that has the log of another cluster", () => {
    foundTwo();
    stage.now = 8_500_000 as Instant;
    foundings.wrote(one(), members(entry(2, 2), instanceOf(N1, "0"), instanceOf(N2, "1")));
    const second = `it adds n2, which has the log of ${BY_N2}`;
    expect(found()).toEqual([["foundings-apart", `n1 has the log of ${BY_N1}`, second]]);
  });
});

const append = { kind: "append", records: [1], producerId: 0 } as never;

/** Somebody appends, and the node says that it is done. */
function serve(node: Computer, request: number): void {
  foundings.answered(node, { kind: "done", requestId: request as RequestId } as Answer);
  const call = asked({ question: append, span: [0, 1], facts: appendedAt(2) });
  const answered = { ...call, answeredAs: request as RequestId };
  history.calls.push(answered);
  foundings.returned(answered);
}

describe("a cluster", () => {
  const giveUp = (node: Computer) => {
    foundings.nodeStopped(node, { kind: "superseded", founding: "", why: "" });
    foundings.diskReplaced(node);
  };

  it("may be given up for another one while it has no client's record", () => {
    foundTwo();
    giveUp(two());
    expect(found()).toEqual([]);
  });

  it("may not be given up once it has a record, unless an operator empties the disk", () => {
    foundTwo();
    serve(one(), 1);
    foundings.diskReplaced(one());
    expect(found()).toEqual([]);
    history.calls.length = 0;
    foundings = founding();
    foundTwo();
    serve(two(), 2);
    giveUp(two());
    const second = "n2, which has the only disk with this log, removes it";
    expect(found()).toEqual([["lost-write", expect.stringMatching(/^founding 2/), second]]);
  });
});

describe("a node", () => {
  const send = (from: Computer, to: NodeId, message: RaftMessage) => {
    foundings.frameSent(from, to, "control", new Uint8Array(0) as never, message);
  };

  it("without a log may vote for any cluster, and then belongs to it", () => {
    foundTwo();
    send(three(), N2, voteReply(2));
    expect([foundings.of(three())?.number, found()]).toEqual([2, []]);
  });

  it.each([
    ["vote-reply", voteReply(2)],
    ["append-reply", appendReply(2, 7)],
  ] as const)("sends no %s to a node of another cluster", (kind, message) => {
    foundTwo();
    send(one(), N2, message);
    const second = `it sends n2, which is of ${BY_N2}, a ${kind}`;
    expect(found()).toEqual([["foundings-apart", `n1 has the log of ${BY_N1}`, second]]);
  });
});

describe("a client", () => {
  it("is served by one cluster only", () => {
    foundTwo();
    serve(one(), 1);
    serve(one(), 2);
    expect(found()).toEqual([]);
    serve(two(), 3);
    expect(found()).toEqual([
      [
        "session-one-founding",
        `client 1 was served by ${BY_N1}`,
        expect.stringMatching(/^its call \d+ \(append\) was by founding 2 /),
      ],
    ]);
  });
});

it("a restored log is made of the founding of its entries, not of the oldest one", () => {
  foundTwo();
  const entries = entriesAfter(LOG_START, 1, 3);
  for (const written of entries) foundings.wrote(two(), written);
  const driver = openedLog().write({ entries });
  const image = driver.disk.killImage();
  Object.assign(two().disk, { writtenImage: () => image, survivesPowerLoss: () => true });
  const source = foundings.of(two());
  foundings.clusterRestored(two(), nodes);
  foundings.diskReplaced(two());
  foundings.nodeCrashed(two());
  expect(foundings.of(two())?.madeOf).toEqual({ founding: source, lastIndex: 3 });
  expect(found()).toEqual([]);
});

it("a node whose crash completes its first write joins the restored log, not its source", () => {
  const entries = [entryAfter(LOG_START, 1, 2, 40)];
  for (const written of entries) foundings.wrote(one(), written);
  const image = openedLog().write({ entries }).disk.killImage();
  for (const { disk } of nodes)
    Object.assign(disk, { writtenImage: () => image, survivesPowerLoss: () => true });
  foundings.clusterRestored(one(), nodes);
  foundings.diskReplaced(one());
  foundings.nodeCrashed(one());
  foundings.frameTaken(two(), N1, { kind: "append-request" } as RaftMessage);
  foundings.nodeCrashed(two());
  expect([foundings.of(one())?.number, foundings.of(two())?.number]).toEqual([2, 2]);
});
