// The faults of a log that runs alone: damaged files (log-damage.ts) and failing operations. It
// checks that each failure and each report of damage has a cause.

import { equalBytes } from "../../../src/base/encoding/bytes.ts";
import type { Fault } from "../../../src/base/faults.ts";
import type { LogIndex } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { FRAME_HEADER_BYTES, type LogPoint } from "../../../src/entries/entry.ts";
import { checkpointFile, indexOfCheckpoint } from "../../../src/log/format/file-names.ts";
import { isBodyWhole } from "../../../src/log/format/frame.ts";
import type { LogOpened, LogOutput, OpenRefusal } from "../../../src/log/protocol.ts";
import type { CorruptEntry } from "../../../src/log/repair/corrupt-entries.ts";
import type { DiskSpell } from "../../world/disk-errors.ts";
import { demand } from "../expectations.ts";
import { LogDamage } from "./log-damage.ts";
import type { SlowLog } from "./slow-log.ts";

const FILES = [undefined, undefined, ".store", ".index", ".topics", ".checkpoint", ".tmp"];

const baseOf = (file: string) => file.split(".")[0];

export class LogFaults {
  readonly damage: LogDamage;
  readonly #host: SlowLog;
  readonly #prng: Prng;
  #spell: DiskSpell | null = null;
  /** How many operations of this life had failed when the spell began. */
  #metBefore = 0;
  /** Whether the log has lacked its start since it was last repaired. */
  #hasLacked = false;
  /** The corrupt entries after the last event. */
  #listed: readonly CorruptEntry[] = [];
  /** A trim may have ended the refill. The next opening need not know of that trim. */
  #wasOpenedLacking = false;
  /** The last entry that the log lacked when it was opened; null if none, or if it is refilled. */
  #gapEnd: LogIndex | null = null;
  /** Whether the log was opened without an intact checkpoint for that gap since the restart. */
  #wasGapUncovered = false;
  /** Whether the log was cut at that gap, and the leader has not sent the lost entries yet. */
  #isCutAtGap = false;

  constructor(host: SlowLog, prng: Prng) {
    this.damage = new LogDamage(host.disk, prng);
    this.#host = host;
    this.#prng = prng;
  }

  /** Whether an operation has failed or was misread since the log was started. */
  get hasMetErrors(): boolean {
    return this.#host.disk.errors.met > 0;
  }

  get isAnyCause(): boolean {
    const { isInStores, checkpoints, freshCaches } = this.damage;
    return this.hasMetErrors || isInStores || checkpoints.size > 0 || freshCaches.size > 0;
  }

  get mayHaveLostEnd(): boolean {
    return this.damage.beforeLoss !== null || this.#isCutAtGap;
  }

  /** The log has its lost entries again. */
  endRestored(): void {
    this.damage.beforeLoss = null;
    this.#isCutAtGap = false;
  }

