// Takes the steps of a plan, and has the copies checked: before each step that destroys evidence, and
// at the end. There a stopped topic must have had a cause, and the remedy must give a whole copy.

import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import type { MirrorNotice } from "../../src/mirror/session.ts";
import { MirrorError, type SideName } from "../../src/mirror/side.ts";
import type { Copied, Written } from "../checks/history/mirrored-topic.ts";
import { violated } from "../checks/violation.ts";
import type { SimCluster } from "../cluster/cluster.ts";
import { type ProgramEnvironment, sleep } from "../programs/program-host.ts";
import { maybeReport } from "../programs/schedule.ts";
import type { World } from "../world.ts";
import { type InstancePorts, MirrorInstance } from "./instance.ts";
import { type MirrorPlan, type MirrorStep, POLL_MS } from "./mirror-plan.ts";
import { OperatedCluster } from "./operated-cluster.ts";
import { OperatedTopic } from "./operated-topic.ts";
import { SITUATIONS, type Witness } from "./situations.ts";

/** How long the mirror may need to catch up once the faults are over. */
const CATCH_UP_MS = 20_000;
/** How long a mirror may need to resume after a fault: a timeout, a broken connection and a poll. */
const RESUME_MS = 2 * POLL_MS;

export class MirrorOperator {
  readonly #plan: MirrorPlan;
  readonly #environment: ProgramEnvironment;
  readonly #witness: Witness;
  readonly #sides: Readonly<Record<SideName, OperatedCluster>>;
  readonly #topics: ReadonlyMap<string, OperatedTopic>;
  readonly #ports: InstancePorts;
  readonly #instances: readonly MirrorInstance[];
  readonly #everStopped = new Set<string>();
  /** What the source's last backup has of each topic. */
  #backedUp = new Map<OperatedTopic, (Written | null)[]>();
  #targetBackupMs = 0;
  /** For how long the mirror was kept from copying, in all. */
  #hinderedMs = 0;
  #hadLateRequest = false;

