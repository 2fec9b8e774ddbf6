// A user's state machine gets the program's records, and mistakes in its snapshots are found.

import { expect, test } from "vitest";
import {
  type App,
  decodeBatch,
  type EntryHead,
  type StateMachine,
  simulateApp,
} from "../../../sim/sim.ts";
import { CALM, failureOf, ONCE } from "./helpers.ts";

class Words implements StateMachine {
  topics = ["words"];
  words: string[] = [];

  apply(_: EntryHead, body: Uint8Array): void {
    for (const { value } of decodeBatch(body) ?? []) this.words.push(Buffer.from(value).toString());
  }

  snapshot(): Uint8Array {
    return Buffer.from(JSON.stringify(this.words));
  }

  restore(snapshot: Uint8Array): void {
    this.words = parse(snapshot);
  }
}

const parse = (snapshot: Uint8Array): string[] => JSON.parse(Buffer.from(snapshot).toString());

const write: App<Words> = async ({ connect }) => {
  const client = connect();
  await client.createTopic("words");
  for (const value of "abc") await client.topic("words").append([{ value }]);
};

const run = (changes: Partial<Words> & ThisType<Words>, options = {}) =>
  simulateApp(CALM, write, {
    ...ONCE,
    ...options,
    machine: () => Object.assign(new Words(), changes),
  });

test("all machines have the records after a power loss", async () => {
  const app: App<Words> = async (tools) => {
    const { cluster, connect, machines } = tools;
    await write(tools);
    await connect().transaction(async (tx) => {
      for (const value of "de") await tx.topic("words").append([{ value }]);
    });
    await cluster.cutPower();
    for (const name of cluster.names) await cluster.restart(name);
    expect((await machines()).map(({ words }) => words.join(""))).toEqual(Array(3).fill("abcde"));
  };
  await simulateApp(CALM, app, { machine: () => new Words() });
});

test("a restore that forgets the state is found", async () => {
  const { code, message } = await failureOf(run({ restore: () => undefined }));
  expect(code).toBe("machine");
  expect(message).toMatch(
    /offset 0 of words\/0.*never restored: \["a"\].*new machine: \[\].*,machine\}\)$/s,
  );
});

test("a restore that adds to the old state is found", async () => {
  const merging = run({
    restore(snapshot) {
      this.words.push(...parse(snapshot));
    },
  });
  await expect(merging).rejects.toThrow('used machine: ["a","a","b"]');
});

test("an invariant replaces the comparison", async () => {
  await run({ restore: () => undefined }, { invariant: () => null });
  await expect(run({}, { invariant: () => "too many words" })).rejects.toThrow("too many words");
});

test("a machine that gets no record proves nothing, and mistakes are refused", async () => {
  expect((await failureOf(run({ topics: ["wrods"] }))).code).toBe("proves-nothing");
  const one = new Words();
  await expect(simulateApp(CALM, write, { machine: one as never })).rejects.toThrow(
    "must be a function",
  );
  await expect(simulateApp(CALM, write, { machine: () => one })).rejects.toThrow(
    "a new machine at each call",
  );
});
