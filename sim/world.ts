// One simulated run: the nodes of a cluster in virtual time, their clients, the faults that strike
// them, and the checks once the faults are over.
//
//   start --> [ clients work, faults strike ] -- healAtMs --> [ recover, read, idle ] --> verdict
//
// The nodes are those of production (createNode); only their ports are simulated: clocks, disks,
// networks and randomness. Everything that happens is an event on one timeline, and every choice is
// drawn from the seed of the plan. So equal plans give equal runs, event for event.
//
// This file decides the verdict. In sim/cluster, datacenter.ts builds the computers, faults.ts
// strikes them, and recovery.ts lists what they must achieve afterwards.

import { assert } from "../src/core/base/assert.ts";
import { type Instant, NEVER, type NodeId } from "../src/core/base/ids.ts";
import type { Stopped } from "../src/core/node/protocol.ts";
import type { FoundingTracker } from "./checks/clusters/foundings.ts";
import { CallHistory } from "./clients/history.ts";
import { PLAIN_VALUES } from "./clients/sim-record.ts";
import type { Workload } from "./clients/workload.ts";
import type { MachineOf, SimComputer } from "./cluster/computer.ts";
import { Datacenter } from "./cluster/datacenter.ts";
import type { Goal } from "./cluster/goal.ts";
import { Losses } from "./cluster/losses.ts";
import { recoverySteps } from "./cluster/recovery.ts";
import { explainsStop } from "./cluster/supervisor.ts";
import type { DigestTape } from "./observe/digest-tape.ts";
import { framesOf } from "./observe/format.ts";
import type { Computer, Observer, Stage, Violation } from "./observe/observer.ts";
import type { RunObservers } from "./observe/observers.ts";
import type { Plan, PlannedFault } from "./plan/plan.ts";
import type { SimStore } from "./world/sim-store.ts";
import { Timeline } from "./world/timeline.ts";

/** How a run ended. Only the first violation counts. */
export type RunVerdict =
  | { readonly kind: "pass" }
  /** A property did not hold. */
  | { readonly kind: "safety"; readonly violation: Violation }
  /** The cluster did not recover in time after the last fault. */
  | { readonly kind: "liveness"; readonly violation: Violation }
  /** A node threw, or stopped for a reason that no fault explains. */
  | { readonly kind: "crash"; readonly violation: Violation };

/** A part of the run that takes virtual time. It yields the microseconds that it sleeps. */
type Script<Result = void> = Generator<number, Result>;

const GOAL_CHECK_MICROS = 20_000;
/** A leader replaces at most one wiped member in this time. */
const REPLACEMENT_MS = 30_000;

/** One run. Make it with a plan and observers, call `run` once, and read the results. */
export class World implements Stage {
  readonly plan: Plan;
  readonly history = new CallHistory();
  readonly nodes: readonly Computer[];
  readonly foundings: FoundingTracker | null;
  readonly #timeline = new Timeline();
  readonly #losses = new Losses(this);
  readonly #datacenter: Datacenter;
  readonly #tape: DigestTape | null;
  #verdict: RunVerdict | null = null;
  /** Why the cluster did not have to recover. */
  #excuse: string | null = null;
  #hasBegun = false;
  #isHealed = false;

