// Runs the log alone, on a disk that often stands still or is full. Appends, truncations,
// snapshots, checkpoints, trims, reads, searches and restarts meet work that is queued or under
// way. Every answer is compared with a list of entries (log-model.ts). With faults, the disk also
// fails and files are damaged (log-faults.ts), and a peer repairs the log (log-peer.ts).

import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { LogIndex, Term } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { LOG_START, type LogPoint, type LogWrite } from "../../../src/core/entries/entry.ts";
import type { CheckpointHeader } from "../../../src/core/log/format/checkpoint.ts";
import { digestAfter, NO_DIGEST } from "../../../src/core/log/format/digest.ts";
import type { LogOpened, LogOutput, LogReceived } from "../../../src/core/log/protocol.ts";
import { lesser, mayDrop, type Trimmed } from "../../../src/core/log/retention/trimmed.ts";
import { demand, demandSame } from "../expectations.ts";
import { MEMBERS } from "../solo-log.ts";
import { LogFaults } from "./log-faults.ts";
import {
  type Decided,
  decodeState,
  type Entries,
  endOf,
  hardStateOf,
  LogModel,
  PARTITIONS,
  pointAt,
  type StoredState,
  stateOf,
  trimOf,
} from "./log-model.ts";
import { LogPeer } from "./log-peer.ts";
import { FuzzedReads } from "./log-reads.ts";
import { LogSearches } from "./log-searches.ts";
import { LogWrites } from "./log-writes.ts";
import { RESERVE_BYTES, SlowLog } from "./slow-log.ts";

const INPUTS_IN_STEP = 4;
/** Repairs take most of the time of a run with faults. */
const INPUTS_WITH_FAULTS = 2;
/** Far more than a repair needs. */
const REPAIR_ROUNDS_MAX = 40;
const PART_BYTES = 128;
const MEMBERSHIP = membershipOf(MEMBERS.map((id) => ({ id, address: "" })));

/** A snapshot that a leader sends. */
interface Transfer {
  readonly base: CheckpointHeader;
  readonly state: FrozenBytes;
  /** The leader's log, and how many of its first entries this log had, too. */
  readonly entries: Entries;
  readonly shared: number;
  readonly decided: Decided;
  position: number;
  isWhole: boolean;
  /** Whether the transfer has corrupted a byte. */
  isGarbled?: boolean;
}

/** The last requests since the log was opened or replaced. */
interface Asked {
  checkpoint: StoredState | null;
  trim: Trimmed | null;
}

export class LogRun {
  readonly #prng: Prng;
  readonly #model = new LogModel();
  readonly #host: SlowLog;
  /** Null on a sound disk. */
  readonly #faults: LogFaults | null;
  readonly #peer: LogPeer;
  #writes = new LogWrites([], 0 as Term);
  #reads = new FuzzedReads(this.#model, LOG_START);
  #searches = new LogSearches(this.#model);
  #isOpen = false;
  /** Whether the log is poisoned, or has refused its directory. */
  #hasFailed = false;
  #lacksStart = false;
  /** The log before the last restart, which a peer has, too. */
  #beforeRestart: Entries = [];
  /** The term of the last hard state that was requested. */
  #writtenTerm = 0;
  #start = LOG_START;
  #pinnedFrom: LogIndex | null = null;
  #transfer: Transfer | null = null;
  #asked: Asked = { checkpoint: null, trim: null };
  /** What counts again if a crash undoes the last installation. */
  #beforeInstall = this.#model.decided;
  /** Disk operations that may complete after each input. */
  #pace = 0;

  constructor(prng: Prng, mode?: "faults") {
    this.#prng = prng;
    this.#host = new SlowLog(prng, (outputs) => this.#stepped(outputs));
    this.#faults = mode === undefined ? null : new LogFaults(this.#host, prng.fork("faults"));
    this.#peer = new LogPeer(this.#host, this.#model, prng.fork("peer"));
    this.#host.hasPeers = mode !== undefined;
    if (mode !== undefined) this.#model.setBacksPercent = prng.pick([1, 6]);
    this.#open();
  }

