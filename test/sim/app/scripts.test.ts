// Regressions whose situation is too narrow to be hit by the clock. Each waits for states instead, so
// it must pass under any seed. All checkers are on, and the cluster must recover afterwards.

import { describe, expect, test } from "vitest";
import type { Observer } from "../../../sim/observe/observer.ts";
import { delay, drop, rot } from "../../../sim/plan/rows/parts.ts";
import { runScript, type ScriptTools } from "../../../sim/scripts/run-script.ts";
import { isJoint } from "../../../src/core/entries/cluster-members.ts";
import { cases } from "../../effort.ts";

const SEEDS = Array.from({ length: cases(1) }, (_, nth) => `${nth + 1}`);
/** A fault of this length ends with the script. */
const FOR_EVER_MS = 1_000_000;
const UNCACHED = { segmentBytesMax: 4096, cacheBytesMax: 0, preallocateBytes: 0 };

/** Appends records, and waits until two followers have them on their disks. */
async function fill({ cluster, node, send, until }: ScriptTools, times: number) {
  await cluster.leader();
  await send({ kind: "append", times, bytes: 1000 });
  const leader = node(await cluster.leader());
  const [one = "", two = ""] = cluster.names.filter((name) => name !== leader.name);
  const { lastIndex } = cluster.status(leader.name);
  const hasAll = (name: string) =>
    Math.min(cluster.status(name).commitIndex, cluster.status(name).durableIndex) >= lastIndex;
  await until(() => hasAll(one) && hasAll(two));
  return { leader, follower: node(one), other: node(two) };
}

