// Begins each fault of a plan at its time or at its point, and ends it.

import type { FaultTarget } from "../../plan/plan.ts";
import type { EventLoop } from "../../programs/event-loop.ts";
import { nameOf } from "../../world/server.ts";
import type { World } from "../../world.ts";
import {
  type AppFault,
  type AppPoint,
  FAULTS,
  isolatesNodes,
  OUTLAST_FACTOR,
  POINTS,
  strikesCluster,
} from "./app-plan.ts";
import { type AppProcess, CURRENT } from "./process.ts";
import type { AppStory } from "./story/story.ts";
import { isCounted, type SweptFault, type Visit } from "./visits.ts";

/** The processes that faults can strike. */
export interface Targets {
  /** By its name, or the nth that was spawned, modulo their number; null if it does not run. */
  find(which: string | number): AppProcess | null;
  has(process: AppProcess): boolean;
  /** Returns the function that starts it again. */
  crash(process: AppProcess): () => void;
  /** Sends SIGTERM. Once the process has ended, `down` gets the function that starts it again. */
  deploy(process: AppProcess, down: (start: () => void) => void): void;
}

interface Aimed {
  readonly fault: SweptFault;
  left: number;
  /** The visits of its point so far, at any site. */
  seen: number;
}

/** How long a fault waits for its point: until after the handover that an early crash causes. */
export const AIM_MS = 45_000;
/** How long a process is down after a crash that has no duration of its own. */
export const RESTART_MS = 100;
/** A longer timeout means "for ever", which no fault can outlast. */
const TIMEOUT_MS_MAX = 15 * 60_000;

export class AppStrikes {
  /** The faults that have found a target, each with the form in which a plan repeats it. */
  readonly struck: Map<SweptFault, AppFault> = new Map();
  readonly visits: Visit[] = [];
  /** Resolves when all faults are over. */
  readonly healed: Promise<void>;
  /** When that was; null before. */
  healedAtMs: number | null = null;
  readonly #world: World;
  readonly #loop: EventLoop;
  readonly #story: AppStory;
  readonly #targets: Targets;
  readonly #aimed = new Set<Aimed>();
  #timeoutMs = 0;
  #isOver = false;
  /** The faults of processes that have begun and not ended. */
  readonly #lasting = new Set<AppFault>();
  #unfinished = 0;
  #heal: () => void = () => undefined;

