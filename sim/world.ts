// One simulated run: the nodes of a cluster in virtual time, their clients, the faults that strike
// them, and the checks once the faults are over.
//
//   start --> [ clients work, faults strike ] -- healAtMs --> [ recover, read, idle ] --> verdict
//
// The nodes are those of production (createNode); only their ports are simulated: clocks, disks,
// networks and randomness. Everything that happens is an event on one timeline, and every choice is
// drawn from the seed of the plan. So equal plans give equal runs, event for event.

import { assert } from "../src/base/assert.ts";
import type { Entry } from "../src/base/entry.ts";
import { type Instant, NEVER, type NodeId } from "../src/base/ids.ts";
import { Prng } from "../src/base/prng.ts";
import type { Stopped } from "../src/node/protocol.ts";
import type { RaftMessage } from "../src/raft/protocol.ts";
import { crashKnownWithinMs } from "../src/service/membership-api.ts";
import { FoundingTracker } from "./checks/clusters/foundings.ts";
import { ClientPath } from "./clients/client-path.ts";
import { History } from "./clients/history.ts";
import { PLAIN_VALUES, type RecordValues } from "./clients/sim-record.ts";
import type { Workload } from "./clients/workload.ts";
import { SimCluster } from "./cluster/cluster.ts";
import { type ComputerParts, type MachineOf, membersOf, SimComputer } from "./cluster/computer.ts";
import { Interruptions } from "./cluster/interruptions.ts";
import { Losses } from "./cluster/losses.ts";
import { Mishaps } from "./cluster/mishaps.ts";
import { NODE_FRAMES } from "./cluster/node-frames.ts";
import { makeGossipNetwork } from "./cluster/sim-discovery.ts";
import { explainsStop, Supervisor } from "./cluster/supervisor.ts";
import { Digest } from "./observe/digest.ts";
import type { DigestTape } from "./observe/digest-tape.ts";
import type { Computer, Observer, Stage, Violation } from "./observe/observer.ts";
import { Observers } from "./observe/observers.ts";
import { type ClusterPlan, clusterPlansOf, mayFoundAgain, type Plan } from "./plan/plan.ts";
import { nameOf } from "./world/server.ts";
import type { SimGossipNetwork } from "./world/sim-gossip-network.ts";
import { type FrameWitness, SimNetwork } from "./world/sim-network.ts";
import { Timeline } from "./world/timeline.ts";

/** How a run ended. Only the first violation counts. */
export type Verdict =
  | { readonly kind: "pass" }
  /** A property did not hold. */
  | { readonly kind: "safety"; readonly violation: Violation }
  /** The cluster did not recover in time after the last mishap. */
  | { readonly kind: "liveness"; readonly violation: Violation }
  /** A node threw, or stopped without a reason. */
  | { readonly kind: "crash"; readonly violation: Violation };

/** What a cluster has to reach within `boundMs`, or the property is violated. */
interface Goal {
  readonly property: string;
  /** What is still missing, in a sentence; null once the goal is reached. */
  readonly missing: () => string | null;
  readonly boundMs: number;
}

/** A time in which clients ask nothing, and checkers watch what the nodes do by themselves. */
interface Idle {
  readonly idleMicros: number;
}

const GOAL_CHECK_MICROS = 20_000;
/** A leader replaces one wiped member in this time (docs/operate.md). */
const REPLACEMENT_MS = 30_000;
const IDLE_ELECTION_TIMEOUTS = 4;
/** The time that a linearizable read may take, even if the leader changes once more. */
const TAIL_ELECTION_TIMEOUTS = 4;
/** For the requests of an operator, apart from those that name an absent node. */
const FINAL_CHANGES_MS = 20_000;
/** Such a request is sent twice, and each time the leader waits five seconds for the node. */
const ABSENT_STEP_MS = 2 * 5000;
/** Long enough to distinguish the steady cost of gossip from the last rumors. */
const GOSSIP_IDLE_MICROS = 10_000_000;

