// The faults of clocks, links, disks and members that a user's program meets.

import { performance as imported } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  type App,
  type AppFault,
  type AppPlanDraft,
  appPlans,
  decodeBatch,
  type EntryHead,
  exploreApp,
  simulateApp,
} from "../../../sim/sim.ts";
import { FAULTS } from "../../../sim/tools/app/app-plan.ts";
import { drawAppPlan } from "../../../sim/tools/app/faults/draws.ts";
import { runDetails } from "../../run-details.ts";
import { failureOf, ONCE } from "./helpers.ts";

const planWith = (...faults: NonNullable<AppPlanDraft["faults"]>) => ({ seed: 1, faults });
const QUIET = { print: () => undefined };

class Sum {
  sum = 0;

  apply(_: EntryHead, body: Uint8Array): void {
    this.sum += decodeBatch(body)?.length ?? 0;
  }

  snapshot(): Uint8Array {
    return Buffer.from(`${this.sum}`);
  }

  restore(snapshot: Uint8Array): void {
    this.sum = Number(`${Buffer.from(snapshot)}`);
  }
}
const WITH_MACHINE = { machine: () => new Sum() };

test("a jump moves only the wall clock of its process, also across a restart, until it ends", () =>
  simulateApp(
    planWith({ kind: "clock-jump", process: "a", atMs: 50, forMs: 1000, byMs: -5000 }),
    async ({ spawn, now, cluster }) => {
      const errors = { a: new Set<number>(), b: new Set<number>() };
      for (const name of ["a", "b"] as const)
        void spawn(name, async () => {
          for (const began = now() - performance.now(); ; await sleep(100)) {
            errors[name].add(Date.now() - now()).add(Date.parse(new Date().toISOString()) - now());
            const monotonic = [
              performance.now(),
              imported.now(),
              process.uptime() * 1000,
              Number(process.hrtime.bigint()) / 1e6,
            ];
            for (const ms of monotonic) expect(ms).toBeCloseTo(now() - began);
          }
        });
      const errorsIn = async (ms: number) => {
        errors.a.clear();
        await sleep(ms);
        expect(Date.now()).toBe(now());
        return [...errors.a];
      };
      expect(await errorsIn(450)).toContain(-5000);
      await cluster.restart("a");
      expect(await errorsIn(400)).toEqual([-5000]);
      await sleep(300);
      expect(await errorsIn(400)).toEqual([0]);
      expect([...errors.b]).toEqual([0]);
    },
  ));

test.each([
  [-20, 1250],
  [25, 800],
])(
  "with a drift of %i percent, a second of the process takes %i ms",
  async (byPercent, trueMs) =>
    void (await simulateApp(
      planWith({ kind: "clock-drift", at: "clock", forMs: 5000, byPercent }),
      async ({ spawn, now, healed }) => {
        await spawn("a", async () => {
          const began = [Date.now(), performance.now(), now()] as const;
          await sleep(1000);
          expect([Date.now() - began[0], performance.now() - began[1], now() - began[2]]).toEqual([
            1000,
            1000,
            trueMs,
          ]);
          await healed;
          expect(Date.now()).toBe(now());
        });
      },
    )),
);

test("under a skew all clocks differ, and a process shares that of the node that it embeds", () =>
  simulateApp(planWith({ kind: "clock-skew", forMs: 1000 }), async ({ spawn, embed, now }) => {
    const errors: number[] = [];
    for (const [nth, node] of [null, null, "n0", "n0", "n1"].entries())
      await spawn(`process ${nth}`, async () => {
        if (node !== null) await embed(node);
        errors.push(Date.now() - now());
      });
    expect(errors[2]).toBe(errors[3]);
    expect(new Set([0, ...errors]).size).toBe(5);
  }));

