// With scheduled backups, records that were removed by hand stay on the disks until a backup has them.
// The checker `removal-can-be-undone` restores them; these tests say when their space is freed.

import { expect, test } from "vitest";
import { readPlan } from "../../../sim/commands/command-line.ts";
import { withoutExpectations } from "../../../sim/expected/expectations.ts";
import type { ScriptedRequest } from "../../../sim/plan/script.ts";
import { runPlanAsync } from "../../../sim/run-async.ts";
import { runScript, type ScriptTools } from "../../../sim/scripts/run-script.ts";

const OPTIONS = { hasScheduledBackups: true, segmentBytesMax: 4096, preallocateBytes: 512 };
const NAMES = ["n0", "n1", "n2"];
/** Many rounds of archiving. */
const REST_MS = 4000;
/** The values of `fill`. */
const FILLED_BYTES = 40 * 1000;

const fill = (topic: number): ScriptedRequest => {
  return { kind: "topic-append", topic, partition: 0, times: 40, bytes: 1000 };
};
const backUp = (node: number): ScriptedRequest => ({ kind: "backup", node, scheduled: true });
const waitFor = (ms: number): ScriptedRequest => {
  return { kind: "change-settings", changes: { "removal-wait-ms": ms } };
};

interface Tools extends ScriptTools {
  /** The size of each member's files with records. */
  sizes(): number[];
  rest(ms?: number): Promise<void>;
  untilFreed(): Promise<void>;
}

async function run(seed: string, script: (tools: Tools) => Promise<void>): Promise<void> {
  await runScript({ seed, options: OPTIONS }, async (tools) => {
    const sizes = () =>
      NAMES.map((name) =>
        [...tools.node(name).disk.durableImage()]
          .filter(([file]) => /\.(store|archive)$/.test(file))
          .reduce((sum, [, { length }]) => sum + length, 0),
      );
    await tools.cluster.leader();
    await tools.send({ kind: "append" });
    await script({
      ...tools,
      // One client would interleave requests that repeat.
      async send(...requests) {
        for (const request of requests) await tools.send(request);
      },
      sizes,
      rest: (ms = REST_MS) => tools.sleep(ms),
      async untilFreed() {
        while (Math.max(...sizes()) >= FILLED_BYTES / 2) await tools.sleep(200);
      },
    });
  });
}

test("trimmed records of default stay through a restart, until a backup has them", () =>
  run("default", async ({ send, strike, sizes, rest, untilFreed }) => {
    // After this trim the logs begin at a checkpoint, which a start has to find again.
    await send({ kind: "append", times: 10, bytes: 1000 }, { kind: "trim", keep: 0 }, backUp(0));
    await send({ kind: "append", times: 40, bytes: 1000 }, { kind: "trim", keep: 0 });
    await rest(1000);
    for (const node of [0, 1, 2]) strike({ kind: "crash", node, how: "power", downMs: 200 });
    await rest();
    expect(Math.min(...sizes())).toBeGreaterThan(FILLED_BYTES);
    await send(backUp(1));
    await untilFreed();
  }));

test("without a backup, the space is freed when the wait has run out", () =>
  run("runs out", async ({ send, sizes, rest, untilFreed }) => {
    await send(waitFor(2 * REST_MS), { kind: "create-topic", topic: 0 }, fill(0));
    await send({ kind: "delete-topic", topic: 0 });
    await rest();
    expect(Math.min(...sizes())).toBeGreaterThan(FILLED_BYTES);
    await untilFreed();
  }));

test("a wait of 0 erases at once, also what is waiting already", () =>
  run("erases", async ({ send, untilFreed }) => {
    await send({ kind: "create-topic", topic: 0 }, fill(0), { kind: "delete-topic", topic: 0 });
    await send(waitFor(0));
    await untilFreed();
  }));

test("full disks are freed without a backup", async () => {
  const plan = readPlan("scenarios/full-disks/small-disks-fill-and-are-freed.json");
  const options = { ...plan.options, hasScheduledBackups: true };
  const { verdict, violation } = await runPlanAsync({ ...withoutExpectations(plan), options });
  expect([verdict, violation]).toEqual(["pass", null]);
});

test("retention waits for no backup", () =>
  run("retention", async ({ send, node, untilFreed }) => {
    await send({ kind: "create-topic", topic: 0, retentionMs: 1000 }, fill(0));
    await send({ kind: "configure-topic", topic: 0, retentionMs: 1000 });
    expect(node("n0").host?.status().awaitedBackup).toBeUndefined();
    await untilFreed();
  }));

test("a lower retention of the cluster waits like a trim", () =>
  run("lowered", async ({ send, sizes, rest, untilFreed }) => {
    await send({ kind: "create-topic", topic: 0, retentionMs: 0 }, fill(0));
    await send({ kind: "change-settings", changes: { "topic-retention-ms": 1000 } });
    await rest();
    expect(Math.min(...sizes())).toBeGreaterThan(FILLED_BYTES);
    await send(backUp(2));
    await untilFreed();
  }));

test.each([
  ["backups succeed", true],
  ["backups fail", false],
])("endless trims stop neither compaction nor the freeing of space, if %s", (seed, hasBackups) =>
  run(seed, async ({ send, sizes }) => {
    await send({ kind: "create-topic", topic: 0 }, { kind: "create-topic", topic: 1 });
    if (!hasBackups) await send(waitFor(2400));
    const rounds = { partition: 0, times: 200, everyMs: 50 };
    const append = { kind: "topic-append", ...rounds, bytes: 1000 } as const;
    await Promise.all([
      send({ ...append, topic: 0 }),
      send({ ...append, topic: 1 }),
      send({ kind: "topic-trim", topic: 0, ...rounds }),
      hasBackups && send({ kind: "backup", node: 1, scheduled: true, times: 8, everyMs: 1200 }),
    ]);
    // Each of the two topics alone has had more.
    expect(Math.max(...sizes())).toBeLessThan(rounds.times * append.bytes);
    await send(waitFor(0));
  }),
);

test("a member that gets a snapshot during the wait says that it may lack the records", () =>
  run("snapshot", async ({ send, strike, node, rest, until, cluster }) => {
    const leader = await cluster.leader();
    const away = node(NAMES.find((name) => name !== leader) as string);
    await send({ kind: "create-topic", topic: 0 }, { kind: "create-topic", topic: 2 }, fill(2));
    strike({ kind: "crash", node: away.place, how: "power", downMs: 2 * REST_MS });
    await send(fill(0));
    await rest();
    await send({ kind: "delete-topic", topic: 0 }, fill(2));
    const lacks = (name: string) => node(name).host?.status().awaitedBackup?.mayLackRecords;
    await until(() => lacks(away.name) !== undefined, { what: "its return" });
    await rest(1000);
    expect([lacks(away.name), lacks(leader)]).toEqual([true, false]);
    await send(backUp(node(leader).place));
  }));
