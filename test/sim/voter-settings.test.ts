// Members whose configurations differ. No value may take effect because its member was elected.

import { describe, expect, test } from "vitest";
import type { SimComputer } from "../../sim/cluster/computer.ts";
import { runScript, type ScriptTools } from "../../sim/scripts/run-script.ts";
import { cases } from "../effort.ts";

const SEEDS = Array.from({ length: cases(1) }, (_, nth) => `${nth + 1}`);
const options = { segmentBytesMax: 4096 };
const HOUR = { "topic-retention-ms": 3_600_000 };
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

function verbsOf({ cluster, node, send }: ScriptTools) {
  return {
    async restartWith(name: string, settings: Partial<SimComputer>) {
      Object.assign(node(name), settings);
      await cluster.kill(name);
      await cluster.restart(name);
    },
    /** Lets the member lead for a while, and returns what it then knows. */
    async lead(name: string) {
      while ((await cluster.leader()) !== name)
        await send({ kind: "transfer", to: node(name).place });
      await send({ kind: "append", times: 10, bytes: 1000 });
      await sleep(3000);
      const { host } = node(name) as SimComputer;
      return { ...host?.survey?.(), startOffset: host?.status().startOffset };
    },
  };
}

describe.each(SEEDS)("seed %s", (seed) => {
  test("a setting of the cluster waits until all voters run with it", async () => {
    await runScript({ seed, options }, async (tools) => {
      const { restartWith, lead } = verbsOf(tools);
      await lead("n0");
      await restartWith("n1", { firstSettings: HOUR });
      expect((await lead("n1")).pendingSettings?.[0]).toMatch(
        /^topic-retention-ms=1h waits because n0 does not report it and n2 does not report it: it would delete older records/,
      );
      await restartWith("n2", { firstSettings: HOUR });
      await restartWith("n0", { firstSettings: { "topic-retention-ms": 7_200_000 } });
      expect((await lead("n1")).settings).toEqual({});

      // What n2 has reported counts neither while it is down, nor after it has dropped the value.
      await tools.cluster.kill("n2");
      await restartWith("n0", { firstSettings: HOUR });
      expect((await lead("n1")).settings).toEqual({});
      await restartWith("n2", { firstSettings: undefined });
      expect((await lead("n1")).settings).toEqual({});

      await restartWith("n2", { firstSettings: HOUR });
      expect((await lead("n1")).settings).toEqual(HOUR);
      expect(tools.logged("settings-proposed")[0]?.facts).toEqual({
        settings: "topic-retention-ms=1h",
      });
    });
  });

  test("a setting still waits when the voter that lacks it is wiped or removed", async () => {
    await runScript({ seed, options }, async (tools) => {
      const { restartWith, lead } = verbsOf(tools);
      await lead("n0");
      for (const name of ["n0", "n1"]) await restartWith(name, { firstSettings: HOUR });
      await lead("n0");
      const before = tools.node("n2").raft?.self;
      tools.strike({ kind: "wipe", node: 2, downMs: 10, returns: true });
      await tools.until(
        () => tools.node("n2").raft?.isVoter && tools.node("n2").raft?.self !== before,
      );
      expect((await lead("n0")).settings).toEqual({});
      await tools.send({ kind: "remove-member", node: 2 });
      expect((await lead("n1")).pendingSettings?.[0]).toContain("n2 was a voter");
    });
  });

  test("the bootstrap takes only those values of one member that delete nothing", async () => {
    await runScript({ seed, options }, async (tools) => {
      const { restartWith, lead } = verbsOf(tools);
      await restartWith("n0", { firstSettings: { ...HOUR, "topic-partitions": 3 } });
      expect((await lead("n0")).settings).toEqual({ "topic-partitions": 3 });
    });
  });

  test("a lone voter applies its values, but none that deletes after a restore", async () => {
    const restore = { kind: "restore", node: 0, ageMs: 1000, atMs: 20_000, downMs: 10 } as const;
    await runScript({ seed, options, nodes: 1, mishaps: [restore] }, async (tools) => {
      const { restartWith, lead } = verbsOf(tools);
      await lead("n0");
      await restartWith("n0", { firstSettings: { "groups-max": 50 } });
      expect((await lead("n0")).settings).toEqual({ "groups-max": 50 });
      await sleep(restore.atMs);
      await restartWith("n0", { firstSettings: { ...HOUR, "topic-partitions": 3 } });
      const { settings, pendingSettings } = await lead("n0");
      expect(settings).toEqual({ "groups-max": 50, "topic-partitions": 3 });
      expect(pendingSettings?.[0]).toContain("is held back after a restore");
    });
  });

  test("a lone voter that follows its settings raises a retention before it deletes", async () => {
    await runScript({ seed, options, nodes: 1 }, async (tools) => {
      const { cluster, node, send } = tools;
      const n0 = node("n0") as SimComputer;
      /** Starts it after all records have become older than five seconds. */
      const startWith = async (firstSettings: SimComputer["firstSettings"]) => {
        await cluster.kill("n0");
        await sleep(8000);
        Object.assign(n0, { firstSettings, followsSettings: true });
        await cluster.restart("n0");
        await sleep(2000);
      };
      const stateOf = () => n0.host?.survey?.()?.settings;
      const trims = () => n0.host?.status().recordsTrimmed;
      await startWith({ "topic-retention-ms": 5000, "topic-partitions": 2 });
      await send(
        { kind: "append" },
        { kind: "create-topic", topic: 0, retentionMs: 0 },
        { kind: "topic-append", topic: 0, partition: 0, times: 20, bytes: 1000 },
      );
      await startWith(HOUR);
      expect(stateOf()).toMatchObject({ ...HOUR, "topic-partitions": null });
      expect(trims()).toBe(0);

      // A value that stays the same does not undo what an operator has set.
      await send({ kind: "change-settings", changes: { "topic-retention-ms": 7_200_000 } });
      await startWith(HOUR);
      expect(stateOf()).toMatchObject({ "topic-retention-ms": 7_200_000 });
      expect(tools.logged("setting-ignored")).toHaveLength(1);

      await startWith({ "topic-retention-ms": 5000 });
      expect(trims()).toBe(20);
    });
  });

  test("a log that was begun in another way follows no value that deletes", async () => {
    await runScript({ seed, options, nodes: 1 }, async (tools) => {
      const { restartWith, lead } = verbsOf(tools);
      await tools.send({ kind: "create-topic", topic: 0, retentionMs: 0 });
      await restartWith("n0", { firstSettings: HOUR, followsSettings: true });
      const { settings, pendingSettings } = await lead("n0");
      expect(settings).toEqual({});
      expect(pendingSettings?.[0]).toContain("is held back");
    });
  });

  test("the retention of default needs a majority, and then applies under any leader", async () => {
    const shorten = (node: number, atMs: number) =>
      ({ kind: "shorten-retention", node, atMs, retentionMs: 300, downMs: 10 }) as const;
    await runScript(
      { seed, options, mishaps: [shorten(1, 1000), shorten(2, 30_000)] },
      async (tools) => {
        const { lead } = verbsOf(tools);
        await sleep(2000);
        expect((await lead("n1")).startOffset).toBe(0);
        expect((await lead("n0")).startOffset).toBe(0);
        await sleep(30_000);
        expect((await lead("n0")).startOffset).toBeGreaterThan(20);
        await tools.cluster.kill("n0");
        expect((await lead("n2")).startOffset).toBeGreaterThan(30);
      },
    );
  });
});