/** One run. Make it with a plan and observers, call `run` once, and read the results. */
export class World implements Stage {
  readonly plan: Plan;
  readonly history = new History();
  readonly nodes: readonly Computer[];
  readonly foundings: FoundingTracker | null;
  readonly #timeline = new Timeline();
  readonly #digest = new Digest();
  readonly #tape: DigestTape | null;
  readonly #observers: Observers;
  readonly #computers: readonly SimComputer[];
  readonly #network: SimNetwork;
  /** Null in plans without discovery. */
  readonly #gossip: SimGossipNetwork | null;
  readonly #clientPath: ClientPath;
  readonly #clusters: readonly SimCluster[];
  readonly #mishaps: Mishaps;
  readonly #interruptions: Interruptions;
  readonly #supervisor = new Supervisor(this.#timeline);
  readonly #losses = new Losses(this);
  #verdict: Verdict | null = null;
  #hasBegun = false;
  #hasNoQuorum = false;

  constructor(
    plan: Plan,
    observers: readonly Observer[],
    machineOf: MachineOf = () => null,
    values = PLAIN_VALUES,
    tape: DigestTape | null = null,
  ) {
    const prng = new Prng(plan.seed);
    this.plan = plan;
    this.#tape = tape;
    tape?.begin(this.#digest);
    this.foundings = mayFoundAgain(plan) ? new FoundingTracker() : null;
    this.#interruptions = new Interruptions((mishap) => this.#mishaps.beginSoon(mishap));
    const own = [this.#losses, this.foundings, this.#interruptions].filter(
      (observer) => observer !== null,
    );
    this.#observers = new Observers([...own, ...observers], plan.options.batchBytesMax);

    this.#network = this.#makeNetwork(prng.fork("sim.network"));
    this.#gossip = this.#makeGossip(prng.fork("sim.gossip-network"));
    this.#clientPath = new ClientPath(
      this.#timeline,
      plan.network,
      prng.fork("sim.client-path"),
      this.foundings !== null,
    );
    this.#computers = this.#makeComputers(prng.fork("sim.computers"), machineOf);
    this.nodes = this.#computers;
    for (const { address, name } of this.#computers) this.#network.reuse(address, name);
    this.#clusters = clusterPlansOf(plan).map((clusterPlan, nth) => {
      const clusterPrng = prng.fork(nth === 0 ? "sim.workload" : `sim.workload ${nth}`);
      return this.#makeCluster(clusterPlan, values, clusterPrng);
    });
    this.#mishaps = new Mishaps(
      this.#timeline,
      this.#network,
      this.#clusters,
      this.#observers,
      this.#supervisor,
      this.#losses,
      plan.bounded,
    );
    this.#observers.notify("attach", this);
  }

  get now(): Instant {
    return this.#timeline.now;
  }

  /** The clients of the first cluster. */
  get workload(): Workload {
    return (this.#clusters[0] as SimCluster).workload;
  }

  /** Number of events so far. */
  get events(): number {
    return this.#timeline.eventCount;
  }

  /** Digest of all events and outputs so far. */
  get digest(): string {
    return this.#digest.toString();
  }

  /** What disks lost in an unbounded plan, and the violations that this explains. */
  get losses(): readonly string[] {
    return this.#losses.describe();
  }

  /** Whether the cluster did not have to recover, or lost data has explained a violation. */
  get isExcused(): boolean {
    return this.#hasNoQuorum || this.#losses.hasExplained;
  }

  /** Frames that a node has sent and that are on their way, and those that it had no room for. */
  framesOf(name: NodeId): { readonly sent: number; readonly refused: number } {
    return this.#network.at(name)?.frames ?? { sent: 0, refused: 0 };
  }

  /** Runs the plan to its end. A world runs once. */
  run(): Verdict {
    const verdict = this.runUntil(NEVER);
    assert(verdict !== null, "a run ends with a verdict");
    return verdict;
  }

  /**
   * Runs all events up to and including `instant`; null if there is no verdict by then. The next
   * call goes on from there.
   */
  runUntil(instant: Instant): Verdict | null {
    while (this.#verdict === null && this.next <= instant) this.step();
    return this.#verdict;
  }

  /** The instant of the next event. */
  get next(): number {
    return this.#hasBegun ? this.#timeline.next : 0;
  }

  /** Runs one event; null if there is no verdict yet. Between two steps promises may settle. */
  step(): Verdict | null {
    if (this.#verdict !== null) return this.#verdict;
    try {
      if (!this.#hasBegun) this.#begin();
      else {
        this.#timeline.advance();
        this.#tape?.note(this.events, this.now);
      }
    } catch (error) {
      // No fault excuses a failed assertion.
      this.#verdict = { kind: "crash", violation: this.#describeThrown(error) };
    }
    return this.#verdict;
  }

  #begin(): void {
    this.#hasBegun = true;
    this.#mishaps.arm(this.plan);
    const { healAtMs, calmAtMs = healAtMs } = this.plan;
    if (calmAtMs < healAtMs) this.#timeline.at(calmAtMs * 1000, () => this.#calm());
    this.#timeline.at(healAtMs * 1000, () => this.#heal());
    for (const computer of this.#computers) computer.start();
    for (const { workload } of this.#clusters) workload.begin();
  }

  /** Called by checkers when a property does not hold. The run ends after the current event. */
  report(violation: Violation): void {
    if (!this.#isExplained(violation)) this.#verdict ??= { kind: "safety", violation };
  }

  /** Whether lost disks explain the violation, so that it is noted and does not fail the run. */
  #isExplained(violation: Violation): boolean {
    return this.#losses.maybeExplain(violation);
  }

  #calm(): void {
    this.#mishaps.calm();
    for (const computer of this.#computers) computer.maybeStart();
    this.#interruptions.healed();
    for (const { workload } of this.#clusters) workload.skipTo(this.plan.calmAtMs ?? 0);
    this.#network.calm();
    this.#gossip?.calm();
    this.#clientPath.isRough = false;
  }

  // ---- after the last mishap ----

  /** Ends all mishaps. Some nodes may fail for good at this moment; the others must recover. */
  #heal(): void {
    for (const { workload } of this.#clusters) workload.askTails(this.plan.settleMs);
    // Without its founders a cluster would never exist, and the run would show nothing.
    const isUnfounded = this.#clusters.some((cluster) => cluster.isUnfounded);
    const isResting = this.#clusters.some((cluster) => cluster.isResting());
    this.#mishaps.heal(isUnfounded || isResting ? [] : this.plan.outside);
    this.#network.calm();
    this.#gossip?.calm();
    this.#clientPath.isRough = false;
    for (const { workload, computers } of this.#clusters) {
      workload.close();
      if (computers.some(({ disk }) => disk.isBounded)) workload.makeRoom();
      if (this.plan.recoversIdle !== true) workload.probe();
      workload.finishGroups(this.plan.groupsEmptyFirst === true);
    }
    this.#observers.notify("healed");
    this.#continue(this.#steps());
  }

  /** The checks of a healed cluster, in this order. */
  *#steps(): Generator<Goal | Idle, void> {
    const recovered = this.#goal("recovers-after-healing", (cluster) => cluster.unrecovered());
    if (this.plan.recoversIdle === true) {
      yield recovered;
      for (const { workload } of this.#clusters) workload.probe();
    }
    yield recovered;
    if (this.#gossip !== null) {
      yield this.#crashesKnown();
      yield this.#goal("gossip-agrees-after-healing", (cluster) => cluster.findUnawareMember());
    } else if (this.plan.finalBlackout) {
      this.#cutPower();
      yield recovered;
    }
    if (this.plan.finalChanges !== undefined) yield* [this.#membersChanged(), recovered];
    yield this.#logsRead();
    // Reading detects corrupt entries. If the leader has some, another node has to take over.
    yield recovered;
    yield this.#tailsRead();
    this.#observers.notify("recovered");
    yield { idleMicros: this.#idleMicros };
    yield this.#outcomesReached(recovered);
  }

  /** Runs the remaining steps, each when the one before is done. */
  #continue(steps: Generator<Goal | Idle, void>): void {
    const { value: step } = steps.next();
    if (step === undefined) this.#pass();
    else if ("idleMicros" in step)
      this.#timeline.after(step.idleMicros, () => this.#continue(steps));
    else this.#await(step, () => this.#continue(steps));
  }

  /** Calls `then` once the goal is reached. A goal that is missed fails the run. */
  #await(goal: Goal, then: () => void): void {
    const extraMs = Math.max(0, this.#losses.emptied - 1) * REPLACEMENT_MS;
    const deadlines = [goal.boundMs, goal.boundMs + extraMs].map((ms) => this.now + ms * 1000);
    const look = (): void => {
      const missing = goal.missing();
      if (missing === null) then();
      else if (this.now < (deadlines[0] as number)) this.#timeline.after(GOAL_CHECK_MICROS, look);
      else if (this.#maybeExcuse()) this.#pass();
      else if (deadlines.length > 1) {
        deadlines.shift();
        look();
      } else {
        const facts = [
          missing,
          `this has to end within ${goal.boundMs + extraMs} ms without any fault`,
        ];
        const violation = { property: goal.property, facts, at: this.now, node: null };
        this.#verdict ??= { kind: "liveness", violation };
      }
    };
    look();
  }

  /** True if the cluster does not have to recover. */
  #maybeExcuse(): boolean {
    const excuse = this.#losses.hasForked
      ? "lost data has led to a second history"
      : this.#firstOf((cluster) => cluster.excuse());
    if (excuse === null) return false;
    this.#hasNoQuorum = true;
    this.#observers.notify("excused", excuse);
    return true;
  }

  #pass(): void {
    this.#observers.notify("atEnd");
    this.#verdict ??= { kind: "pass" };
  }

  #goal(
    property: string,
    missing: (cluster: SimCluster) => string | null,
    boundMs = this.plan.settleMs,
  ): Goal {
    return { property, missing: () => this.#firstOf(missing), boundMs };
  }

  /** The bound is the formula that the documentation gives, for the slowest clock of the plan. */
  #crashesKnown(): Goal {
    const driftPpm = Math.max(0, ...this.plan.driftPpm.map(Math.abs));
    const knownWithinMs = crashKnownWithinMs("local", this.#computers.length);
    const boundMs = Math.ceil(knownWithinMs * (1e6 / (1e6 - driftPpm)));
    return this.#goal("crash-known-to-all", (cluster) => cluster.findFalselyAlive(), boundMs);
  }

  /** Restarts all nodes at once, so that only what is durable can still be read. */
  #cutPower(): void {
    const up = this.#computers.filter(({ host, isOutside }) => host !== null && !isOutside);
    for (const computer of up) computer.crash("power");
    for (const computer of up) computer.maybeStart();
  }

  /** The goal is that of the first cluster. */
  #membersChanged(): Goal {
    const missing = this.#clusters[0]?.changeMembers() ?? (() => null);
    const steps = this.plan.finalChanges?.walk?.steps ?? [];
    const absent = steps.filter(({ kind }) => kind === "absent");
    const boundMs = FINAL_CHANGES_MS + absent.length * ABSENT_STEP_MS;
    return { property: "changes-after-healing", missing, boundMs };
  }

  /** Starts a client per node that reads its whole log. */
  #logsRead(): Goal {
    const audits = new Map(this.#clusters.map((cluster) => [cluster, cluster.audit()]));
    return this.#goal("readable-after-healing", (cluster) => audits.get(cluster)?.() ?? null);
  }

  /** Every member answers a linearizable read, without another commit that could wake it. */
  #tailsRead(): Goal {
    const boundMs = TAIL_ELECTION_TIMEOUTS * this.plan.options.electionTimeoutMaxMs;
    const unread = new Map(this.#clusters.map((each) => [each, each.readTails(boundMs)]));
    const missing = (cluster: SimCluster) => {
      const name = unread.get(cluster)?.() ?? null;
      return name === null ? null : `${name} has not answered a linearizable read`;
    };
    return this.#goal("latest-after-healing", missing, boundMs);
  }

  /** Retention may still trim the log, and all members have to commit that, too. */
  #outcomesReached(recovered: Goal): Goal {
    const missing = (): string | null => {
      const unrecovered = recovered.missing();
      const outstanding = unrecovered === null ? this.#observers.outstanding() : null;
      goal.property = (outstanding ?? recovered).property;
      return outstanding?.facts.join(", but ") ?? unrecovered;
    };
    const goal = { ...recovered, missing };
    return goal;
  }

  get #idleMicros(): number {
    if (this.#gossip !== null) return GOSSIP_IDLE_MICROS;
    return IDLE_ELECTION_TIMEOUTS * this.plan.options.electionTimeoutMaxMs * 1000;
  }

  /** The first sentence that there is about any of the clusters. */
  #firstOf(describe: (cluster: SimCluster) => string | null): string | null {
    for (const cluster of this.#clusters) {
      const sentence = describe(cluster);
      if (sentence !== null) return sentence;
    }
    return null;
  }

  // ---- nodes that stop, and other violations ----

  #stopped(computer: SimComputer, how: Stopped): void {
    this.#observers.notify("nodeStopped", computer, how);
    if (how.kind !== "failed" || explainsStop(how.reason, computer, this.#losses.hasForked)) {
      this.#supervisor.stopped(computer, how);
      return;
    }
    const { name } = computer;
    const facts = [`${name} stopped by itself: ${how.why}`, `no fault explains ${how.reason}`];
    const violation = { property: "keeps-running", facts, at: this.now, node: name };
    this.#verdict ??= { kind: "crash", violation };
  }

  #reportAltered(entry: Entry, computer: SimComputer): void {
    const facts = [
      `${computer.name} answered a read with records at offset ${entry.offset} (index ${entry.index})`,
      "no client ever wrote records with these bytes",
    ];
    this.report({ property: "records-unaltered", facts, at: this.now, node: computer.name });
  }

  #describeThrown(error: unknown): Violation {
    const thrown = error instanceof Error ? error : new Error(String(error));
    const frames = (thrown.stack ?? "").split("\n").filter((line) => line.includes("    at "));
    const facts = [
      `${thrown.name}: ${thrown.message}`,
      ...frames.slice(0, 6).map((line) => line.trim()),
    ];
    const node = this.#computers.find(({ isInTurn }) => isInTurn)?.name ?? null;
    return { property: "keeps-running", facts, at: this.now, node };
  }

  // ---- the parts of a run ----

  #makeNetwork(prng: Prng): SimNetwork {
    const sent: FrameWitness = (from, to, lane, frame) => {
      this.#digest.mixBytes(frame);
      return this.#observers.notifyFrame(this.#find(from), to, lane, frame);
    };
    const network = new SimNetwork(this.#timeline, this.plan.network, prng, sent, NODE_FRAMES);
    network.taken = (by, from, message) => {
      this.#observers.notifyTaken(this.#find(by), from, message as RaftMessage | null);
    };
    network.evicted = (from, to) => this.#observers.notify("frameEvicted", from, to);
    return network;
  }

  #makeGossip(prng: Prng): SimGossipNetwork | null {
    const { discovery, nodes } = this.plan;
    if (discovery === null) return null;
    const names = Array.from({ length: nodes }, (_, place) => nameOf(place));
    const parts = { timeline: this.#timeline, network: this.#network, digest: this.#digest };
    const sent = (name: NodeId) => {
      const computer = this.#computers.find((each) => each.name === name);
      if (computer !== undefined) this.#observers.notify("gossipSent", computer);
    };
    const isCut = (name: NodeId) => this.#find(name).isGossipCut;
    return makeGossipNetwork(discovery, { ...parts, prng, names, sent, isCut });
  }

  #makeComputers(prng: Prng, machineOf: MachineOf): SimComputer[] {
    const parts: ComputerParts = {
      plan: this.plan,
      timeline: this.#timeline,
      network: this.#network,
      observers: this.#observers,
      digest: this.#digest,
      prng,
      members: membersOf(this.plan),
      gossip: this.#gossip,
      machineOf,
      starts: (computer) => {
        this.#mishaps.judgeDisk(computer);
        if (this.#losses.emptied > 0 && this.#clusters[0]?.isEmpty) this.#losses.foundersEmptied();
      },
      answered: (computer, answer) => {
        this.#digest.mixText(answer.kind);
        this.#digest.mixCount(answer.requestId);
        this.#observers.notifyAnswered(computer, answer);
        this.#clientPath.answered(computer, answer);
      },
      effect: (computer, operation, edge) => this.#mishaps.effect(computer, operation, edge),
      reachedCrashPoint: (computer, point) => this.#mishaps.reachedCrashPoint(computer, point),
      tookTurn: (computer) => this.#mishaps.tookTurn(computer),
      disputed: () => this.#mishaps.disputed(),
      stopped: (computer, how) => this.#stopped(computer, how),
      wentDown: (computer) => this.#clientPath.broke(computer),
    };
    return parts.members.map((_, place) => new SimComputer(place, parts));
  }

  #makeCluster(clusterPlan: ClusterPlan, values: RecordValues, prng: Prng): SimCluster {
    return new SimCluster({
      plan: this.plan,
      clusterPlan,
      values,
      prng,
      history: this.history,
      timeline: this.#timeline,
      path: this.#clientPath,
      computers: this.#computers,
      foundings: this.foundings,
      isSound: (computer) => this.#mishaps.isSound(computer),
      returned: (call) => this.#observers.notify("returned", call),
      altered: (entry, computer) => this.#reportAltered(entry, computer),
    });
  }

  #find(name: string): SimComputer {
    return this.#computers.find((computer) => computer.name === name) as SimComputer;
  }
}
