// One life of a process of the user's program. JavaScript cannot stop a running function from
// outside, but the function only continues when a timer or a message wakes it. So a frozen process
// gets those late, and a crashed one never: not even its `finally` blocks run.

import { AsyncLocalStorage } from "node:async_hooks";
import { EventEmitter } from "node:events";

import type { EventLoop } from "../../programs/event-loop.ts";
import type { ProcessLine } from "../../programs/sim-channel.ts";
import { type AppPoint, isTimer } from "./app-plan.ts";
import type { ProcessClock } from "./faults/clocks.ts";
import { pointBefore } from "./requests.ts";

/** The process whose code is running, or for which a server works. */
export const CURRENT: AsyncLocalStorage<AppProcess | undefined> = new AsyncLocalStorage();

/** Passes tasks on in order, or holds them back. */
class Gate {
  readonly #loop: EventLoop;
  readonly #held: (() => void)[] = [];
  #closings = 0;

  constructor(loop: EventLoop) {
    this.#loop = loop;
  }

  get isOpen(): boolean {
    return this.#closings === 0;
  }

  pass(task: () => void): void {
    if (this.isOpen && this.#held.length === 0) task();
    else this.#held.push(task);
  }

  /** Returns the function that opens it again. */
  close(): () => void {
    this.#closings++;
    return () => {
      this.#closings--;
      this.#release();
    };
  }

  /** Each task gets an event of its own, so that promises settle in between. */
  #release(): void {
    this.#loop.after(0, () => {
      if (!this.isOpen || this.#held.length === 0) return;
      this.#held.shift()?.();
      this.#release();
    });
  }
}

/** A stretch of time in the picture of a process. */
export interface ProcessPhase {
  readonly kind: "life" | "owner" | "frozen" | "cut" | "stalled";
  readonly what: string;
  readonly fromMs: number;
  /** Absent while it lasts. */
  toMs?: number;
  /** What has ended a life by force. */
  crash?: string;
}

export interface ProcessPorts {
  readonly loop: EventLoop;
  /** Null for the test itself, which has the true time. */
  readonly clock: ProcessClock | null;
  /** The time since the start of the program. */
  nowMs(): number;
  /** Whether a script has separated the process from this node. */
  isCutFrom(node: string): boolean;
  /** A fault may strike the process before this returns. */
  reached(process: AppProcess, point: AppPoint, site?: string): void;
  /** A timer's callback or another listener has thrown. */
  threw(process: AppProcess, error: unknown): void;
}

export class AppProcess implements ProcessLine {
  cutUntil = 0;
  brokenUntil = 0;
  /** A fault has outlasted its timeouts, so its clients may give up. */
  isOutlasted = false;
  /** Its function has returned. Its timers and connections may go on. */
  hasReturned = false;
  /** When it last did more than the housekeeping of clients. Returning and leaving a group reset it. */
  workedAtMs: number | null = null;
  /** The instant at which its own code last read a clock. */
  readClockAt: number | null = null;
  readonly phases: ProcessPhase[] = [];
  readonly name: string;
  readonly clock: ProcessClock | null;
  readonly everything: Gate;
  readonly answers: Gate;
  /** Has what the program has given to `process.on`. */
  readonly events: EventEmitter = new EventEmitter();
  readonly crashHooks: Set<() => unknown> = new Set();
  readonly #ports: ProcessPorts;
  /** Each has a message that a stall holds back. Its later messages must not overtake that one. */
  readonly #stalledLanes = new Set<object>();
  #stallsAtThisPoint = false;
  #isDead = false;

  constructor(name: string, ports: ProcessPorts) {
    this.name = name;
    this.clock = ports.clock;
    this.#ports = ports;
    this.everything = new Gate(ports.loop);
    this.answers = new Gate(ports.loop);
    this.begin("life", "runs");
  }

  get isDead(): boolean {
    return this.#isDead;
  }

  /** Whether a fault of the plan keeps answers from it, or it is frozen. */
  get isDeaf(): boolean {
    return !this.everything.isOpen || this.isIn("cut");
  }

  isIn(kind: ProcessPhase["kind"]): boolean {
    return this.phases.some((phase) => phase.kind === kind && phase.toMs === undefined);
  }

  /** Returns the function that ends the phase. */
  begin(kind: ProcessPhase["kind"], what: string): () => void {
    const phase: ProcessPhase = { kind, what, fromMs: this.#ports.nowMs() };
    this.phases.push(phase);
    return () => {
      phase.toMs ??= this.#ports.nowMs();
    };
  }

  /** Ends all phases. `crash` says why, unless the process has exited by itself. */
  endPhases(crash: string | null): void {
    for (const phase of this.phases) {
      phase.toMs ??= this.#ports.nowMs();
      if (phase.kind === "life" && crash !== null) phase.crash = crash;
    }
  }

  /** Returns the function that lets it go on. */
  freeze(): () => void {
    const [open, end] = [this.everything.close(), this.begin("frozen", "is frozen")];
    return () => {
      end();
      open();
    };
  }

  /** Holds back the step whose point it is reaching, until the process ends. All else goes on. */
  stall(): void {
    this.#stallsAtThisPoint = true;
    this.begin("stalled", "is kept waiting at one step");
  }

  noteWork(): void {
    this.workedAtMs = this.#ports.nowMs();
  }

  isCutFrom(node: string): boolean {
    const isCut = this.#ports.isCutFrom(node);
    this.isOutlasted ||= isCut;
    return isCut;
  }

  run(task: () => void): void {
    this.everything.pass(() => {
      try {
        if (!this.#isDead) CURRENT.run(this, task);
      } catch (error) {
        this.#ports.threw(this, error);
      }
    });
  }

  /** Runs `task` after whatever fault is aimed at this point. */
  pass(point: AppPoint | null, task: () => void, site?: string): void {
    if (this.#getsPast(point, site)) this.run(task);
  }

  #getsPast(point: AppPoint | null, site?: string): boolean {
    if (point !== null) this.reach(point, site);
    const isStalled = this.#stallsAtThisPoint;
    this.#stallsAtThisPoint = false;
    return !isStalled;
  }

  reach(point: AppPoint, site?: string): void {
    if (!isTimer(point) && point !== "clock") this.noteWork();
    if (!this.#isDead && this.everything.isOpen) this.#ports.reached(this, point, site);
  }

  send(request: string | number | null, task: () => void, lane: object): void {
    if (this.#stalledLanes.has(lane)) return;
    if (this.#getsPast(pointBefore(request))) this.run(task);
    else this.#stalledLanes.add(lane);
  }

  receive(task: () => void): void {
    this.answers.pass(() => this.run(task));
  }

  /** Settles with its hooks. They stand for other computers, so they run outside the process. */
  async kill(): Promise<void> {
    this.#isDead = true;
    const hooks = [...this.crashHooks].reverse();
    this.crashHooks.clear();
    await CURRENT.run(undefined, () => Promise.all(hooks.map(async (hook) => hook())));
  }
}
