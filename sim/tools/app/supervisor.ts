// Runs a user's program and the processes that it spawns, starts those again after a crash, and ends
// them all with the run.

import type { CairnClient, ConnectOptions } from "../../../src/client/client.ts";
import { type Environment, sleep } from "../../programs/program-host.ts";
import {
  describeStatuses,
  ScriptedCluster,
  type SimulatedCluster,
} from "../../scripts/scripted-cluster.ts";
import { NeverReached, type Until, Waits } from "../../scripts/waits.ts";
import type { World } from "../../world.ts";
import type { AppFault } from "./app-plan.ts";
import { CURRENT, Process } from "./process.ts";
import { type KafkaOptions, kafkaOptionsOf } from "./runtime/kafka-sockets.ts";
import type { ProcessEvents } from "./runtime/process-object.ts";
import type { Story } from "./story.ts";
import { Strikes } from "./strikes.ts";

export interface AppTools {
  /** A client of the simulated cluster. It belongs to the process that calls this. */
  connect(options?: Omit<ConnectOptions, "addresses" | "credentials">): CairnClient;
  /** Finds the leader, and kills, restarts and partitions nodes. */
  readonly cluster: SimulatedCluster;
  /** Waits until a condition holds. It is checked after every event, or every 100 ms if it is async. */
  readonly until: Until;
  /** For kafkajs: `new Kafka({ ...kafka })`. A connection belongs to the process that opens it. */
  readonly kafka: KafkaOptions;
  /**
   * Runs `main` as a process that faults can strike. After a crash it is called again. Variables
   * outside of it survive, like a database. Resolves when it has returned.
   */
  spawn(name: string, main: () => Promise<void>): Promise<void>;
  /** Crashes the spawned process that awaits this, at exactly this point. */
  crash(): Promise<never>;
  /** Await it at a point where faults should strike. It takes no time otherwise. */
  mark(name: string): Promise<void>;
  /**
   * Calls `hook` when the calling process crashes or the run ends, or at once if that has happened.
   * The restart waits for it. Returns the function that removes it.
   */
  onCrash(hook: () => unknown): () => void;
  /** Adds a line to the story of the run. */
  log(text: string): void;
  /** Resolves when the last fault of the plan is over. */
  readonly healed: Promise<void>;
}

/** Sets up the test, and throws if the result is wrong. Only the faults of the cluster strike it. */
export type App = (tools: AppTools) => Promise<void>;

export type Failure =
  | { readonly code: "threw"; readonly cause: unknown }
  | { readonly code: "never-reached"; readonly cause: NeverReached }
  | { readonly code: "never-ends" | "violation"; readonly cause: string };

interface Service {
  readonly name: string;
  readonly main: () => Promise<void>;
  /** Resolves what `spawn` has returned. */
  readonly ended: () => void;
  /** Null while it is down, and once it has returned. */
  process: Process | null;
  /** Set from a deployment's SIGTERM until the process has ended. */
  down?: ((start: () => void) => void) | undefined;
}

const RESTART_MS = 100;
/** From SIGTERM to SIGKILL, as in Kubernetes. */
const GRACE_MS = 30_000;
/** How long the hooks may take at the end of a run. */
const HOOKS_MS = 60_000;

export class Supervisor implements ProcessEvents {
  readonly strikes: Strikes;
  readonly #environment: Environment;
  readonly #story: Story;
  readonly #waits: Waits;
  readonly #cluster: SimulatedCluster;
  readonly #services: Service[] = [];
  readonly #processes: Process[] = [];
  readonly #hooks: Promise<void>[] = [];
  #failure: Failure | null = null;
  #isOver = false;
  #stop: () => void = () => undefined;

  constructor(world: World, environment: Environment, story: Story) {
    this.#environment = environment;
    this.#story = story;
    const describeState = () => describeStatuses(world.nodes);
    this.#waits = new Waits(environment.loop, describeState, () => CURRENT.getStore());
    const tell = (line: string) => story.headline(line);
    this.#cluster = new ScriptedCluster(world.datacenter, this.#waits.until, tell);
    this.strikes = new Strikes(world, environment.loop, story, {
      nth: (nth) => this.#services[nth % this.#services.length]?.process ?? null,
      has: (process) => this.#serviceOf(process) !== undefined,
      crash: (process) => this.#crash(this.#serviceOf(process) as Service),
      deploy: (process, down) => this.#deploy(this.#serviceOf(process) as Service, down),
    });
  }

