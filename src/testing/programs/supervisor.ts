// Starts the instances of the program, each with a proxy of its own, and restarts those that exit,
// as systemd would. It also knows whether they have work left, as far as the cluster can tell.

import { BackendProxy } from "../proxy/backend-proxy.ts";
import type { ClientEvent } from "../proxy/client-view.ts";
import type { Passage } from "../proxy/points.ts";
import { ProxyServer } from "../proxy/proxy-server.ts";
import type { EarlyCommits } from "./early-commits.ts";
import type { Point } from "./faults.ts";
import { Visits } from "./habits.ts";
import { MarkServer } from "./marks.ts";
import { InvalidTest } from "./options.ts";
import type { ShellCommand } from "./shell-command.ts";
import type { TestStage } from "./stage.ts";
import { until } from "./waiting.ts";

/** One life of the program. A restart makes a new one with the same number. */
export interface Instance {
  readonly number: number;
  readonly name: string;
  readonly startedAt: number;
  readonly command: ShellCommand;
  readonly proxy: ProxyServer;
  /** By the names of their variables. */
  readonly backends: ReadonlyMap<string, BackendProxy>;
  /** Whether it has met a record. Calls before that, such as migrations, are no points. */
  isAtWork: boolean;
  /** "ending": a fault or an exit is ending it, and will restart it. */
  state: "running" | "ending" | "ended";
  /** While it is cut off, its messages wait for this promise. */
  cutOff: Promise<unknown> | null;
  /** An append or its answer was lost, so the client may send it again. */
  owesAppend: boolean;
}

/** The supervisor's view of the run's faults. */
export interface Faults {
  /** The number of the plan's faults that have struck. */
  readonly struck: number;
  /** When the last fault ended; infinite while one lasts. */
  readonly calmSince: number;
  readonly earlyCommits: EarlyCommits;
  /** The instance's message or mark waits for the result. False drops the message. */
  reached(instance: Instance, point: Point, call: string | null): Promise<boolean> | boolean;
}

/** More exits than this are a crash loop, once they have gone on for the patience. */
const EXITS_MAX = 3;
const RESTART_MS = { first: 100, max: 2000 };
const HANG_UP_MS = 3000;
const LAG_AGE_MS_MAX = 2000;
const PORT_IN_USE = /address already in use|EADDRINUSE|port \d+ (is|was) already in use/i;

export class Supervisor {
  readonly visits = new Visits();
  /** All instances so far, in the order of their starts. */
  readonly instances: Instance[] = [];
  /** Whether the program keeps failing, and is no longer restarted. */
  hasGivenUp = false;
  readonly faults: Faults;
  readonly #stage: TestStage;
  /** The times of the failed exits that no fault explains. */
  readonly #failures: number[] = [];
  readonly #absentBackends = new Set<string>();
  #restarts = 0;
  #lag = { at: 0, hasLag: true };

  constructor(stage: TestStage, faultsOf: (supervisor: Supervisor) => Faults) {
    this.#stage = stage;
    this.faults = faultsOf(this);
  }

  get live(): Instance[] {
    return this.instances.filter(({ state }) => state !== "ended");
  }

