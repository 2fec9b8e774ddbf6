// What members remember of each other's logs, in whole clusters. test/core/raft/rollbacks.test.ts has the
// rules of one server.

import { expect, test } from "vitest";
import type { Observer } from "../../sim/observe/observer.ts";
import type { Plan } from "../../sim/plan/plan.ts";
import { runScript } from "../../sim/scripts/run-script.ts";
import { situation, trySeeds } from "../seeds.ts";

/** Runs a healthy cluster into the fault, and returns its warnings. */
async function waitsAfter(seed: string, finalFault: Plan["finalFault"]) {
  const waits: unknown[] = [];
  const observer: Observer = {
    noticed: (_, { what, facts }) => void (what === "election-waits" && waits.push(facts.why)),
  };
  const plan = { seed, finalFault };
  const { marks } = await runScript(
    plan,
    async ({ cluster, send }) => {
      await cluster.leader();
      await send({ kind: "append", times: 3 });
    },
    [observer],
  );
  return { waits: waits.join("\n"), marks };
}

test("rolled-back voters wait for a member that has restarted cleanly, also while it is down", () =>
  trySeeds("1", async (seed) => {
    const { waits } = await waitsAfter(seed, { kind: "stopped-survivor", survivor: 1 });
    situation(() => expect(waits).not.toBe(""));
    expect(waits).toMatch(/n1, which is down .* the wait has no limit/);
  }));

test("the wait for a dead voter ends by itself, and the warning says so", () =>
  trySeeds("1", async (seed) => {
    const { waits } = await waitsAfter(seed, { kind: "dead-voter" });
    situation(() => expect(waits).not.toBe(""));
    expect(waits).toMatch(/is down .* ends by itself, twelve election timeouts/);
    expect(waits).not.toContain("rolled-back");
  }));

test("no election waits for an instance that was replaced", async () => {
  const { waits, marks } = await waitsAfter("1", { kind: "stale-report" });
  expect(marks["wiped-votes"]).toBeGreaterThan(0);
  expect(waits).toBe("");
});

test.each([..."12345678"])(
  "a member with a new address reaches rolled-back voters before they elect a leader: seed %s",
  async (seed) => {
    const { verdict } = await runScript(
      {
        seed,
        options: { electionTimeoutMinMs: 150, electionTimeoutMaxMs: 450 },
        mishaps: [{ kind: "new-address", node: 1, isOldGone: true, atMs: 1000, downMs: 20 }],
        finalFault: { kind: "old-volumes", survivor: 1, isRestarted: false },
      },
      async ({ cluster, node, send }) => {
        await new Promise((resolve) => setTimeout(resolve, 2000));
        while ((await cluster.leader()) !== "n1")
          await send({ kind: "transfer", to: node("n1").place });
        await send({ kind: "append", times: 3 });
      },
    );
    expect(verdict).toBe("pass");
  },
);
