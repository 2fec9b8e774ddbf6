// The embedded library under the simulator. The canaries with the scenario `library` show that its
// checks can fail.

import { expect, test } from "vitest";
import {
  LIBRARY_RUNS,
  type LibraryRun,
  runLibrarySeed,
} from "../../../sim/library/library-seeds.ts";
import { simulateApp } from "../../../sim/sim.ts";
import { type CommandState, commands } from "../../../src/exports/node.ts";
import { cases } from "../../effort.ts";
import { CALM, failureOf, ONCE } from "./helpers.ts";

test.each([
  ["library", 3, "id-repeated,lease-seen,no-effect,outcome-unknown,result-lost"],
  ["library-join", 4, "join-interrupted"],
  ["library-gossip", 2, ""],
  ["library-raft", 5, ""],
  ["library-restarts", 2, ""],
])("%s keeps its promises under faults", async (name, seeds, situations) => {
  const reached = new Set<string>();
  for (let seed = 1; seed <= cases(seeds); seed++) {
    const report = await runLibrarySeed(LIBRARY_RUNS[name] as LibraryRun, `${seed}`);
    expect(report.violation).toBeNull();
    for (const situation of report.reached) reached.add(situation);
  }
  expect([...reached].sort().join()).toBe(situations);
});

class Words {
  words: string[] = [];
  apply(word: string) {
    return this.words.push(word);
  }
  snapshot(): ReturnType<CommandState["snapshot"]> {
    return Buffer.from(this.words.join());
  }
  restore(bytes: Buffer) {
    this.words = `${bytes}`.split(",");
  }
  restorePiece() {}
}

const submitWith = (make: () => Words) =>
  simulateApp(
    CALM,
    async ({ embed }) => {
      for (const word of ["a", "b", "c"]) await (await embed("n1")).submit(word);
    },
    { machine: () => commands(make()), ...ONCE },
  );

test("a run finds pieces that are read from the living state", async () => {
  class Thawed extends Words {
    override snapshot() {
      return () => [Buffer.from(this.words.join())];
    }
  }
  await submitWith(() => new Words());
  const { message } = await failureOf(submitWith(() => new Thawed()));
  expect(message).toContain("The pieces of an earlier snapshot have changed");
});

test("a run names the field that a machine with commands does not save", async () => {
  class Forgetful extends Words {
    last = "";
    override apply(word: string) {
      this.last = word;
      return super.apply(word);
    }
  }
  const { message } = await failureOf(submitWith(() => new Forgetful()));
  expect(message).toContain("loses its field `last`");
});

test("a member without a majority says that a command had no effect, and why", () =>
  simulateApp(
    CALM,
    async ({ embed, cluster, until }) => {
      const node = await embed("n1");
      cluster.isolate("n1");
      await until(() => node.status().leader === null);
      await expect(node.submit("a")).rejects.toMatchObject({
        code: "deadline-exceeded",
        message: "not done within 30000 ms: this member knows no leader; the command had no effect",
        isOutcomeUnknown: false,
      });
      await expect(node.read(() => 1)).rejects.toThrow("this member knows no leader");
      cluster.heal();
      expect(await node.submit("b")).toBe(1);
    },
    { machine: () => commands(new Words()), ...ONCE },
  ));

test.each(["leader", "follower"])("a %s leaves, and its work ends", async (role) => {
  await simulateApp(
    CALM,
    async ({ embed, cluster }) => {
      const leader = await cluster.leader();
      const isLeaving = (name: string) => (name === leader) === (role === "leader");
      const leaving = await embed(cluster.names.find(isLeaving) as string);
      const staying = await embed(cluster.names.find((name) => !isLeaving(name)) as string);
      await leaving.submit("a");
      const work = leaving.whileLeading(async () => {
        for (;;) await leaving.submit("busy");
      });
      expect(await leaving.leave()).toEqual({ kind: "clean" });
      await work;
      expect(await staying.submit("b")).toBeGreaterThan(1);
      expect(staying.status().members).toHaveLength(2);
    },
    { machine: () => commands(new Words()), ...ONCE },
  );
});
