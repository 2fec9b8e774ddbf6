// Scripts kill, freeze, restart and partition the processes of the program.

import "../../built.ts";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { CLIENTS } from "../../../examples/classic-bugs/clients.ts";
import { type App, type AppPlanDraft, simulateApp } from "../../../sim/sim.ts";
import { ONCE } from "./helpers.ts";

const run = async (app: App, faults: AppPlanDraft["faults"] = []) => {
  await simulateApp({ seed: 1, faults }, app, ONCE);
};

test("a process stays frozen or down until the script says otherwise", () =>
  run(async ({ cluster, spawn, until }) => {
    let [lives, ticks] = [0, 0];
    await spawn("clock", async () => {
      lives++;
      setInterval(() => ticks++, 10);
    });
    for (const [stop, start] of [
      ["freeze", "resume"],
      ["kill", "restart"],
    ] as const) {
      const before = ticks;
      for (const _ of [1, 2]) await cluster[stop]("clock");
      await sleep(500);
      expect([lives, ticks]).toEqual([1, before]);
      await cluster[start]("clock");
      await until(() => ticks > before);
    }
    expect(lives).toBe(2);
    await expect(cluster.kill("clok")).rejects.toThrow("or the processes clock");
  }));

test.each([
  ["kill", 1],
  ["restart", 2],
] as const)("a %s during a crash of the plan replaces that crash's restart", (verb, expected) =>
  run(
    async ({ cluster, spawn }) => {
      let lives = 0;
      void spawn("worker", () => sleep(60_000, lives++));
      await sleep(50);
      await cluster[verb]("worker");
      await sleep(200);
      expect(lives).toBe(expected);
    },
    [{ kind: "crash", process: "worker", atMs: 10, forMs: 100 }],
  ),
);

test("a frozen leader is replaced", () =>
  run(async ({ cluster, until }) => {
    const old = await cluster.leader();
    await cluster.freeze(old);
    expect(await cluster.leader()).not.toBe(old);
    await cluster.resume(old);
    await until(() => cluster.status(old).role === "follower");
  }));

test.each(["cairn", "kafkajs"] as const)(
  "with %s, a process reaches only its side, also after a restart",
  (name) =>
    run(async (tools) => {
      const { cluster, connect, spawn, until } = tools;
      await connect().createTopic("events");
      const sent = { minority: 0, majority: 0 };
      for (const side of ["minority", "majority"] as const)
        void spawn(side, async () => {
          const client = CLIENTS[name](tools);
          for (;;)
            await client.publish(side).then(
              () => sleep(500, sent[side]++),
              () => process.exit(1),
            );
        });
      await until(() => sent.minority > 0 && sent.majority > 0);
      const [old, before] = [await cluster.leader(), { ...sent }];
      cluster.partition(
        [old, "minority"],
        [...cluster.names.filter((node) => node !== old), "majority"],
      );
      await until(() => sent.majority > before.majority + 2);
      await cluster.restart("minority");
      await sleep(2000);
      expect(sent.minority).toBe(before.minority);
      cluster.heal();
      await until(() => sent.minority > before.minority);
    }),
);
