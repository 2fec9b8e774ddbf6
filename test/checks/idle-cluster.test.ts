// Limits of an idle cluster: how much it sends and how much a node keeps in memory.

import { beforeEach, describe, expect, it } from "vitest";
import { Bounds } from "../../sim/checks/bounds.ts";
import { IdleCluster } from "../../sim/checks/idle-cluster.ts";
import { NeedlessTurns } from "../../sim/checks/needless-turns.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import type { Computer, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { Mailbox } from "../../src/node/mailbox.ts";
import { N1, N2, N3, status } from "./cluster.ts";

const PLAN = planOf({
  format: 1,
  seed: "rest",
  nodes: 3,
  options: {
    heartbeatIntervalMs: 50,
    mailboxEventsMax: 16,
    appendsInFlightMax: 2,
    cacheBytesMax: 100,
  },
  operations: [],
  mishaps: [],
  healAtMs: 0,
});

let findings: Finding[];
const report = (finding: Finding) => void findings.push(finding);
beforeEach(() => {
  findings = [];
});

describe("an idle cluster", () => {
  let now: number;
  let nodes: { raft: Computer["raft"]; isOutside: boolean; name: Computer["name"] }[];
  let rest: IdleCluster;

  beforeEach(() => {
    now = 0;
    nodes = [N1, N2, N3].map((name) => ({
      name,
      raft: status(name, { term: 4 }),
      isOutside: false,
      gossip: null,
    }));
    const stage = { plan: PLAN, nodes } as unknown as Stage;
    rest = new IdleCluster(Object.defineProperty(stage, "now", { get: () => now }), report);
  });

  /** For a second each node sends and turns so often. */
  function second(frames: number, turns: number): void {
    rest.recovered();
    for (const node of nodes as unknown as Computer[]) {
      for (let left = frames; left > 0; left--) rest.sent(node);
      for (let left = turns; left > 0; left--) rest.afterTurn(node);
    }
    now = 1_000_000;
    rest.atEnd();
  }

  it("may send heartbeats and their answers", () => {
    second(80, 200);
    expect(findings).toEqual([]);
  });

  it("is reported if it keeps sending", () => {
    second(461, 461);
    expect(findings[0]).toEqual({
      property: "quiet-when-idle",
      facts: ["n1 was idle for 1000 ms, for which 460 frames are enough", "it took 461 frames"],
      node: N1,
    });
  });

  it("is reported if it runs turns for ever without sending", () => {
    second(0, 781);
    expect(findings[0]?.facts[1]).toBe("it took 781 turns");
  });

  it.each([
    ["is not idle if a member starts again", true, []],
    ["is idle in spite of a start before it had recovered", false, ["quiet-when-idle"]],
  ])("%s", (_, isLate, properties) => {
    const [n1] = nodes as unknown as [Computer];
    rest.nodeStarted(n1);
    rest.recovered();
    if (isLate) rest.nodeStarted(n1);
    for (let left = 781; left > 0; left--) rest.afterTurn(n1);
    now = 1_000_000;
    rest.atEnd();
    expect(findings.map(({ property }) => property)).toEqual(properties);
  });

  it("may copy segments, each once", () => {
    rest.recovered();
    const [n1] = nodes as unknown as [Computer];
    const renamed = (from: string, to: string) => ({ kind: "rename", from, to }) as never;
    for (let n = 0; n < 2; n++) rest.renamed(n1, renamed("1.store.tmp", "1.store"));
    rest.renamed(n1, renamed("catalogue.tmp", "catalogue"));
    for (let left = 841; left > 0; left--) rest.afterTurn(n1);
    now = 1_000_000;
    rest.atEnd();
    expect(findings[0]?.facts[1]).toBe("it took 841 turns");
    expect(findings[0]?.facts[0]).toContain("840 turns are enough");
  });

  it("may read topic files for compaction, but not for ever", () => {
    rest.recovered();
    const [n1] = nodes as unknown as [Computer];
    for (let left = 100; left > 0; left--) rest.read(n1, "1.topics", 0);
    rest.read(n1, "1.store", 0);
    for (let left = 789; left > 0; left--) rest.afterTurn(n1);
    now = 1_000_000;
    rest.atEnd();
    expect(findings[0]?.facts[0]).toContain("788 turns are enough");
  });

  it("may read them again in each pass that copies another segment", () => {
    rest.recovered();
    const [n1] = nodes as unknown as [Computer];
    for (const to of ["1.store", "2.store", "2.store"].flatMap((store) => [store, "catalogue"]))
      rest.renamed(n1, { kind: "rename", from: `${to}.tmp`, to } as never);
    for (let left = 100; left > 0; left--) rest.read(n1, "1.topics", 0);
    rest.read(n1, "3.store", 0);
    for (let left = 937; left > 0; left--) rest.afterTurn(n1);
    now = 1_000_000;
    rest.atEnd();
    expect(findings[0]?.facts[0]).toContain("936 turns are enough");
  });

  it("is reported if its term keeps growing", () => {
    rest.recovered();
    const [n1] = nodes as unknown as [Computer & { raft: Computer["raft"] }];
    rest.afterTurn(n1);
    rest.afterTurn({ ...n1, raft: status(N1, { term: 5 }) });
    expect(findings[0]).toMatchObject({ property: "stable-when-healed", node: N1 });
  });

  it("may change its leader because a disk is full", () => {
    rest.recovered();
    rest.diskFull();
    rest.afterTurn({ ...nodes[0], raft: status(N1, { term: 5 }) } as unknown as Computer);
    expect(findings).toEqual([]);
  });

  it("may elect another leader if the disk of the present one hangs", () => {
    const [n1, n2] = nodes as unknown as { raft: Computer["raft"]; isOutside: boolean }[];
    if (n2 !== undefined) {
      n2.raft = status(N2, { role: "leader", term: 4 });
      n2.isOutside = true;
    }
    rest.recovered();
    rest.afterTurn({ ...n1, raft: status(N1, { term: 5 }) } as unknown as Computer);
    expect(findings).toEqual([]);
  });

  describe("with old damage (seed 1401320)", () => {
    const DAMAGED = { kind: "failed", why: "the log is damaged in 1.store" } as const;
    let [leader, follower, other] = [] as unknown as [Computer, Computer, Computer];

    beforeEach(() => {
      [leader, follower, other] = nodes as unknown as [Computer, Computer, Computer];
      for (const node of nodes) Object.assign(node, { disk: { isDamaged: true } });
      Object.assign(leader, { raft: status(N1, { role: "leader", term: 4, leader: N1 }) });
    });

    function mayElect(): boolean {
      rest.afterTurn({ ...follower, raft: status(N2, { term: 5 }) });
      return findings.length === 0;
    }

    it("may elect another leader if the present one stops", () => {
      rest.recovered();
      rest.nodeStopped(leader, DAMAGED);
      expect(mayElect()).toBe(true);
    });

    it("is reported if the leader stops for another reason, or on an intact disk", () => {
      rest.recovered();
      rest.nodeStopped(leader, { kind: "failed", why: "the disk failed" });
      Object.assign(leader.disk, { isDamaged: false });
      rest.nodeStopped(leader, DAMAGED);
      expect(mayElect()).toBe(false);
    });

    it.each([true, false])("may elect if a follower stops that is needed: %s", (isNeeded) => {
      Object.assign(other, { isOutside: isNeeded });
      rest.recovered();
      rest.nodeStopped(follower, DAMAGED);
      expect(mayElect()).toBe(isNeeded);
    });

    it.each([true, false])("counts an earlier stop unless the node is back: %s", (isBack) => {
      Object.assign(other, { isOutside: true });
      rest.nodeStopped(follower, DAMAGED);
      if (isBack) rest.afterTurn({ ...follower, raft: status(N2, { term: 4, leader: N1 }) });
      rest.recovered();
      expect(mayElect()).toBe(!isBack);
    });

    it("does not count the stop of an earlier leader", () => {
      Object.assign(leader, { raft: status(N1, { role: "leader", term: 3 }) });
      rest.nodeStopped(leader, DAMAGED);
      rest.recovered();
      expect(mayElect()).toBe(false);
    });

    it.each([true, false])("may elect if a corrupt entry is on the leader: %s", (isLeader) => {
      rest.recovered();
      const node = isLeader ? leader : other;
      rest.afterTurn({ ...node, raft: { ...node.raft, isHoled: true } } as Computer);
      expect(mayElect()).toBe(isLeader);
    });
  });

  it("is not checked for nodes that have failed for ever", () => {
    for (const node of nodes) node.isOutside = true;
    second(9999, 9999);
    expect(findings).toEqual([]);
  });

  it("is not checked before it has recovered", () => {
    rest.afterTurn({ ...nodes[0], raft: status(N1, { term: 9 }) } as unknown as Computer);
    rest.atEnd();
    expect(findings).toEqual([]);
  });
});

