// Runs asynchronous programs in a simulated world. They use the client library of production, which
// talks to the services of production:
//
//   program -> CairnClient -> SimChannel ~~~> NodeService -> node
//
// A cluster has recovered only when all its programs have ended. One that throws fails the run.

import { setImmediate } from "node:timers/promises";
import type { Client } from "@grpc/grpc-js";
import {
  type CairnClient,
  CairnError,
  type ConnectOptions,
  connect,
} from "../../src/client/client.ts";
import { ProgramTime } from "../../src/client/client-time.ts";
import { type Instant, NEVER } from "../../src/core/base/ids.ts";
import { Prng } from "../../src/core/base/prng.ts";
import type { RaftStatus } from "../../src/core/raft/protocol.ts";
import { type CheckFinding, firstOf, violated } from "../checks/violation.ts";
import type { ClientContext } from "../clients/sim-caller.ts";
import type { SimComputer } from "../cluster/computer.ts";
import type { ShortAnswer } from "../cluster/requests.ts";
import { REQUEST_IDS } from "../cluster/requests.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import { addressOf } from "../world/server.ts";
import type { RunVerdict, World } from "../world.ts";
import { EventLoop } from "./event-loop.ts";
import { KafkaSocket } from "./kafka/kafka-socket.ts";
import { NodeService } from "./node-service.ts";
import { type ChannelParts, type ProcessLine, SimChannel } from "./sim-channel.ts";
import { watchClient } from "./watched-client.ts";

/** What a program has besides the global timers and clocks. */
export interface ProgramEnvironment {
  readonly stage: Stage;
  readonly context: ClientContext;
  readonly loop: EventLoop;
  readonly prng: Prng;
  /** Resolves when the faults are over. */
  readonly healed: Promise<void>;
  connect(options?: Partial<ConnectOptions>, line?: ProcessLine): CairnClient;
  /** What a connection to this address is made of. */
  partsFor(address: string, line?: ProcessLine): ChannelParts;
  /** Null if no node listens there. */
  dialKafka(address: string, line?: ProcessLine): KafkaSocket | null;
  /** Adds to the events what the library's calls do not show. Undefined if nobody watches. */
  readonly note?: ((what: string) => void) | undefined;
  /** Says what the program waits for, in case the run fails because it never ends. */
  waitsFor(what: string | null): void;
  /** Calls `task` whenever a node becomes leader, before any client could know. */
  whenElected(task: (leader: SimComputer) => void): void;
}

export type SimProgram = (environment: ProgramEnvironment) => Promise<void>;

/** Give it to a world as an observer, and then call `run` with that world. */
export class ProgramHost implements Observer {
  readonly #programs: ReadonlyMap<string, SimProgram>;
  /** Each is made when the first client connects to a life of a node. */
  readonly #services = new Map<Computer, NodeService>();
  readonly #whenElected: ((leader: SimComputer) => void)[] = [];
  readonly #ledTerms = new Map<Computer, number>();
  #serviceCount = 0;
  #heal: () => void = () => undefined;

  /** Violations refer to programs by their keys. */
  constructor(programs: ReadonlyMap<string, SimProgram>) {
    this.#programs = programs;
  }

