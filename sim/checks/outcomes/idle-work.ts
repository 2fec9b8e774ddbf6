// Bounded idle work: without clients the disks come to rest, and members send a few frames for each
// heartbeat of the plan. And no node ever spins, which would take a whole processor.

import { type DiskOperation, isReadOnly } from "../../../src/core/base/disk.ts";
import type { Computer } from "../../observe/observer.ts";
import type { Plan } from "../../plan/plan.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";
import { OutcomeChecker } from "./outcome.ts";

/** For each peer. One is needed; the others are for trims, repairs and links. */
const FRAMES_A_HEARTBEAT = 6;
/** A node spins if it wakes this often without any input, in less than half a millisecond each. */
const SPIN_ALARMS = 100;
const SPIN_MICROS = SPIN_ALARMS * 500;

interface Work {
  /** Inputs that may still wait for a turn of their own. */
  inputs: number;
  /** Turns in a row without one, and when they began. */
  emptyTurns: number;
  emptySince: number;
  /** Since the cluster recovered. */
  frames: number;
  lastOperation: DiskOperation | null;
  lastOperationAt: number;
}

export class IdleWork extends OutcomeChecker {
  /** By place. */
  readonly #work: Work[] = [];
  #idleSince = 0;

  recovered(): void {
    this.#idleSince = this.stage.now;
    for (const node of this.stage.nodes) this.#of(node).frames = 0;
  }

  frameSent(node: Computer): void {
    this.#of(node).frames++;
  }

  frameTaken(node: Computer): void {
    this.#gotInput(node);
  }

  offered(node: Computer): void {
    this.#gotInput(node);
  }

  operationCompleted(node: Computer, operation: DiskOperation): void {
    const work = this.#gotInput(node);
    const { plan, now } = this.stage;
    // The kernel knows the free space without asking the disk.
    if (operation.kind === "space") return;
    // The plan asks for scrubbing.
    if (plan.options.scrubEveryMs < now / 1000 && isReadOnly(operation)) return;
    // A leader goes on reading the entries that never reach such a member.
    const isSending = node.raft?.role === "leader" && isReadOnly(operation);
    if (isSending && this.stage.nodes.some((each) => each.passesOnlySmallFrames)) return;
    work.lastOperation = operation;
    work.lastOperationAt = now;
  }

  afterTurn(node: Computer): void {
    const work = this.#of(node);
    if (work.inputs > 0) work.inputs--;
    else if (work.emptyTurns++ === 0) work.emptySince = this.stage.now;
    // A clock that announces its alarms causes two turns for each.
    const turns = this.stage.plan.announcesAlarms ? 2 * SPIN_ALARMS : SPIN_ALARMS;
    if (work.emptyTurns < turns) return;
    work.emptyTurns = 0;
    const micros = this.stage.now - work.emptySince;
    if (micros > SPIN_MICROS) return;
    const first = `${node.name} got no message, request or disk result for ${micros} us`;
    this.fail("sleeps-when-idle", node, first, `it took ${turns} turns`);
  }

  outstanding(): CheckFinding | null {
    const { plan, now } = this.stage;
    const { heartbeatIntervalMs } = plan.options;
    const idleMs = Math.round((now - this.#idleSince) / 1000);
    const framesMax = (FRAMES_A_HEARTBEAT * plan.nodes * idleMs) / heartbeatIntervalMs;
    return firstOf(this.truth.members, (node) => {
      const { frames, lastOperation: last, lastOperationAt } = this.#of(node);
      const found = (second: string): CheckFinding =>
        violated(
          "quiet-when-idle",
          `no client has used ${node.name} for ${idleMs} ms`,
          second,
          node.name,
        );
      if (frames > framesMax) return found(`it has sent ${frames} frames`);
      if (last === null || now - lastOperationAt >= quietMsOf(plan) * 1000) return null;
      return found(
        `its disk still works: ${last.kind} ${"file" in last ? last.file : "in the directory"}`,
      );
    });
  }

  #gotInput(node: Computer): Work {
    const work = this.#of(node);
    work.inputs = Math.min(work.inputs + 1, 10 * SPIN_ALARMS);
    work.emptyTurns = 0;
    return work;
  }

  #of({ place }: Computer): Work {
    this.#work[place] ??= {
      inputs: 0,
      emptyTurns: 0,
      emptySince: 0,
      frames: 0,
      lastOperation: null,
      lastOperationAt: 0,
    };
    return this.#work[place];
  }
}

/**
 * How long a disk must rest. For a week after days of downtime, a leader with ageing records writes its time
 * into the log 16 times in each `offsets-expiry-ms`, which some plans set to seconds.
 */
function quietMsOf({ options, operations, hasRests }: Plan): number {
  const expiries = (hasRests === true ? operations : []).map(
    (each) => (each.kind === "change-settings" && each.changes["offsets-expiry-ms"]) || Infinity,
  );
  return Math.min(options.electionTimeoutMaxMs, Math.min(...expiries) / 32);
}
