// Runs the embedded library under faults: users on every member submit and read, the leader does some
// work, and a trim keeps forcing snapshots on members that were away. The cluster then falls silent.

import { setTimeout as sleep } from "node:timers/promises";
import { CairnError } from "../../src/client/errors.ts";
import { Prng } from "../../src/core/base/prng.ts";
import { COMMAND_TOPIC } from "../../src/embedded/commands/batch.ts";
import { type CommandMachine, commands } from "../../src/embedded/commands/command-machine.ts";
import type { EmbeddedNode } from "../../src/embedded/embedded-node.ts";
import type { AppTools } from "../tools/app/app-tools.ts";
import { simulateApp } from "../tools/app/simulate-app.ts";
import { joinAndLeave, LATER_MEMBER } from "./joining-run.ts";
import { Ledger, type LedgerCommand } from "./ledger.ts";
import { type LibraryChecks, promised } from "./library-checks.ts";

type LedgerMachine = CommandMachine<Ledger>;
type LedgerNode = EmbeddedNode<LedgerMachine>;

const FAULTS = 6;
/** A member learns within this time that it no longer leads. */
const STEP_DOWN_MS = 3000;
/** Small files and steps, so that a short run has snapshots, and restores them over many turns. */
const OPTIONS = {
  segmentBytesMax: 8192,
  logSizes: { applyBytesMax: 256, checkpointFirstBytes: 128 },
};

const WITH_LEDGER = {
  machine: () => commands(new Ledger()),
  runsTwice: false,
  busyLimitMs: 60_000,
};
const REMOVAL = { kind: "remove-member", nodes: [2], atMs: 500, forMs: 20_000 } as const;

/** Rejects with an AppFailure if a promise is broken. */
export async function runCommands(seed: string, checks: LibraryChecks): Promise<void> {
  const app = (tools: AppTools<LedgerMachine>) => new LibraryRun(tools, checks, seed).run();
  await simulateApp({ seed, faults: [], options: OPTIONS }, app, WITH_LEDGER);
  await simulateApp({ seed, faults: [REMOVAL] }, checkRemoval, WITH_LEDGER);
}

export async function runJoining(seed: string, checks: LibraryChecks): Promise<void> {
  const plan = { seed, faults: [LATER_MEMBER], options: OPTIONS };
  await simulateApp(plan, joinAndLeave(seed, checks), WITH_LEDGER);
}

/** A member that is removed while it reads hears that within seconds. */
async function checkRemoval({ embed }: AppTools<LedgerMachine>): Promise<void> {
  const node = await embed("n2");
  await node.submit({ tag: "first" });
  let error: unknown = null;
  for (
    const endMs = Date.now() + REMOVAL.forMs;
    error === null && Date.now() < endMs;
    await sleep(100)
  )
    error = await node
      .read(() => null, { timeoutMs: STEP_DOWN_MS })
      .catch((thrown: unknown) => thrown);
  const isTold = error instanceof CairnError && error.code === "removed";
  promised("removal-told", isTold, `the reads of a removed member end with ${error}`);
}

class LibraryRun {
  readonly #tools: AppTools<LedgerMachine>;
  readonly #checks: LibraryChecks;
  readonly #prng: Prng;
  readonly #withIds: LedgerCommand[] = [];
  readonly #working = new Map<number, AbortSignal>();
  #lastTag = 0;
  #isQuiet = false;

  constructor(tools: AppTools<LedgerMachine>, checks: LibraryChecks, seed: string) {
    this.#tools = tools;
    this.#checks = checks;
    this.#prng = new Prng(seed).fork("library");
  }

