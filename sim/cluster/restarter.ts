// Restarts nodes that stopped because of errors on their disks, as a supervisor like systemd does.

import type { Instant } from "../../src/base/ids.ts";
import type { Timeline } from "../world/timeline.ts";
import type { SimComputer } from "./computer.ts";

/** The shortest wait before a restart. */
const RESTART_MICROS_MIN = 20_000;
/** A node that fails again at once waits twice as long each time, up to this. */
const RESTART_MICROS_MAX = 2_000_000;

/** The last time that a node stopped by itself, and how long it had to wait then. */
interface Stopped {
  readonly at: Instant;
  readonly wait: number;
}

export class Restarter {
  readonly #timeline: Timeline;
  /** The wait before a restart, in microseconds. */
  readonly #patience = new Map<SimComputer, number>();
  /** The life of each computer for which a restart is already planned. */
  readonly #lives = new Map<SimComputer, number>();
  readonly #stopped = new Map<SimComputer, Stopped>();

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  patience(computer: SimComputer, restartMs: number): void {
    this.#patience.set(computer, Math.max(restartMs * 1000, RESTART_MICROS_MIN));
  }

  /**
   * Called after each disk operation. A node stops soon after its disk refused a change, and may
   * stop after a wrong read.
   */
  look(computer: SimComputer): void {
    const { changesRefused, misread } = computer.disk.errors;
    if (changesRefused + misread === 0) return;
    if (this.#lives.get(computer) === computer.life) return;
    this.#lives.set(computer, computer.life);
    this.#lookLater(computer, computer.life);
  }

  /** Kills the node if it is poisoned or its disk is damaged, so that it can be restarted. */
  maybeTakeDown(computer: SimComputer): boolean {
    const { host, disk } = computer;
    if (host === null || (host.status().state !== "poisoned" && !disk.isDamaged)) return false;
    computer.crash("process");
    return true;
  }

  /**
   * True if errors of the disk explain why the node stopped; it is then restarted. A node that
   * cannot even start on its damaged disk is down for good. If it had started, it may recover its
   * log at the next start.
   */
  stopped(computer: SimComputer, why: string): boolean {
    // A disk that lost a name counts as damaged only until the next start.
    const isMissed = computer.disk.lostFiles.some((file) => why.includes(`damaged in ${file} `));
    const isDamaged = isMissed || (computer.disk.isDamaged && why.includes("damaged"));
    if (isDamaged && computer.raft === null) {
      computer.retire();
      computer.lose();
      return true;
    }
    if (!isDamaged && computer.disk.errors.met === 0) return false;
    computer.retire();
    this.#timeline.after(this.#waitAgain(computer), () => computer.maybeStart());
    return true;
  }

  /** The wait after this stop. It doubles while the node fails again and again. */
  #waitAgain(computer: SimComputer): number {
    const [shortest, at] = [this.#waitOf(computer), this.#timeline.now];
    const last = this.#stopped.get(computer);
    const isInARow = last !== undefined && at - last.at < 2 * last.wait;
    const wait = isInARow ? Math.min(2 * last.wait, RESTART_MICROS_MAX) : shortest;
    this.#stopped.set(computer, { at, wait: Math.max(wait, shortest) });
    return Math.max(wait, shortest);
  }

  #lookLater(computer: SimComputer, life: number): void {
    this.#timeline.after(this.#waitOf(computer), () => {
      if (computer.life !== life || computer.host === null) return;
      if (this.maybeTakeDown(computer)) computer.maybeStart();
      else this.#lookLater(computer, life);
    });
  }

  #waitOf(computer: SimComputer): number {
    return this.#patience.get(computer) ?? RESTART_MICROS_MIN;
  }
}
