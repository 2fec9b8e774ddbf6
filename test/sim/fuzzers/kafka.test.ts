// The Kafka fuzzer reaches its situations, and its model refuses histories that are nearly right.

import { describe, expect, test } from "vitest";
import { KafkaRun } from "../../../sim/fuzzers/kafka/kafka-run.ts";
import {
  KafkaPartitionModel,
  type ProducedBatch,
} from "../../../sim/fuzzers/kafka/partition-model.ts";
import { type KafkaSituation, SITUATIONS } from "../../../sim/fuzzers/kafka/situations.ts";
import { drawPlan, drawSeed } from "../../../sim/plan/swarm.ts";
import { ProgramHost, type SimProgram } from "../../../sim/programs/program-host.ts";
import { prepareRun } from "../../../sim/run.ts";
import { runPlanAsync } from "../../../sim/run-async.ts";

const PLANS = Array.from({ length: 40 }, (_, at) => drawSeed(`${at + 1}`, "fuzzers"))
  .filter(({ programs }) => programs !== undefined)
  .map((plan) => ({ ...plan, fuzzers: [] }));

test("the seeds of the fuzzers pass, and reach every situation", async () => {
  const reached = new Set<KafkaSituation>();
  let lossyCrashes = 0;
  for (const plan of PLANS) {
    const [planned] = plan.programs ?? [];
    if (planned?.kind !== "kafka-fuzzer") throw new Error("the plan has another program");
    const program: SimProgram = (environment) => new KafkaRun(environment, planned, reached).run();
    const host = new ProgramHost(new Map([["fuzzer", program]]));
    const { world, reportOf } = prepareRun(plan, [host], null, null);
    expect(await host.run(world), `seed ${plan.seed}`).toEqual({ kind: "pass" });
    lossyCrashes += reportOf({ kind: "pass" }).counts.lossyCrashes;
    if (reached.size === SITUATIONS.length && lossyCrashes > 0) break;
  }
  expect(SITUATIONS.filter((each) => !reached.has(each))).toEqual([]);
  expect(lossyCrashes).toBeGreaterThan(0);
});

test("a run depends only on its plan", async () => {
  const [plan] = PLANS;
  if (plan === undefined) throw new Error("no seed draws the fuzzer");
  const report = await runPlanAsync(plan);
  expect(report.verdict).toBe("pass");
  expect(await runPlanAsync(plan)).toEqual(report);
});

test("plans for runPlan leave it out", () => {
  expect(PLANS.flatMap(({ seed }) => drawPlan(seed, "fuzzers").programs ?? [])).toEqual([]);
});

describe("the model", () => {
  const TOMBSTONE_MS = 100;

  /** One producer has stored these values of one key at time 0, each in a batch of its own. */
  function stored(values: (string | null)[], tombstoneMs: number | null = TOMBSTONE_MS) {
    const model = new KafkaPartitionModel("topic", 0, tombstoneMs);
    let last: ProducedBatch | null = null;
    const batches = values.map((value, offset) => {
      last = model.newBatch([{ key: "k", value }], last, 0);
      model.stored(last, offset);
      return last;
    });
    return { model, batches };
  }

  test("refuses a batch at two offsets, and two batches at one", () => {
    const { model, batches } = stored(["a", "b"]);
    expect(() => model.stored(batches[0] as ProducedBatch, 2)).toThrow("a batch has one offset");
    const next = model.newBatch([{ key: "k", value: "c" }], null, 0);
    expect(() => model.stored(next, 1)).toThrow("an offset keeps its record");
  });

  test("refuses a copy that no client has seen, and batches out of order", () => {
    expect(() => stored(["a"]).model.audit(2)).toThrow("each record is stored once");
    const { model } = stored([]);
    const first = model.newBatch([{ key: "k", value: "a" }], null, 0);
    model.stored(model.newBatch([{ key: "k", value: "b" }], first, 0), 0);
    model.stored(first, 1);
    expect(() => model.audit(2)).toThrow("keep their order");
  });

  test("refuses an empty value in place of a tombstone", () => {
    const { model } = stored([null]);
    expect(() => model.read(0, { id: 0, key: "k", value: "" }, 0)).toThrow("as it was sent");
  });

  test("lets a trim remove only the records before it", () => {
    const { model } = stored(["a", "b"], null);
    model.askedStart = 1;
    model.missed(0, 1, { atMs: 0, endOffset: 2 });
    expect(() => model.missed(0, 2, { atMs: 0, endOffset: 2 })).toThrow("only a trim");
  });

  test("lets a value go only when the next one is committed", () => {
    const audit = (endOffset: number) => {
      const { model } = stored(["a", "b"]);
      model.missed(0, 1, { atMs: 0, endOffset });
      return model.audit(2);
    };
    expect(audit(2)).toMatchObject([{ value: "a" }]);
    expect(() => audit(1)).toThrow("the latest value of a key stays");
  });

  test("lets a tombstone go only when its time has passed since the last read of the value", () => {
    const audit = (readAtMs: number) => {
      const { model } = stored(["a", null]);
      model.read(0, { id: 0, key: "k", value: "a" }, readAtMs);
      model.missed(1, 2, { atMs: 500, endOffset: 2 });
      return model.audit(2);
    };
    expect(audit(500 - TOMBSTONE_MS)).toMatchObject([{ value: null }]);
    for (const readAtMs of [501 - TOMBSTONE_MS, 900])
      expect(() => audit(readAtMs)).toThrow("a tombstone stays");
  });
});
