// Injects disk errors into the log's fuzzer (log-run.ts), and checks that the log reports only trouble
// that such an error or a damaged file (log-damage.ts) explains.
//
// A log that has lost a sealed segment opens behind the gap, and "lacks its start" until a peer has
// refilled it. That needs an intact checkpoint behind the gap. Without one, it is cut at the gap:
//
//   | segment | gap | segment | segment |
//                  ^ gapEnd    ^ checkpoint

import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { Fault } from "../../../src/core/base/faults.ts";
import type { LogIndex } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { FRAME_HEADER_BYTES, type LogPoint } from "../../../src/core/entries/entry.ts";
import { checkpointFile, indexOfCheckpoint } from "../../../src/core/log/format/file-names.ts";
import { isBodyWhole } from "../../../src/core/log/format/frame.ts";
import type { LogOpened, LogOutput, OpenRefusal } from "../../../src/core/log/protocol.ts";
import type { CorruptEntry } from "../../../src/core/log/repair/corrupt-entries.ts";
import type { DiskSpell } from "../../world/disk-errors.ts";
import { demand, demandAll } from "../expectations.ts";
import { drawWeighted } from "../weights.ts";
import { LogDamage } from "./log-damage.ts";
import type { SlowLog } from "./slow-log.ts";

/** A failed write or sync closes the log, whereas it must survive bad reads. So those are more frequent. */
const ERRORS = { read: 2, misread: 2, write: 1, sync: 1 };
/** The error strikes after about 30 operations, deep in a task, or after about 3, near its start. */
const FAILURES_PER_MILLE = [30, 300];
/** Errors for any file (undefined) nearly always strike a store, so most aim at one kind of file. */
const FILE_ENDINGS = [undefined, undefined, ".store", ".index", ".topics", ".checkpoint", ".tmp"];

/** The files of a segment differ only in their endings. */
const segmentOf = (file: string) => file.split(".")[0];

export class LogFaults {
  readonly damage: LogDamage;
  readonly #host: SlowLog;
  readonly #prng: Prng;
  /** The errors that the disk may cause now. They end with the first one that strikes. */
  #errors: DiskSpell | null = null;
  /** How many operations of this life had failed when those errors began. */
  #failuresBefore = 0;
  /** Whether the log has lacked its start since it was last repaired. */
  #hasLackedStart = false;
  /** The corrupt entries after the last event. */
  #corruptEntries: readonly CorruptEntry[] = [];
  /** The last opening lacked its start. So may the next, if it forgets the trim that ended the refill. */
  #wasOpenedWithoutStart = false;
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

  /** Whether any error or damage could make a search fail. */
  get hasAnyFault(): boolean {
    const { isInStores, checkpoints, freshCaches } = this.damage;
    return this.hasMetErrors || isInStores || checkpoints.size > 0 || freshCaches.size > 0;
  }

  /** Whether the log may rightly open without its last entries. */
  get mayHaveLostEnd(): boolean {
    return this.damage.beforeLoss !== null || this.#isCutAtGap;
  }

  /** The log has its lost entries again. */
  endRestored(): void {
    this.damage.beforeLoss = null;
    this.#isCutAtGap = false;
  }