  /**
   * Call it before each opening. An unfinished refill leaves a gap between segments. The log can
   * open after the gap only with a checkpoint that covers it; otherwise it is cut there.
   */
  beforeOpening(): void {
    const gapEnd = this.#gapEnd;
    if (gapEnd === null) return;
    const covering = this.#host.disk.files.filter(
      (file) => (indexOfCheckpoint(file) ?? 0) >= gapEnd,
    );
    const areCorrupt = covering.every((file) => this.damage.checkpoints.has(file));
    this.#wasGapUncovered ||= covering.length > 0 && areCorrupt;
  }

  /** One of the next operations fails. An opening does not misread: it may refuse for that. */
  failSoon(): void {
    const [prng, { disk, log }] = [this.#prng, this.#host];
    this.calm();
    const error = prng.pick(["read", "read", "misread", "misread", "write", "sync"] as const);
    if (error === "misread" && (log.status().state !== "open" || disk.hasMisread)) return;
    this.#spell = { error, failPerMille: prng.pick([30, 300]), files: prng.pick(FILES) };
    this.#metBefore = disk.errors.met;
    disk.errors.begin(this.#spell);
  }

  /** No more operations fail. */
  calm(): void {
    if (this.#spell !== null) this.#host.disk.errors.end(this.#spell);
    this.#spell = null;
  }

  /** The log is complete, and no read is under way. */
  repaired(): void {
    this.#hasLacked = false;
  }

  /** Whether a read may fail like this. */
  explains(fault: Fault): boolean {
    const { damage } = this;
    const { disk } = this.#host;
    if (fault.code === "disk-failed") return this.hasMetErrors;
    if (fault.code === "damaged") {
      const { file, what } = fault;
      // A read rebuilds the caches of a segment once. It gives up if they fail again.
      if (this.hasMetErrors && what.includes(".topics")) return true;
      if ([...damage.freshCaches].some((cache) => baseOf(cache) === baseOf(file))) return true;
      return disk.hasMisread || damage.isIn(file) || damage.checkpoints.has(file);
    }
    const isMending = fault.code === "not-serving" && fault.state === "mending";
    return isMending && (this.#hasLacked || damage.isInStores || disk.hasMisread);
  }

  /** Call it after each event. */
  stepped(outputs: readonly LogOutput[]): void {
    const { disk, log } = this.#host;
    if (disk.errors.met > this.#metBefore) this.calm();
    for (const { refused, poisoned, opened, trimmed, refilled } of outputs) {
      if (refused !== null) demand(this.#mayRefuse(refused), "a refusal has a cause", refused);
      if (poisoned !== null) demand(this.explains(poisoned), "a failure has a cause", poisoned);
      if (opened !== null) this.#opened(opened);
      if (refilled !== null) this.#gapEnd = null;
      if (trimmed !== null) this.#checkBase(trimmed.base);
    }
    if (log.corruptEntries.length > 0) this.#checkCorrupt();
    if (outputs.every(({ opened }) => opened === null)) this.#checkRestored();
    this.#listed = [...log.corruptEntries];
    this.#hasLacked ||= log.lacksStart;
  }

  /** Peers can repair bodies at any time, and sealed segments after the next opening. */
  #mayRefuse(refusal: OpenRefusal): boolean {
    const { damage } = this;
    if (refusal.kind === "disk-failed") return this.hasMetErrors;
    if (refusal.kind !== "damaged" || refusal.remedy !== undefined) return false;
    const { file } = refusal.damage;
    const wasOpen = this.#host.log.status().segments > 0;
    if (!wasOpen) return damage.beforeLoss !== null || damage.checkpoints.size > 0;
    return damage.stores.has(file) || (this.hasMetErrors && damage.isIn(file));
  }

  #opened({ lost, missing, skipped, hardState, base, end }: LogOpened): void {
    const { stores, checkpoints } = this.damage;
    const isCut = lost !== null || hardState.loss !== undefined;
    this.#isCutAtGap ||= isCut && this.#wasGapUncovered && end.index < (this.#gapEnd ?? 0);
    this.#wasGapUncovered = false;
    this.#gapEnd = missing === null ? null : base.index;
    demand(!isCut || this.mayHaveLostEnd, "only a log with a damaged end is cut", lost);
    demand(lost === null || hardState.loss !== undefined, "the hard state records a loss", lost);
    const mayLack = stores.size > 0 || checkpoints.size > 0 || isCut || this.#wasOpenedLacking;
    demand(missing === null || mayLack, "only a damaged log lacks its start", missing);
    this.#wasOpenedLacking = missing !== null;
    const areCorrupt = skipped.every(({ file }) => checkpoints.has(file));
    demand(areCorrupt, "only corrupt checkpoints are skipped", skipped);
  }

  /** An entry that stays in its place is no longer listed only if its body is right and durable. */
  #checkRestored(): void {
    const { disk, log } = this.#host;
    for (const entry of this.#listed) {
      const { head, segment, position } = entry;
      if (log.corruptEntries.includes(entry) || !log.memory()?.segments.includes(segment)) continue;
      if (head.index <= log.start.index || head.index > log.durableIndex) continue;
      const body = position + FRAME_HEADER_BYTES;
      const isDurable = disk.survivesPowerLoss(segment.store, body, body + head.bodyLength);
      const isRight = isBodyWhole(disk.contentOf(segment.store).read, position, head);
      demand(isDurable && isRight, "a restored entry is intact and durable", head.index);
    }
  }

  #checkBase({ index }: LogPoint): void {
    const file = checkpointFile(index);
    if (!this.damage.unverified.has(file)) return;
    const { read, written } = this.#host.disk.contentOf(file);
    demand(equalBytes(read, written), "a trim verifies the checkpoint at the new start", index);
  }

  #checkCorrupt(): void {
    const { disk, log } = this.#host;
    const indexes = log.corruptEntries.map(({ head }) => head.index);
    const areCorrupt = disk.hasMisread || indexes.every((index) => this.damage.bodies.has(index));
    demand(areCorrupt, "only corrupt entries are listed", indexes);
    const isSorted = indexes.every((index, nth) => index > (indexes[nth - 1] ?? 0));
    const segments = log.memory()?.segments;
    const areInLog = log.corruptEntries.every(({ segment }) => segments?.includes(segment) ?? true);
    demand(areInLog, "corrupt entries are in segments of the log", indexes);
    demand(isSorted, "corrupt entries are listed in order", indexes);
  }
}
