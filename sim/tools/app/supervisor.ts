// Runs a user's program and the processes that it spawns, starts those again after a crash, and ends
// them all with the run.

import { type ProgramEnvironment, sleep } from "../../programs/program-host.ts";
import {
  describeStatuses,
  ScriptedCluster,
  type ScriptedProcess,
} from "../../scripts/scripted-cluster.ts";
import { NeverReached, Waits } from "../../scripts/waits.ts";
import { addressOf } from "../../world/server.ts";
import type { World } from "../../world.ts";
import { AppHistories, type HistoryBreakage } from "./app-histories.ts";
import type { AppMachines } from "./app-machines.ts";
import type { AppFault } from "./app-plan.ts";
import type { App, AppTools } from "./app-tools.ts";
import { EmbeddedNodes } from "./embedded-nodes.ts";
import { AppStrikes, RESTART_MS } from "./faults/strikes.ts";
import { assertionIn } from "./handler-errors.ts";
import { AppProcess, CURRENT, type ProcessPhase } from "./process.ts";
import { kafkaOptionsOf } from "./runtime/kafka-sockets.ts";
import type { ProcessEvents } from "./runtime/process-object.ts";
import type { AppStory } from "./story/story.ts";

export type AppBreakage =
  | { readonly code: "threw"; readonly cause: unknown }
  | { readonly code: "never-reached"; readonly cause: NeverReached }
  /** `spins`: the program has computed for too long in real time, so another run may differ. */
  | { readonly code: "never-ends"; readonly cause: string; readonly spins?: boolean }
  | HistoryBreakage
  | { readonly code: "violation" | "machine"; readonly cause: string };

interface Service {
  readonly name: string;
  readonly main: () => Promise<unknown>;
  /** Resolves what `spawn` has returned. */
  readonly ended: () => void;
  /** Null while it is down, and once it has exited. */
  process: AppProcess | null;
  /** A script has killed it, so only the script starts it again. */
  isHeld?: boolean;
  /** Set from a deployment's SIGTERM until the process has ended. */
  down?: ((start: () => void) => void) | undefined;
}

/** A process that has returned counts as ended when it has done no work for this long. */
const IDLE_MS = 15_000;
/** From SIGTERM to SIGKILL, as in Kubernetes. */
const GRACE_MS = 30_000;
/** How long the hooks may take at the end of a run. */
const HOOKS_MS = 60_000;

const LAZY_IMPORT =
  "If the program waits for an import(), import that module at the top of the test file.";

/** Tells `awaited` when somebody waits for it. `await` calls `then` only on a subclass. */
class WatchedPromise extends Promise<void> {
  awaited: () => void = () => undefined;

  // biome-ignore lint/suspicious/noThenProperty: it is a promise.
  override then<Done = void, Failed = never>(
    done?: ((value: undefined) => Done | PromiseLike<Done>) | null,
    failed?: ((reason: unknown) => Failed | PromiseLike<Failed>) | null,
  ): Promise<Done | Failed> {
    this.awaited();
    return super.then(done as () => Done, failed);
  }
}

export class AppSupervisor implements ProcessEvents {
  readonly strikes: AppStrikes;
  readonly embedded: EmbeddedNodes;
  readonly histories: AppHistories;
  /** The program has a script, which needs the nodes that it expects. */
  usesCluster = false;
  /** The program ended while a fault of the plan held one of its processes. */
  endsInFault = false;
  /** The program has caused a fault through `cluster`. */
  hasScriptedFaults = false;
  /** What handlers have thrown and client libraries have caught, apart from assertions. */
  readonly handlerErrors: unknown[] = [];
  /** When the program ended; null while it runs. */
  endMs: number | null = null;
  readonly #world: World;
  readonly #machines: AppMachines | null;
  /** The partitions of scripts, by process. They outlast its restarts. */
  readonly #cuts: (readonly [string, ProcessPhase])[] = [];
  readonly #environment: ProgramEnvironment;
  readonly #story: AppStory;
  readonly #waits: Waits;
  readonly #cluster: ScriptedCluster;
  readonly #services: Service[] = [];
  readonly #processes: AppProcess[] = [];
  readonly #hooks: Promise<void>[] = [];
  #awaitsHealingSinceMs: number | null = null;
  #failure: AppBreakage | null = null;
  #stop: () => void = () => undefined;

