// Cases that must fail for the properties that only a whole run shows. Each breaks one thing in a
// cluster without faults.

import { afterEach, expect, test, vi } from "vitest";
import { PLAIN_VALUES } from "../../sim/clients/sim-record.ts";
import { SimComputer } from "../../sim/cluster/computer.ts";
import type { ShortRequest } from "../../sim/cluster/requests.ts";
import { SimDiscovery } from "../../sim/cluster/sim-discovery.ts";
import { type PlanDraft, planOf } from "../../sim/plan/plan.ts";
import { runPlanAsync } from "../../sim/run-async.ts";
import { SimStore } from "../../sim/world/sim-store.ts";
import { Budget } from "../../src/api/service/memory/budget.ts";
import { NEVER } from "../../src/core/base/ids.ts";
import { Discovery } from "../../src/core/node/membership/discovery.ts";
import { ObjectSweep } from "../../src/core/node/offload/sweep.ts";

const { offer } = SimComputer.prototype;
const { status } = SimDiscovery.prototype;

const APPENDS = { kind: "append", client: 0, atMs: 500, times: 9, bytes: 1000 } as const;
const PLAN = {
  format: 1,
  seed: "1",
  nodes: 3,
  operations: [APPENDS],
  mishaps: [],
  healAtMs: 1500,
  settleMs: 3000,
};
const OFFLOADING = {
  store: {},
  options: {
    segmentBytesMax: 3072,
    logSizes: { objectBytesMin: 1 },
  },
  operations: [
    {
      kind: "create-topic",
      client: 0,
      atMs: 900,
      topic: 0,
      offload: true,
      localRetentionBytes: 1,
    },
    { ...APPENDS, kind: "topic-append", atMs: 900, topic: 0, partition: 0, times: 30 },
  ],
} satisfies Partial<PlanDraft>;
const GOSSIP = { discovery: { expect: 3 }, healAtMs: 4000 };

/** The nodes take such requests, and never answer them. */
function swallow(kind: ShortRequest["kind"]): void {
  vi.spyOn(SimComputer.prototype, "offer").mockImplementation(function (
    this: SimComputer,
    request,
  ) {
    return request.kind === kind || offer.call(this, request);
  });
}

/** The gossip of every node reports this state for all members. */
function believe(believed: "alive" | "failed"): void {
  vi.spyOn(SimDiscovery.prototype, "status").mockImplementation(function (this: SimDiscovery) {
    const real = status.call(this);
    return (
      real && { ...real, members: real.members.map((member) => ({ ...member, status: believed })) }
    );
  });
}

function throwing(error: Error): () => never {
  return () => {
    throw error;
  };
}

afterEach(() => void vi.restoreAllMocks());

test.each<[string, Partial<PlanDraft>, () => unknown]>([
  ["recovers-after-healing", {}, () => swallow("append")],
  ["readable-after-healing", {}, () => swallow("fetch")],
  ["latest-after-healing", {}, () => swallow("check-tail")],
  [
    "changes-after-healing",
    { finalChanges: { voter: 1, how: "demote" } },
    () => swallow("change-membership"),
  ],
  [
    "crash-known-to-all",
    { ...GOSSIP, outside: [{ node: 2, how: "power" }] },
    () => believe("alive"),
  ],
  [
    "cleanup-done",
    {
      ...GOSSIP,
      nodes: 4,
      discovery: { expect: 4, cleanupMs: 0 },
      outside: [{ node: 2, how: "power" }],
      settleMs: 5000,
    },
    () => {
      const { poll } = Discovery.prototype;
      vi.spyOn(Discovery.prototype, "poll").mockImplementation(function (this: Discovery, ...view) {
        return { ...poll.apply(this, view), change: null };
      });
    },
  ],
  ["gossip-agrees-after-healing", GOSSIP, () => believe("failed")],
  [
    "keeps-running",
    {},
    () => vi.spyOn(SimComputer.prototype, "offer").mockImplementation(throwing(new Error())),
  ],
  ["records-unaltered", {}, () => vi.spyOn(PLAIN_VALUES, "decode").mockReturnValue(null)],
  [
    "memory-freed",
    { nodes: 1, programs: [{ kind: "reader", atMs: 800, forMs: 200 }] },
    () => vi.spyOn(Budget.prototype, "release").mockReturnValue(),
  ],
  [
    "offload-done",
    OFFLOADING,
    () => vi.spyOn(SimStore.prototype, "plug").mockReturnValue(undefined as never),
  ],
])("%s can fail", async (property, draft, addBug) => {
  addBug();
  const { violation } = await runPlanAsync(planOf({ ...PLAN, ...draft }));
  expect(violation).toMatchObject({ property });
});

test("a dead object must be deleted if the grace was short before the first upload", async () => {
  vi.spyOn(ObjectSweep.prototype, "round").mockImplementation(function* () {
    yield* [];
    return NEVER;
  });
  const operations = [
    { kind: "change-settings", client: 0, atMs: 800, changes: { "offload-keep-ms": 1000 } },
    ...OFFLOADING.operations,
    { kind: "delete-topic", client: 0, atMs: 6000, topic: 0 },
  ];
  const plan = planOf({ ...PLAN, ...OFFLOADING, operations, healAtMs: 7000 });
  const { violation } = await runPlanAsync(plan);
  expect(JSON.stringify(violation)).toMatch(/offload-done.*it is not swept/);
});
