// Gives a program the object that `createNode` returns, with a simulated node behind it. A real node
// runs inside its program, so the program's client shares the node's links, and a spawned process
// crashes and freezes with the node.

import type { NodeHost } from "../../../src/core/node/ports.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import { EmbeddedNode } from "../../../src/embedded/embedded-node.ts";
import { joinCluster } from "../../../src/embedded/joining.ts";
import type { SimComputer } from "../../cluster/computer.ts";
import type { Computer } from "../../observe/observer.ts";
import type { NodeService } from "../../programs/node-service.ts";
import type { ProgramEnvironment } from "../../programs/program-host.ts";
import type { ProcessLine } from "../../programs/sim-channel.ts";
import type { Until } from "../../scripts/waits.ts";
import type { World } from "../../world.ts";
import type { AppMachines } from "./app-machines.ts";
import { simulatedOwnNode } from "./own-node.ts";
import type { AppProcess } from "./process.ts";

export interface EmbeddingPorts {
  readonly until: Until;
  /** Adds a line to the story. */
  tell(line: string): void;
  isSpawned(process: AppProcess): boolean;
  /** Whether the node has to add itself, as with the option `join`. No operator then does. */
  claimJoin(computer: SimComputer): boolean;
  /** Ends a spawned process, which then starts again. */
  crash(process: AppProcess, why: string): void;
}

/** One life of a node in one life of a process. */
interface Embedding {
  readonly computer: SimComputer;
  readonly process: AppProcess;
  readonly node: EmbeddedNode;
  /** Null if it does not join by itself. */
  readonly joined: Promise<void> | null;
  end(how: Stopped): void;
}

export class EmbeddedNodes {
  readonly #world: World;
  readonly #environment: ProgramEnvironment;
  readonly #machines: AppMachines | null;
  readonly #ports: EmbeddingPorts;
  readonly #embeddings = new Set<Embedding>();
  /** The nodes that the program has stopped. They start when it embeds them again. */
  readonly #stopped = new Set<Computer>();

  constructor(
    world: World,
    environment: ProgramEnvironment,
    machines: AppMachines | null,
    ports: EmbeddingPorts,
  ) {
    this.#world = world;
    this.#environment = environment;
    this.#machines = machines;
    this.#ports = ports;
  }

  /** Resolves when the node serves, and a later member when it has joined. A process gets the same object until the node ends. */
  async embed(name: string, process: AppProcess | undefined): Promise<EmbeddedNode> {
    const { computers, timeline } = this.#world.datacenter;
    const computer = computers.find((each) => each.name === name);
    if (computer === undefined) {
      const names = computers.map((each) => each.name).join(", ");
      throw new RangeError(`embed: ${name} is none of the nodes ${names}`);
    }
    if (process === undefined) throw new Error("embed: a hook cannot embed a node");
    const isServing = (): boolean =>
      !computer.isPaused && !computer.isHeld && computer.host?.status().state === "serving";
    while (!isServing()) {
      const mayStart = (): boolean => computer.host === null && this.#stopped.has(computer);
      await this.#ports.until(() => isServing() || mayStart(), { what: `${name} to start` });
      if (!mayStart()) continue;
      this.#stopped.delete(computer);
      computer.isHeld = false;
      timeline.after(0, () => computer.maybeStart());
    }
    if (process.clock !== null) process.clock.home = computer;
    const known = this.#embeddingsOf(computer).find((each) => each.process === process);
    const { node, joined } = known ?? this.#open(computer, process);
    if (joined !== null) await joined;
    return node;
  }

  nodesIn(process: AppProcess): SimComputer[] {
    return [...this.#embeddings].flatMap((each) => (each.process === process ? each.computer : []));
  }

  /** Call it when a node has stopped, or without `how` when it has crashed. */
  ended(computer: Computer, how?: Stopped): void {
    const { name } = computer;
    for (const embedding of this.#embeddingsOf(computer)) {
      const { process, end } = embedding;
      this.#embeddings.delete(embedding);
      this.#environment.loop.soon(() => {
        if (how === undefined && this.#ports.isSpawned(process))
          this.#ports.crash(process, `crashes with its node ${name}`);
        else process.run(() => end(how ?? { kind: "failed", why: `${name} has crashed` }));
      });
    }
  }

  /** Call it when a node is frozen. */
  paused(computer: Computer): void {
    for (const { process, computer: own } of this.#embeddingsOf(computer)) {
      if (!this.#ports.isSpawned(process)) continue;
      process.isOutlasted = true;
      own.whenAwake(process.freeze());
    }
  }

  #embeddingsOf(computer: Computer): Embedding[] {
    return [...this.#embeddings].filter((each) => each.computer === computer);
  }

  #open(computer: SimComputer, process: AppProcess): Embedding {
    const { connect, loop, partsFor } = this.#environment;
    const host = computer.host as NodeHost;
    const service = partsFor(computer.address).findService() as NodeService;
    // `apply` may settle a promise of the program, which runs only after a task of the loop.
    const own = this.#machines?.embed(computer.name, () => loop.soon(() => undefined));
    let end: Embedding["end"] = () => undefined;
    const node = new EmbeddedNode({
      host: { status: () => host.status(), stop: () => this.#stop(service, host) },
      own: simulatedOwnNode(host, service, process, loop),
      client: connect({}, this.#lineOf(service, process)),
      machine: own?.machine,
      applied: own?.applied ?? null,
      stopped: new Promise((resolve) => {
        end = resolve;
      }),
      closeServers: async () => undefined,
      release: async () => undefined,
    });
    const joined = this.#ports.claimJoin(computer) ? joinCluster(node, computer.address) : null;
    const embedding = { computer, process, node, joined, end };
    this.#embeddings.add(embedding);
    return embedding;
  }

  #stop(service: NodeService, host: NodeHost): void {
    const { computer } = service;
    service.run(() => {
      this.#ports.tell(`${computer.name} is stopped`);
      this.#stopped.add(computer);
      computer.isHeld = true;
      host.stop();
    });
  }

  /** The process's line, which also waits while the node is frozen, and has the node's partitions. */
  #lineOf(service: NodeService, process: AppProcess): ProcessLine {
    const { network, computers } = this.#world.datacenter;
    const { name: own } = service.computer;
    const isCut = (name: string): boolean =>
      computers.some(
        ({ name: peer }) =>
          peer === name &&
          peer !== own &&
          network.path(own, peer).cuts + network.path(peer, own).cuts > 0,
      );
    return {
      get cutUntil() {
        return process.cutUntil;
      },
      get brokenUntil() {
        return process.brokenUntil;
      },
      isCutFrom: (name) => {
        process.isOutlasted ||= isCut(name);
        return isCut(name) || process.isCutFrom(name);
      },
      send: (...message) => service.run(() => process.send(...message)),
      receive: (task) => service.run(() => process.receive(task)),
    };
  }
}
