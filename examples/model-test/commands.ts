// A model-based test of account.ts. fast-check draws deposits, reads and faults in any order, and the
// model is one number. Run it in any test runner with `await fc.assert(balanceIsRight())`.

import assert from "node:assert/strict";
import { type SimulatedCluster, simulateApp } from "cairnlog/sim";
import * as fc from "fast-check";
import { Account, TOPIC } from "./account.ts";

interface Model {
  balance: number;
}

interface System {
  readonly account: Account;
  readonly cluster: SimulatedCluster;
}

type Command = fc.AsyncCommand<Model, System>;

function command(name: string, run: Command["run"]): Command {
  return { check: () => true, run, toString: () => name };
}

const deposit = (amount: number) =>
  command(`deposit ${amount}`, async (model, { account }) => {
    await account.deposit(amount);
    model.balance += amount;
  });

const readBalance = command("read the balance", async (model, { account }) => {
  assert.equal(await account.balance(), model.balance);
});

const restartLeader = command("restart the leader", async (_, { cluster }) => {
  await cluster.restart(await cluster.leader());
});

/** The next commands run during the partition. */
const partitionAll = command("partition all nodes for 1 s", async (_, { cluster }) => {
  cluster.partition(...cluster.names.map((name) => [name]));
  setTimeout(() => cluster.heal(), 1000);
});

const COMMANDS = [
  fc.integer({ min: 1, max: 100 }).map(deposit),
  ...[readBalance, restartLeader, partitionAll].map((each) => fc.constant(each)),
];

export function balanceIsRight({ hasBug = false } = {}): fc.Property<[string, Iterable<Command>]> {
  const seeds = fc.noShrink(fc.nat()).map(String);
  const drawn: fc.Arbitrary<Iterable<Command>> = fc.commands(COMMANDS, {
    maxCommands: 12,
    size: "max",
  });
  // The commands are drawn outside the run. The model is made inside, because a run may be repeated.
  return fc.property(seeds, drawn, async (seed, commands) => {
    await simulateApp(
      { seed, faults: [] },
      async ({ connect, cluster }) => {
        const client = connect();
        await client.createTopic(TOPIC);
        const real = { account: new Account(client, { hasBug }), cluster };
        await fc.asyncModelRun(() => ({ model: { balance: 0 }, real }), commands);
      },
      { runsTwice: false },
    );
  });
}
