// Reads the checkpoint with which a snapshot or a backup begins. That is the one at the start of the
// log, or the newest one if an archive precedes the log.

import type { Fault } from "../../base/faults.ts";
import type { LogIndex } from "../../base/ids.ts";
import { FROM_ZERO } from "../archive/summary.ts";
import type { Bounds } from "../bounds.ts";
import { DiskError, type Flow, FlowGate } from "../flow.ts";
import type { CheckpointHeader } from "../format/checkpoint.ts";
import { checkpointFile } from "../format/file-names.ts";
import type { LogEvent, LogOptions } from "../protocol.ts";
import { readCheckpoint, readState, verifyCheckpoint } from "../recovery/checkpoint-files.ts";

import type { CheckpointWriter } from "./checkpoint-writer.ts";
import type { MaintenanceParts } from "./parts.ts";
import type { Trims } from "./trims.ts";

type BasePartRequest = Extract<LogEvent, { kind: "read-base-part" }>;

export class BaseReader {
  /** Opened when an installation is complete. */
  readonly installed: FlowGate = new FlowGate();
  readonly #parts: MaintenanceParts;
  readonly #bounds: Bounds;
  readonly #trims: Trims;
  readonly #writer: CheckpointWriter;

  constructor(parts: MaintenanceParts, trims: Trims, writer: CheckpointWriter) {
    this.#parts = parts;
    this.#bounds = parts.bounds;
    this.#trims = trims;
    this.#writer = writer;
  }

  readBase(readId: number): void {
    this.#parts.runner.start(this.#readBase(readId), ({ fault }) => {
      this.#parts.reports.next.bases.push({ kind: "failed", readId, fault });
    });
  }

  /** A part of the checkpoint that `readBase` has named, or that the host has loaded. */
  readBasePart({ readId, index, position, length }: BasePartRequest): void {
    const flow = function* (this: BaseReader): Flow<void> {
      while (this.#bounds.isInstalling) yield this.installed;
      const bytes = yield* readState(checkpointFile(index), position, length);
      this.#parts.reports.next.bases.push({ kind: "part", readId, position, bytes });
    };
    this.#parts.runner.start(flow.call(this), ({ fault }) => {
      this.#parts.reports.next.bases.push({ kind: "failed", readId, fault });
    });
  }

  /** The newest checkpoint, which knows of the trims that the archive has followed. */
  *#readNewest(readId: number): Flow<boolean> {
    const { archive, checkpoints, options, reports } = this.#parts;
    if (this.#bounds.isInstalling || !archive.precedesLog) return false;
    const file = checkpointFile(checkpoints.newestIndex);
    const checkpoint = yield* readCheckpoint(file, options);
    if (checkpoint === null) {
      this.#writer.isWanted = true;
      throw new DiskError(unreadable(file));
    }
    const { state, ...base } = checkpoint;
    const { at } = base;
    if (archive.summary.asOf > this.#writer.newestIndex) this.#writer.isWanted = true;
    const earlier: CheckpointHeader[] = [];
    // After the first checkpoint in the log, the entries give every state.
    const first = checkpoints.list().find((index) => index >= this.#bounds.start.index) ?? at.index;
    for (const index of [...this.#writer.earlier, first]) {
      const header = index < at.index ? yield* ifIntact(index, options) : null;
      if (header !== null) earlier.push(header);
    }
    const frames = {
      summary: archive.summary,
      startOf: options.startsIn?.(state) ?? FROM_ZERO,
      earlier,
    };
    reports.next.bases.push({ kind: "base", readId, base, frames });
    return true;
  }

  *#readBase(readId: number): Flow<void> {
    for (;;) {
      // An installation moves the start at once. Its checkpoint gets its name much later.
      while (this.#bounds.isInstalling) yield this.installed;
      const { archive } = this.#parts;
      if (archive.precedesLog || archive.isCommitting) {
        if (yield* archive.locked(() => this.#readNewest(readId))) return;
        continue;
      }
      // A checkpoint alone would leave out the records before it.
      if (archive.manifest.end.index > 0 && this.#bounds.lacksStart)
        throw new DiskError({ code: "not-serving", state: "mending" });
      const start = this.#bounds.start;
      if (start.index === 0) {
        this.#parts.reports.next.bases.push({ kind: "none", readId });
        return;
      }
      const file = checkpointFile(start.index);
      if (!this.#trims.hasBase) {
        // Waits for the running flow, which may be about to find a base.
        yield* this.#parts.mutex.lock();
        this.#parts.mutex.unlock();
        if (this.#trims.hasBase) continue;
        throw new DiskError(unreadable(file));
      }
      let base: CheckpointHeader | null = null;
      try {
        base = yield* verifyCheckpoint(file, this.#parts.options.sizes);
      } catch (thrown) {
        // It was removed meanwhile, because the log begins later now.
        if (thrown instanceof DiskError && this.#bounds.start !== start) continue;
        throw thrown;
      }
      // A later checkpoint cannot replace it, because a peer that began there would lack records
      // that are not trimmed.
      if (base === null) throw new DiskError(unreadable(file));
      this.#parts.reports.next.bases.push({ kind: "base", readId, base });
      return;
    }
  }
}

function* ifIntact(index: LogIndex, { sizes }: LogOptions): Flow<CheckpointHeader | null> {
  try {
    return yield* verifyCheckpoint(checkpointFile(index), sizes);
  } catch (thrown) {
    if (thrown instanceof DiskError) return null;
    throw thrown;
  }
}

function unreadable(file: string): Fault {
  return { code: "damaged", file, position: 0, what: "the base checkpoint cannot be read" };
}
