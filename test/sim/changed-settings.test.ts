// Configurations that change while the cluster runs. Records outlive their old retention in most of these
// runs, and no member may have trimmed one.

import { describe, expect, test } from "vitest";
import type { SimComputer } from "../../sim/cluster/computer.ts";
import { runScript, type ScriptTools } from "../../sim/scripts/run-script.ts";
import { cases } from "../effort.ts";

const SEEDS = Array.from({ length: cases(1) }, (_, nth) => `${nth + 1}`);
const options = { segmentBytesMax: 4096 };
const [SHORT, HOUR] = [8000, 3_600_000];
const RETENTION = "topic-retention-ms";
const NAMES = ["n0", "n1", "n2"];

/** topic-0 follows the cluster's retention, and topic-2 has its own. */
const fileWith = (ms: number, more = {}) => ({
  firstSettings: { [RETENTION]: ms, ...more },
  declaredTopics: [
    { name: "topic-0", partitions: 1, settings: {} },
    { name: "topic-2", partitions: 1, settings: { retentionMs: ms } },
  ],
});
const NO_FILE = { firstSettings: undefined, declaredTopics: undefined };

function verbsOf({ cluster, node, send, sleep }: ScriptTools, names = NAMES) {
  const host = (name: string) => (node(name) as SimComputer).host;
  const survey = async () => host(await cluster.leader())?.survey?.();
  const restartWith = async (name: string, file: object) => {
    await cluster.kill(name);
    Object.assign(node(name), file);
    await cluster.restart(name);
    await sleep(1500);
  };
  return {
    survey,
    restartWith,
    async begin(file: object) {
      for (const name of names) await cluster.kill(name);
      for (const name of names) {
        Object.assign(node(name), file);
        await cluster.restart(name);
      }
      await sleep(4000);
      await send({ kind: "append" });
    },
    async roll(file: object) {
      for (const name of names) await restartWith(name, file);
    },
    async lead(name: string) {
      while ((await cluster.leader()) !== name)
        await send({ kind: "transfer", to: node(name).place });
    },
    fill: (bytes = 1000) =>
      send(
        { kind: "topic-append", topic: 0, partition: 0, times: 20, bytes },
        { kind: "topic-append", topic: 2, partition: 0, times: 20, bytes },
      ),
    command: (ms: number) =>
      send(
        { kind: "change-settings", changes: { [RETENTION]: ms } },
        { kind: "configure-topic", topic: 2, retentionMs: ms },
      ),
    /** The cluster's retention, and that of topic-2. */
    async retentions() {
      const values = (await survey())?.appliedValues;
      return [values?.[RETENTION], values?.["topic-2/retention"]];
    },
    /** Waits until the short retention is over, and returns how many records have expired. */
    async expired() {
      await sleep(1.5 * SHORT);
      return Math.max(...names.map((name) => host(name)?.status().recordsTrimmed ?? 0));
    },
  };
}

const run = (
  draft: Parameters<typeof runScript>[0],
  script: (verbs: ReturnType<typeof verbsOf>, tools: ScriptTools) => Promise<void>,
) =>
  runScript({ options, healAtMs: 400_000, ...draft }, (tools) =>
    script(verbsOf(tools, NAMES.slice(0, draft.nodes ?? 3)), tools),
  );