  constructor(world: World, loop: EventLoop, story: AppStory, targets: Targets) {
    this.#world = world;
    this.#loop = loop;
    this.#story = story;
    this.#targets = targets;
    this.healed = new Promise((resolve) => {
      this.#heal = () => {
        this.healedAtMs = story.nowMs;
        resolve();
      };
    });
  }

  /** Call it just before the program starts. */
  arm(faults: readonly AppFault[]): void {
    this.#unfinished = faults.length;
    if (faults.length === 0) this.#heal();
    for (const fault of faults) {
      const { at, atMs, nth = 1, process = 0 } = fault;
      if (at === undefined) {
        this.#after(atMs, () => this.#begin(fault, this.#targets.find(process), ""));
        continue;
      }
      const aimed = { fault, left: nth, seen: 0 };
      if (atMs === 0) this.#aimed.add(aimed);
      else this.#after(atMs, () => this.#aimed.add(aimed));
      this.#after(atMs + AIM_MS, () => this.#aimed.delete(aimed) && this.#finish());
    }
  }

  /** No fault begins or ends after this. Returns whether one still holds a process. */
  stop(): boolean {
    this.#isOver = true;
    return this.#lasting.size > 0;
  }

  /** The program has a timeout of this length. */
  sawTimeout(ms: number): void {
    if (ms <= TIMEOUT_MS_MAX) this.#timeoutMs = Math.max(this.#timeoutMs, ms);
  }

  reached(process: AppProcess, point: AppPoint, site?: string): void {
    const visit: Visit = {
      ms: this.#story.nowMs,
      process: process.name,
      point,
      site,
      isTarget: this.#targets.has(process),
      hearsSigterm: process.events.listenerCount("SIGTERM") > 0,
    };
    this.visits.push(visit);
    const counting = [...this.#aimed].filter(({ fault }) => isCounted(fault, visit));
    const waiting = counting.filter(
      ({ fault: { only } }) => only === undefined || only.site === site,
    );
    for (const aimed of counting) aimed.seen++;
    for (const aimed of waiting) aimed.left--;
    const due = waiting.find(({ left }) => left <= 0);
    if (due === undefined) return;
    this.#aimed.delete(due);
    visit.struck = due.fault.kind;
    const where = point === "mark" ? `${POINTS.mark} "${site}"` : POINTS[point];
    const whose = strikesCluster(due.fault) ? ` of ${process.name}` : "";
    CURRENT.run(undefined, () => this.#begin(due.fault, process, `, ${where}${whose}`));
    const { only, ...plain } = due.fault;
    if (only !== undefined) this.struck.set(due.fault, { ...plain, nth: due.seen });
  }

  #begin(fault: AppFault, process: AppProcess | null, where: string): void {
    const { kind, outlastsTimeouts = false } = fault;
    const leastMs = outlastsTimeouts ? this.#timeoutMs * OUTLAST_FACTOR : 0;
    const forMs = Math.ceil(Math.max(fault.forMs, leastMs));
    let end = (): void => undefined;
    for (const target of targetsOf(fault, process)) {
      this.struck.set(fault, fault);
      if (!strikesCluster(fault)) this.#lasting.add(fault);
      this.#story.headline(`${target} ${FAULTS[kind]} for ${forMs / 1000} s${where}`);
    }
    if (strikesCluster(fault)) this.#strikeCluster(fault, forMs);
    else if (process !== null && kind === "deploy") {
      this.#targets.deploy(process, (start) => this.#endAfter(fault, forMs, start));
      return;
    } else if (process !== null && kind === "stall") {
      this.#stall(fault, process, forMs);
      return;
    } else if (process !== null) {
      process.isOutlasted ||= outlastsTimeouts;
      end = this.#strike(process, kind, forMs);
    }
    this.#endAfter(fault, forMs, end);
  }

  /** The rest of the process goes on, and may commit. The crash at the end loses the step. */
  #stall(fault: AppFault, process: AppProcess, forMs: number): void {
    process.stall();
    // The step may be a call with a shorter timeout.
    process.isOutlasted = true;
    this.#after(forMs, () => {
      if (!process.isDead)
        this.#story.headline(`${process.name} crashes while it still waits there`);
      const start = process.isDead ? () => undefined : this.#targets.crash(process);
      this.#endAfter(fault, RESTART_MS, start);
    });
  }

  #strikeCluster({ kind, nodes }: AppFault, forMs: number): void {
    const side: FaultTarget[] = nodes === undefined ? ["leader"] : [...nodes];
    if (isolatesNodes(kind)) {
      this.#world.strike({ kind: "partition", side, atMs: 0, forMs });
      return;
    }
    const how = kind === "node-crash" ? "process" : "power";
    for (const node of side)
      this.#world.strike({ kind: "crash", node, how, effect: null, atMs: 0, downMs: forMs });
  }

  #endAfter(fault: AppFault, forMs: number, end: () => void): void {
    this.#after(forMs, () => {
      this.#lasting.delete(fault);
      end();
      this.#finish();
    });
  }

  /** Returns what ends the fault. */
  #strike(process: AppProcess, kind: AppFault["kind"], forMs: number): () => void {
    if (kind === "crash") return this.#targets.crash(process);
    if (kind === "pause") {
      const thaw = process.freeze();
      return () => {
        thaw();
        if (!process.isDead && !process.isIn("frozen"))
          this.#story.event(`${process.name} runs again`);
      };
    }
    const until = this.#world.now + forMs * 1000;
    const open = kind === "no-answers" ? process.answers.close() : null;
    if (open === null) process.cutUntil = Math.max(process.cutUntil, until);
    if (kind === "disconnected") process.brokenUntil = Math.max(process.brokenUntil, until);
    const endPhase = process.begin("cut", FAULTS[kind]);
    return () => {
      endPhase();
      open?.();
      if (!process.isDead && !process.isDeaf)
        this.#story.event(`${process.name} hears from the cluster again`);
    };
  }

  #finish(): void {
    if (--this.#unfinished === 0) this.#heal();
  }

  #after(ms: number, task: () => void): void {
    this.#loop.after(Math.ceil(ms * 1000), () => this.#isOver || task());
  }
}

/** The subject of each line that the story gets for a fault. */
function targetsOf(fault: AppFault, process: AppProcess | null): string[] {
  if (!strikesCluster(fault)) return process === null ? [] : [process.name];
  const names = fault.nodes?.map(nameOf) ?? ["the cluster's leader"];
  return fault.kind === "partition" ? [names.join(", ")] : names;
}
