// Tests the store against partitions and crashes: a get on any member sees every write that was
// acknowledged before it. fast-check draws the plans of faults, and shrinks the first that fails.
//
//   npm run build && node dist/examples/key-value/property.js 20

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { CairnError } from "cairnlog/node";
import { type App, appPlans, simulateApp } from "cairnlog/sim";
import * as fc from "fast-check";

import { KeyValueMachine } from "./machine.ts";
import { Store } from "./store.ts";

const WRITES = 8;

/** One user counts up, on one member after another, while a reader on each member watches. */
const app: App<KeyValueMachine> = async ({ embed, cluster, healed, log }) => {
  let acknowledged = 0;
  let isOver = false;

  /** Like a user whose server has crashed, it tries again when the server is back. */
  async function ask<Result>(name: string, call: (store: Store) => Promise<Result>) {
    for (; ; await sleep(100)) {
      try {
        return await call(new Store(await embed(name)));
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        log(`a call on ${name} fails: ${error.code}`);
      }
    }
  }

  async function check(name: string): Promise<void> {
    const least = acknowledged;
    const read = Number(await ask(name, (store) => store.get("count")));
    assert(read >= least, `stale read: ${name} gave ${read} after ${least} was acknowledged`);
  }

  async function watch(name: string): Promise<void> {
    while (!isOver) await check(name).then(() => sleep(250));
    await check(name);
  }

  async function count(): Promise<void> {
    for (let next = 1; next <= WRITES; next++) {
      const name = cluster.names[next % cluster.names.length] as string;
      await ask(name, (store) => store.set("count", `${next}`));
      acknowledged = next;
      await sleep(400);
    }
    isOver = true;
  }

  await Promise.all([count(), ...cluster.names.map(watch)]);
  await healed;
  for (const name of cluster.names) await check(name);
};

const plans = appPlans(fc, { kinds: ["partition", "node-crash", "power-loss"] });
const [numRuns = 20, seed = Date.now()] = process.argv.slice(2).map(Number);
const property = fc.property(plans, async (plan) => {
  await simulateApp(plan, app, { machine: () => new KeyValueMachine() });
});
await fc.assert(property, { numRuns, seed });
console.log(`no read was stale in ${numRuns} plans`);