describe.each(SEEDS)("seed %s", (seed) => {
  test("nothing expires during a slow rolling restart, whoever leads", async () => {
    await run({ seed }, async (verbs, { cluster }) => {
      await verbs.begin(fileWith(SHORT));
      await verbs.lead("n0");
      await verbs.fill();
      await verbs.restartWith("n2", fileWith(HOUR));
      expect(await verbs.retentions()).toEqual([HOUR, HOUR]);
      // The only member with the new file is down, and a restarted leader has never heard from it.
      await cluster.kill("n2");
      await verbs.restartWith("n1", fileWith(SHORT));
      await verbs.lead("n1");
      expect(await verbs.expired()).toBe(0);
      await verbs.restartWith("n2", fileWith(HOUR));
      await verbs.roll(fileWith(HOUR));
      expect(await verbs.expired()).toBe(0);
      expect(await verbs.survey()).toMatchObject({ heldSettings: [], awaitedSettings: [] });
    });
  });

  test.each([1, 3])("%i nodes that were down beyond the old retention keep all", async (nodes) => {
    await run({ seed, nodes }, async (verbs, { cluster, logged }) => {
      await verbs.begin(fileWith(SHORT));
      await verbs.fill();
      for (const name of NAMES.slice(0, nodes)) await cluster.kill(name);
      await new Promise((resolve) => setTimeout(resolve, 2 * SHORT));
      await verbs.begin(fileWith(HOUR));
      expect(await verbs.expired()).toBe(0);
      expect(logged("setting-ignored")).toEqual([]);
    });
  });

  test.each([0, 1, 5])("a leader that dies %i ms into the change loses nothing", async (ms) => {
    await run({ seed }, async (verbs, { cluster, node, until, sleep, logged }) => {
      await verbs.begin(fileWith(SHORT));
      await verbs.lead("n0");
      await verbs.fill();
      await cluster.kill("n2");
      Object.assign(node("n2"), fileWith(HOUR));
      await cluster.restart("n2");
      await until(() => logged("setting-changed").length > 0);
      await sleep(ms);
      await cluster.kill("n0");
      expect(await verbs.expired()).toBe(0);
      expect(await verbs.retentions()).toEqual([HOUR, HOUR]);
    });
  });

  test("a value that deletes more waits for its command", async () => {
    await run({ seed }, async (verbs, { logged }) => {
      await verbs.begin(fileWith(HOUR));
      await verbs.fill();
      await verbs.roll(fileWith(SHORT));
      expect(await verbs.expired()).toBe(0);
      expect(logged("setting-ignored").map(({ facts }) => facts["why"])).toEqual(
        Array(3).fill(expect.stringContaining("`cairn settings set topic-retention-ms=8s`")),
      );
      await verbs.command(SHORT);
      expect(await verbs.expired()).toBeGreaterThan(30);
    });
  });

  test("files that differ undo no command, until one of them changes", async () => {
    await run({ seed }, async (verbs, { node, strike, until, sleep }) => {
      await verbs.begin(fileWith(HOUR));
      await verbs.restartWith("n1", fileWith(3 * HOUR));
      expect(await verbs.retentions()).toEqual([3 * HOUR, 3 * HOUR]);
      await verbs.command(SHORT);
      for (const name of NAMES) {
        await verbs.restartWith(name, {});
        await verbs.lead(name);
      }
      const before = node("n1").raft?.self;
      strike({ kind: "wipe", node: 1, downMs: 10, returns: true });
      await until(() => node("n1").raft?.isVoter && node("n1").raft?.self !== before);
      await sleep(3000);
      expect(await verbs.retentions()).toEqual([SHORT, SHORT]);
      // This is less than the file had, but more than the cluster has.
      await verbs.restartWith("n1", fileWith(HOUR));
      expect(await verbs.retentions()).toEqual([HOUR, HOUR]);
    });
  });

  test("a value that deletes nothing applies once all voters have it", async () => {
    await run({ seed }, async (verbs, { send, logged }) => {
      const partitions = async () => (await verbs.survey())?.settings["topic-partitions"];
      const changed = fileWith(HOUR, { "topic-partitions": 6 });
      await verbs.begin(fileWith(HOUR, { "topic-partitions": 3 }));
      for (const name of ["n0", "n1"]) await verbs.restartWith(name, changed);
      await verbs.lead("n0");
      expect(await verbs.survey()).toMatchObject({ awaitedSettings: ["topic-partitions"] });
      expect(await partitions()).toBe(3);
      await verbs.restartWith("n2", changed);
      expect(await partitions()).toBe(6);
      expect(logged("setting-ignored")).toEqual([]);
      await send({ kind: "change-settings", changes: { "topic-partitions": 2 } });
      await verbs.roll(changed);
      expect(await partitions()).toBe(2);
    });
  });

  // A log of 0.8 has the values but no notes, and its members report none of their topics.
  test("an upgrade holds what the file keeps, until a command chooses", async () => {
    await run({ seed }, async (verbs, { send, sleep }) => {
      await verbs.begin(NO_FILE);
      await send(
        { kind: "create-topic", topic: 0, retentionMs: 0 },
        { kind: "create-topic", topic: 2 },
      );
      await verbs.command(SHORT);
      await verbs.fill();
      await verbs.restartWith("n0", fileWith(HOUR));
      for (const name of ["n1", "n2"])
        await verbs.restartWith(name, { firstSettings: { [RETENTION]: HOUR } });
      await verbs.lead("n0");
      expect(await verbs.expired()).toBe(0);
      expect((await verbs.survey())?.heldSettings).toEqual([
        { topic: null, what: expect.stringMatching(/set topic-retention-ms=1h`.*ms=8s`$/) },
        { topic: "topic-2", what: expect.stringContaining("configure topic-2 --retention 8s") },
      ]);
      await send(
        { kind: "change-settings", changes: { [RETENTION]: HOUR } },
        { kind: "configure-topic", topic: 2, retentionMs: SHORT },
      );
      await sleep(1000);
      expect((await verbs.survey())?.heldSettings).toEqual([]);
      // The other members are upgraded only now.
      await verbs.roll(fileWith(HOUR));
      expect(await verbs.retentions()).toEqual([HOUR, SHORT]);
    });
  });
});
