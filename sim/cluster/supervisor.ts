// Does for stopped nodes what an agent, systemd and an operator do in production. A node may fail
// only for a reason that a fault on its own computer can cause.

import type { Instant } from "../../src/core/base/ids.ts";
import { RESERVE_FILE } from "../../src/core/log/format/file-names.ts";
import type { Stopped, StopReason } from "../../src/core/node/protocol.ts";
import type { Timeline } from "../world/timeline.ts";
import type { SimComputer } from "./computer.ts";

/** The shortest wait before a restart. */
const RESTART_MICROS_MIN = 20_000;
/** A node that fails again at once waits twice as long each time, up to this. */
const RESTART_MICROS_MAX = 2_000_000;
/** The time that an agent takes to prepare another data directory. */
const NEW_DIRECTORY_MICROS = 100_000;

/** Whether other programs hold the room of the reserve. The node may then be unable to start. */
export function hasLostReserve({ disk, wasFilledWithoutReserve }: SimComputer): boolean {
  return wasFilledWithoutReserve && disk.isBounded && !disk.has(RESERVE_FILE);
}

/** Whether the injected faults can cause a failure for this reason. */
export function explainsStop(
  reason: StopReason | undefined,
  computer: SimComputer,
  hasForked: boolean,
): boolean {
  const { disk, isCopy } = computer;
  switch (reason) {
    case "disk-failed":
      return disk.errors.refused > 0 || hasLostReserve(computer);
    case "log-damaged":
      return disk.isDamaged || disk.hasWrongNames || disk.hasMisread;
    case "log-differs":
      return disk.hasForeignBytes || hasForked;
    case "log-diverged":
      return hasForked;
    case "wrong-directory":
      return isCopy;
    default:
      return false;
  }
}

export class NodeSupervisor {
  readonly #timeline: Timeline;
  /** The wait before a restart, in microseconds. */
  readonly #waits = new Map<SimComputer, number>();
  readonly #downUntil = new Map<SimComputer, number>();
  /** The life of each computer that an operator watches, because its disk has faults. */
  readonly #watched = new Map<SimComputer, number>();
  readonly #lastFailures = new Map<SimComputer, { readonly at: Instant; readonly wait: number }>();

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  setRestartWait(computer: SimComputer, restartMs: number): void {
    this.#waits.set(computer, Math.max(restartMs * 1000, RESTART_MICROS_MIN));
  }

  /** Asks the node to stop, and starts it again after `downMs`. */
  stop(computer: SimComputer, downMs: number): void {
    this.#downUntil.set(computer, this.#timeline.now + downMs * 1000);
    computer.host?.stop();
  }

  /** Starts the node again, unless it has refused its directory for good. */
  stopped(computer: SimComputer, how: Stopped): void {
    const isFinal = how.kind === "failed" && refusesForGood(computer, how.reason);
    computer.retire();
    if (how.kind === "superseded") computer.replaceDisk(new Map(), null);
    if (how.kind === "loads-backup") computer.loadBackup(how.founding);
    if (isFinal) computer.lose();
    else this.#timeline.after(this.#waitAfter(computer, how), () => computer.maybeStart());
  }

  /** Called after each disk operation. A node finds damage only by reading. */
  watch(computer: SimComputer, isRead: boolean): void {
    const { life, disk } = computer;
    if (this.#watched.get(computer) === life) return;
    if (disk.errors.refused === 0 && !(isRead && mayBePoisoned(computer))) return;
    this.#watched.set(computer, life);
    const look = () => {
      if (computer.life !== life || computer.host === null) return;
      this.restartIfDown(computer);
      this.#timeline.after(this.#waitOf(computer), look);
    };
    this.#timeline.after(this.#waitOf(computer), look);
  }

  /** A node that cannot write leaves the cluster and waits for a restart. That counts as down. */
  restartIfDown(computer: SimComputer): void {
    if (mayBePoisoned(computer) && computer.host?.status().state === "poisoned")
      computer.crash("process");
    computer.maybeStart();
  }

  #waitAfter(computer: SimComputer, { kind }: Stopped): number {
    const at = this.#timeline.now;
    if (kind === "clean") return Math.max((this.#downUntil.get(computer) ?? 0) - at, 0);
    if (kind !== "failed") return NEW_DIRECTORY_MICROS;
    const last = this.#lastFailures.get(computer);
    const isInARow = last !== undefined && at - last.at < 2 * last.wait;
    const backoff = isInARow ? Math.min(2 * last.wait, RESTART_MICROS_MAX) : 0;
    const wait = Math.max(backoff, this.#waitOf(computer));
    this.#lastFailures.set(computer, { at, wait });
    return wait;
  }

  #waitOf(computer: SimComputer): number {
    return this.#waits.get(computer) ?? RESTART_MICROS_MIN;
  }
}

/** An I/O error blocks writes, and so does a corrupt header at the place of a truncation. */
function mayBePoisoned({ disk }: SimComputer): boolean {
  return disk.errors.refused > 0 || disk.isDamaged || disk.hasMisread;
}

/** A start may repair what a running node has found, and errors and wrong reads pass. */
function refusesForGood({ hasOpened, disk }: SimComputer, reason: StopReason | undefined): boolean {
  if (reason === "log-diverged") return true;
  return !hasOpened && reason !== "disk-failed" && !disk.hasMisread;
}