test.each([
  ["pause", "follower"],
  ["crash", "down"],
] as const)("a %s of a process also strikes the node that it embeds", async (kind, role) => {
  const plan = planWith({ kind, at: "mark", forMs: 2000 });
  const { story } = await simulateApp(
    plan,
    async ({ spawn, embed, mark, cluster, connect, healed }) => {
      const leader = await cluster.leader();
      const name = cluster.names.find((each) => each !== leader) as string;
      void spawn("service", () => embed(name).then(() => mark("running")));
      await sleep(100);
      await connect().append([{ value: "a" }]);
      await sleep(500);
      expect(cluster.status(name).role).toBe(role);
      expect(cluster.status(name).lastIndex).toBeLessThan(cluster.status(leader).lastIndex);
      await healed;
    },
  );
  expect(story[0]).toMatch(/service, with its node n\d, /);
});

test("long faults leave a majority of the nodes running", () => {
  const pause = (process: string) =>
    ({ kind: "pause", process, atMs: 100, forMs: 60_000 }) as const;
  return simulateApp(
    planWith(pause("n0's"), pause("n1's"), pause("n2's")),
    async ({ spawn, embed, cluster, connect }) => {
      for (const name of cluster.names)
        void spawn(`${name}'s`, () => embed(name).then(() => sleep(1e6)));
      await sleep(200);
      await connect().append([{ value: "a" }]);
    },
  );
});

test.each<Pick<AppFault, "kind" | "nodes">>([
  { kind: "lossy-links" },
  { kind: "slow-links" },
  { kind: "slow-disk", nodes: [0, 1, 2] },
])(
  "$kind slows appends down, which still happen once",
  async (fault) =>
    void (await simulateApp(
      planWith({ ...fault, atMs: 1000, forMs: 20_000 }),
      async ({ connect }) => {
        const client = connect();
        const timeAppends = async () => {
          const began = Date.now();
          for (let count = 0; count < 20; count++) await client.append([{ value: "a" }]);
          return Date.now() - began;
        };
        const usualMs = await timeAppends();
        await sleep(1000);
        expect(await timeAppends()).toBeGreaterThan(3 * usualMs);
        expect(await client.checkTail()).toBe(40);
      },
    )),
);

/** Every member runs a process that appends, and reads its own machine. */
const service: App<Sum> = async ({
  spawn,
  embed,
  cluster,
  onMemberAdded,
  healed,
  machines,
  log,
}) => {
  let [acknowledged, isOver] = [0, false];
  const running: Promise<void>[] = [];
  const start = (name: string) =>
    running.push(
      spawn(`service of ${name}`, async () => {
        const node = await embed(name);
        do {
          await node.append([{ value: "+" }]);
          const least = ++acknowledged;
          await node.linearizable();
          expect(node.machine.sum).toBeGreaterThanOrEqual(least);
          await sleep(1500);
        } while (!isOver);
        log(`ends among ${(await node.client.servers()).length} members`);
      }),
    );
  cluster.names.forEach(start);
  onMemberAdded(start);
  await healed;
  await sleep(100);
  isOver = true;
  await Promise.all(running);
  expect(new Set((await machines()).map(({ sum }) => sum)).size).toBe(1);
};

test.each([
  ["wipe", /n\d loses its disk.*service of n\d: ends among 3/s],
  ["remove-member", /n\d is removed.*service of n\d: ends among 3/s],
  ["add-member", /n3 starts.*service of n3: ends among 4/s],
] as const)("a service with a machine goes on through %s", async (kind, told) => {
  const { story } = await simulateApp(
    planWith({ kind, atMs: 2000, forMs: 2000 }),
    service,
    WITH_MACHINE,
  );
  expect(story.join("\n")).toMatch(told);
});

test("a wipe empties the disk, and a removal shrinks the cluster", async () => {
  await simulateApp(
    planWith({ kind: "wipe", nodes: [1], atMs: 100, forMs: 100 }),
    async ({ cluster, until }) => {
      await until(() => cluster.status("n1").role === "down");
      await until(() => !["down", "starting"].includes(cluster.status("n1").role));
      expect(cluster.status("n1").lastIndex).toBe(0);
    },
  );
  await simulateApp(
    planWith({ kind: "remove-member", nodes: [1], forMs: 2000 }),
    async ({ connect, healed }) => {
      const client = connect();
      await sleep(1500);
      expect(await client.servers()).toHaveLength(2);
      await healed;
      expect(await client.servers()).toHaveLength(3);
    },
  );
});