describe("a node", () => {
  /** Two appends, and as much as one entry may be. */
  const BYTES = 2 * PLAN.options.appendBytesMax + PLAN.options.batchBytesMax + 96;

  /** Looked at often enough for every turn to count once. */
  function holding(held: {
    mail?: object;
    inFlight?: number;
    bytesInFlight?: number;
    cached?: number;
    durable?: number;
  }): void {
    const { mail = {}, inFlight = 0, bytesInFlight = 0, cached = 0, durable = 5 } = held;
    const peer = { peer: N2, inFlight, bytesInFlight };
    const raft = { ...status(N1, { role: "leader", term: 1 }), peers: [peer] };
    const log = { state: "open", end: { index: 5 }, durableIndex: durable, cachedBytes: cached };
    const looks = { raft: () => raft, log: () => log };
    const host = { ...looks, mail: () => ({ ...new Mailbox(1).sizes(), ...mail }) };
    const bounds = new Bounds(PLAN, report);
    for (let left = 7; left > 0; left--)
      bounds.afterTurn({ name: N1, host } as unknown as Computer);
  }

  it("may keep in memory as much as its options allow", () => {
    holding({ mail: { "peer-control": 16 }, inFlight: 2, bytesInFlight: BYTES, cached: 100 });
    expect(findings).toEqual([]);
  });

  it.each([
    [{ mail: { "peer-control": 17 } }, "n1 may hold 16 messages of class peer-control"],
    [{ inFlight: 3 }, "n1 may hold 2 appends in flight to n2"],
    [{ bytesInFlight: BYTES + 1 }, `n1 may hold ${BYTES} bytes of appends in flight to n2`],
    [{ cached: 101 }, "n1 may hold 100 bytes of durable frames in memory"],
  ])("is reported if it keeps more: %j", (held, fact) => {
    holding(held);
    expect(findings.map(({ property, facts }) => [property, facts[0]])).toEqual([
      ["bounded", fact],
    ]);
  });

  it("must keep what is not durable, and get the result of each disk operation", () => {
    holding({ cached: 9999, durable: 4, mail: { disk: 99 } });
    expect(findings).toEqual([]);
  });
});

describe("a node with nothing to do", () => {
  const node = { name: N1, place: 0 } as Computer;

  /** So many turns, one in each `everyMicros`; something happens in every tenth if `isBusy`. */
  function turns(count: number, everyMicros: number, isBusy = false): void {
    const checker = new NeedlessTurns(report);
    for (let turn = 0; turn < count; turn++) {
      if (isBusy && turn % 10 === 0) checker.worked(node);
      checker.afterTurn(node, turn * everyMicros);
    }
  }

  it("sleeps", () => {
    turns(100, 75);
    expect(findings.map(({ property }) => property)).toEqual(["sleeps-when-idle"]);
  });

  it("may wake up now and then, and take turns for what happens", () => {
    turns(1000, 10_000);
    turns(1000, 75, true);
    expect(findings).toEqual([]);
  });
});