  async start(number: number): Promise<Instance> {
    const stage = this.#stage;
    const name = `instance ${number}`;
    let isUp = false;
    const onEvent = ({ action, detail, topic = "" }: ClientEvent): void => {
      // The program is up by now, so its wrappers have made their groups.
      if (!isUp) command.groups.discover();
      isUp = true;
      const subject = command.isKilled ? `a last request of ${name}` : name;
      if (!stage.options.ignoredTopics.includes(topic))
        stage.story.addRoutine(`${subject} ${action}`, detail);
    };
    const proxy = new ProxyServer((passages) => this.#passes(instance, passages), {
      onEvent,
      onUnserved: (request) => stage.abort(notServed(request)),
      beginsAtZero: true,
    });
    const marks = new MarkServer(async (site) => {
      stage.story.addRoutine(`${name} reaches the mark "${site}"`);
      await this.#reached(instance, { at: "mark", site });
    });
    stage.servers.push(proxy, marks);
    await proxy.listen(stage.cluster.nodes.kafkaBrokers);
    const variables = await marks.listen();
    const backends = new Map<string, BackendProxy>();
    for (const backend of stage.options.backends) {
      const link = new BackendProxy(backend, (at, call) =>
        this.#calls(instance, { at, site: backend.name }, call),
      );
      stage.servers.push(link);
      backends.set(backend.name, link);
      variables[backend.name] = await link.listen();
    }
    for (const absent of this.#absentBackends) backends.get(absent)?.disconnect();
    const command = stage.spawn(stage.options.service, {
      ...variables,
      KAFKA_BOOTSTRAP_SERVERS: proxy.addresses.join(),
      CAIRN_INSTANCE: `${number}`,
    });
    const instance: Instance = {
      number,
      name,
      command,
      proxy,
      backends,
      isAtWork: false,
      startedAt: performance.now(),
      state: "running",
      cutOff: null,
      owesAppend: false,
    };
    const isRestart = this.instances.some((each) => each.number === number);
    stage.story.add(`${name} starts${isRestart ? " again" : ""}`);
    this.instances.push(instance);
    void command.exited.then(async (code) => {
      // A script may have left the program running in the background.
      if (code === 0) await command.closed;
      if (instance.state === "running") stage.begin(() => this.#exited(instance, code));
    });
    return instance;
  }

  /** Kills the instance at once. Then waits for its last requests, and evicts it. */
  async end(instance: Instance): Promise<void> {
    const { proxy, command } = instance;
    const { cluster, options, signal } = this.#stage;
    instance.state = "ending";
    await command.kill();
    if (!(await until(HANG_UP_MS, () => !proxy.hasClient, signal))) {
      throw new InvalidTest("escaped", [
        "the program is still connected after SIGKILL, so it cannot be crashed. Stop it yourself.",
        "--service must run it in the foreground: not in a container, as a daemon or through Gradle's daemon.",
      ]);
    }
    await until(options.patienceMs, () => !proxy.isStoring, signal);
    proxy.disconnect();
    for (const backend of instance.backends.values()) backend.close();
    await cluster.expireTransactions(proxy.view);
    await cluster.expireSessions(proxy.view);
    instance.state = "ended";
  }

  /** Takes a backend away from all instances, also from those that start during `meanwhile`. */
  async withoutBackend(name: string, meanwhile: () => Promise<void>): Promise<void> {
    this.#absentBackends.add(name);
    for (const { backends } of this.live) backends.get(name)?.disconnect();
    await meanwhile();
    this.#absentBackends.delete(name);
    for (const { backends } of this.live) backends.get(name)?.heal();
  }

  /** Whether these instances have joined their groups, and nothing lags or is open. */
  async haveCaughtUp(instances: readonly Instance[]): Promise<boolean> {
    const { habits, story, cluster } = this.#stage;
    const views = instances.map(({ proxy }) => proxy.view);
    if (this.visits.last === null || instances.some(({ proxy }) => proxy.isStoring)) return false;
    if (habits !== null) {
      // After a pause, a client joins again only when the program has returned from its handler.
      if (habits.isJob || views.some(({ joined }) => joined.size < habits.groups)) return false;
      if (habits.start.at === "after-fetch" && !views.some((view) => view.hasFetched)) return false;
      if (!habits.hasOffsets) return true;
    }
    const now = performance.now();
    if (this.#lag.at <= story.activeAt || now - this.#lag.at > LAG_AGE_MS_MAX) {
      // An instance that has just joined may not have asked for its offsets yet.
      const isInUse = (group: string): boolean =>
        views.some(({ joined, consumed }) => joined.has(group) || consumed.has(group));
      // The open transaction of a frozen instance is no work of these.
      const excused = this.live
        .flatMap(({ proxy }) => [...proxy.view.transactionalIds])
        .filter((id) => !views.some(({ transactionalIds }) => transactionalIds.has(id)));
      this.#lag = { at: now, hasLag: await cluster.hasLag(this.#consumed(isInUse), excused) };
    }
    return !this.#lag.hasLag;
  }

  /** The topics that any instance has consumed in these groups. */
  #consumed(isInUse: (group: string) => boolean): Map<string, Set<string>> {
    const all = new Map<string, Set<string>>();
    for (const [group, topics] of this.instances.flatMap(({ proxy }) => [...proxy.view.consumed]))
      if (isInUse(group)) all.set(group, new Set([...topics, ...(all.get(group) ?? [])]));
    for (const topic of this.#stage.habits?.uncommittedTopics ?? [])
      for (const topics of all.values()) topics.delete(topic);
    return all;
  }

  async #passes(instance: Instance, passages: readonly Passage[]): Promise<boolean> {
    await instance.cutOff;
    for (const { at, topic: site } of passages) {
      if (this.#stage.options.ignoredTopics.includes(site)) continue;
      this.#stage.story.touch();
      instance.isAtWork = true;
      if (at === "before-append") instance.owesAppend = false;
      if (!(await this.#reached(instance, { at, site }))) return false;
    }
    return true;
  }

  /** A call does not end a silence, because a program that polls its database would never rest. */
  #calls(instance: Instance, point: Point, call: string | null): Promise<boolean> | boolean {
    if (!instance.isAtWork) return true;
    if (point.at === "before-call")
      this.#stage.story.addQuietly(
        `${instance.name} calls ${point.site}`,
        call ? `with ${call}` : "",
      );
    return this.#reached(instance, point, call);
  }

  #reached(
    instance: Instance,
    point: Point,
    call: string | null = null,
  ): Promise<boolean> | boolean {
    this.visits.add(point);
    return this.faults.reached(instance, point, call);
  }

