// The peer of a log that runs alone. It has all entries, sends those that the log has lost, asks
// for the log's base, and checks that a repaired log is complete.

import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { LogIndex, Offset, WallMs } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import type { Entry } from "../../../src/core/entries/entry.ts";
import { checkpointFile } from "../../../src/core/log/format/file-names.ts";
import { compactedFrame, decodeFrame, FRAME_LIMITS } from "../../../src/core/log/format/frame.ts";
import type { LogBase, LogOutput, WantedEntries } from "../../../src/core/log/protocol.ts";
import { demand, demandSame } from "../expectations.ts";
import type { LogDamage } from "./log-damage.ts";
import type { LogFaults } from "./log-faults.ts";
import { isTrimmedBy, type LogModel, PARTITIONS, pointAt } from "./log-model.ts";
import type { FuzzedReads } from "./log-reads.ts";
import type { SlowLog } from "./slow-log.ts";

/** Far more requests than a refill needs. */
const SUPPLIES_MAX = 3000;

export class LogPeer {
  readonly #host: SlowLog;
  readonly #model: LogModel;
  readonly #prng: Prng;
  /** Where the log began when its base was requested; null if no request is open. */
  #askedAt: LogIndex | null = null;
  /** What the base's file has held since then. A checkpoint can replace one at its index. */
  #baseFiles: Uint8Array[] = [];

  constructor(host: SlowLog, model: LogModel, prng: Prng) {
    this.#host = host;
    this.#model = model;
    this.#prng = prng;
  }

  get isNeeded(): boolean {
    return this.#host.log.lacksStart || this.#host.log.corruptEntries.length > 0;
  }

  get isAnswered(): boolean {
    return this.#askedAt === null;
  }

  /** The log was started again. */
  forget(): void {
    this.#askedAt = null;
  }

  /** Sends some of what the log needs. */
  help(): void {
    const { wanted, corruptEntries } = this.#host.log;
    if (wanted !== null) this.#supply(wanted, this.#prng.pick([1, 4, 100]));
    if (corruptEntries.length > 0) this.#fill(this.#prng.pick(corruptEntries).head.index);
  }

  /** Sends all that the log needs now. */
  helpFully(): void {
    const host = this.#host;
    for (let left = SUPPLIES_MAX; host.log.wanted !== null; left--) {
      demand(left > 0, "a refill ends", { wanted: host.log.wanted });
      this.#supply(host.log.wanted, 100);
      host.drain();
    }
    for (const { head } of [...host.log.corruptEntries]) this.#fill(head.index);
    host.drain();
  }

  #fill(index: LogIndex): void {
    const { entries, decided } = this.#model;
    if (index > decided.committed) {
      const committed = Math.min(index, this.#host.log.durableIndex) as LogIndex;
      if (committed < index) return;
      this.#model.decided = { ...decided, committed };
    }
    const { frame } = this.#ownCopy(entries[index - 1] as Entry);
    this.#host.step({ kind: "fill", index, frame });
  }