  constructor(
    world: World,
    environment: ProgramEnvironment,
    story: AppStory,
    machines: AppMachines | null,
  ) {
    this.#world = world;
    this.#machines = machines;
    this.#environment = environment;
    this.#story = story;
    this.histories = new AppHistories(story);
    const describeState = () => describeStatuses(world.nodes);
    this.#waits = new Waits(environment.loop, describeState, () => CURRENT.getStore());
    const tell = (line: string): void => {
      this.hasScriptedFaults = true;
      story.headline(line);
    };
    this.#cluster = new ScriptedCluster(
      world.datacenter,
      this.#waits.until,
      tell,
      () => new Map(this.#services.map((service) => [service.name, this.#scripted(service)])),
      world.plan.founders ?? world.plan.nodes,
    );
    this.embedded = new EmbeddedNodes(world, environment, machines, {
      until: this.#waits.until,
      tell: (line) => story.event(line),
      isSpawned: (process) => !process.isDead && this.#serviceOf(process) !== undefined,
      claimJoin: (computer) => this.strikes.members.claimJoin(computer),
      crash: (process, why) => this.#restart(this.#serviceOf(process) as Service, why),
    });
    this.strikes = new AppStrikes(world, environment.loop, story, {
      find: (which) => {
        const services = this.#services;
        const service =
          typeof which === "string"
            ? services.findLast(({ name }) => name === which)
            : services[which % services.length];
        return service?.process && this.#isRunning(service.process) ? service.process : null;
      },
      // A periodic job rests for longer than IDLE_MS, and then reaches its points again.
      has: (process) =>
        this.#serviceOf(process) !== undefined &&
        (!process.hasReturned || process.workedAtMs !== null),
      nodesIn: (process) => this.embedded.nodesIn(process),
      crash: (process) => this.#crash(this.#serviceOf(process) as Service, "crashes"),
      deploy: (process, down) => this.#deploy(this.#serviceOf(process) as Service, down),
    });
  }

  /** What the program has spawned, each with the source code of its function. */
  get services(): { readonly name: string; readonly source: string }[] {
    return this.#services.map(({ name, main }) => ({ name, source: `${main}` }));
  }

