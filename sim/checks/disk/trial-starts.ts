// Opens copies of a node's disk as a crash at that moment would leave it. A plan has few crashes,
// and each changes the rest of its run; copies try many moments, above all the unusual ones. Some
// copies are then read.

import { InvariantViolation } from "../../../src/core/base/assert.ts";
import { type DiskOperation, type DiskResult, isReadOnly } from "../../../src/core/base/disk.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import {
  baseOfStore,
  HARD_STATE_FILE,
  TEMPORARY_SUFFIX,
} from "../../../src/core/log/format/file-names.ts";
import { decodeSlot } from "../../../src/core/log/format/hard-state.ts";
import type { LogOpened, LogOptions } from "../../../src/core/log/protocol.ts";
import { reserveBytesOf } from "../../../src/core/node/replica/reserve.ts";
import { keptFromIn, startOffsetIn } from "../../../src/core/state/checkpoint.ts";
import { SIM_PACKING } from "../../clients/sim-packing.ts";
import { describeValue } from "../../observe/format.ts";
import type { Computer, Stage } from "../../observe/observer.ts";
import type { Plan } from "../../plan/plan.ts";
import { Checker } from "../checker.ts";
import { TrialFailure, TrialLog } from "./trial-log.ts";

/** The nth operation of a kind is tried with a chance of one in n times this. */
const RARITY = 4;
const READS_AT_END = 20;
const NO_ID = "0".repeat(32);

export class TrialStarts extends Checker {
  #prng = new Prng("");
  readonly #counts = new Map<string, number>();
  /** Nodes whose disks may hold other bytes than were written. */
  readonly #damaged = new Set<Computer>();
  /** The last life of each node in which its disk refused a change. */
  readonly #failedLives = new Map<Computer, number>();
  /** Nodes whose hard state records a truncation. */
  readonly #truncating = new Set<Computer>();

  override attach(stage: Stage): void {
    super.attach(stage);
    this.#prng = new Prng(stage.plan.seed).fork("trials");
  }

  bitsRotted(node: Computer): void {
    this.#damaged.add(node);
  }

  diskTampered(node: Computer): void {
    this.#damaged.add(node);
  }

  entryForged(node: Computer): void {
    this.#damaged.add(node);
  }

  diskCopied(node: Computer): void {
    this.#damaged.add(node);
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (isReadOnly(operation)) return;
    if (result.kind === "failed" && result.code === "EIO") this.#failedLives.set(node, node.life);
    if (operation.kind === "write-at" && operation.file === HARD_STATE_FILE) {
      const slot = decodeSlot(operation.parts[0] ?? new Uint8Array(0), 0);
      if (slot.kind === "hard-state" && slot.state.truncateFrom !== null)
        this.#truncating.add(node);
      else this.#truncating.delete(node);
    }
    if (!this.#isSound(node)) return;
    const file = "file" in operation ? operation.file : "to" in operation ? operation.to : "";
    const hadFailure = this.#failedLives.get(node) === node.life - 1 && node.raft !== null;
    const state = this.#truncating.has(node) ? "truncating" : hadFailure ? "restarted" : "";
    const kind = `${operation.kind} ${file.replace(/^\d+/, "")} ${result.kind} ${state}`;
    const count = (this.#counts.get(kind) ?? 0) + 1;
    this.#counts.set(kind, count);
    // The log depends on fewer files after these.
    const isDrastic = operation.kind === "unlink" && baseOfStore(file) !== null;
    if (!this.#prng.chance(1, isDrastic ? Math.ceil(count / 2) : RARITY * count)) return;
    this.#try(node, `its ${operation.kind} of ${file || "the directory"}`, 0);
  }

  healed(): void {
    this.#tryReads("healing");
  }

  atEnd(): void {
    this.#tryReads("the run");
  }

  #tryReads(after: string): void {
    const sound = this.stage.nodes.filter((node) => node.raft && this.#isSound(node)) ?? [];
    if (sound.length > 0) this.#try(this.#prng.pick(sound), after, READS_AT_END);
  }

  /** After a failed sync the log may count entries as durable, but it tells nobody. */
  #isSound(node: Computer): boolean {
    const hasFailed = this.#failedLives.get(node) === node.life;
    return !hasFailed && !node.disk.hasLied && !this.#damaged.has(node);
  }

  #try(node: Computer, after: string, reads: number): void {
    const stage = this.stage;
    const { name, disk, host } = node;
    const isPower = this.#prng.chance(1, 2);
    const options = optionsOf(stage.plan, node.member, this.#prng);
    try {
      const copy = new TrialLog(options, isPower ? disk.durableImage() : disk.writtenImage());
      const opened = copy.open();
      checkStart(copy, opened, host?.log().durableIndex ?? 0);
      if (reads > 0) copy.checkReads(reads, this.#prng);
    } catch (thrown) {
      if (!(thrown instanceof TrialFailure || thrown instanceof InvariantViolation)) throw thrown;
      const crash = isPower ? "a power failure" : "a crash";
      const facts = [`${name} starts on what ${crash} after ${after} leaves`, thrown.message];
      stage.report({ property: "copy-starts", facts, node: name, at: stage.now });
    }
  }
}

function checkStart(copy: TrialLog, opened: LogOpened, durableIndex: number): void {
  const { lost, missing, skipped, end } = opened;
  const damage = lost ?? missing ?? skipped[0] ?? copy.log.status().corrupt[0];
  if (damage !== undefined) throw new TrialFailure(`it finds damage: ${describeValue(damage)}`);
  if (end.index < durableIndex)
    throw new TrialFailure(`its log ends at entry ${end.index}, but ${durableIndex} was durable`);
  const leftover = copy.disk.files.find((file) => file.endsWith(TEMPORARY_SUFFIX));
  if (leftover !== undefined) throw new TrialFailure(`it keeps ${leftover}`);
}

export function optionsOf({ options }: Plan, member: NodeId, prng: Prng): LogOptions {
  const { segmentBytesMax, indexEntriesMax, preallocateBytes, logSizes } = options;
  // Shorter than many entries.
  const chunks = prng.chance(1, 8) ? { scanChunkBytes: 1024 } : {};
  return {
    segmentBytesMax,
    indexEntriesMax,
    preallocateBytes,
    cacheBytesMax: 0,
    identity: { clusterId: NO_ID, nodeName: member, instanceId: NO_ID },
    isClusterIdDerived: true,
    reserveBytes: reserveBytesOf(options),
    sizes: { ...logSizes, ...chunks },
    codecs: SIM_PACKING,
    startOffsetIn,
    keptFromIn,
    mayRepair: () => true,
    mayRepairOnline: () => true,
    replaysRecords: prng.chance(1, 4),
  };
}