  /** Some answers come late or begin at the wrong entry. The log must not use those. */
  #supply({ after, last }: WantedEntries, count: number): void {
    const { entries: all } = this.#model;
    demandSame("the position before a refill", after, pointAt(all, after.index));
    const what = this.#prng.below(12);
    const first = after.index + (what < 2 ? 1 : 0);
    const end = what === 2 ? first + count : Math.min(first + count, last);
    const entries = all.slice(first, end).map((entry) => this.#ownCopy(entry));
    const supply = { after: (what === 0 ? first : after.index) as LogIndex, entries };
    const begins = pointAt(all, this.#prng.between(after.index, last));
    this.#host.step({
      kind: "refill",
      supply: what === 3 ? { ...supply, entries: [], begins } : supply,
    });
  }

  /** The peer may have removed trimmed records. */
  #ownCopy(entry: Entry): Entry {
    if (!isTrimmedBy(this.#model.decided, entry) || this.#prng.chance(1, 2)) return entry;
    const decoded = decodeFrame(compactedFrame(entry.frame, 0, null), 0, FRAME_LIMITS);
    return decoded.kind === "entry" ? decoded.entry : entry;
  }

  askForBase(isInstalling: boolean): void {
    if (isInstalling || this.#askedAt !== null) return;
    this.#askedAt = this.#host.log.start.index;
    this.#baseFiles = [];
    this.#noteBaseFile();
    this.#host.step({ kind: "read-base", readId: 0 });
  }

  #noteBaseFile(): void {
    if (this.#askedAt === null) return;
    const { disk } = this.#host;
    const file = checkpointFile(this.#askedAt);
    if (disk.has(file)) this.#baseFiles.push(disk.contentOf(file).written.slice());
  }

  check({ bases, refilled }: LogOutput, faults: LogFaults): void {
    this.#noteBaseFile();
    for (const base of bases) this.#checkBase(base, faults);
    if (refilled === null) return;
    const { log } = this.#host;
    const runs = log.memory()?.termRuns;
    if (runs === undefined) return;
    for (const { index, term } of this.#model.entries.slice(log.start.index)) {
      const known = runs.findLast(({ firstIndex }) => firstIndex <= index)?.term;
      demand(known === term, "a refilled log knows its terms", { index, known });
    }
  }

  #checkBase(answer: LogBase, faults: LogFaults): void {
    const { log } = this.#host;
    const askedAt = this.#askedAt;
    demand(askedAt !== null, "a request for the base is answered once");
    this.#askedAt = null;
    if (answer.kind === "none") demand(askedAt * log.start.index === 0, "a trimmed log has a base");
    if (log.start.index !== askedAt) return;
    if (answer.kind === "failed") {
      const hasBase = log.memory()?.checkpoints.includes(askedAt) === true;
      demand(!hasBase || faults.explains(answer.fault), "an intact base is read", {
        fault: answer.fault,
      });
    } else if (answer.kind === "base") {
      const { at, stateBytes, stateCrc } = answer.base;
      demandSame("the base", at, log.start);
      const wasStored = this.#baseFiles.some(
        (file) => crc32c(file.subarray(-stateBytes)) === stateCrc,
      );
      demand(wasStored, "the base has the checksum of its state", { at });
    }
  }

  /** Completes the pass that is under way, and a whole one. A pass ends at damage, too. */
  scrubAll(): void {
    const host = this.#host;
    const passes = host.log.scrubPasses + 2;
    for (let left = 200; host.log.scrubPasses < passes; left--) {
      const segments = host.log.memory()?.segments ?? [];
      if (!segments.some(({ isReleased }) => isReleased)) return;
      demand(left > 0, "a scrub comes to an end", { scrub: host.log.status().scrub });
      host.step({ kind: "scrub", bytesMax: 1e6 });
      host.drain();
    }
  }

  /**
   * Call it after a scrub has found nothing. Damage may be left only in segments that are not
   * scrubbed, where an opening finds it.
   */
  isRestartNeeded(damage: LogDamage): boolean {
    const { log } = this.#host;
    if (!damage.isInStores) return false;
    const left = damage.update().filter((index) => index > log.start.index);
    for (const { isReleased, baseIndex, lastIndex } of log.memory()?.segments ?? []) {
      const own = left.filter((index) => index >= baseIndex && index <= lastIndex);
      demand(!isReleased || own.length === 0, "a scrub finds all damage", { own });
    }
    return left.length > 0;
  }

  /** Reads each segment and each partition, which also makes the log rebuild wrong caches. */
  readAll(reads: FuzzedReads): void {
    const host = this.#host;
    const { start } = host.log;
    for (const { baseIndex, corruptCount } of host.log.memory()?.segments ?? []) {
      demand(corruptCount === 0, "a repaired segment counts no corrupt entries", { baseIndex });
      const index = Math.max(baseIndex, start.index + 1) as LogIndex;
      host.step(reads.all({ kind: "index", index }));
    }
    for (const { kind, timestamp } of this.#model.entries.slice(start.index))
      if (kind === "clock")
        host.step(reads.all({ kind: "timestamp", at: (timestamp + 1) as WallMs }));
    for (const partition of PARTITIONS) {
      const offset = this.#model.decided.starts.get(partition) ?? (0 as Offset);
      host.step(reads.all({ kind: "partition", partition, offset, since: 1 as LogIndex }));
    }
    host.drain();
  }
}