  /** When the program's wait for `healed` ended; null without such a wait. */
  get awaitedHealingMs(): number | null {
    const [sinceMs, { healedAtMs }] = [this.#awaitsHealingSinceMs, this.strikes];
    return sinceMs === null || healedAtMs === null ? null : Math.max(sinceMs, healedAtMs);
  }

  /** By the name of the process, over all its lives. */
  get phases(): Map<string, ProcessPhase[]> {
    const all = new Map<string, ProcessPhase[]>(this.#processes.map(({ name }) => [name, []]));
    for (const { name, phases } of this.#processes) all.get(name)?.push(...phases);
    for (const [name, phase] of this.#cuts) all.get(name)?.push(phase);
    return all;
  }

  /** Ends with the program, or with the first failure of any process. `hints` may explain a hang. */
  async run(
    app: App,
    faults: readonly AppFault[],
    limitMs: number,
    hints: () => string[],
  ): Promise<AppBreakage | null> {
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
    this.endMs = this.#story.nowMs;
    this.endsInFault =
      this.strikes.stop() &&
      this.#services.some(
        ({ process }) => process === null || (process.isDeaf && this.#isRunning(process)),
      );
    for (const process of this.#processes) void this.#kill(process);
    await Promise.race([Promise.all(this.#hooks), sleep(HOOKS_MS)]);
    return this.#failure;
  }

  #tools(): AppTools {
    const { connect, loop } = this.#environment;
    // The nodes that are added later are not in a program's settings.
    const founders = this.#world.nodes.slice(0, this.#cluster.names.length);
    const addresses = founders.map(({ name }) => addressOf(name));
    const useCluster = (): ScriptedCluster => {
      this.usesCluster = true;
      return this.#cluster;
    };
    const healed = new WatchedPromise((resolve) => void this.strikes.healed.then(resolve));
    healed.awaited = () => {
      this.#awaitsHealingSinceMs ??= this.#story.nowMs;
    };
    return {
      get cluster() {
        return useCluster();
      },
      machines: async () => {
        if (this.#machines === null) throw new Error("machines: pass the option `machine`");
        return this.#machines.caughtUp(this.#world.nodes, founders, this.#waits.until);
      },
      embed: (name) => {
        this.usesCluster = true;
        return this.embedded.embed(name, CURRENT.getStore()) as Promise<never>;
      },
      onMemberAdded: (hook) => {
        const process = CURRENT.getStore();
        this.strikes.members.whenAdded.push((name) => process?.run(() => void hook(name)));
      },
      now: () => loop.wallMs,
      history: (model, options) => this.histories.record(model, options),
      until: this.#waits.until,
      healed,
      kafka: kafkaOptionsOf(this.#environment, addresses, (text) =>
        this.warn(CURRENT.getStore(), text),
      ),
      connect: (options) => {
        this.strikes.sawTimeout(options?.timeoutMs ?? 0);
        return connect({ addresses, ...options }, CURRENT.getStore());
      },
      spawn: (name, main) =>
        new Promise((ended) => {
          if (typeof main !== "function")
            throw new TypeError(
              'spawn: pass a name and a function, as in spawn("worker", () => work())',
            );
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

  #scripted(service: Service): ScriptedProcess {
    const kill = (): void => {
      service.isHeld = true;
      if (service.process !== null) this.#crash(service, "is killed");
    };
    return {
      get isUp() {
        return service.process !== null;
      },
      kill,
      restart: async () => {
        kill();
        await Promise.all(this.#hooks);
        service.isHeld = false;
        if (service.process === null) this.#start(service);
      },
      pause: () => {
        if (service.process === null) return () => undefined;
        service.process.isOutlasted = true;
        return service.process.freeze();
      },
      cutOff: (what) => {
        const phase: ProcessPhase = { kind: "cut", what, fromMs: this.#story.nowMs };
        this.#cuts.push([service.name, phase]);
        return () => {
          phase.toMs = this.#story.nowMs;
        };
      },
    };
  }

  #isRunning({ hasReturned, workedAtMs }: AppProcess): boolean {
    return !hasReturned || (workedAtMs !== null && this.#story.nowMs - workedAtMs < IDLE_MS);
  }

  #launch(name: string, main: () => Promise<unknown>, ended: () => void, service?: Service): void {
    const process = new AppProcess(name, {
      loop: this.#environment.loop,
      clock: service === undefined ? null : this.strikes.clocks.find(name),
      nowMs: () => this.#story.nowMs,
      isCutFrom: (node) => this.#cluster.separates(name, node),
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
      if (service.down !== undefined) this.#crash(service, null);
      else {
        Object.assign(service.process as AppProcess, { hasReturned: true, workedAtMs: null });
        service.ended();
      }
    };
    if (this.endMs === null) this.#launch(service.name, service.main, ended, service);
  }

  #serviceOf(process: AppProcess | undefined): Service | undefined {
    return this.#services.find((service) => service.process === process);
  }

  #kill(process: AppProcess): Promise<void> {
    const hooks = process.kill().catch((error) => this.#fail("a hook has thrown", error));
    this.#hooks.push(hooks);
    return hooks;
  }

  /** Returns the function that starts it again. During a deployment, the deployment does that. */
  #crash(service: Service, why: string | null): () => void {
    const { process, down } = service;
    service.process = null;
    service.down = undefined;
    process?.endPhases(why);
    const hooks = this.#kill(process as AppProcess);
    const start = () =>
      void hooks.then(() => {
        if (service.isHeld || service.process !== null || this.endMs !== null) return;
        this.#story.event(`${service.name} starts again`);
        this.#start(service);
      });
    if (down === undefined) return start;
    CURRENT.run(undefined, down, start);
    return () => undefined;
  }

  #deploy(service: Service, down: (start: () => void) => void): void {
    const [process, { loop }] = [service.process as AppProcess, this.#environment];
    if (service.down !== undefined) {
      down(() => undefined);
      return;
    }
    service.down = down;
    const kill = (why: string) => {
      if (process.isDead) return;
      const crash = this.#isRunning(process) ? `is killed: ${why}` : null;
      this.#story.event(`${service.name} ${crash ?? "has stopped its work, and ends"}`);
      this.#crash(service, crash);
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
    CURRENT.run(undefined, () => setTimeout(this.#crash(service, why), RESTART_MS));
  }

  #threw(process: AppProcess, error: unknown): void {
    if (process.isDead) return;
    const service = this.#serviceOf(process);
    // Any real process whose client gives up in an outage would exit and be started again.
    // A shutdown may also end with the error of a call that it has cancelled.
    const mayGiveUp = process.isOutlasted || this.strikes.hasLostMember || service?.down;
    if (service !== undefined && mayGiveUp && isOfClient(error))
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
    if (this.endMs !== null) return;
    const names = this.#services.flatMap(({ process }) =>
      process && this.#isRunning(process) ? process.name : [],
    );
    const why = [
      `The program has not ended within ${limitMs / 1000} s after the plan's last fault (limitMs).`,
      `Still running: ${["main", ...names].join(", ")}.`,
      ...hints,
      ...this.#describeSilence(names, limitMs),
    ].join(" ");
    const cause = this.#waits.unfinished(why);
    this.#failure ??=
      cause === null ? { code: "never-ends", cause: why } : { code: "never-reached", cause };
    this.#stop();
  }

  /** Names what a process that does nothing may be waiting for, which the simulator cannot see. */
  #describeSilence(names: readonly string[], limitMs: number): string[] {
    const isSilent = (name: string): boolean =>
      (this.strikes.visits.findLast(
        ({ process, point }) => process === name && point !== "long-timer" && point !== "clock",
      )?.ms ?? 0) <
      this.#story.nowMs - limitMs / 2;
    const hasCrashed = (name: string): boolean =>
      this.#processes.some((each) => each.name === name && each.isDead);
    const restarted = names.find((name) => isSilent(name) && hasCrashed(name));
    if (restarted !== undefined)
      return [
        `${restarted} was restarted, and has long made no append, commit or short wait. Modules survive a crash, so it may wait for a lock or a limiter that its earlier life holds. Create those inside the process.`,
      ];
    return this.strikes.struck.size === 0 && ["main", ...names].some(isSilent) ? [LAZY_IMPORT] : [];
  }

  /** `frames` are the lines of the loop. */
  spins({ name }: AppProcess, frames: readonly string[]): void {
    const cause = [
      `${name} spins in a loop of promises that lets no time pass:`,
      ...frames,
      "A call that fails at once gives no timer or answer a turn, so pause before you retry. If this is no loop, raise busyLimitMs.",
    ].join("\n");
    this.#failure ??= { code: "never-ends", cause, spins: true };
    this.#stop();
  }

  warn(process: AppProcess | undefined, text: string): void {
    if (!process?.isDead) this.#story.routine(`${process?.name ?? "main"} warns: ${text}`);
  }

  handlerFailed(process: AppProcess | undefined, error: unknown): void {
    if (process?.isDead) return;
    const assertion = assertionIn(error);
    if (assertion === null) this.handlerErrors.push(error);
    else this.#fail(`an assertion fails in a handler of ${process?.name ?? "main"}`, assertion);
  }

  warned(process: AppProcess | undefined, warning: Error & { code?: string }): void {
    this.warn(process, [warning.code, warning.message].filter(Boolean).join(": "));
    queueMicrotask(() => process?.run(() => process.events.emit("warning", warning)));
  }

  rejected(process: AppProcess | undefined, reason: unknown): void {
    if (process?.isDead) return;
    const name = ["unhandledRejection", "uncaughtException"].find((event) =>
      process?.events.listenerCount(event),
    );
    if (name !== undefined) process?.run(() => process.events.emit(name, reason));
    else this.#fail(`${process?.name ?? "main"} has an unhandled rejection`, reason);
  }

  /** A spawned process signals itself, and the test signals all. */
  signals(from: AppProcess | undefined, name: string, args: readonly unknown[]): boolean {
    const targets = this.#serviceOf(from)?.process ?? this.#processes;
    const listening = [targets]
      .flat()
      .filter((one) => !one.isDead && one.events.listenerCount(name));
    for (const process of listening) process.run(() => process.events.emit(name, ...args));
    return listening.length > 0;
  }

  exits(process: AppProcess | undefined, code: number): void {
    const service = this.#serviceOf(process);
    if (service === undefined) return;
    if (code !== 0 || service.down) this.#restart(service, `exits with code ${code}`);
    else {
      this.#crash(service, null);
      service.ended();
    }
  }
}

/** By name, because the program may have its own copy of the client. */
function isOfClient(error: unknown): boolean {
  const isOne = (each: unknown) => /^(CairnError|KafkaJS)/.test(Object(each).name);
  return isOne(error) || isOne(Object(error).cause);
}
