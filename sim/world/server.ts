// A computer of the simulated world: it has a disk, clocks and a place in the network, and can lose
// its power. It runs one program at a time, a new one after each start. Nodes of Cairn run on it
// (sim/cluster/computer.ts), and so do protocols of other people (sim/tools/protocol/process-host.ts).

import type { DiskOperation, DiskResult } from "../../src/core/base/disk.ts";
import type { NodeId, WallMs } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { Plan } from "../plan/plan.ts";
import type { CrashKind } from "./disk-view.ts";
import { type ClockTurn, SimClock, SimWall } from "./sim-clock.ts";
import { type FileRules, SimDisk } from "./sim-disk.ts";
import type { SimNetwork } from "./sim-network.ts";
import type { Timeline } from "./timeline.ts";

export interface ServerParts {
  readonly plan: Pick<Plan, "disk" | "wallAheadMs" | "driftPpm" | "announcesAlarms">;
  readonly timeline: Timeline;
  readonly network: SimNetwork;
  readonly prng: Prng;
}

export abstract class SimServer {
  readonly name: NodeId;
  readonly place: number;
  /** The address that it names to other servers. */
  address: string;
  readonly disk: SimDisk;
  readonly wallClock: SimWall;
  /** True during a turn. It stays true if the turn threw. */
  isInTurn = false;
  /** The machine failed for good, and is not started again. */
  isOutside = false;
  protected readonly prng: Prng;
  protected clock: SimClock | null = null;
  readonly #parts: ServerParts;
  #life = 0;
  /** Number of pauses in force. */
  #pauses = 0;
  /** What arrived for the paused process, oldest first. */
  #undelivered: (() => void)[] = [];

  constructor(place: number, parts: ServerParts, files?: FileRules) {
    const { timeline, plan } = parts;
    this.name = nameOf(place);
    this.place = place;
    this.address = addressOf(this.name);
    this.#parts = parts;
    this.prng = parts.prng.fork(this.name);
    this.wallClock = new SimWall(timeline, plan.wallAheadMs[place] ?? 0);
    const witness = {
      submitted: (operation: DiskOperation) => this.submitted(operation),
      reached: (operation: DiskOperation) => this.reached(operation),
      applied: (operation: DiskOperation, result: DiskResult) => this.applied(operation, result),
    };
    this.disk = new SimDisk(timeline, plan.disk, this.prng.fork("disk"), witness, files);
  }

  /** Whether a program runs. */
  abstract get isUp(): boolean;
  /** Starts a program on what the disk holds. */
  abstract start(): void;
  /** Kills the program between two events; "power" also strikes the disk, even without one. */
  abstract crash(kind: CrashKind): void;
  /** Starts a program if there is none and there may be one. */
  abstract maybeStart(): void;

  /** See DiskWitness. */
  protected abstract submitted(operation: DiskOperation): void;
  protected abstract reached(operation: DiskOperation): boolean;
  protected abstract applied(operation: DiskOperation, result: DiskResult): boolean;

  /** Counts the starts, from 1. */
  get life(): number {
    return this.#life;
  }

  get isPaused(): boolean {
    return this.#pauses > 0;
  }

  get wall(): WallMs {
    return (this.clock?.wall() ?? 0) as WallMs;
  }

  /** Begins the next life. Returns its randomness, and what its monotonic clock shows at first. */
  protected beginLife(): { readonly prng: Prng; readonly origin: number } {
    this.#life++;
    const prng = this.prng.fork(`life ${this.#life}`);
    return { prng, origin: prng.below(1_000_000_000) };
  }

  protected makeClock(origin: number, prng: Prng, { rings, rang }: ClockTurn): SimClock {
    const { timeline, plan } = this.#parts;
    const driftPpm = plan.driftPpm[this.place] ?? 0;
    const [wall, { announcesAlarms }] = [this.wallClock, plan];
    return new SimClock(timeline, { origin, driftPpm, wall, prng, rings, rang, announcesAlarms });
  }

  /** The program is gone. */
  protected endLife(kind: CrashKind): void {
    this.#pauses = 0;
    this.clock?.halt();
    this.clock = null;
    this.#parts.network.unplug(this.name, kind);
  }

  /** Stops the process until the returned function is called. Does nothing if there is none. */
  pause(): () => void {
    const life = this.#life;
    if (!this.isUp) return () => undefined;
    if (this.#pauses++ === 0) {
      this.clock?.pause();
      this.#parts.network.at(this.name)?.pause();
      this.paused();
    }
    return () => {
      if (this.isUp && this.#life === life && --this.#pauses === 0) this.#resume();
    };
  }

  protected abstract paused(): void;
  /** Called before and after what has arrived meanwhile is delivered. */
  protected abstract resumes(): void;
  protected abstract resumed(): void;

  /** Delivers a client's request, or keeps it until the process runs again. */
  whenAwake(arrive: () => void): void {
    this.#undelivered.push(arrive);
  }

  #resume(): void {
    this.resumes();
    this.#parts.network.at(this.name)?.resume();
    this.deliverKept();
    this.resumed();
    this.clock?.resume();
  }

  protected deliverKept(): void {
    for (const arrive of this.#undelivered.splice(0)) arrive();
  }
}

export function nameOf(place: number): NodeId {
  return `n${place}` as NodeId;
}

export function addressOf(name: NodeId): string {
  return `${name}.sim:1`;
}