test("the default search passes that service", () =>
  exploreApp(service, { ...WITH_MACHINE, ...QUIET, seeds: 4 }));

test("default seeds draw every kind but stalls", () => {
  const faults = Array.from({ length: 100 }, (_, seed) => drawAppPlan(`${seed}`).faults).flat();
  expect(new Set([...faults.map(({ kind }) => kind), "stall"])).toEqual(
    new Set(Object.keys(FAULTS)),
  );
});

/**
 * Two holders take turns with a lease, which each judges by its own clock. The check and the write are
 * one step, so only a wrong clock can let an old holder write.
 */
const leasing =
  (isFenced: boolean): App =>
  async ({ spawn, healed }) => {
    const lease = { token: 0, until: 0 };
    const written: number[] = [];
    const hold = async () => {
      let own = { ...lease };
      for (let round = 0; round < 30; round++, await sleep(200)) {
        if (Date.now() >= lease.until)
          own = { ...Object.assign(lease, { token: lease.token + 1, until: Date.now() + 1100 }) };
        if (Date.now() < own.until && !(isFenced && own.token < (written.at(-1) ?? 0)))
          written.push(own.token);
      }
    };
    await Promise.all([spawn("holder 1", hold), spawn("holder 2", hold), healed]);
    expect(written).toEqual(written.toSorted((one, other) => one - other));
  };

test("a lease without fencing fails early in the default search, by one fault of a clock", async () => {
  const { plan, message } = await failureOf(exploreApp(leasing(false), { forMs: 200_000 }));
  // A loaded machine needs the longer time. The default one suffices for a hundred such runs.
  expect(Number(/found in run (\d+)/.exec(message)?.[1])).toBeLessThan(12);
  expect(plan?.faults).toMatchObject([{ kind: "clock-jump" }]);
  expect(message).toMatch(/holder \d has a clock that is [\d.]+ s (ahead|behind)/);
  expect((await failureOf(simulateApp(plan as AppPlanDraft, leasing(false)))).code).toBe("threw");
});

test("with fencing it passes", async () => {
  const { isSwept } = await exploreApp(leasing(true), { ...QUIET, sweep: true, seeds: 2 });
  expect(isSwept).toBe(true);
});

test("fast-check shrinks a plan to the one that exploreApp gets from its seed", async () => {
  const plans = appPlans(fc);
  const property = fc.property(
    plans,
    async (plan) => void (await simulateApp(plan, leasing(false), ONCE)),
  );
  const { counterexample, counterexamplePath } = await runDetails(property, {
    seed: 1,
    numRuns: 50,
  });
  const { seed, faults } = counterexample?.[0] ?? expect.unreachable();
  const { plan } = await failureOf(
    exploreApp(leasing(false), { ...QUIET, firstSeed: Number(seed), seeds: 1, forMs: 0 }),
  );
  expect(drawAppPlan(seed).faults.length).toBeGreaterThan(4);
  expect(faults).toHaveLength(1);
  expect(faults).toEqual(plan?.faults);
  const [replayed] = await fc.sample(plans, { seed: 1, path: `${counterexamplePath}`, numRuns: 1 });
  expect(replayed?.faults).toEqual(faults);
});

test.each([
  [{ kind: "crash", forMs: 1, byMs: 5 }, /take `byMs`/],
  [{ kind: "clock-drift", forMs: 1, byPercent: -100 }, /byPercent/],
  [{ kind: "add-member", forMs: 1, nodes: [0] }, /take `nodes`/],
] as const)("a fault with a wrong field is refused: %j", (fault, message) =>
  expect(simulateApp(planWith(fault), async () => undefined)).rejects.toThrow(message),
);
