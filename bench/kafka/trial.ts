// Measures one set-up. All its systems run at once and take short turns, so that a change in the
// machine's speed affects all readings of a round. New nodes then start one system at a time.

import { rmSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Brokers, forAll, untilListening } from "./brokers.ts";
import { type Case, COLD_CASES, findTopics } from "./cases.ts";
import type { Report, Turn } from "./report.ts";
import { attempt, orderTurns, progress, takeTurn } from "./rounds.ts";
import { type Contender, createBrokers, type JavaClient, type Setup, System } from "./systems.ts";

export interface Sizes {
  /** The seconds of load that each system gets before the first round. */
  readonly warmUp: number;
  readonly rounds: number;
  /** The length of a turn. */
  readonly ms: number;
  /** How often each system starts with new nodes. */
  readonly starts: number;
  /** The records of the topics that are read. */
  readonly records: number;
}

/** The warm-up goes through all cases this often. It is even, so that each build is first as often. */
const WARM_UP_ROUNDS = 4;
/** The longest time in the answer to a load. */
const LONGEST_AT = 3;

export class Trial {
  readonly #contenders: readonly Contender[];
  readonly #setup: Setup;
  readonly #sizes: Sizes;
  readonly #client: JavaClient;
  readonly #report: Report;
  readonly #folder: string;
  #systems: System[] = [];
  #created = 0;

  constructor(
    contenders: readonly Contender[],
    setup: Setup,
    sizes: Sizes,
    parts: { client: JavaClient; report: Report; folder: string },
  ) {
    this.#contenders = contenders;
    this.#setup = setup;
    this.#sizes = sizes;
    this.#client = parts.client;
    this.#report = parts.report;
    this.#folder = parts.folder;
  }

