// Runs a user's program and the processes that it spawns, strikes those with the faults of the plan,
// and writes down what happened.

import type { CairnClient, ConnectOptions } from "../../src/client/client.ts";
import { type Environment, sleep } from "../programs/program-host.ts";
import { type AppFault, FAULTS, START_MS } from "./app-plan.ts";
import { type KafkaOptions, kafkaOptionsOf } from "./kafka-sockets.ts";
import { CURRENT, Process } from "./process.ts";

export interface AppTools {
  /** A client of the simulated cluster. It belongs to the process that calls this. */
  connect(options?: Omit<ConnectOptions, "addresses" | "credentials">): CairnClient;
  /** For kafkajs: `new Kafka({ ...kafka })`. A connection belongs to the process that opens it. */
  readonly kafka: KafkaOptions;
  /**
   * Runs `main` as a process that faults can strike. After a crash it is called again. Variables
   * outside of it survive, like a database. Resolves when it has returned.
   */
  spawn(name: string, main: () => Promise<void>): Promise<void>;
  /** Crashes the spawned process that awaits this, at exactly this point. */
  crash(): Promise<never>;
  /** Adds a line to the story of the run. */
  log(text: string): void;
  /** Resolves when the last fault is over. */
  readonly healed: Promise<void>;
}

/** Sets up the test, and throws if the result is wrong. Only the faults of the cluster strike it. */
export type App = (tools: AppTools) => Promise<void>;

interface Service {
  /** Null while it is down, and once it has returned. */
  process: Process | null;
  start(): void;
}

const RESTART_MS = 100;

export class Supervisor {
  readonly #environment: Environment;
  readonly #story: string[];
  readonly #services: Service[] = [];

  constructor(environment: Environment, story: string[]) {
    this.#environment = environment;
    this.#story = story;
  }

  /** Ends with the program, or with the first exception of any process. */
  run(app: App, faults: readonly AppFault[]): Promise<void> {
    const healed = Promise.all(faults.map((fault) => this.#strike(fault))).then(() => undefined);
    return new Promise((resolve, reject) => {
      app({
        healed,
        kafka: kafkaOptionsOf(this.#environment),
        connect: (options) => this.#environment.connect(options, CURRENT.getStore()),
        spawn: (name, main) => this.#spawn(name, main, reject),
        log: (text) => this.#tell(`${CURRENT.getStore()?.name ?? "main"}: ${text}`),
        crash: () => {
          const service = this.#services.find(({ process }) => process === CURRENT.getStore());
          if (service === undefined) throw new Error("crash: only a spawned process can crash");
          this.#tell(`${service.process?.name} crashes`);
          CURRENT.exit(() => setTimeout(this.#crash(service), RESTART_MS));
          return new Promise(() => undefined);
        },
      }).then(resolve, reject);
    });
  }

  #spawn(name: string, main: () => Promise<void>, fail: (error: unknown) => void): Promise<void> {
    return new Promise((resolve) => {
      const ended = (): void => {
        service.process = null;
        resolve();
      };
      const service: Service = {
        process: null,
        start() {
          service.process = new Process(name);
          service.process.run(() => void main().then(ended, fail));
        },
      };
      this.#services.push(service);
      service.start();
    });
  }

  async #strike(fault: AppFault): Promise<void> {
    await sleep(fault.atMs);
    const end = this.#begin(fault);
    await sleep(fault.forMs);
    end?.();
  }

  /** Returns what ends the fault, if it does not end by itself. */
  #begin({ kind, forMs, process: nth }: AppFault): (() => void) | null {
    const what = `${FAULTS[kind]} for ${forMs / 1000} s`;
    if (kind.startsWith("leader")) {
      this.#tell(`the cluster's leader ${what}`);
      return null;
    }
    const service = this.#services[nth % this.#services.length];
    if (service?.process == null) return null;
    const { process } = service;
    this.#tell(`${process.name} ${what}`);
    if (kind === "crash") return this.#crash(service);
    if (kind === "pause") return process.everything.close();
    if (kind === "no-answers") return process.answers.close();
    process.cutUntil = Math.max(process.cutUntil, this.#environment.stage.now + forMs * 1000);
    return null;
  }

  #crash(service: Service): () => void {
    service.process?.everything.close();
    service.process = null;
    return service.start;
  }

  #tell(text: string): void {
    const seconds = (this.#environment.stage.now / 1000 - START_MS) / 1000;
    this.#story.push(`${seconds.toFixed(3).padStart(8)} s  ${text}`);
  }
}
