// Tests the store against faults of nodes and links: users on all members read and swap one key, and their
// calls must be linearizable. fast-check draws the plans of faults, and shrinks the first that fails.
//
//   node examples/key-value/property.ts 20

import { setTimeout as sleep } from "node:timers/promises";
import { CairnError } from "cairnlog/node";
import { type App, appPlans, type SequentialModel, simulateApp } from "cairnlog/sim";
import * as fc from "fast-check";

import { newMachine } from "./store.ts";

type Value = string | null;
type Input = "get" | { readonly from: Value; readonly to: string };

const register: SequentialModel<Value, Input, Value | boolean> = {
  init: null,
  step(value, input) {
    if (input === "get") return [value, value];
    return value === input.from ? [input.to, true] : [value, false];
  },
};

const app: App<ReturnType<typeof newMachine>> = async ({ embed, cluster, history }) => {
  const calls = history(register);

  async function swap(name: string, to: string): Promise<void> {
    const node = await embed(name);
    const from = (await calls.call("get", () => node.read((store) => store.get("key")))) as Value;
    const command = { op: "put", key: "key", value: to, ifValue: from } as const;
    await calls.call({ from, to }, async () => (await node.submit(command)) !== null);
  }

  async function user(name: string, nth: number): Promise<void> {
    for (let round = 0; round < 8; round++) {
      await sleep(300 + 70 * nth);
      // The call fails if its member crashes.
      await swap(name, `${name}/${round}`).catch((error: unknown) => {
        if (!(error instanceof CairnError)) throw error;
      });
    }
  }

  await Promise.all(cluster.names.map(user));
};

const plans = appPlans(fc, {
  kinds: ["partition", "node-crash", "power-loss", "node-pause", "lossy-links"],
});
const [numRuns = 20, seed = Date.now()] = process.argv.slice(2).map(Number);
const property = fc.property(plans, async (plan) => {
  await simulateApp(plan, app, { machine: newMachine });
});
await fc.assert(property, { numRuns, seed });
console.log(`all calls were linearizable in ${numRuns} plans`);
