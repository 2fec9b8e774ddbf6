// Records the calls to three real processes of the key-value example, while they are killed in turn and a
// fourth joins.

import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import type { RecordedCall, SequentialModel } from "../../../sim/sim.ts";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { ExampleProcess } from "./example-process.ts";

/** The empty text stands for an absent key. */
export interface KeyCall {
  readonly op: "get" | "put" | "swap";
  readonly key: string;
  readonly from: string;
  readonly to: string;
}

export const KEYS: SequentialModel<string, KeyCall, string> = {
  init: "",
  key: ({ key }) => key,
  step(value, { op, from, to }) {
    if (op === "get") return [value, value];
    return op === "swap" && value !== from ? [value, "failed"] : [to, "ok"];
  },
};

const USERS = 8;
const CALLS_BETWEEN_FAULTS = 400;

/** Three members that run, and a fourth that joins when it starts. */
export async function startStores(): Promise<ExampleProcess[]> {
  const ports = await findFreePorts(8);
  const address = (nth: number) => `127.0.0.1:${ports[nth + 4]}`;
  const peers = [0, 1, 2].flatMap((nth) => ["--peer", `n${nth}=${address(nth)}`]);
  const stores = ports.slice(0, 4).map((port, nth) => {
    const own = [
      "--name",
      `n${nth}`,
      "--address",
      address(nth),
      "--http",
      `${port}`,
      "--data",
      "data",
    ];
    const others = nth < 3 ? peers : ["--join", address(0)];
    return new ExampleProcess("key-value/server.ts", port, [...own, ...others]);
  });
  await Promise.all(stores.slice(0, 3).map((store) => store.start()));
  return stores;
}

export async function recordKeyCalls(): Promise<RecordedCall<KeyCall, string>[]> {
  const stores = await startStores();
  const calls: RecordedCall<KeyCall, string>[] = [];
  let isOver = false;
  const pick = <Item>(items: readonly Item[]) =>
    items[Math.floor(Math.random() * items.length)] as Item;

  /** It repeats the call with its id on other members, so the history shows one that takes effect twice. */
  async function call({ op, key, from, to }: KeyCall): Promise<string> {
    const command = { op: "put", key, value: to, ...(op === "swap" && { ifValue: from || null }) };
    for (; ; await sleep(20)) {
      try {
        if (op === "get") return (await pick(stores).ask(key)) ?? "";
        return (await pick(stores).ask("", command, { "idempotency-key": to })) === null
          ? "failed"
          : "ok";
      } catch (error) {
        if (isOver || `${error}`.includes(" 400 ")) throw error;
      }
    }
  }

  async function use(client: string, isDone: () => boolean): Promise<void> {
    const seen = new Map<string, string>();
    for (let nth = 0; !isDone(); nth++) {
      const key = pick(["a", "b", "c"]);
      const op = pick(["get", "get", "swap", "swap", "put"] as const);
      const input = { op, key, from: seen.get(key) ?? "", to: `${client}/${nth}` };
      const start = performance.now();
      const result = await call(input);
      calls.push({ client, input, start, end: performance.now(), result });
      if (op === "get") seen.set(key, result);
    }
  }

  async function afterMoreCalls(): Promise<void> {
    const count = calls.length + CALLS_BETWEEN_FAULTS;
    await expect.poll(() => calls.length).toBeGreaterThan(count);
  }

  async function killLeader(): Promise<void> {
    const lastTerm = ({ lines }: ExampleProcess) =>
      Number(/term (\d+)/.exec(lines.at(-1) ?? "")?.[1] ?? 0);
    const [leader] = stores.toSorted((a, b) => lastTerm(b) - lastTerm(a)) as [ExampleProcess];
    await leader.kill();
    await afterMoreCalls();
    await leader.start();
  }

  let isDone = false;
  const users = Promise.all(
    Array.from({ length: USERS }, (_, nth) => use(`user${nth}`, () => isDone)),
  );
  const strike = async () => {
    for (const fault of [killLeader, () => stores[3]?.start(), killLeader]) {
      await afterMoreCalls();
      await fault();
    }
    await afterMoreCalls();
    isDone = true;
  };
  try {
    await Promise.all([users, strike()]);
  } finally {
    [isDone, isOver] = [true, true];
  }
  return calls;
}
