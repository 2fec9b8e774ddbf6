// The check of linearizability, and a program in the simulator.

import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import seedrandom from "seedrandom";
import type { SequentialModel } from "../../sim/sim.ts";
import { type Bed, type Client, perCall, perRecord, type Use, type Uses } from "./bed.ts";
import { measure } from "./costs.ts";

interface Input {
  readonly key: number;
  readonly set?: string;
}

const CLIENTS = 5;
const NODES = 3;
const REGISTERS: SequentialModel<string, Input, string> = {
  init: "",
  key: ({ key }) => `${key}`,
  step: (value, { set }) => (set === undefined ? [value, value] : [set, "ok"]),
};

/** Draws the overlapping calls of some clients, in the order in which they took effect. */
function drawHistory(bed: Bed, keys: number) {
  const random = seedrandom(`${bed.options.seed} ${keys}`);
  const values = new Map<number, string>();
  const clocks: number[] = Array(CLIENTS).fill(0);
  const calls = Array.from({ length: bed.count / 3 }, (_, nth) => {
    const client = nth % CLIENTS;
    const start = (clocks[client] as number) + random();
    const [at, end] = [start + random(), start + 1 + random()];
    clocks[client] = end;
    const key = Math.floor(random() * keys);
    const input: Input = random() < 0.5 ? { key } : { key, set: bed.text(nth) };
    return { client: `user ${client}`, input, start, at, end };
  });
  return calls
    .sort((a, b) => a.at - b.at)
    .map(({ client, input, start, end }) => {
      const [value, result] = REGISTERS.step(values.get(input.key) ?? "", input, undefined);
      values.set(input.key, value);
      return { client, input, start, end, result };
    });
}

function checking(keys: number, isFloor: boolean): Use["measure"] {
  return async (bed) => {
    const [{ checkLinearizable }, calls] = [await bed.load("sim"), drawHistory(bed, keys)];
    // The floor sorts the calls, as any search must, and then uses their known order.
    const replay = (): void => {
      calls.toSorted((a, b) => a.start - b.start);
      const values = new Map<unknown, string>();
      for (const { input, result } of calls) {
        const key = REGISTERS.key?.(input);
        const [value, right] = REGISTERS.step(values.get(key) ?? "", input, result);
        values.set(key, value);
        assert(isDeepStrictEqual(right, result));
      }
    };
    return measure([], { calls: 3, records: calls.length }, async () =>
      isFloor ? replay() : assert.equal(checkLinearizable(REGISTERS, calls).verdict, "pass"),
    );
  };
}

/** Appends records one at a time, and reads them. */
async function runProgram(bed: Bed, client: Pick<Client, "createTopic" | "topic">): Promise<void> {
  const count = bed.scaled(300);
  await client.createTopic("orders");
  const orders = client.topic("orders");
  for (let nth = 0; nth < count; nth++) await orders.append(bed.messages(1, nth));
  assert.equal((await Array.fromAsync(orders.read())).length, count);
}

export const CHECK_USES: Uses = {
  "known-order": perRecord(null, checking(1, true)),
  linearizable: perRecord("known-order", checking(1, false)),
  "known-order-keys": perRecord(null, checking(1000, true)),
  "linearizable-keys": perRecord("known-order-keys", checking(1000, false)),
  "real-cluster": perCall(null, async (bed) => {
    const { startCluster } = await bed.load("testing");
    return measure([], { calls: 1 }, async () => {
      await using cluster = await startCluster({ nodes: NODES });
      await runProgram(bed, cluster.client);
    });
  }),
  "simulate-app": perCall("real-cluster", async (bed) => {
    const { simulateApp } = await bed.load("sim");
    return measure([], { calls: 1 }, (nth) =>
      simulateApp({ seed: `${bed.options.seed}-${nth}`, nodes: NODES, faults: [] }, ({ connect }) =>
        runProgram(bed, connect()),
      ),
    );
  }),
};
