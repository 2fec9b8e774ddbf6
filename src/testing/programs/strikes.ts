// Carries out the plan of one run: it counts the visits of the next fault's point, and strikes the
// instance that makes the chosen one.

import { EarlyCommits } from "./early-commits.ts";
import {
  describeMoment,
  isCall,
  type Point,
  type ProgramFault,
  type ProgramFaultPlan,
  STALL_MS,
} from "./faults.ts";
import type { TestStage } from "./stage.ts";
import type { Faults, Instance, Supervisor } from "./supervisor.ts";
import { seconds, until, within } from "./waiting.ts";

interface Strike {
  readonly instance: Instance;
  readonly fault: ProgramFault;
  /** Adds the fault's line to the story. */
  narrate(text: string): void;
  /** Lets the message or mark at the point go on. */
  release(): void;
  /** Loses the message, and ends its connection. A mark goes on. */
  drop(): void;
}

/** The second instance must be silent for this long before the tool asks whether it has caught up. */
const TAKEOVER_QUIET_MS = 100;

export class Strikes implements Faults {
  struck = 0;
  readonly earlyCommits = new EarlyCommits();
  readonly #stage: TestStage;
  readonly #supervisor: Supervisor;
  readonly #plan: ProgramFaultPlan;
  /** The instances that are frozen or cut off. No further fault is aimed at them. */
  readonly #away = new Set<Instance>();
  #visits = 0;
  #lasting = 0;
  #endedAt = 0;

  constructor(stage: TestStage, supervisor: Supervisor, plan: ProgramFaultPlan) {
    this.#stage = stage;
    this.#supervisor = supervisor;
    this.#plan = plan;
  }

  get calmSince(): number {
    return this.#lasting > 0 ? Number.POSITIVE_INFINITY : this.#endedAt;
  }

  reached(
    instance: Instance,
    { at, site }: Point,
    call: string | null,
  ): Promise<boolean> | boolean {
    this.earlyCommits.reached(instance, { at, site });
    const fault = this.#plan[this.struck];
    if (fault === undefined || instance.state !== "running" || this.#away.has(instance))
      return true;
    if (at !== triggerOf(fault) || site !== fault.site || ++this.#visits !== fault.nth) return true;
    const { afterMs } = fault;
    if (!afterMs)
      return new Promise((decide) =>
        this.#stage.begin(() => this.#strike(instance, fault, call, decide)),
      );
    this.#stage.begin(async () => {
      await this.#stage.sleep(afterMs);
      if (instance.state === "running") await this.#strike(instance, fault, call, () => undefined);
    });
    return true;
  }