  async #exited(instance: Instance, code: number): Promise<void> {
    const { story, habits, options } = this.#stage;
    const isUnprovoked = instance.startedAt > this.faults.calmSince;
    story.add(`${instance.name} exits with ${code}`);
    await this.end(instance);
    if (code === 0 && (await this.#isJobDone())) return;
    if (isUnprovoked) this.#checkSecondStart(instance);
    if (code !== 0 && habits !== null && options.jobs > 1) checkPorts(instance);
    if (code !== 0 && isUnprovoked) {
      const count = this.#failures.push(performance.now());
      const failingMs = performance.now() - (this.#failures[0] as number);
      this.hasGivenUp ||= habits === null || (count > EXITS_MAX && failingMs > options.patienceMs);
      if (this.hasGivenUp) return;
    }
    await this.#stage.sleep(Math.min(RESTART_MS.max, RESTART_MS.first * 2 ** this.#restarts++));
    await this.start(instance.number);
  }

  /** A job that stops when no records arrive may stop during an outage. It then runs again. */
  async #isJobDone(): Promise<boolean> {
    const { habits, cluster } = this.#stage;
    if (habits === null) return true;
    if (!habits.isJob) return false;
    if (!habits.hasOffsets || this.#restarts > EXITS_MAX) return true;
    return !(await cluster.hasLag(this.#consumed(() => true)));
  }

  #checkSecondStart({ number, command }: Instance): void {
    const lives = this.instances.filter((each) => each.number === number);
    if (number === 1 || lives.some(({ proxy }) => proxy.view.joined.size > 0)) return;
    const lines = [
      "a second instance of the program cannot start",
      "Choose its ports and locks by $CAIRN_INSTANCE, or leave pause, long-pause and cut-off out of --kinds.",
    ];
    throw new InvalidTest("single-instance", lines, command.lastLines());
  }
}

function checkPorts({ command }: Instance): void {
  if (!PORT_IN_USE.test(command.output)) return;
  const lines = [
    "the program cannot start, because its port is in use",
    "Choose its ports by $CAIRN_RUN and $CAIRN_INSTANCE, or leave out --jobs.",
  ];
  throw new InvalidTest("single-instance", lines, command.lastLines());
}

function notServed(request: string): InvalidTest {
  return new InvalidTest("not-served", [
    `the program sends ${request}`,
    "Upgrade its client library, or raise the Kafka version in the client's settings.",
  ]);
}