  constructor(plan: MirrorPlan, world: World, environment: ProgramEnvironment, witness: Witness) {
    const [source, target] = world.datacenter.clusters as [SimCluster, SimCluster];
    const sides = {
      source: new OperatedCluster(world, source, environment),
      target: new OperatedCluster(world, target, environment),
    };
    const prng = environment.prng.fork("records");
    this.#plan = plan;
    this.#environment = environment;
    this.#witness = witness;
    this.#sides = sides;
    this.#topics = new Map(
      plan.topics.map((topic) => [topic.name, new OperatedTopic(topic, sides, prng, witness)]),
    );
    this.#ports = {
      ...witness,
      environment,
      addresses: { source: sides.source.addresses, target: sides.target.addresses },
      // A pattern also matches while the source replaces its topic.
      options: { topics: ["*"], name: plan.name, skipGaps: plan.skipGaps },
      noticed: (notice, isStop) => this.#noticed(notice, isStop),
      hindered: (ms, isLate) => {
        this.#hadLateRequest ||= isLate;
        this.#hindered(ms);
      },
    };
    this.#instances = plan.instances.map(
      ({ follow }, nth) => new MirrorInstance(`mirror ${nth}`, follow, this.#ports),
    );
  }

  async run(): Promise<void> {
    for (const side of Object.values(this.#sides)) await side.serving();
    for (const topic of this.#topics.values()) await topic.create();
    for (const instance of this.#instances) instance.start();
    for (const step of this.#plan.steps) await this.#take(step);
    await this.#settle();
    for (const instance of this.#instances) instance.end();
    // Their last requests arrive meanwhile.
    await sleep(POLL_MS);
    await this.#finish();
  }

  async #take(step: MirrorStep): Promise<void> {
    if (step.kind === "settle") return this.#settle();
    if (step.kind === "wait") return sleep(step.forMs);
    if ("instance" in step) return this.#instances[step.instance]?.strike(step);
    this.#witness.tell(`operator: ${Object.values(step).join(" ")}`);
    if (step.kind === "obey") {
      for (const [name, topic] of this.#topics)
        if (this.#isStopped(name)) await this.#delete(topic, "target");
      return;
    }
    if (!("topic" in step)) return this.#operate(step.kind, step.side);
    const topic = this.#topics.get(step.topic) as OperatedTopic;
    switch (step.kind) {
      case "delete-topic":
        return this.#delete(topic, step.side);
      case "trim":
        return topic.trim(step.count, await this.#audit(topic));
      case "grow":
        return topic.grow();
      case "keep-tombstones":
        return topic.keepTombstones();
      case "other-writer":
        return topic.appendToCopy(step.count);
      default:
        return topic.write(step.kind, step.count);
    }
  }

  async #settle(): Promise<void> {
    this.#witness.tell("the faults end");
    for (const instance of this.#instances) instance.heal();
    await sleep(Math.max(...this.#instances.map(({ calmAtMs }) => calmAtMs)) - performance.now());
    for (const topic of this.#topics.values()) await this.#awaitCopy(topic);
  }

  async #delete(topic: OperatedTopic, side: SideName): Promise<void> {
    await this.#audit(topic);
    await topic.delete(side);
  }

  async #operate(kind: "back-up" | "restore" | "crash-leader", name: SideName): Promise<void> {
    const [side, topics] = [this.#sides[name], [...this.#topics.values()]];
    const beganMs = performance.now();
    if (kind === "back-up") {
      await side.backUp();
      if (name === "target") this.#targetBackupMs = beganMs;
      else this.#backedUp = new Map(topics.map((topic) => [topic, [...topic.checker.tails]]));
    } else if (kind === "crash-leader") {
      this.#hindered(2 * RESUME_MS);
      await side.crashLeader();
      this.#witness.reach("a leader crashes");
    } else if (side.hasBackup) {
      for (const topic of topics) {
        await this.#audit(topic);
        if (name === "target") topic.lostCopy();
        else topic.checker.causes.add("source-restored");
        if (name === "source") topic.checker.tails = this.#backedUp.get(topic) ?? [];
      }
      this.#hindered(2 * RESUME_MS + (name === "target" ? beganMs - this.#targetBackupMs : 0));
      await side.restore();
      this.#witness.reach(`the ${name} is restored`);
    }
  }

  /** A mirror may fear for tombstones only if it was kept away for much of their time. */
  #hindered(ms: number): void {
    this.#hinderedMs += ms + RESUME_MS;
    for (const { planned, checker } of this.#topics.values())
      if (this.#hinderedMs > (planned.tombstoneMs ?? Infinity) / 2)
        checker.causes.add("missed-deletions");
  }

  #noticed({ topic: name, code, message }: MirrorNotice, isStop: boolean): void {
    if (code === "overtaken") this.#witness.reach("an instance is overtaken by the other");
    const checker = this.#topics.get(name ?? "")?.checker;
    if (checker === undefined) return;
    const cause = code === "deletions-skipped" ? "missed-deletions" : isStop && code;
    if (cause !== false) maybeReport(this.#environment, checker.checkStop(cause, message));
    if (isStop) {
      this.#everStopped.add(checker.name);
      const situation = SITUATIONS.find((each) => each === `the mirror stops: ${code}`);
      if (situation !== undefined) this.#witness.reach(situation);
    } else if (code === "gap-skipped" || code === "deletions-skipped") {
      if (this.#plan.skipGaps) checker.reported.add(code);
      if (code === "gap-skipped") this.#witness.reach("the mirror skips trimmed records");
    }
  }

  #isStopped(topic: string): boolean {
    return this.#instances.some(({ stopped }) => stopped.has(topic));
  }

  /** Reads the copy, and checks what must hold at any time. */
  async #audit(topic: OperatedTopic): Promise<Copied[]> {
    const copy = await topic.read("target");
    topic.checker.mayRepeat = topic.isShared && this.#hadLateRequest;
    maybeReport(this.#environment, topic.checker.checkPart(copy));
    return copy;
  }

  /** The running instances must complete the copy, or stop the topic. */
  async #awaitCopy(topic: OperatedTopic): Promise<void> {
    const endMs = performance.now() + CATCH_UP_MS;
    for (; !this.#isStopped(topic.planned.name); await sleep(POLL_MS)) {
      const finding = topic.checker.checkWhole(await this.#audit(topic));
      if (finding === null || performance.now() > endMs)
        return maybeReport(this.#environment, finding);
    }
  }

  async #finish(): Promise<void> {
    this.#hindered(POLL_MS);
    const stopped = await this.#mirrorOnce([...this.#topics.values()]);
    for (const [name, topic] of this.#topics) {
      if (!this.#everStopped.has(name))
        this.#witness.reach("a topic is copied whole without a stop");
      if (topic.checker.isCompacted) await this.#countExpired(topic);
    }
    // The topic `default` cannot be deleted.
    const renewed = stopped.filter(({ planned }) => planned.name !== DEFAULT_TOPIC);
    if (renewed.length === 0) return;
    this.#witness.tell("operator: deletes the stopped topics at the target");
    for (const topic of renewed) {
      await topic.delete("target");
      topic.checker.causes.clear();
    }
    await this.#mirrorOnce(renewed);
    this.#witness.reach("a stopped topic is copied again");
  }

  /** Runs a mirror that nothing disturbs, and checks these topics. Returns those that it has stopped. */
  async #mirrorOnce(topics: readonly OperatedTopic[]): Promise<OperatedTopic[]> {
    const errors = await new MirrorInstance("the last mirror", false, this.#ports).runOnce();
    const stopped: OperatedTopic[] = [];
    for (const topic of topics) {
      const error = errors instanceof MirrorError ? errors : errors.get(topic.planned.name);
      const copy = await this.#audit(topic);
      if (error === undefined) maybeReport(this.#environment, topic.checker.checkWhole(copy));
      else if (error.isRefusal) stopped.push(topic);
      else
        maybeReport(this.#environment, violated("mirror-stop", error.message, "no fault is left"));
    }
    return stopped;
  }

  async #countExpired(topic: OperatedTopic): Promise<void> {
    const left = new Set((await topic.read("source")).map(({ serial }) => serial));
    for (const partition of topic.checker.tails.keys()) {
      const latest = new Map(topic.checker.list(partition).map((record) => [record.key, record]));
      for (const { serial, value, isTrimmed } of latest.values())
        if (value === null && !isTrimmed && !left.has(serial))
          this.#witness.reach("a tombstone expires");
    }
  }
}