  async run(): Promise<void> {
    const { cluster, machines } = this.#tools;
    const { names } = cluster;
    const leading = Promise.all(names.map((name) => this.#lead(name)));
    const users = names.flatMap((name) => [
      this.#submit(name),
      this.#submit(name),
      this.#read(name),
    ]);
    await Promise.race([leading, Promise.all([...users, this.#trim(), this.#strike()])]);
    await Promise.race([leading, this.#checkSilence()]);
    for (const { state } of await machines()) this.#checks.atEnd(state);
  }

  async #submit(name: string): Promise<void> {
    const prng = this.#prng;
    while (!this.#isQuiet) {
      const node = await this.#tools.embed(name);
      const hasId = prng.chance(1, 4);
      const repeat = hasId && this.#withIds.length > 0 && prng.chance(1, 2);
      const command = repeat ? prng.pick(this.#withIds.slice(-8)) : this.#drawCommand();
      if (hasId && !repeat) this.#withIds.push(command);
      const options = {
        id: hasId ? command.tag : undefined,
        timeoutMs: prng.pick([300, 30_000, 30_000]),
      };
      await this.#checks.submit(command, hasId ? null : node, () => node.submit(command, options));
      await sleep(prng.pick([1, 20, 300]));
    }
  }

  #drawCommand(): LedgerCommand {
    const tag = `c${++this.#lastTag}`;
    if (this.#prng.chance(1, 8)) return { tag, isRefused: true };
    return this.#prng.chance(1, 6) ? { tag, leaseMs: this.#prng.pick([5, 100, 1000]) } : { tag };
  }

  async #read(name: string): Promise<void> {
    while (!this.#isQuiet) {
      const node = await this.#tools.embed(name);
      await this.#checks.read(name, (query) => node.read(query));
      await sleep(this.#prng.pick([1, 10, 200]));
    }
  }

  /** It ends only by throwing, or with the run. */
  async #lead(name: string): Promise<void> {
    for (; ; await sleep(10)) {
      const node = await this.#tools.embed(name);
      await node.whileLeading((signal, term) => this.#work(node, signal, term));
    }
  }

  async #work(node: LedgerNode, signal: AbortSignal, term: number): Promise<void> {
    promised(
      "work-while-leading",
      !this.#working.has(term),
      `term ${term} has two runs of the work`,
    );
    this.#working.set(term, signal);
    for (let lostMs = 0; !signal.aborted; await sleep(100)) {
      const status = node.status();
      if (status.role !== "leader" || status.term !== term) lostMs += 100;
      promised("work-while-leading", lostMs < STEP_DOWN_MS, `the work of term ${term} goes on`);
    }
  }

  async #trim(): Promise<void> {
    const topic = this.#tools.connect().topic(COMMAND_TOPIC);
    for (; !this.#isQuiet; await sleep(400)) {
      try {
        await topic.trim(await topic.checkTail());
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
      }
    }
  }

  /** Each fault begins while some member has just sent a batch. */
  async #strike(): Promise<void> {
    const { cluster, embed, until } = this.#tools;
    const prng = this.#prng;
    for (let left = FAULTS; left > 0; left--) {
      await sleep(300 + prng.below(500));
      const leader = await cluster.leader();
      const name = prng.chance(1, 2) ? leader : prng.pick(cluster.names);
      const node = await embed(name);
      const { lastIndex } = cluster.status(leader);
      const command = this.#drawCommand();
      const call = this.#checks.submit(command, node, () => node.submit(command));
      const untilMs = Date.now() + 100;
      await until(() => cluster.status(leader).lastIndex > lastIndex || Date.now() > untilMs);
      const kind = prng.pick(["isolate", "isolate", "freeze", "kill", "cutPower"] as const);
      await cluster[kind](name);
      await sleep(prng.pick([100, 1500, 4000]));
      if (kind === "isolate") cluster.heal();
      else await (kind === "freeze" ? cluster.resume(name) : cluster.restart(name));
      await call;
    }
    this.#isQuiet = true;
  }

  /** Without any call, the leader works and leases end. Then reads leave the log as it is. */
  async #checkSilence(): Promise<void> {
    const { cluster, embed, machines } = this.#tools;
    const nodes = await Promise.all(cluster.names.map(embed));
    const [node, command] = [this.#prng.pick(nodes), { tag: "last", leaseMs: 2000 }];
    await this.#checks.submit(command, node, () => node.submit(command));
    await sleep(10_000);
    for (const { state } of await machines())
      promised("machine-woken", state.leases.length === 0, "a lease outlives 10 s of silence");
    const leader = await cluster.leader();
    const { term, lastIndex } = cluster.status(leader);
    promised(
      "work-while-leading",
      this.#working.get(term)?.aborted === false,
      `${leader} does not work`,
    );
    for (const each of nodes)
      await this.#checks.read("a silent member", (query) => each.read(query));
    promised(
      "read-writes-nothing",
      cluster.status(leader).lastIndex === lastIndex,
      "the log has grown",
    );
  }
}