  get spawned(): number {
    return this.#services.length;
  }

  /** Ends with the program, or with the first failure of any process. `hints` may explain a hang. */
  async run(
    app: App,
    faults: readonly AppFault[],
    limitMs: number,
    hints: () => string[],
  ): Promise<Failure | null> {
    const { loop } = this.#environment;
    await new Promise<void>((stop) => {
      this.#stop = stop;
      this.strikes.arm(faults);
      void this.strikes.healed.then(() =>
        loop.after(Math.ceil(limitMs * 1000), () => this.#timeIsUp(limitMs, hints())),
      );
      this.#launch("main", () => app(this.#tools()), stop);
    });
    // Rejections of the last event are found when it has ended.
    await new Promise<void>((next) => loop.after(0, next));
    this.#isOver = true;
    for (const process of this.#processes) void this.#kill(process);
    await Promise.race([Promise.all(this.#hooks), sleep(HOOKS_MS)]);
    return this.#failure;
  }

  #tools(): AppTools {
    const { connect } = this.#environment;
    return {
      cluster: this.#cluster,
      until: this.#waits.until,
      healed: this.strikes.healed,
      kafka: kafkaOptionsOf(this.#environment, (text) => this.warn(CURRENT.getStore(), text)),
      connect: (options) => {
        this.strikes.sawTimeout(options?.timeoutMs ?? 0);
        return connect(options, CURRENT.getStore());
      },
      spawn: (name, main) =>
        new Promise((ended) => {
          const service = { name, main, ended, process: null };
          this.#services.push(service);
          this.#start(service);
        }),
      log: (text) => this.#story.headline(`${CURRENT.getStore()?.name ?? "main"}: ${text}`),
      crash: () => {
        const process = CURRENT.getStore();
        const service = this.#serviceOf(process);
        if (service !== undefined) this.#restart(service, "crashes");
        else if (!process?.isDead) throw new Error("crash: only a spawned process can crash");
        return new Promise(() => undefined);
      },
      mark: (name) =>
        new Promise((resolve) => {
          const process = CURRENT.getStore();
          if (process === undefined) resolve();
          else process.pass("mark", resolve, name);
        }),
      onCrash: (hook) => {
        const process = CURRENT.getStore();
        if (process === undefined) throw new Error("onCrash: a hook cannot add a hook");
        process.crashHooks.add(hook);
        if (process.isDead) void this.#kill(process);
        return () => void process.crashHooks.delete(hook);
      },
    };
  }

  #launch(name: string, main: () => Promise<void>, ended: () => void, service?: Service): void {
    const process = new Process(name, {
      loop: this.#environment.loop,
      reached: (...point) => this.strikes.reached(...point),
      threw: (_, error) => {
        if (!process.events.emit("uncaughtException", error)) this.#threw(process, error);
      },
    });
    this.#processes.push(process);
    if (service !== undefined) service.process = process;
    process.run(() => {
      (async () => main())().then(
        () => process.isDead || ended(),
        (error) => this.#threw(process, error),
      );
    });
  }

  #start(service: Service): void {
    const ended = (): void => {
      if (service.down !== undefined) this.#crash(service);
      else {
        service.process = null;
        service.ended();
      }
    };
    if (!this.#isOver) this.#launch(service.name, service.main, ended, service);
  }

  #serviceOf(process: Process | undefined): Service | undefined {
    return this.#services.find((service) => service.process === process);
  }

  #kill(process: Process): Promise<void> {
    const hooks = process.kill().catch((error) => this.#fail("a hook has thrown", error));
    this.#hooks.push(hooks);
    return hooks;
  }

  /** Returns the function that starts it again. During a deployment, the deployment does that. */
  #crash(service: Service): () => void {
    const { process, down } = service;
    service.process = null;
    service.down = undefined;
    const hooks = this.#kill(process as Process);
    const start = () =>
      void hooks.then(() => {
        this.#story.event(`${service.name} starts again`);
        this.#start(service);
      });
    if (down === undefined) return start;
    CURRENT.run(undefined, down, start);
    return () => undefined;
  }

  #deploy(service: Service, down: (start: () => void) => void): void {
    const [process, { loop }] = [service.process as Process, this.#environment];
    if (service.down !== undefined) {
      down(() => undefined);
      return;
    }
    service.down = down;
    const kill = (why: string) => {
      if (process.isDead) return;
      this.#story.event(`${service.name} is killed: ${why}`);
      this.#crash(service);
    };
    // A signal never interrupts running code.
    loop.after(0, () =>
      process.run(
        () => process.events.emit("SIGTERM", "SIGTERM") || kill("it does not listen to SIGTERM"),
      ),
    );
    loop.after(GRACE_MS * 1000, () => kill(`it still runs ${GRACE_MS / 1000} s after SIGTERM`));
  }

  #restart(service: Service, why: string): void {
    this.#story.headline(`${service.name} ${why}`);
    CURRENT.run(undefined, () => setTimeout(this.#crash(service), RESTART_MS));
  }

  #threw(process: Process, error: unknown): void {
    if (process.isDead) return;
    const service = this.#serviceOf(process);
    // Any real process whose client gives up in an outage would exit and be started again.
    // A shutdown may also end with the error of a call that it has cancelled.
    if (service !== undefined && (process.isOutlasted || service.down) && isOfClient(error))
      this.#restart(service, `exits with ${error}`);
    else this.#fail(`${process.name} throws`, error);
  }

  #fail(what: string, cause: unknown): void {
    if (this.#failure === null) this.#story.event(what);
    this.#failure ??=
      cause instanceof NeverReached ? { code: "never-reached", cause } : { code: "threw", cause };
    this.#stop();
  }

  #timeIsUp(limitMs: number, hints: readonly string[]): void {
    if (this.#isOver) return;
    const names = this.#services.flatMap(({ process }) => process?.name ?? []);
    const why = [
      `The program has not ended within ${limitMs / 1000} s after the plan's last fault (limitMs).`,
      `Still running: ${["main", ...names].join(", ")}.`,
      ...hints,
    ].join(" ");
    const cause = this.#waits.unfinished(why);
    this.#failure ??=
      cause === null ? { code: "never-ends", cause: why } : { code: "never-reached", cause };
    this.#stop();
  }

  warn(process: Process | undefined, text: string): void {
    if (!process?.isDead) this.#story.routine(`${process?.name ?? "main"} warns: ${text}`);
  }

  warned(process: Process | undefined, warning: Error & { code?: string }): void {
    this.warn(process, [warning.code, warning.message].filter(Boolean).join(": "));
    queueMicrotask(() => process?.run(() => process.events.emit("warning", warning)));
  }

  rejected(process: Process | undefined, reason: unknown): void {
    if (process?.isDead) return;
    const name = ["unhandledRejection", "uncaughtException"].find((event) =>
      process?.events.listenerCount(event),
    );
    if (name !== undefined) process?.run(() => process.events.emit(name, reason));
    else this.#fail(`${process?.name ?? "main"} has an unhandled rejection`, reason);
  }

  /** A spawned process signals itself, and the test signals all. */
  signals(from: Process | undefined, name: string, args: readonly unknown[]): boolean {
    const targets = this.#serviceOf(from)?.process ?? this.#processes;
    const listening = [targets]
      .flat()
      .filter((one) => !one.isDead && one.events.listenerCount(name));
    for (const process of listening) process.run(() => process.events.emit(name, ...args));
    return listening.length > 0;
  }

  exits(process: Process | undefined, code: number): void {
    const service = this.#serviceOf(process);
    if (service === undefined) return;
    if (code !== 0 || service.down) this.#restart(service, `exits with code ${code}`);
    else {
      this.#crash(service);
      service.ended();
    }
  }
}

/** By name, because the program may have its own copy of the client. */
function isOfClient(error: unknown): boolean {
  const isOne = (each: unknown) => /^(CairnError|KafkaJS)/.test(Object(each).name);
  return isOne(error) || isOne(Object(error).cause);
}