  /** Notes whether the next opening has to cut the log at its gap. Call it before each opening. */
  beforeOpening(): void {
    const gapEnd = this.#gapEnd;
    if (gapEnd === null) return;
    const covering = this.#host.disk.files.filter(
      (file) => (indexOfCheckpoint(file) ?? 0) >= gapEnd,
    );
    const areCorrupt = covering.every((file) => this.damage.checkpoints.has(file));
    this.#wasGapUncovered ||= covering.length > 0 && areCorrupt;
  }

  /** Makes one of the next operations fail, or return wrong bytes. */
  failSoon(): void {
    const [prng, { disk, log }] = [this.#prng, this.#host];
    this.stopErrors();
    const error = drawWeighted(prng, ERRORS);
    // An opening, or a second wrong read, could not tell a misread from real damage.
    if (error === "misread" && (log.status().state !== "open" || disk.hasMisread)) return;
    this.#errors = {
      error,
      failPerMille: prng.pick(FAILURES_PER_MILLE),
      files: prng.pick(FILE_ENDINGS),
    };
    this.#failuresBefore = disk.errors.met;
    disk.errors.begin(this.#errors);
  }

  stopErrors(): void {
    if (this.#errors !== null) this.#host.disk.errors.end(this.#errors);
    this.#errors = null;
  }

  /** The log is complete, and no read is under way. */
  repaired(): void {
    this.#hasLackedStart = false;
  }

  /** Whether an injected error or damage explains this failure of the log. */
  explains(fault: Fault): boolean {
    const { damage } = this;
    const { disk } = this.#host;
    if (fault.code === "disk-failed") return this.hasMetErrors;
    if (fault.code === "damaged") {
      const { file, what } = fault;
      // A read rebuilds the caches of a segment once. It gives up if they fail again.
      if (this.hasMetErrors && what.includes(".topics")) return true;
      if ([...damage.freshCaches].some((cache) => segmentOf(cache) === segmentOf(file)))
        return true;
      return disk.hasMisread || damage.isIn(file) || damage.checkpoints.has(file);
    }
    if (fault.code !== "not-serving" || fault.state !== "mending") return false;
    // With peers, a client's read that gives up on a cache gets this fault, which names no file.
    if (this.#host.hasPeers && (this.hasMetErrors || damage.freshCaches.size > 0)) return true;
    return this.#hasLackedStart || damage.isInStores || disk.hasMisread;
  }

  /** Checks the outputs of an event. Call it after each one. */
  stepped(outputs: readonly LogOutput[]): void {
    const { disk, log } = this.#host;
    if (disk.errors.met > this.#failuresBefore) this.stopErrors();
    for (const { refused, poisoned, opened, trimmed, refilled } of outputs) {
      if (refused !== null) demand(this.#mayRefuse(refused), "a refusal has a cause", { refused });
      if (poisoned !== null) demand(this.explains(poisoned), "a failure has a cause", { poisoned });
      if (opened !== null) this.#checkOpening(opened);
      if (refilled !== null) this.#gapEnd = null;
      if (trimmed !== null) this.#checkBase(trimmed.base);
    }
    if (log.corruptEntries.length > 0) this.#checkCorrupt();
    if (outputs.every(({ opened }) => opened === null)) this.#checkRestored();
    this.#corruptEntries = [...log.corruptEntries];
    this.#hasLackedStart ||= log.lacksStart;
  }

  /**
   * Whether the log may give up its directory. An open log may do so for damage outside the bodies of
   * entries, which only an opening can repair. An opening may do so for a damaged base or checkpoint.
   */
  #mayRefuse(refusal: OpenRefusal): boolean {
    const { damage } = this;
    if (refusal.kind === "disk-failed") return this.hasMetErrors;
    if (refusal.kind !== "damaged" || refusal.remedy !== undefined) return false;
    const { file } = refusal.damage;
    const wasOpen = this.#host.log.status().segments > 0;
    if (!wasOpen)
      return (damage.beforeLoss !== null && damage.mayLoseBase) || damage.checkpoints.size > 0;
    return damage.stores.has(file) || (this.hasMetErrors && damage.isIn(file));
  }

  /** Checks that an opening has cut, left out and skipped only what is damaged. */
  #checkOpening({ lost, missing, skipped, hardState, base, end, tail }: LogOpened): void {
    const { stores, checkpoints } = this.damage;
    const isCut = lost !== null || hardState.loss !== undefined;
    this.#isCutAtGap ||= isCut && this.#wasGapUncovered && end.index < (this.#gapEnd ?? 0);
    this.#wasGapUncovered = false;
    this.#gapEnd = missing === null ? null : base.index;
    demand(!isCut || this.mayHaveLostEnd, "only a log with a damaged end is cut", { lost });
    demand(lost === null || hardState.loss !== undefined, "the hard state records a loss", {
      lost,
    });
    const mayLack = stores.size > 0 || checkpoints.size > 0 || isCut || this.#wasOpenedWithoutStart;
    demand(missing === null || mayLack, "only a damaged log lacks its start", { missing });
    this.#wasOpenedWithoutStart = missing !== null;
    const empty = tail.find(({ kind, control }) => kind === "fence" && control === undefined);
    demand(empty === undefined, "no control entry is applied without its body", { empty });
    const areCorrupt = skipped.every(({ file }) => checkpoints.has(file));
    demand(areCorrupt, "only corrupt checkpoints are skipped", { skipped });
  }

  /** An entry may leave the list of corrupt ones only by leaving the log, or by a durable repair. */
  #checkRestored(): void {
    const { disk, log } = this.#host;
    for (const entry of this.#corruptEntries) {
      const { head, segment, position } = entry;
      if (log.corruptEntries.includes(entry) || !log.memory()?.segments.includes(segment)) continue;
      if (head.index <= log.start.index || head.index > log.durableIndex) continue;
      const body = position + FRAME_HEADER_BYTES;
      const isDurable = disk.survivesPowerLoss(segment.store, body, body + head.bodyLength);
      const isRight = isBodyWhole(disk.contentOf(segment.store).read, position, head);
      demandAll({ isDurable, isRight }, "a restored entry is intact and durable", {
        index: head.index,
      });
    }
  }

  /** After a trim the log depends on one checkpoint, so the trim must notice if that is corrupt. */
  #checkBase({ index }: LogPoint): void {
    const file = checkpointFile(index);
    if (!this.damage.unverified.has(file)) return;
    const { read, written } = this.#host.disk.contentOf(file);
    demand(equalBytes(read, written), "a trim verifies the checkpoint at the new start", { index });
  }

  /** Checks the list of corrupt entries, by which peers repair the log. */
  #checkCorrupt(): void {
    const { disk, log } = this.#host;
    const indexes = log.corruptEntries.map(({ head }) => head.index);
    const areCorrupt = disk.hasMisread || indexes.every((index) => this.damage.bodies.has(index));
    demand(areCorrupt, "only corrupt entries are listed", { indexes });
    const isSorted = indexes.every((index, nth) => index > (indexes[nth - 1] ?? 0));
    const segments = log.memory()?.segments;
    const areInLog = log.corruptEntries.every(({ segment }) => segments?.includes(segment) ?? true);
    demand(areInLog, "corrupt entries are in segments of the log", { indexes });
    demand(isSorted, "corrupt entries are listed in order", { indexes });
  }
}