  /** As `World.runUntil`, but only once. */
  async run(world: World, until: Instant = NEVER): Promise<RunVerdict | null> {
    // Other promises of this process settle first.
    await setImmediate();
    const prng = new Prng(world.plan.seed).fork("sim.programs");
    const loop = new EventLoop(world.workload.context.timeline, prng.fork("globals"));
    loop.soon(() => this.#start(world, loop, prng));
    const restore = loop.install();
    try {
      while (world.next <= until) {
        const verdict = world.step();
        if (verdict !== null) return verdict;
        do {
          while (loop.hasTasks) await loop.drain();
          loop.runChecks();
        } while (loop.hasTasks);
      }
      return null;
    } finally {
      restore();
    }
  }

  #start(world: World, loop: EventLoop, prng: Prng): void {
    const { context, programs: running } = world.workload;
    const healed = new Promise<void>((resolve) => {
      this.#heal = () => loop.soon(resolve);
    });
    const partsFor: ProgramEnvironment["partsFor"] = (address, line = { cutUntil: 0 }) => {
      return {
        context,
        loop,
        prng,
        line,
        findService: () => {
          const service = this.#serviceAt(address, world, loop);
          return service !== null && line.isCutFrom?.(service.computer.name) ? null : service;
        },
      };
    };
    const makeClient: ProgramEnvironment["connect"] = (options = {}, line = undefined) => {
      const dial = (address: string) =>
        new SimChannel(partsFor(address, line)) as unknown as Client;
      const addresses = context.computers.map(({ address }) => address);
      const endOfTick = () => new Promise<void>((resolve) => loop.soon(resolve));
      return connect(
        { addresses, ...options },
        Object.assign(new ProgramTime(), { dial, endOfTick, isSimulated: true }),
      );
    };
    const dialKafka: ProgramEnvironment["dialKafka"] = (address, line) => {
      const parts = partsFor(address, line);
      const service = parts.findService();
      return service && new KafkaSocket(service, parts, world.observers);
    };
    const isWatched = world.observers.has("programDid");
    for (const [name, program] of this.#programs) {
      // A name may go on to say what the program checks.
      const [actor = name] = name.split(":");
      const tell = (who: string, what: string) => world.observers.notify("programDid", who, what);
      let clientCount = 0;
      const makeWatchedClient: ProgramEnvironment["connect"] = (options, line) => {
        const [client, who] = [makeClient(options, line), `${actor}, client ${++clientCount}`];
        watchClient(client, line, (what) => tell(who, what));
        return client;
      };
      running.set(name, null);
      program({
        stage: world,
        context,
        loop,
        prng: prng.fork(name),
        healed,
        connect: isWatched ? makeWatchedClient : makeClient,
        note: isWatched ? (what) => tell(actor, what) : undefined,
        partsFor,
        dialKafka,
        waitsFor: (what) => void running.set(name, what),
        whenElected: (task) => this.#whenElected.push((node) => loop.soon(() => task(node))),
      }).then(
        () => running.delete(name),
        (error) => loop.fail(error),
      );
    }
  }

  /** A node also keeps its first address for clients, like a name in DNS. */
  #serviceAt(address: string, world: World, loop: EventLoop): NodeService | null {
    const computer = world.workload.context.everyone.find((each) => {
      return each.address === address || addressOf(each.name) === address;
    });
    if (computer === undefined || computer.host === null) return null;
    const service =
      this.#services.get(computer) ??
      new NodeService(computer, computer.host, ++this.#serviceCount, world, loop);
    this.#services.set(computer, service);
    return service;
  }

  answered(node: Computer, answer: ShortAnswer): void {
    if (answer.requestId >= REQUEST_IDS && answer.kind !== "fetched")
      this.#services.get(node)?.answered("joined" in answer ? answer.joined : answer);
  }

  raftChanged(node: Computer, { role, term }: RaftStatus): void {
    if (role !== "leader" || this.#ledTerms.get(node) === term) return;
    this.#ledTerms.set(node, term);
    for (const task of this.#whenElected) task(node as SimComputer);
  }

  nodeCrashed(node: Computer): void {
    for (const ended of this.#services.get(node)?.whenEnded ?? []) ended();
    this.#services.delete(node);
  }

  nodeStopped(node: Computer): void {
    this.nodeCrashed(node);
  }

  /** Memory that is never released would starve all readers in the end. */
  outstanding(): CheckFinding | null {
    return firstOf(this.#services.values(), ({ isIdle, memory, computer: { name } }) => {
      if (!isIdle || memory.bytes === 0) return null;
      const second = `it holds ${memory.bytes} bytes for responses`;
      return violated("memory-freed", `${name} has nothing to read or to send`, second, name);
    });
  }

  healed(): void {
    this.#heal();
  }
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** The result of a call of the library, or its error. Any other error is a bug, and is thrown. */
export function outcomeOf<Result>(call: Promise<Result>): Promise<Result | CairnError> {
  return call.catch((error) => {
    if (error instanceof CairnError) return error;
    throw error;
  });
}