  step(): void {
    const prng = this.#prng;
    const count = this.#faults === null ? INPUTS_IN_STEP : INPUTS_WITH_FAULTS;
    for (let left = count; left > 0; left--) {
      if (prng.chance(1, 12)) this.#pace = prng.pick([0, 2, 6, 20, 100]);
      if (this.#hasFailed) this.#inputAfterFailure();
      else if (this.#faults !== null && prng.chance(1, 4)) this.#inputOfFaults(this.#faults);
      else this.#input();
      this.#host.work(prng.below(this.#pace + 1));
    }
  }

  end(): void {
    this.#rest();
    this.#restart("close");
  }

  #input(): void {
    const [prng, host, model] = [this.#prng, this.#host, this.#model];
    const what = prng.below(200);
    if (what < 36) this.#write(model.entries, {});
    else if (what < 42) this.#truncate();
    else if (what < 125) host.step(this.#reads.draw(prng));
    else if (what < 150) this.#search();
    else if (what < 158) this.#commit();
    else if (what < 166) this.#checkpoint();
    else if (what < 172) this.#trim();
    else if (what < 174) this.#pin();
    else if (what < 176) host.step({ kind: "scrub", bytesMax: 2000 });
    else if (what < 177) host.step({ kind: "check-sizes" });
    else if (what < 182) this.#checkDigest();
    else if (what < 192) this.#receive();
    else if (what < 196) this.#changeRoom();
    else if (what < 197) this.#fillRepeatedly();
    else if (what < 198) this.#rest();
    else this.#restart(prng.pick(["close", "process", "power", "power"] as const));
  }

  #inputOfFaults(faults: LogFaults): void {
    const [prng, host] = [this.#prng, this.#host];
    const what = prng.below(40);
    const memory = host.log.memory();
    if (what < 9) {
      if (memory !== null && !this.#writes.isInstalling) faults.damage.rot(memory);
      if (this.#reads.openCount === 0 && !this.#searches.isBusy) faults.damage.freshCaches.clear();
    } else if (what < 11) faults.failSoon();
    else if (what < 15) host.step({ kind: "scrub", bytesMax: prng.pick([1, 2000, 1e6]) });
    else if (what < 17) this.#peer.askForBase(this.#writes.isInstalling);
    else if (what < 21) this.#commit();
    else if (what < 24) this.#checkpoint();
    else if (what < 27) this.#write(this.#model.entries, {});
    else if (what < 29) this.#restart(prng.pick(["close", "close", "power"] as const));
    else if (what < 31) this.#readCorrupt();
    // A crash may undo a snapshot, and the model then forgets the trims that the peer has used.
    else if (!this.#writes.isInstalling) this.#peer.help();
  }

  #readCorrupt(): void {
    const [corrupt] = this.#host.log.corruptEntries;
    if (corrupt === undefined) return;
    const { openCount } = this.#reads;
    this.#host.step(this.#reads.all({ kind: "index", index: corrupt.head.index }));
    demand(this.#reads.openCount === openCount, "a corrupt entry is not read from the disk");
  }

  /** A log that has failed still serves reads. */
  #inputAfterFailure(): void {
    if (this.#prng.chance(5, 6)) this.#host.step(this.#reads.draw(this.#prng));
    else this.#restart(this.#prng.pick(["close", "process", "power"] as const));
  }

  /** Appends to `kept`, which is what `cut` leaves of the log. */
  #write(
    kept: Entries,
    cut: Partial<Pick<LogWrite, "truncateFrom" | "install">>,
    count?: number,
  ): void {
    const [prng, model] = [this.#prng, this.#model];
    model.entries = model.extended(prng, kept, count ?? prng.pick([0, 1, 1, 2, 3, 6]));
    const { term, entries: all } = model;
    const hardState = term > this.#writtenTerm ? hardStateOf(term) : null;
    this.#writtenTerm = term;
    const parts = { hardState, truncateFrom: null, ...cut, entries: all.slice(kept.length) };
    this.#host.step({ kind: "write", write: this.#writes.add(parts, all) });
  }

  /** One or two new leaders replace entries that are not committed. */
  #truncate(): void {
    const [prng, model] = [this.#prng, this.#model];
    for (let left = prng.between(1, 2); left > 0; left--) {
      const { entries, decided } = model;
      const lowest = Math.max(decided.committed, entries.length - prng.pick([3, 8, 30]));
      const kept = entries.slice(0, prng.between(lowest, entries.length));
      const from = (kept.length + 1) as LogIndex;
      model.term++;
      this.#write(kept, { truncateFrom: from <= entries.length ? from : null });
    }
  }

  /** The last entry of each segment. */
  get #ends(): LogIndex[] {
    return (this.#host.log.memory()?.segments ?? []).map(({ lastIndex }) => lastIndex);
  }

  /** A node leads only after its vote is durable, and with it all earlier truncations. */
  #search(): void {
    if (this.#searches.isBusy) return;
    const mayLead = this.#writes.keptIndex === Number.POSITIVE_INFINITY && !this.#lacksStart;
    this.#host.step(
      this.#searches.draw(this.#prng, this.#ends, this.#host.log.durableIndex, mayLead),
    );
    this.#host.step({ kind: "measure", readId: 0 });
  }

  /** Only durable entries are committed, so that no crash takes a decision back. */
  #commit(): void {
    const { decided } = this.#model;
    const { durableIndex } = this.#host.log;
    const end = this.#prng.pick([durableIndex, durableIndex - 5, this.#ends.at(-2) ?? 0]);
    const committed = Math.max(decided.committed, Math.min(end, durableIndex)) as LogIndex;
    this.#model.decided = { ...decided, committed };
  }

  #checkpoint(): void {
    const { entries, decided } = this.#model;
    if (decided.committed === 0 || this.#writes.isInstalling) return;
    const at = pointAt(entries, decided.committed);
    const state = stateOf(entries, decided);
    this.#asked.checkpoint = decodeState(state);
    this.#host.step({ kind: "checkpoint", at, state });
  }

  #trim(): void {
    if (!this.#writes.isInstalling) this.#model.trim(this.#prng);
    const trim = trimOf(this.#model.entries, this.#model.decided);
    this.#asked.trim = trim;
    this.#host.step({ kind: "trim", before: trim.offset, keptFrom: trim.keptFrom });
  }

  #pin(): void {
    const from = this.#prng.between(this.#start.index, this.#model.entries.length) + 1;
    this.#pinnedFrom = this.#pinnedFrom === null ? (from as LogIndex) : null;
    this.#host.step({ kind: "pin", from: this.#pinnedFrom });
  }

  #checkDigest(): void {
    const { log } = this.#host;
    const last = log.durableIndex;
    const first = Math.max(this.#start.index + 1, last - this.#prng.below(30)) as LogIndex;
    const digest = first <= last ? log.digestOf(first, last) : null;
    if (digest === null) return;
    const due = this.#model.entries.slice(first - 1, last).reduce(digestAfter, NO_DIGEST);
    demand(digest === due, "a digest is that of the entries", { first, last });
  }

  #changeRoom(): void {
    const [prng, host] = [this.#prng, this.#host];
    if (prng.chance(1, 2)) host.disk.free();
    else if (prng.chance(1, 4)) host.fill(prng.below(2000));
    host.retry();
  }

  /** However often the disk was full before, a whole reserve lets an urgent entry through. */
  #fillRepeatedly(): void {
    const [host, model] = [this.#host, this.#model];
    if (this.#faults !== null || host.options.reserveBytes !== RESERVE_BYTES) return;
    for (let left = this.#prng.pick([2, 20]); left > 0; left--) {
      this.#rest();
      host.fill(0);
      this.#write(model.entries, {}, 1);
      host.step({ kind: "prioritize", upTo: model.entries.length as LogIndex });
      host.drain();
      demand(this.#writes.isEmpty, "an urgent entry is written into the reserve");
    }
  }

  /** Begins, continues or ends the transfer of a snapshot. */
  #receive(): void {
    const [transfer, model] = [this.#transfer, this.#model];
    if (transfer === null) {
      if (!this.#writes.isInstalling && this.#prng.chance(1, 6)) this.#beginTransfer();
    } else if (model.decided.committed > transfer.shared) {
      this.#transfer = null;
      this.#host.step({ kind: "forget-received" });
    } else if (transfer.isWhole) {
      this.#transfer = null;
      this.#beforeInstall = model.decided;
      this.#asked = { checkpoint: null, trim: null };
      model.decided = transfer.decided;
      model.term++;
      const install = { at: transfer.base.at, membership: MEMBERSHIP, state: transfer.state };
      this.#write(transfer.entries, { install });
    } else this.#sendParts(transfer);
  }

  #beginTransfer(): void {
    const [prng, model] = [this.#prng, this.#model];
    const shared = prng.between(model.decided.committed, model.entries.length);
    model.term++;
    const entries = model.extended(prng, model.entries.slice(0, shared), prng.between(1, 8));
    model.term++;
    const at = pointAt(entries);
    const starts = new Map(PARTITIONS.map((id) => [id, endOf(entries, id)]));
    const decided = { committed: at.index, startOffset: at.endOffset, starts };
    const state = stateOf(entries, decided);
    const base = { at, stateBytes: state.length, stateCrc: crc32c(state) };
    this.#transfer = { base, state, entries, shared, decided, position: 0, isWhole: false };
    this.#sendParts(this.#transfer);
  }

  #sendParts(transfer: Transfer): void {
    const { base, position: first } = transfer;
    const state = transfer.state.slice();
    if (this.#faults !== null && this.#prng.chance(1, 4)) {
      state[this.#prng.below(state.length)] = 0;
      transfer.isGarbled = true;
    }
    for (let position = first; position < state.length; position += PART_BYTES) {
      const bytes = freeze(state.subarray(position, position + PART_BYTES));
      this.#host.step({ kind: "receive-base", base, position, bytes });
    }
  }

  #received(received: LogReceived): void {
    const transfer = this.#transfer;
    if (transfer?.base.at.term !== received.base.at.term) return;
    if (received.kind === "part") transfer.position = received.position;
    else if (received.kind === "broken") {
      const hasCause = transfer.isGarbled || this.#host.wasFull || this.#faults?.hasMetErrors;
      demand(hasCause === true, "an intact snapshot is received");
      transfer.position = 0;
    } else {
      demandSame("a received state", [...received.state], [...transfer.state]);
      transfer.isWhole = true;
    }
  }

  /** The disk gets room and completes everything. Then nothing may be left to do. */
  #rest(): void {
    const host = this.#host;
    if (this.#faults !== null) this.#repair(this.#faults);
    host.settle();
    this.#demandAnswers();
    demand(this.#writes.isEmpty, "every write becomes durable");
    const work = host.log.memory()?.work ?? {};
    demand(!Object.values(work).includes(true), "no work is left on an idle disk", { work });
    const { cachedBytes, writtenIndex } = host.log.status();
    demand(cachedBytes <= host.options.cacheBytesMax, "the cache keeps its limit", { cachedBytes });
    demandSame("the last written entry", writtenIndex, this.#model.entries.length);
    if (!host.wasFull && this.#faults?.hasMetErrors !== true) this.#demandMaintained();
  }

  /** With a peer and a few restarts the log must become complete again. */
  #repair(faults: LogFaults): void {
    const host = this.#host;
    faults.stopErrors();
    for (let round = 0; ; round++) {
      demand(round < REPAIR_ROUNDS_MAX, "a log is repaired", { status: host.log.status() });
      host.settle();
      if (!this.#hasFailed && faults.damage.isInStores) this.#peer.scrubAll();
      if (this.#hasFailed) this.#restart("close", "unharmed");
      else if (this.#peer.isNeeded) {
        this.#peer.helpFully();
        if (!host.log.awaitsCheckpoint) continue;
        this.#model.decided = { ...this.#model.decided, committed: host.log.durableIndex };
        this.#checkpoint();
      } else if (this.#peer.isRestartNeeded(faults.damage)) this.#restart("close", "unharmed");
      else break;
    }
    if (faults.damage.checkpoints.size > 0) {
      faults.damage.restoreCheckpoints();
      this.#restart("close", "unharmed");
      this.#repair(faults);
      return;
    }
    faults.repaired();
    this.#peer.readAll(this.#reads);
    // A read may have met a corrupt entry that is trimmed.
    if (this.#hasFailed || this.#peer.isNeeded) this.#repair(faults);
  }

  /** The last checkpoint is stored. No segment is left that it and the last trim let go. */
  #demandMaintained(): void {
    const { log, disk } = this.#host;
    for (const segment of this.#faults === null ? (log.memory()?.segments ?? []) : []) {
      demand(disk.has(segment.store), "a segment has its store", { store: segment.store });
      demandSame("whether a segment has its seal", segment.isSealed, disk.has(segment.seal));
      demandSame("whether it has its index", segment.hasIndexFile, disk.has(segment.indexName));
      demand(!segment.hasTopicFile || disk.has(segment.topicName), "it has its topic file");
    }
    const { checkpoint, trim } = this.#asked;
    if (checkpoint === null) return;
    const checkpoints = this.#host.log.memory()?.checkpoints ?? [];
    demandSame("the newest checkpoint", checkpoints.at(-1), checkpoint.index);
    if (trim === null) return;
    const [end, ...later] = this.#ends;
    const base = checkpoints.find((index) => later.length > 0 && index >= (end ?? 0));
    if (base === undefined || base >= (this.#pinnedFrom ?? base + 1)) return;
    const isNeeded = !mayDrop(lesser(trim, checkpoint), pointAt(this.#model.entries, base));
    demand(isNeeded, "a trimmed segment is removed", { end, base });
  }

  #demandAnswers(): void {
    demand(this.#reads.openCount === 0, "every read is answered");
    demand(!this.#searches.isBusy, "every search is answered");
    // A poisoned node has left its peers, so nobody waits for its base.
    demand(this.#hasFailed || this.#peer.isAnswered, "every request for the base is answered");
  }

  #restart(how: "close" | "process" | "power", harm?: "unharmed"): void {
    const [prng, host, faults] = [this.#prng, this.#host, this.#faults];
    const isHarmed = faults !== null && harm === undefined && prng.chance(1, 2);
    if (isHarmed && how === "close") host.drain();
    const memory = this.#writes.isInstalling ? null : host.log.memory();
    if (how === "close") {
      host.step({ kind: "close" });
      host.drain();
      const isClosed = this.#hasFailed || host.log.status().state === "closed";
      demand(isClosed, "a log closes", { state: host.log.status().state });
      const isDone = this.#hasFailed || host.wasFull || this.#writes.isEmpty;
      demand(isDone, "a log completes its writes before it closes");
      this.#demandAnswers();
    }
    host.disk.crash(how === "process" ? how : "power");
    faults?.stopErrors();
    if (isHarmed && memory !== null && how !== "process") {
      const isClean = how === "close" && !this.#hasFailed && !host.wasFull && !this.#lacksStart;
      if (isClean && prng.chance(2, 3)) faults.damage.loseEnd(memory);
      else faults.damage.loseFile(memory);
    }
    this.#beforeRestart = this.#model.entries;
    this.#open();
    if (faults?.mayHaveLostEnd === true) this.#restoreEnd(faults);
  }

  /** The leader sends the entries that the log has lost. */
  #restoreEnd(faults: LogFaults): void {
    const lost = this.#beforeRestart.slice(this.#model.entries.length);
    this.#model.entries = this.#beforeRestart;
    this.#writtenTerm = this.#model.term;
    const parts = { hardState: hardStateOf(this.#model.term), truncateFrom: null, entries: lost };
    this.#host.step({ kind: "write", write: this.#writes.add(parts, this.#beforeRestart) });
    this.#host.drain();
    faults.endRestored();
  }

  /** A crash may interrupt the recovery, too. */
  #open(): void {
    const [prng, host] = [this.#prng, this.#host];
    const faults = this.#faults;
    this.#begin();
    if (faults !== null && prng.chance(1, 4)) faults.failSoon();
    for (let left = prng.below(faults === null ? 60 : 200); left > 0; left--) {
      if (this.#isOpen && faults !== null) break;
      host.work(1);
    }
    faults?.stopErrors();
    if (faults?.hasMetErrors === true || (!this.#isOpen && prng.chance(1, 3))) {
      host.disk.crash(faults !== null && prng.chance(1, 2) ? "process" : "power");
      this.#begin();
    }
    while (!this.#isOpen && host.disk.isBusy) host.work(1);
    if (!this.#isOpen && faults !== null) {
      host.disk.crash("power");
      faults.damage.restore();
      this.#begin();
      while (!this.#isOpen && host.disk.isBusy) host.work(1);
    }
    demand(this.#isOpen, "a log opens");
  }

  #begin(): void {
    [this.#isOpen, this.#hasFailed] = [false, false];
    this.#faults?.beforeOpening();
    this.#host.start(this.#prng);
  }

  #opened(opened: LogOpened): void {
    const model = this.#model;
    if (this.#faults === null)
      demandSame("the opened log", opened, { skipped: [], lost: null, missing: null });
    model.entries = this.#writes.recovered(opened);
    const isUndone = this.#writes.isInstalling && opened.base.index < model.decided.committed;
    if (isUndone) model.decided = this.#beforeInstall;
    model.term++;
    this.#writes = new LogWrites(model.entries, opened.hardState.term);
    this.#reads = new FuzzedReads(model, opened.missing === null ? opened.base : LOG_START);
    this.#searches = new LogSearches(model);
    [this.#isOpen, this.#pinnedFrom] = [true, null];
    // The leader continues a transfer, unless the log may have lost entries that it counts on.
    const transfer = this.#faults === null ? null : this.#transfer;
    const isContinued = transfer !== null && transfer.shared <= model.decided.committed;
    this.#transfer = isContinued ? { ...transfer, position: 0, isWhole: false } : null;
    this.#peer.forget();
    this.#asked = { checkpoint: null, trim: null };
    this.#startMoved(opened.base);
  }

  #startMoved(start: LogPoint): void {
    const { entries, decided } = this.#model;
    this.#start = start;
    this.#lacksStart = this.#host.log.lacksStart;
    demandSame("the start of the log", start, pointAt(entries, start.index));
    if (this.#lacksStart) return;
    const { offset, keptFrom } = trimOf(entries, decided);
    const isTrimmed = start.endOffset <= offset && start.index < keptFrom;
    demand(isTrimmed, "only trimmed records leave the log", { start, offset, keptFrom });
    const pinned = this.#writes.isInstalling ? null : this.#pinnedFrom;
    demand(pinned === null || start.index < pinned, "pinned entries stay", { start, pinned });
  }

  #stepped(outputs: readonly LogOutput[]): void {
    const faults = this.#faults;
    faults?.stepped(outputs);
    for (const { refused, poisoned, opened } of outputs) {
      const failure = refused ?? poisoned;
      demand(failure === null || faults !== null, "a log on a sound disk works", { failure });
      this.#hasFailed ||= failure !== null;
      if (opened !== null) this.#opened(opened);
    }
    if (!this.#isOpen) return;
    const { log } = this.#host;
    const hasMoved = log.start.index !== this.#start.index || log.lacksStart !== this.#lacksStart;
    if (hasMoved) this.#startMoved(log.start);
    // Entries that the log lacks are not trimmed, so no read may skip them.
    this.#reads.observe(this.#lacksStart ? LOG_START : this.#start);
    for (const output of outputs) {
      const { hardStateOf, persisted, reads, excess, received } = output;
      if (faults !== null) this.#peer.check(output, faults);
      if (hardStateOf !== null) this.#writes.hardStateSaved(hardStateOf);
      if (persisted !== null) this.#writes.persisted(persisted);
      for (const read of reads) {
        const isExplained = read.kind === "failed" && faults?.explains(read.fault) === true;
        this.#reads.answered(read, isExplained, this.#host.options.sizes?.logReadsWaitingMax);
      }
      for (const { trims } of excess)
        this.#searches.found(trims, faults?.hasAnyFault === true, this.#host.wasFull);
      for (const each of output.sizes) this.#searches.measured(each, faults?.hasAnyFault === true);
      for (const each of received) this.#received(each);
    }
    if (this.#reads.openCount === 0 && !this.#searches.isBusy) faults?.damage.freshCaches.clear();
    if (!this.#hasFailed) this.#writes.checkProgress(log.durableIndex, log.backlogBytes);
  }
}
