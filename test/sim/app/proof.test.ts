// A test whose faults have not met the program fails or warns.

import "../../built.ts";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, test } from "vitest";
import { CLIENTS } from "../../../examples/classic-bugs/clients.ts";
import { type App, exploreApp, simulateApp } from "../../../sim/sim.ts";
import { failureOf, ONCE, watchWarnings } from "./helpers.ts";

const till: App = ({ spawn, mark }) => spawn("till", () => mark("card charged"));
const crashAt = (mark: string) => ({ kind: "crash", at: "mark", mark, forMs: 100 }) as const;
const QUIET = { seeds: 1, nodes: 1, print: () => undefined };

test("a written plan fails if no fault strikes, and names what the program has reached", async () => {
  const plan = { seed: 1, faults: [crashAt("charged")] };
  const { code, message } = await failureOf(simulateApp(plan, till));
  expect(code).toBe("proves-nothing");
  expect(message).toContain('till: mark "card charged"');
  expect((await simulateApp({ ...plan, mayMiss: true }, till)).missed).toMatchObject(plan.faults);
});

test("a written plan warns if only some faults strike", async () => {
  const warnings = watchWarnings();
  const { missed } = await simulateApp(
    { seed: 1, faults: ["paid", "card charged"].map(crashAt) },
    till,
  );
  expect(missed).toMatchObject([{ mark: "paid" }]);
  expect(warnings()).toMatch(/has not struck.*"paid"/);
});

test("unknown fields and options are refused, and a run without faults warns", async () => {
  const warnings = watchWarnings();
  const faults = [{ ...crashAt("card charged"), wenn: 1 }];
  const calls = {
    node: () => simulateApp({ seed: 1, node: 5 } as never, till),
    wenn: () => simulateApp({ seed: 1, faults }, till),
    limit: () => simulateApp({ seed: 1 }, till, { limit: 1 } as object),
    kind: () => exploreApp(till, { ...QUIET, kind: ["crash"] } as object),
  };
  for (const [name, call] of Object.entries(calls))
    await expect(call).rejects.toThrow(`no option "${name}"`);
  await simulateApp({ seed: 1 }, till);
  expect(warnings()).toContain("a run had no faults");
});

test.each<[string, App]>([
  ["spawns nothing", async ({ connect }) => void (await connect().append([{ value: "a" }]))],
  ["works after the faults", (tools) => tools.healed.then(() => till(tools))],
])("a search for crashes fails if the program %s", async (_, app) => {
  const { code } = await failureOf(exploreApp(app, { ...QUIET, kinds: ["crash"] }));
  expect(code).toBe("proves-nothing");
  expect(await exploreApp(app, { ...QUIET, kinds: [] })).toMatchObject({ faults: 0 });
});

test.each(["cairn", "kafkajs"] as const)(
  "a process that has finished is spared, although %s is still connected",
  async (name) => {
    const faults = [
      { kind: "crash", atMs: 1000, forMs: 100 },
      { kind: "crash", at: "timer", atMs: 1000, forMs: 100 },
    ] as const;
    const app: App = async (tools) => {
      await tools.connect().createTopic("events");
      await tools.spawn("producer", () => CLIENTS[name](tools).publish("a"));
      await sleep(40_000);
    };
    expect(
      (await simulateApp({ seed: 1, nodes: 1, faults, mayMiss: true }, app, ONCE)).missed,
    ).toEqual(faults);
  },
);