describe.each(SEEDS)("seed %s", (seed) => {
  test("discovery adds a member again that returns just when it is removed", async () => {
    await runScript(
      { seed, nodes: 4, discovery: { expect: 4, cleanupMs: 1000 } },
      async (tools) => {
        const { cluster, until, logged } = tools;
        const { leader, follower } = await fill(tools, 1);
        const hasAsked = (kind: string) =>
          logged("discovery-change").some(
            ({ facts }) => facts.kind === kind && facts.member === follower.name,
          );
        await cluster.kill(follower.name);
        await until(() => hasAsked("remove"));
        await cluster.restart(follower.name);
        await until(() => hasAsked("add"));
        await until(() => leader.raft?.committedMembership.voters.length === 4);
      },
    );
  });

  test("a follower that misses the hello of the new cluster refuses the link, and joins on the next", async () => {
    const reasons = new Set<unknown>();
    const observer: Observer = { noticed: (_, { facts }) => void reasons.add(facts.why) };
    await runScript(
      { seed },
      async (tools) => {
        const { until, strike, logged } = tools;
        const path = { from: [0], to: [1] };
        await until(() => logged("cluster-founded", "n0").length > 0);
        strike(drop("hello", 1000, path), drop("heartbeat", 1000, { ...path, count: 4 }));
        strike(drop("pre-vote-request", 1000, path), drop("vote-request", 1000, path));
        await until(() => reasons.has("its hello said that its log is empty"), { withinMs: 3000 });
        await fill(tools, 1);
      },
      [observer],
    );
  });

  test("a new cluster has its feature level although a founder is lost before the first election", async () => {
    await runScript({ seed }, async (tools) => {
      const { cluster, until, logged } = tools;
      await until(() => logged("cluster-founded").length > 0);
      await cluster.kill("n2");
      const leader = await cluster.leader();
      await until(() => tools.node(leader).host?.status().featureLevel === 6);
      await tools.send({ kind: "append" });
    });
  });

  test("a trim ends the wait for a lost segment", async () => {
    await runScript({ seed, options: UNCACHED }, async (tools) => {
      const { until, send, strike, logged } = tools;
      const { name, place } = (await fill(tools, 16)).follower;
      strike(drop("refill", FOR_EVER_MS, { to: [place] }));
      strike({ kind: "lose-file", node: place, file: "first-store", downMs: 20 });
      await until(() => logged("log-lacks-start", name).length > 0);
      await send({ kind: "trim", keep: 0 });
      const { facts } = await until(() => logged("log-refilled", name)[0]);
      expect(facts.startOffset).toBeGreaterThan(0);
    });
  });

  test("a node with corrupt records serves none of them, votes, and does not lead", async () => {
    const { marks } = await runScript({ seed, options: UNCACHED }, async (tools) => {
      const { cluster, until, send, strike } = tools;
      const { leader, follower, other } = await fill(tools, 16);
      strike(drop("frame", FOR_EVER_MS), rot(follower.place, "records", 8));
      await until(() => follower.disk.isDamaged);
      for (let fromPerMille = 0; fromPerMille < 1000; fromPerMille += 50)
        await send({ kind: "read", node: follower.place, fromPerMille });
      await until(() => follower.raft?.isHoled);
      await cluster.cutPower(leader.name);
      expect(await cluster.leader()).toBe(other.name);
    });
    expect(marks["holes-filled"]).toBeGreaterThan(0);
  });

  test.each(["completes", "is given up"])(
    "a transfer of leadership during a joint membership %s",
    async (how) => {
      const { marks } = await runScript({ seed, nodes: 4, founders: 3 }, async (tools) => {
        const { cluster, until, send, strike } = tools;
        const { leader, follower, other } = await fill(tools, 1);
        await send({ kind: "add-member", node: 3, asVoter: false });
        strike(delay("append-reply", 40, 1000));
        if (how === "is given up") strike(drop("timeout-now", FOR_EVER_MS));
        const voters = [leader.place, follower.place, 3];
        void send({ kind: "set-members", voters, learners: [other.place] });
        await until(() => leader.raft && isJoint(leader.raft.membership));
        void send({ kind: "transfer", to: follower.place });
        await until(() => leader.raft?.transferTo);
        await until(() => !leader.raft?.transferTo);
        expect(await cluster.leader()).toBe((how === "completes" ? follower : leader).name);
      });
      expect(marks["transfer-in-joint"]).toBeGreaterThan(0);
    },
  );

  test("a member that has caught up with a leader no longer reports a lost majority", async () => {
    const options = { appendBytesMax: 1024, appendsInFlightMax: 1 };
    // The checkers find a member that still reports trouble at the end.
    await runScript({ seed, options }, async (tools) => {
      const { cluster, node, until, strike, logged } = tools;
      const wipe = async (name: string) => {
        const { place, life } = node(name);
        strike({ kind: "wipe", node: place, downMs: 20, returns: true });
        await until(() => node(name).life > life && cluster.status(name).durableIndex > 0);
      };
      await fill(tools, 16);
      for (const name of ["n0", "n1"]) {
        await wipe(name);
        await until(() => node(name).raft?.isVoter);
        await fill(tools, 1);
      }
      // Its first entries name members that have other disks by now.
      await wipe("n2");
      strike(
        drop("append-request", FOR_EVER_MS, { to: [2] }),
        drop("heartbeat", FOR_EVER_MS, { to: [2] }),
      );
      await cluster.restart("n2");
      await until(() => logged("majority-lost", "n2").length > 0);
    });
  });

  // The checkers tell by that request to which cluster the work belongs.
  test("the work of a group's member names the fetch that has brought its records", async () => {
    const kinds = new Map<number | null, string>();
    const named: (string | undefined)[] = [];
    const observer: Observer = {
      answered: (_, { requestId, kind }) => void kinds.set(requestId, kind),
      returned: ({ question, outcome, answeredAs }) => {
        if (question.kind === "group-work" && outcome === "ok") named.push(kinds.get(answeredAs));
      },
    };
    await runScript(
      { seed },
      async (tools) => {
        await fill(tools, 1);
        await tools.send({ kind: "create-topic", topic: 0, partitions: 4 });
        void tools.send({ kind: "topic-append", topic: 0, times: 200, everyMs: 5 });
        void tools.send({ kind: "group-member", group: 1, topics: [0], forMs: 5000 });
        await tools.until(() => named.length >= 20);
      },
      [observer],
    );
    expect(new Set(named)).toEqual(new Set(["fetched"]));
  });
});

test("a script that misses its state fails with its story", async () => {
  const run = runScript({ seed: "1", healAtMs: 2000 }, async ({ cluster }) => {
    await cluster.cutPower();
    await cluster.leader();
  });
  await expect(run).rejects.toThrow(/n0 loses power.*Waited in vain for a leader/s);
});

test("a script cannot strike with a fault that the checkers must know beforehand", async () => {
  const run = runScript({ seed: "1" }, async ({ strike }) =>
    strike({ kind: "wall-step", node: 0, byMs: 1 }),
  );
  await expect(run).rejects.toThrow(`put this "wall-step" into the plan's mishaps`);
});
