// A leader that freezes refuses nothing, so only a timeout tells a client to look for the next one.

import { expect, test } from "vitest";
import { planOf } from "../../sim/plan/plan.ts";
import { outcomeOf, ProgramHost, type SimProgram, sleep } from "../../sim/programs/program-host.ts";
import { clusterPlanOf } from "../../sim/tools/app/faults/cluster-plan.ts";
import { provideTimers } from "../../sim/tools/app/runtime/app-timers.ts";
import { World } from "../../sim/world.ts";
import { type CairnClient, CairnError, type CallOptions } from "../../src/client/client.ts";
import type { Instant } from "../../src/core/base/ids.ts";

const CALLS = {
  append: (client: CairnClient, options: CallOptions) => client.append([{ value: "a" }], options),
  "an append to a topic": (client: CairnClient, options: CallOptions) =>
    client.topic("orders").append([{ value: "a" }], options),
  checkTail: (client: CairnClient, options: CallOptions) => client.checkTail(options),
  commitCursor: (client: CairnClient, options: CallOptions) => client.commitCursor("c", 0, options),
};
const CASES = Object.entries(CALLS).flatMap(([name, call]) =>
  ["timeoutMs", "signal"].map((limit) => [name, limit, call] as const),
);

test.each(CASES)(
  "%s finds the new leader, although its %s allows one attempt",
  async (_, limit, call) => {
    const successes: boolean[] = [];
    const program: SimProgram = async ({ connect, loop }) => {
      provideTimers(loop);
      await sleep(1000);
      const client = connect(limit === "timeoutMs" ? { timeoutMs: 1000 } : {});
      await client.createTopic("orders");
      await call(client, {});
      await sleep(2000);
      for (let n = 0; n < 6; n++) {
        const options = limit === "signal" ? { signal: AbortSignal.timeout(1000) } : {};
        successes.push(!((await outcomeOf<unknown>(call(client, options))) instanceof CairnError));
      }
      world.finish();
    };
    const host = new ProgramHost(new Map([["the program", program]]));
    const mishaps = [{ kind: "pause", node: "leader", atMs: 2000, forMs: 25_000 }];
    const world = new World(planOf({ ...clusterPlanOf({ seed: "1", faults: [] }), mishaps }), [
      host,
    ]);
    await host.run(world, 25_000_000 as Instant);
    expect([successes[0], ...successes.slice(3)]).toEqual([false, true, true, true]);
  },
);
