// Begins each fault of a plan at its time or at its point, and ends it.

import type { Target } from "../../plan/plan.ts";
import type { EventLoop } from "../../programs/event-loop.ts";
import { nameOf } from "../../world/server.ts";
import type { World } from "../../world.ts";
import {
  type AppFault,
  type AppPoint,
  FAULTS,
  OUTLAST_FACTOR,
  POINTS,
  strikesCluster,
} from "./app-plan.ts";
import { CURRENT, type Process } from "./process.ts";
import type { Story } from "./story.ts";

/** The processes that faults can strike. */
export interface Targets {
  /** The nth that was spawned, modulo their number; null if it does not run. */
  nth(nth: number): Process | null;
  has(process: Process): boolean;
  /** Returns the function that starts it again. */
  crash(process: Process): () => void;
  /** Sends SIGTERM. Once the process has ended, `down` gets the function that starts it again. */
  deploy(process: Process, down: (start: () => void) => void): void;
}

interface Aimed {
  readonly fault: AppFault;
  left: number;
}

/** How long a fault waits for its point: until after the handover that an early crash causes. */
const AIM_MS = 45_000;
/** A longer timeout means "for ever", which no fault can outlast. */
const TIMEOUT_MS_MAX = 15 * 60_000;

export class Strikes {
  /** The faults that have found a target. */
  readonly struck: Set<AppFault> = new Set();
  /** Resolves when all faults are over. */
  readonly healed: Promise<void>;
  readonly #world: World;
  readonly #loop: EventLoop;
  readonly #story: Story;
  readonly #targets: Targets;
  readonly #aimed = new Set<Aimed>();
  #timeoutMs = 0;
  #unfinished = 0;
  #heal: () => void = () => undefined;

  constructor(world: World, loop: EventLoop, story: Story, targets: Targets) {
    this.#world = world;
    this.#loop = loop;
    this.#story = story;
    this.#targets = targets;
    this.healed = new Promise((resolve) => {
      this.#heal = resolve;
    });
  }

  /** Call it just before the program starts. */
  arm(faults: readonly AppFault[]): void {
    this.#unfinished = faults.length;
    if (faults.length === 0) this.#heal();
    for (const fault of faults) {
      const { at, atMs, nth = 1, process = 0 } = fault;
      if (at === undefined) {
        this.#after(atMs, () => this.#begin(fault, this.#targets.nth(process), ""));
        continue;
      }
      const aimed = { fault, left: nth };
      if (atMs === 0) this.#aimed.add(aimed);
      else this.#after(atMs, () => this.#aimed.add(aimed));
      this.#after(atMs + AIM_MS, () => this.#aimed.delete(aimed) && this.#finish());
    }
  }

  /** The program has a timeout of this length. */
  sawTimeout(ms: number): void {
    if (ms <= TIMEOUT_MS_MAX) this.#timeoutMs = Math.max(this.#timeoutMs, ms);
  }

  reached(process: Process, point: AppPoint, mark?: string): void {
    const waiting = [...this.#aimed].filter(({ fault }) => {
      if (fault.at !== point || (fault.mark ?? mark) !== mark) return false;
      // For any other process it would be one more crash.
      if (fault.kind === "deploy" && process.events.listenerCount("SIGTERM") === 0) return false;
      return strikesCluster(fault) || this.#targets.has(process);
    });
    for (const aimed of waiting) aimed.left--;
    const due = waiting.find(({ left }) => left <= 0);
    if (due === undefined) return;
    this.#aimed.delete(due);
    const where = mark === undefined ? POINTS[point] : `${POINTS[point]} "${mark}"`;
    const whose = strikesCluster(due.fault) ? ` of ${process.name}` : "";
    CURRENT.run(undefined, () => this.#begin(due.fault, process, `, ${where}${whose}`));
  }

  #begin(fault: AppFault, process: Process | null, where: string): void {
    const { kind, outlastsTimeouts = false } = fault;
    const leastMs = outlastsTimeouts ? this.#timeoutMs * OUTLAST_FACTOR : 0;
    const forMs = Math.ceil(Math.max(fault.forMs, leastMs));
    let end = (): void => undefined;
    for (const target of targetsOf(fault, process)) {
      this.struck.add(fault);
      this.#story.headline(`${target} ${FAULTS[kind]} for ${forMs / 1000} s${where}`);
    }
    if (strikesCluster(fault)) this.#strikeCluster(fault, forMs);
    else if (process !== null && kind === "deploy") {
      this.#targets.deploy(process, (start) => this.#endAfter(forMs, start));
      return;
    } else if (process !== null) {
      process.isOutlasted ||= outlastsTimeouts;
      end = this.#strike(process, kind, forMs);
    }
    this.#endAfter(forMs, end);
  }

  #strikeCluster({ kind, nodes }: AppFault, forMs: number): void {
    const side: Target[] = nodes === undefined ? ["leader"] : [...nodes];
    if (kind === "leader-isolated" || kind === "partition") {
      this.#world.strike({ kind: "partition", side, atMs: 0, forMs });
      return;
    }
    const how = kind === "node-crash" ? "process" : "power";
    for (const node of side)
      this.#world.strike({ kind: "crash", node, how, effect: null, atMs: 0, downMs: forMs });
  }

  #endAfter(forMs: number, end: () => void): void {
    this.#after(forMs, () => {
      end();
      this.#finish();
    });
  }

  /** Returns what ends the fault. */
  #strike(process: Process, kind: AppFault["kind"], forMs: number): () => void {
    if (kind === "crash") return this.#targets.crash(process);
    const until = this.#world.now + forMs * 1000;
    const gate = kind === "pause" ? process.everything : process.answers;
    const open = kind === "pause" || kind === "no-answers" ? gate.close() : null;
    if (open === null) process.cutUntil = Math.max(process.cutUntil, until);
    if (kind === "disconnected") process.brokenUntil = Math.max(process.brokenUntil, until);
    const what = kind === "pause" ? "runs again" : "hears from the cluster again";
    return () => {
      if (!process.isDead) this.#story.event(`${process.name} ${what}`);
      open?.();
    };
  }

  #finish(): void {
    if (--this.#unfinished === 0) this.#heal();
  }

  #after(ms: number, task: () => void): void {
    this.#loop.after(Math.ceil(ms * 1000), task);
  }
}

/** The subject of each line that the story gets for a fault. */
function targetsOf(fault: AppFault, process: Process | null): string[] {
  if (!strikesCluster(fault)) return process === null ? [] : [process.name];
  const names = fault.nodes?.map(nameOf) ?? ["the cluster's leader"];
  return fault.kind === "partition" ? [names.join(", ")] : names;
}
