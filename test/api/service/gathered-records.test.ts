// Single records that arrive before the same turn of the node share an entry. Each caller still
// gets its own answer, and all limits hold. The test decides when a turn begins.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { LogService, type LogServiceOptions } from "../../../src/api/service/log-service.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import type { Instant, NodeId, WallMs } from "../../../src/core/base/ids.ts";
import { MemoryCluster, MemoryNode } from "./memory-node.ts";
import { SERVICE_OPTIONS } from "./service-options.ts";

function start(options: Partial<LogServiceOptions> = {}) {
  let due: (() => void) | null = null;
  const service = new LogService(
    { ...SERVICE_OPTIONS, ...options },
    {
      authorizer: { allows: (subject) => subject === "root" },
      clock: { now: () => 0 as Instant, wall: () => 1 as WallMs },
      packing: REAL_PACKING,
      telemetry: { notice: () => undefined },
      beforeTurn: (run) => {
        due = run;
      },
    },
  );
  const cluster = new MemoryCluster();
  const node = new MemoryNode(cluster, "n1", service);
  cluster.members.push({ id: "n1" as NodeId, address: "127.0.0.1:8400" });
  cluster.leader = "n1" as NodeId;
  service.attach(node);
  /** Resolves with the offset, or with the code of the fault. */
  const produce = async (text: string, caller = new Caller("root")) => {
    const answer = await service.logV1.produce(caller, Buffer.from(text));
    return isFault(answer) ? answer.code : answer.offset;
  };
  const counts = () => cluster.entries.map(({ count }) => count);
  return { service, cluster, node, produce, counts, turn: () => due?.() };
}

test("records of one turn share an entry, and each gets its own offset", async () => {
  const { cluster, produce, counts, turn } = start();
  const first = [produce("a"), produce("b"), produce("c")];
  turn();
  const second = produce("d");
  turn();
  expect(await Promise.all([...first, second])).toEqual([0, 1, 2, 3]);
  expect([cluster.texts, counts()]).toEqual([
    ["a", "b", "c", "d"],
    [3, 1],
  ]);
});

test("a record that is refused or cancelled takes no offset, and fails no other", async () => {
  const { cluster, produce, turn } = start({ recordBytesMax: 5 });
  const leaving = new Caller("root");
  const denied = produce("x", new Caller("nobody"));
  const answers = [produce("a"), produce("too long"), denied, produce("y", leaving), produce("b")];
  leaving.leave();
  turn();
  const refusals = ["record-too-large", "permission-denied", "cancelled"];
  expect(await Promise.all(answers)).toEqual([0, ...refusals, 1]);
  expect(cluster.texts).toEqual(["a", "b"]);
});

test("the fault of an entry reaches all of its callers", async () => {
  const { service, cluster, produce, turn } = start();
  cluster.leader = null;
  const answers = [produce("a"), produce("b")];
  turn();
  expect(await Promise.all(answers)).toEqual(["not-leader", "not-leader"]);
  expect(service.inFlight).toBe(0);
});

test("each record counts toward the limit of requests", async () => {
  const { service, node, produce, turn } = start({ requestsMax: 3 });
  node.mishaps.push("lose-answer");
  const answers = ["a", "b", "c", "d", "e"].map((text) => produce(text));
  turn();
  expect(await Promise.all(answers.slice(3))).toEqual(["overloaded", "overloaded"]);
  expect(service.inFlight).toBe(3);
});

test("the limit of requests holds if another request takes the room of gathered ones", async () => {
  const { service, node, produce, turn } = start({ requestsMax: 2 });
  node.mishaps.push("lose-answer", "lose-answer");
  const answers = [produce("a"), produce("b")];
  void service.checkTail(new Caller("root"));
  turn();
  expect(service.inFlight).toBe(1);
  expect(await Promise.all(answers)).toEqual(["overloaded", "overloaded"]);
});

test("a batch does not overtake records that arrived before it", async () => {
  const { service, cluster, produce, turn } = start();
  const single = produce("a");
  const none = { gzip: null, fencingToken: null, expectedEndOffset: null };
  const request = { records: [{ value: Buffer.from("b") }], producerId: 0, epoch: 0, sequence: 0 };
  const batch = service.appends.append(new Caller("root"), { ...request, ...none });
  turn();
  await Promise.all([single, batch]);
  expect(cluster.texts).toEqual(["a", "b"]);
});

test("records that arrived before a stop are still appended", async () => {
  const { service, produce, turn } = start();
  const before = produce("a");
  service.close();
  const after = produce("b");
  turn();
  expect(await Promise.all([before, after])).toEqual([0, "not-serving"]);
});

test("each caller gets the offset of its record, and shared entries stay small", async () => {
  const step = fc.tuple(fc.constantFrom(0, 1, 200, 5000, 20_000), fc.nat(5));
  const limit = fc.constantFrom(500, 1 << 20);
  await fc.assert(
    fc.property(fc.array(step, { size: "medium" }), limit, async (steps, batchBytesMax) => {
      const { cluster, produce, turn } = start({ batchBytesMax });
      const texts = steps.map(([length], at) => `${at} `.repeat(length).slice(0, length));
      const answers = texts.map((text, at) => {
        if (steps[at]?.[1] === 0) turn();
        return produce(text);
      });
      turn();
      expect(await Promise.all(answers)).toEqual([...texts.keys()]);
      expect(cluster.texts).toEqual(texts);
      for (const { count, bodyLength } of cluster.entries)
        if (count > 1) expect(bodyLength).toBeLessThanOrEqual(Math.min(16_000, batchBytesMax));
    }),
  );
});
