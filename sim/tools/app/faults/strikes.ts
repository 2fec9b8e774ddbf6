// Begins each fault of a plan at its time or at its point, and ends it.

import type { SimComputer } from "../../../cluster/computer.ts";
import type { EventLoop } from "../../../programs/event-loop.ts";
import { nameOf } from "../../../world/server.ts";
import type { World } from "../../../world.ts";
import {
  type AppFault,
  type AppPoint,
  CLOCK_ERROR_MS,
  changesMembers,
  DRIFT_PERCENT,
  FAULTS,
  OUTLAST_FACTOR,
  POINTS,
  SHORT_MS_MAX,
  setsClocks,
  strikesCluster,
} from "../app-plan.ts";
import { type AppProcess, CURRENT } from "../process.ts";
import type { AppStory } from "../story/story.ts";
import { isCounted, type SweptFault, type Visit } from "../visits.ts";
import { ProcessClocks, stepWall } from "./clocks.ts";
import { translateFault } from "./cluster-plan.ts";
import { MemberChanges } from "./member-changes.ts";

/** The processes that faults can strike. */
export interface Targets {
  /** By its name, or the nth that was spawned, modulo their number; null if it does not run. */
  find(which: string | number): AppProcess | null;
  has(process: AppProcess): boolean;
  /** The running nodes that it embeds. */
  nodesIn(process: AppProcess): SimComputer[];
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
  /** A member was away for long, or was removed. The client of any process may give up then. */
  hasLostMember = false;
  readonly clocks: ProcessClocks;
  readonly members: MemberChanges;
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
    this.clocks = new ProcessClocks(world);
    this.members = new MemberChanges(world, loop, story);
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
        const begin = () => this.#begin(fault, this.#targets.find(process), "");
        // The program's very first reading of a clock must be wrong too.
        if (fault.kind === "clock-skew" && atMs === 0) begin();
        else this.#after(atMs, begin);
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
    const begins = (subject: string, amount = ""): void => {
      if (this.#isOver) return;
      if (!this.struck.has(fault)) this.struck.set(fault, fault);
      this.#story.headline(`${subject} ${FAULTS[kind]}${amount} for ${forMs / 1000} s${where}`);
    };
    if (changesMembers(kind)) {
      this.hasLostMember ||= kind === "remove-member";
      this.members.strike(fault, forMs, begins).then(
        () => this.#finish(),
        (error) => this.#loop.fail(error),
      );
    } else if (process === null && !strikesCluster(fault))
      this.#endAfter(fault, forMs, () => undefined);
    else if (kind.includes("clock"))
      this.#endAfter(fault, forMs, this.#strikeClocks(fault, process, leastMs, begins));
    else if (process === null || strikesCluster(fault)) {
      for (const subject of listSubjects(fault)) begins(subject);
      for (const twin of translateFault(kind, fault.nodes ?? ["leader"], forMs))
        this.#world.strike(twin);
      this.#endAfter(fault, forMs, () => undefined);
    } else {
      const nodes = this.#strikeOwnNodes(process, kind, forMs);
      begins(
        nodes.length === 0
          ? process.name
          : `${process.name}, with its node ${nodes.join(" and ")},`,
      );
      this.#lasting.add(fault);
      if (kind === "deploy")
        this.#targets.deploy(process, (start) => this.#endAfter(fault, forMs, start));
      else if (kind === "stall") this.#stall(fault, process, forMs);
      else {
        process.isOutlasted ||= outlastsTimeouts;
        this.#endAfter(fault, forMs, this.#strike(process, kind, forMs));
      }
    }
  }

  /** Returns the function that sets the clocks right. A jump outlasts timeouts as a long fault does. */
  #strikeClocks(
    { kind, nodes, byMs: plannedMs = CLOCK_ERROR_MS, byPercent = DRIFT_PERCENT }: AppFault,
    process: AppProcess | null,
    leastMs: number,
    begins: (subject: string, amount: string) => void,
  ): () => void {
    const byMs = Math.sign(plannedMs) * Math.ceil(Math.max(Math.abs(plannedMs), leastMs));
    const distance = ` ${Math.abs(byMs) / 1000} s`;
    const jump = `${distance} ${byMs < 0 ? "behind" : "ahead"}`;
    if (kind === "clock-skew") {
      begins("the clocks of all processes and nodes", distance);
      return this.clocks.skew(byMs);
    }
    if (process !== null && kind !== "node-clock-jump") {
      const clock = this.clocks.find(process.name);
      const drift = ` ${Math.abs(byPercent)} % too ${byPercent < 0 ? "slowly" : "fast"}`;
      begins(process.name, setsClocks(kind) ? jump : drift);
      return setsClocks(kind) ? clock.jump(byMs) : clock.drift(byPercent);
    }
    const ends = (nodes ?? (["leader"] as const)).map((node) => {
      const { name, wallClock } = this.#world.datacenter.faults.find(node);
      begins(name, jump);
      return stepWall(wallClock, byMs);
    });
    return () => {
      for (const end of ends) end();
    };
  }

  /**
   * A node crashes and freezes with the process that embeds it. Returns the names of such nodes. A long
   * fault spares a node that the majority needs, or the test's own calls would time out.
   */
  #strikeOwnNodes(process: AppProcess, kind: AppFault["kind"], forMs: number): string[] {
    const nodes = this.#targets.nodesIn(process);
    const twins = translateFault(
      kind,
      nodes.map(({ place }) => place),
      forMs,
    );
    const isLong = forMs > SHORT_MS_MAX;
    if (twins.length === 0 || (isLong && !this.members.maybeSpare(nodes, forMs))) return [];
    this.hasLostMember ||= isLong;
    for (const twin of twins) this.#world.strike(twin);
    return nodes.map(({ name }) => name);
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

/** The subject of each line that the story gets for a fault of the cluster. */
function listSubjects({ kind, nodes }: AppFault): string[] {
  if (kind.endsWith("-links")) return ["all links"];
  const names = nodes?.map(nameOf) ?? ["the cluster's leader"];
  return kind === "partition" ? [names.join(", ")] : names;
}