  async #strike(
    instance: Instance,
    fault: ProgramFault,
    call: string | null,
    decide: (passes: boolean) => void,
  ): Promise<void> {
    this.struck++;
    this.#visits = 0;
    this.#lasting++;
    await this.#carryOut({
      instance,
      fault,
      narrate: (text) => this.#stage.story.add(`${text}, ${describeMoment(fault, call)}`),
      release: () => decide(true),
      drop: () => {
        instance.owesAppend = fault.at.endsWith("append");
        decide(false);
      },
    });
    this.#lasting--;
    this.#endedAt = performance.now();
  }

  #carryOut(strike: Strike): Promise<void> {
    const { kind, at, afterMs, forMs } = strike.fault;
    switch (kind) {
      case "crash":
        return this.#crash(strike);
      case "stall":
        return this.#stall(strike);
      case "deploy":
        return this.#deploy(strike);
      case "pause":
        return at === "mark" && forMs && !afterMs ? this.#delay(strike) : this.#freeze(strike);
      case "long-pause":
        return this.#freeze(strike);
      case "transaction-timeout":
        return this.#expireTransaction(strike);
      case "cut-off":
        return this.#cutOff(strike);
      case "disconnected":
        return isCall(strike.fault) ? this.#removeBackend(strike) : this.#disconnect(strike);
      case "no-answers":
        return this.#loseAnswer(strike);
      case "leader-crash":
        return this.#crashLeader(strike);
    }
  }

  async #crash({ instance, fault, narrate, release, drop }: Strike): Promise<void> {
    const isStandIn = this.#away.size > 0;
    const ended = this.#supervisor.end(instance);
    narrate(`${instance.name} crashes`);
    if (fault.at.startsWith("before")) drop();
    else release();
    await ended;
    // An instance that was taking over stays down, so that the first one gets its partitions back.
    if (!isStandIn) await this.#restart(instance, fault);
  }

  /** Holds one message or mark while the other threads go on, and may commit. A crash then loses it. */
  async #stall({ instance, fault, narrate, drop }: Strike): Promise<void> {
    narrate(`${instance.name} is kept waiting`);
    if (isCall(fault)) this.earlyCommits.stalled(instance, fault.site);
    await until(fault.forMs ?? STALL_MS, () => instance.state !== "running", this.#stage.signal);
    // An instance that has given up and exited is restarted by the supervisor.
    if (instance.state !== "running") return drop();
    const ended = this.#supervisor.end(instance);
    this.#stage.story.add(`${instance.name} crashes while it still waits there`);
    drop();
    await ended;
    await this.#supervisor.start(instance.number);
  }

  async #deploy({ instance, fault, narrate, release }: Strike): Promise<void> {
    const { options, story, signal } = this.#stage;
    const { name, command } = instance;
    instance.state = "ending";
    command.groups.signal("SIGTERM");
    narrate(`${name} gets SIGTERM`);
    release();
    const hasExited = await within(
      options.patienceMs,
      command.closed.then(() => true),
      signal,
    );
    story.add(hasExited ? `${name} exits` : `${name} has not exited, and is killed`);
    await this.#supervisor.end(instance);
    await this.#restart(instance, fault);
  }

  async #restart({ number }: Instance, { forMs = 0 }: ProgramFault): Promise<void> {
    await this.#stage.sleep(forMs);
    await this.#supervisor.start(number);
  }

  /** Holds only the thread at the mark, as a slow call would. The client's threads go on. */
  async #delay({ instance, fault, narrate, release }: Strike): Promise<void> {
    const { forMs = 0 } = fault;
    narrate(`${instance.name} waits for ${seconds(forMs)}`);
    await within(forMs, instance.command.closed, this.#stage.signal);
    if (instance.state === "running") this.#stage.story.add(`${instance.name} goes on`);
    release();
  }

  async #freeze({ instance, fault, narrate, release }: Strike): Promise<void> {
    instance.command.groups.signal("SIGSTOP");
    narrate(`${instance.name} is frozen`);
    await this.#stayAway(instance, fault);
    instance.command.groups.signal("SIGCONT");
    this.#stage.story.add(`${instance.name} goes on`);
    release();
  }

  /** The session lives on, as when a handler is slow while another thread sends heartbeats. */
  async #expireTransaction({ instance, narrate, release }: Strike): Promise<void> {
    narrate(`the transaction of ${instance.name} expires`);
    await this.#stage.cluster.expireTransactions(instance.proxy.view);
    release();
  }

  async #cutOff({ instance, fault, narrate, release }: Strike): Promise<void> {
    narrate(`${instance.name} is cut off`);
    instance.cutOff = this.#stayAway(instance, fault);
    await instance.cutOff;
    this.#stage.story.add(`the messages of ${instance.name} arrive`);
    release();
  }

  async #disconnect({ instance, fault, narrate, drop }: Strike): Promise<void> {
    instance.proxy.disconnect();
    narrate(`${instance.name} is disconnected`);
    drop();
    await this.#outage(fault);
    instance.proxy.heal();
    this.#stage.story.add(`${instance.name} can connect again`);
  }

  async #removeBackend({ fault, narrate, drop }: Strike): Promise<void> {
    await this.#supervisor.withoutBackend(fault.site, () => {
      narrate(`${fault.site} goes away`);
      this.earlyCommits.wentAway(fault.site);
      drop();
      return this.#outage(fault);
    });
    this.#stage.story.add(`${fault.site} is back`);
  }

  async #loseAnswer({ instance, fault, narrate, drop }: Strike): Promise<void> {
    narrate(`${instance.name} gets no answer`);
    await this.#outage(fault);
    this.#stage.story.add(`${instance.name} loses that connection`);
    drop();
  }

  async #crashLeader({ fault, narrate, drop }: Strike): Promise<void> {
    await this.#stage.cluster.crashLeader(() => {
      narrate("the leader crashes");
      drop();
      return this.#outage(fault);
    });
    this.#stage.story.add("the crashed node is back");
  }

  #outage({ forMs }: ProgramFault): Promise<void> {
    return this.#stage.sleep(forMs ?? this.#stage.options.outageMs);
  }

  async #stayAway(instance: Instance, fault: ProgramFault): Promise<void> {
    this.#away.add(instance);
    if (fault.forMs || !this.#stage.habits?.groups) await this.#outage(fault);
    else await this.#takeOver(instance, fault);
    this.#away.delete(instance);
  }

  /** Ends when a second instance has done the work, has ended, or is stuck, as behind a lock. */
  async #takeOver({ name, proxy }: Instance, { kind }: ProgramFault): Promise<void> {
    const { cluster, story, options, habits, signal } = this.#stage;
    const supervisor = this.#supervisor;
    const { view } = proxy;
    // Until its transaction expires too, nothing fences a client that commits without a generation.
    const endsBoth =
      view.transactionalIds.size > 0 && (kind === "long-pause" || !view.hasLongTransactions);
    if (endsBoth) await cluster.expireTransactions(view);
    await cluster.expireSessions(view);
    story.add(
      endsBoth
        ? `the session and the transaction of ${name} expire`
        : `the session of ${name} expires`,
    );
    const second = await supervisor.start(
      Math.max(...supervisor.instances.map(({ number }) => number)) + 1,
    );
    const quietMs = Math.max(TAKEOVER_QUIET_MS, habits?.quietMs ?? 0);
    const isOver = async (): Promise<boolean> =>
      second.state === "ended" ||
      (!endsBoth && second.proxy.view.awaitsTransaction) ||
      (story.silenceMs > quietMs && (await supervisor.haveCaughtUp([second])));
    await until(options.patienceMs + 2 * (habits?.runMs ?? 0), isOver, signal);
    view.joined.clear();
    view.hasFetched = false;
  }
}

/**
 * Returns the point at which the fault begins. A crash after an append or a commit kills the process
 * while its request is on the way, because its other threads would go on working during the fsync.
 */
function triggerOf({ kind, at, afterMs }: ProgramFault): Point["at"] {
  if (kind !== "crash" || afterMs) return at;
  if (at === "after-append") return "before-append";
  return at === "after-commit" ? "before-commit" : at;
}
