// The checker for clusters that exchange anything although they were founded separately: it finds
// each case, and accepts those that only look like one.

import { beforeEach, describe, expect, it } from "vitest";
import { FoundingTracker } from "../../sim/checks/clusters/foundings.ts";
import { CallHistory } from "../../sim/clients/history.ts";
import type { ShortAnswer } from "../../sim/cluster/requests.ts";
import type { Computer, Stage, Violation } from "../../sim/observe/observer.ts";
import type { Instant, MemberId, NodeId, RequestId } from "../../src/core/base/ids.ts";
import { memberId, membershipOf } from "../../src/core/entries/cluster-members.ts";
import { type Control, type Entry, pointAfter } from "../../src/core/entries/entry.ts";
import { entry, first, N1, N2, N3, status } from "./cluster.ts";
import { appendedAt, asked } from "./entries.ts";

let violations: Violation[];
let foundings: FoundingTracker;
let nodes: Computer[];
let history: CallHistory;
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
  history = new CallHistory();
  foundings = founding();
});

function founding(): FoundingTracker {
  const watching = new FoundingTracker();
  const report = (violation: Violation) => void violations.push(violation);
  stage = { nodes, now: 7_000_000 as Instant, history, report };
  watching.attach(stage as unknown as Stage);
  return watching;
}

const [one, two] = [0, 1, 2].map((place) => () => nodes[place] as Computer) as [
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
  it("gets no snapshot of another cluster, unless it has that point too", () => {
    foundTwo();
    foundings.installed(two(), pointAfter(first(1, 1, 0)));
    expect(found()).toEqual([]);
    foundings.wrote(one(), entry(2, 2));
    foundings.installed(two(), pointAfter(entry(2, 2)));
    expect(violations).toMatchObject([{ property: "foundings-apart" }]);
  });

  it("gets no record of another cluster", () => {
    foundTwo();
    foundings.wrote(one(), entry(2, 2));
    foundings.wrote(two(), entry(2, 2));
    expect(found()).toEqual([
      [
        "foundings-apart",
        `n2 has the log of ${BY_N2}`,
        expect.stringMatching(/^it writes entry 2@2 .* founding 1/),
      ],
    ]);
  });
});

const append = { kind: "append", records: [1], producerId: 0 } as never;

/** Somebody appends, and the node says that it is done. */
function serve(node: Computer, request: number): void {
  foundings.answered(node, { kind: "done", requestId: request as RequestId } as ShortAnswer);
  const call = asked({ question: append, span: [0, 1], facts: appendedAt(2) });
  const answered = { ...call, answeredAs: request as RequestId };
  history.calls.push(answered);
  foundings.returned(answered);
}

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