  constructor(
    plan: Plan,
    observers: readonly Observer[],
    machineOf: MachineOf = () => null,
    values = PLAIN_VALUES,
    tape: DigestTape | null = null,
  ) {
    this.plan = plan;
    this.#datacenter = new Datacenter({
      stage: this,
      timeline: this.#timeline,
      losses: this.#losses,
      observers,
      machineOf,
      values,
      stopped: (computer, how) => this.#stopped(computer, how),
    });
    this.nodes = this.#datacenter.computers;
    this.foundings = this.#datacenter.foundings;
    this.#tape = tape;
    tape?.begin(this.#datacenter.digest);
    this.#datacenter.observers.notify("attach", this);
  }

  get observers(): RunObservers {
    return this.#datacenter.observers;
  }

  /** For scripts, which strike the computers themselves. */
  get datacenter(): Datacenter {
    return this.#datacenter;
  }

  // ---- running ----

  /** Runs the plan to its end. */
  run(): RunVerdict {
    const verdict = this.runUntil(NEVER);
    assert(verdict !== null, "a run ends with a verdict");
    return verdict;
  }

  /** Runs all events up to and including `instant`; null if there is no verdict by then. */
  runUntil(instant: Instant): RunVerdict | null {
    while (this.#verdict === null && this.next <= instant) this.step();
    return this.#verdict;
  }

  /** Runs one event; null if there is no verdict yet. Between two steps promises may settle. */
  step(): RunVerdict | null {
    if (this.#verdict !== null) return this.#verdict;
    try {
      if (!this.#hasBegun) this.#begin();
      else {
        this.#timeline.advance();
        this.#tape?.note(this.events, this.now);
      }
    } catch (error) {
      this.#threw(error);
    }
    return this.#verdict;
  }

  /** Ends the run before its plan does. */
  finish(): void {
    this.#verdict ??= { kind: "pass" };
  }

  /** Ends all faults before the plan does, after the current event. */
  healSoon(): void {
    this.#timeline.after(0, () => this.#play(this.#recover()));
  }

  /** Begins a fault that the plan does not have, after the current event. */
  strike(fault: PlannedFault): void {
    this.#datacenter.faults.beginSoon(fault);
  }

  #begin(): void {
    const { healAtMs, calmAtMs = healAtMs } = this.plan;
    this.#hasBegun = true;
    this.#datacenter.faults.arm();
    if (calmAtMs < healAtMs) this.#timeline.at(calmAtMs * 1000, () => this.#datacenter.calm());
    this.#timeline.at(healAtMs * 1000, () => this.#play(this.#recover()));
    this.#datacenter.start();
  }

  #play(script: Script): void {
    const sleep = script.next();
    if (!sleep.done) this.#timeline.after(sleep.value, () => this.#play(script));
  }

  // ---- liveness: after the last fault ----

  *#recover(): Script {
    if (this.#isHealed) return;
    this.#isHealed = true;
    this.#datacenter.heal();
    for (const step of recoverySteps(this.#datacenter)) {
      if ("idleMicros" in step) yield step.idleMicros;
      else yield* this.#demand(step);
      if (this.#verdict !== null) return;
      if (this.#excuse !== null) break;
    }
    this.#datacenter.observers.notify("atEnd");
    this.#verdict ??= { kind: "pass" };
  }

  /** Fails the run unless the goal is reached in time, or the disks show that it cannot be. */
  *#demand(goal: Goal): Script {
    if ((yield* this.#await(goal, goal.boundMs)) === null || this.#maybeExcuse()) return;
    // An unbounded plan wipes disks without waiting until the last one is replaced.
    const extraMs = Math.max(0, this.#losses.emptied - 1) * REPLACEMENT_MS;
    const missing = yield* this.#await(goal, extraMs);
    if (missing === null || this.#maybeExcuse()) return;
    const bound = `this has to end within ${goal.boundMs + extraMs} ms without any fault`;
    this.#fail("liveness", goal.property, null, [missing, bound]);
  }

  /** Returns null as soon as the goal is reached, or what is still missing after `boundMs`. */
  *#await(goal: Goal, boundMs: number): Script<string | null> {
    const deadline = this.now + boundMs * 1000;
    for (;;) {
      const missing = goal.missing();
      if (missing === null || this.now >= deadline) return missing;
      yield GOAL_CHECK_MICROS;
    }
  }

  #maybeExcuse(): boolean {
    this.#excuse = this.#losses.hasForked
      ? "lost data has led to a second history"
      : this.#datacenter.firstOf((cluster) => cluster.excuse());
    if (this.#excuse !== null) this.#datacenter.observers.notify("excused", this.#excuse);
    return this.#excuse !== null;
  }

  // ---- safety: at any time ----

  /** Called by checkers when a property does not hold. The run ends after the current event. */
  report(violation: Violation): void {
    if (!this.#losses.maybeExplain(violation)) this.#verdict ??= { kind: "safety", violation };
  }

  #stopped(computer: SimComputer, how: Stopped): void {
    this.#datacenter.observers.notify("nodeStopped", computer, how);
    if (how.kind !== "failed" || explainsStop(how.reason, computer, this.#losses.hasForked)) {
      this.#datacenter.supervisor.stopped(computer, how);
      return;
    }
    const { name } = computer;
    const facts = [`${name} stopped by itself: ${how.why}`, `no fault explains ${how.reason}`];
    this.#fail("crash", "keeps-running", name, facts);
  }

  /** No fault excuses a failed assertion. */
  #threw(thrown: unknown): void {
    const error = thrown instanceof Error ? thrown : new Error(String(thrown));
    const frames = framesOf(error);
    const node = this.#datacenter.computers.find(({ isInTurn }) => isInTurn)?.name ?? null;
    this.#fail("crash", "keeps-running", node, [`${error.name}: ${error.message}`, ...frames]);
  }

  #fail(kind: "liveness" | "crash", property: string, node: NodeId | null, facts: string[]): void {
    this.#verdict ??= { kind, violation: { property, facts, at: this.now, node } };
  }

  // ---- what a run shows ----

  get now(): Instant {
    return this.#timeline.now;
  }

  /** The instant of the next event. */
  get next(): number {
    return this.#hasBegun ? this.#timeline.next : 0;
  }

  /** Number of events so far. */
  get events(): number {
    return this.#timeline.eventCount;
  }

  /** Digest of all events and outputs so far. */
  get digest(): string {
    return this.#datacenter.digest.toString();
  }

  get store(): SimStore | null {
    return this.#datacenter.store;
  }

  /** The clients of the first cluster. */
  get workload(): Workload {
    return this.#datacenter.first.workload;
  }

  /** What disks lost in an unbounded plan, and the violations that this explains. */
  get losses(): readonly string[] {
    return this.#losses.describe();
  }

  /** Whether the cluster did not have to recover, or lost data has explained a violation. */
  get isExcused(): boolean {
    return this.#excuse !== null || this.#losses.hasExplained;
  }

  /** Frames that a node has sent and that are on their way, and those that it had no room for. */
  framesOf(name: NodeId): { readonly sent: number; readonly refused: number } {
    return this.#datacenter.network.at(name)?.frames ?? { sent: 0, refused: 0 };
  }
}