  /** Kills all nodes, and removes their files. */
  async stop(): Promise<void> {
    const systems = this.#systems.splice(0);
    // A client that is left open would try to connect for ever.
    for (const system of systems) await system.ask("close").catch(() => undefined);
    for (const { brokers } of systems) await forAll(brokers, "kill");
    rmSync(this.#folder, { recursive: true, force: true });
  }

  async #create(who: Contender, shared?: Brokers): Promise<System> {
    const folder = path.join(this.#folder, `${this.#created++}`.padStart(3, "0"));
    const brokers = shared ?? (await createBrokers(who, folder, this.#setup));
    const system = new System(who, brokers, this.#client, folder, this.#setup);
    this.#systems.push(system);
    return system;
  }

  /** With `isWhole`, it also measures the memory, and a failover. */
  async runWarm(cases: readonly Case[], isWhole: boolean): Promise<void> {
    // Chance decides which build gets to start first.
    for (const who of orderTurns(this.#contenders, Math.round(Math.random()))) {
      // Kafka's two settings share their brokers, because three more JVMs would disturb all turns.
      const shared = this.#systems.find(({ kind }) => kind === "kafka" && who.kind === "fsync");
      const { brokers } = await this.#create(who, shared?.brokers);
      if (shared === undefined) await forAll(brokers, "start");
    }
    await this.#createTopics(cases);
    await this.#warmUp(cases);
    for (const each of cases) await attempt(each.name, () => this.#measure(each));
    if (!isWhole) return;
    const real = this.#systems.filter(({ kind }) => kind !== "floor" && kind !== "fsync");
    const sizes = new Map(real.map((system) => [system, [system.mebibytes()]]));
    this.#report.add("memory of a node afterwards, MiB", sizes);
    if (this.#setup.nodes > 1) await attempt("failover", () => this.#measureFailover(real));
  }

  /** The floor has no transactions, and Kafka's own topic for them has no fsync. */
  #findTakers({ name }: Case, round: number): System[] {
    return orderTurns(this.#systems, round).filter(
      ({ kind }) => name !== "transact" || (kind !== "floor" && kind !== "fsync"),
    );
  }

  async #createTopics(cases: readonly Case[]): Promise<void> {
    const { records } = this.#sizes;
    const topics = new Set(cases.flatMap(({ command }) => findTopics(command)));
    for (const [nth, topic] of [...topics].entries()) {
      for (const system of orderTurns(this.#systems, nth)) {
        if (system.kind === "fsync" && !topic.startsWith("@")) continue;
        progress(`creating ${topic.replace("@", "")} in ${system.name}`);
        await system.ask(`create ${topic} ${topic.split("-").at(-1)}`);
        if (topic.startsWith("old")) await system.ask(`fill ${topic} ${records}`);
        if (topic.startsWith("singles"))
          await system.ask(`singles ${topic} ${Math.ceil(records / 6)}`);
      }
    }
  }

  async #warmUp(cases: readonly Case[]): Promise<void> {
    const weights = cases.reduce((sum, { warmUp }) => sum + warmUp, 0);
    const ms = (1000 * this.#sizes.warmUp) / WARM_UP_ROUNDS / weights;
    for (let round = 0; round < WARM_UP_ROUNDS && ms > 0; round++) {
      progress(`warm-up ${round + 1} of ${WARM_UP_ROUNDS}`);
      for (const each of cases)
        for (const system of this.#findTakers(each, round))
          await attempt(`${each.name}, ${system.name}`, () =>
            takeTurn(system, each, each.warmUp * ms),
          );
    }
  }

  async #measure(each: Case): Promise<void> {
    const { rounds, ms } = this.#sizes;
    const turns = new Map<Contender, Turn[]>();
    // A short turn connects the clients, and is not counted.
    for (const system of this.#findTakers(each, 1)) await takeTurn(system, each, ms / 5);
    for (let round = 0; round < rounds; round++)
      for (const system of this.#findTakers(each, round))
        turns.getOrInsert(system, []).push(await takeTurn(system, each, ms));
    this.#report.addTurns(each.what, turns);
    progress(`measured ${each.name}`);
  }

  async #measureFailover(systems: readonly System[]): Promise<void> {
    const pauses = new Map<Contender, number[]>();
    for (const system of systems) {
      const [leader = ""] = await system.ask("create failover-1 1");
      await system.ask("close");
      await system.ask("produce failover-1 100 1 none");
      const [answer] = await Promise.all([
        system.ask("produce failover-1 1500 1 none"),
        sleep(500).then(() => system.brokers.kill(leader)),
      ]);
      pauses.set(system, [Number(answer[LONGEST_AT])]);
      await system.ask("close");
    }
    this.#report.add("pause after `kill -9` of the leader, ms", pauses);
  }

  async runCold(): Promise<void> {
    const startsMs = new Map<Contender, number[]>();
    const turns = COLD_CASES.map(() => new Map<Contender, Turn[]>());
    // The first start is not counted. It warms the client, and fills each build's compile cache.
    for (let round = -1; round < this.#sizes.starts; round++) {
      progress(`new nodes, round ${round + 1} of ${this.#sizes.starts}`);
      for (const who of orderTurns(this.#contenders, round)) {
        if (round < 0 && who.build === undefined) continue;
        await attempt(`cold, ${who.name}`, async () => {
          const { startMs, taken } = await this.#loadNewNodes(who);
          if (round < 0) return;
          if (who.kind !== "floor") startsMs.getOrInsert(who, []).push(startMs);
          for (const [at, turn] of taken.entries()) turns[at]?.getOrInsert(who, []).push(turn);
        });
        await this.stop();
      }
    }
    for (const [at, { what }] of COLD_CASES.entries())
      this.#report.addTurns(what, turns[at] ?? new Map());
    this.#report.add("start to first acknowledgement, ms", startsMs);
  }

  /** Kafka's directories are formatted before the clock starts. */
  async #loadNewNodes(who: Contender): Promise<{ startMs: number; taken: Turn[] }> {
    const system = await this.#create(who);
    const { brokers } = system;
    const began = performance.now();
    await Promise.all([
      forAll(brokers, "start"),
      Promise.all(brokers.addresses.map(untilListening)).then(() =>
        system.ask("create @first-1 1"),
      ),
    ]);
    const startMs = performance.now() - began;
    const taken: Turn[] = [];
    for (const each of COLD_CASES) taken.push(await takeTurn(system, each, this.#sizes.ms));
    return { startMs, taken };
  }
}
