// Follows the content of a node's disk: the entries, the checkpoint that replaces trimmed ones, and
// the hard state, and how much of each would survive a power loss now. It relies only on the
// operations that took effect on the disk, never on the node.

import type { DiskOperation } from "../../../src/core/base/disk.ts";
import { viewOf } from "../../../src/core/base/encoding/bytes.ts";
import { type LogIndex, NO_INDEX, NO_TERM, type Term } from "../../../src/core/base/ids.ts";
import {
  brokenLink,
  type Entry,
  type EntryHead,
  type HardState,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import type { Checkpoint } from "../../../src/core/log/format/checkpoint.ts";
import {
  baseOfIndex,
  baseOfStore,
  HARD_STATE_FILE,
  indexOfCheckpoint,
  indexOfInstall,
  installFile,
} from "../../../src/core/log/format/file-names.ts";
import {
  decodeFrame,
  FRAME_LIMITS,
  FRAME_VERSION,
  paddedLength,
} from "../../../src/core/log/format/frame.ts";
import {
  decodeSlot,
  type HardStateSlot,
  SLOT_POSITIONS,
} from "../../../src/core/log/format/hard-state.ts";
import { SECTOR_BYTES } from "../../../src/core/log/format/sector.ts";
import {
  decodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
} from "../../../src/core/log/format/segment-header.ts";
import type { DiskView } from "../../world/disk-view.ts";
import { isArchiveFile } from "./archived-frames.ts";
import { type Framed, WatchedFile } from "./watched-file.ts";

/** Is notified of changes to the entries of a disk. */
export interface DiskListener {
  /** An entry was written. The bytes of `frame` may change after the call. */
  wrote?(head: EntryHead, frame: Uint8Array): void;
  /**
   * A checkpoint has its final name. An installed one replaces the whole log once the name is
   * durable.
   */
  checkpointed?(checkpoint: Checkpoint, isInstall: boolean): void;
  /** An entry is about to be removed with its file. */
  leaves?(head: EntryHead, frame: Uint8Array): void;
  /** An entry is gone after a crash or a fault of the disk. */
  destroyed?(head: EntryHead, frame: Uint8Array): void;
  /** The entries up to `base` are replaced by a checkpoint or by a snapshot. */
  trimmed?(base: LogPoint): void;
  /** An archive file with these entries is gone. */
  unarchived?(heads: readonly EntryHead[]): void;
  /** A file was removed with a durable entry, and no checkpoint replaces it. */
  vanished?(file: string, last: EntryHead): void;
  /** The newest intact checkpoint was removed, and an older one is left. */
  outlived?(index: LogIndex, older: LogIndex): void;
}

/** The checkpoint that replaces the removed start of a log. */
interface LogBase {
  readonly at: LogPoint;
  /** The checkpoint was installed as a snapshot, so entries in other files no longer count. */
  readonly isInstall: boolean;
}

/** An intact slot of the hard state, and whether it would survive a power loss now. */
interface Slot {
  readonly state: HardStateSlot;
  readonly isCertain: boolean;
}

/** A truncation in progress, according to the hard state. */
interface Cut {
  readonly index: LogIndex;
  readonly file: string;
  readonly from: number;
  /** The end of the last entry that it has to remove. */
  readonly to: number;
}

export interface StoreWatch {
  readonly file: string;
  readonly base: LogIndex;
  readonly watch: WatchedFile;
}

export class DiskWatch {
  readonly #view: DiskView;
  readonly #listeners: readonly DiskListener[];
  #files = new Map<string, WatchedFile>();
  /** Store files by ascending base index. */
  #stores: StoreWatch[] = [];
  /** The two slots of the hard state; null for one that is not intact. */
  #slotStates: readonly (HardStateSlot | null)[] = [];
  /** The intact slots, latest first; null if they may have changed. */
  #slots: readonly Slot[] | null = null;
  /** The number of crashes when the slots were last read. */
  #slotsAsOf = 0;
  /** The bytes that the truncation in progress has to remove. */
  #cut: Cut | null = null;
  #leftover: string | null = null;
  /** Checkpoints by name, also those that are being installed. */
  #checkpoints = new Map<string, { readonly index: LogIndex; readonly watch: WatchedFile }>();
  #installs = new Map<string, WatchedFile>();
  /** The start of the log may change once names are durable. */
  #isUnsettled = false;
  /** Null while the log begins with its first entry. */
  #base: LogBase | null = null;
  /** All entries up to here would survive a power loss. */
  #certainIndex = NO_INDEX;

  constructor(view: DiskView, ...listeners: DiskListener[]) {
    this.#view = view;
    this.#listeners = listeners;
  }

  /** Where the log certainly begins. Of earlier entries only the checkpoint is left. */
  get base(): LogPoint | null {
    return this.#base?.at ?? null;
  }

  /** Ascending. */
  get stores(): readonly StoreWatch[] {
    return this.#stores;
  }

  get archive(): [file: string, watch: WatchedFile][] {
    return [...this.#files].filter(([file]) => isArchiveFile(file));
  }

  /** The entries of which an archive file has a durable frame. */
  get archivedIndexes(): Set<LogIndex> {
    const indexes = new Set<LogIndex>();
    // A former store survives under one of its two names.
    for (const [file, { archived, frames }] of this.archive)
      for (const { head, position, end } of archived)
        if (frames.length > 0 || this.#view.survivesPowerLoss(file, position, end))
          indexes.add(head.index);
    return indexes;
  }

  /** The places of the checkpoints that were written whole. */
  get checkpoints(): LogPoint[] {
    return [...this.#checkpoints.values()].flatMap(({ watch }) => watch.checkpoint?.at ?? []);
  }

  /** Whether the disk has any entry, or a checkpoint. */
  get hasLog(): boolean {
    if (this.#stores.some(({ watch }) => watch.frames.length > 0)) return true;
    return this.#base !== null || this.#installs.size + this.#checkpoints.size > 0;
  }

  /** All entries up to here would survive a power loss now. */
  get certainIndex(): LogIndex {
    this.#advance();
    return Math.min(this.#certainIndex, this.#cutFrom() - 1) as LogIndex;
  }

  /** An operation took effect. True if entries that were durable are not any more. */
  completed(operation: DiskOperation): boolean {
    const certain = this.#certainIndex;
    if (!("file" in operation) || operation.file === HARD_STATE_FILE) this.#slots = null;
    switch (operation.kind) {
      case "create":
        this.#add(operation.file, new WatchedFile(operation.file));
        break;
      case "rename": {
        const moved = this.#files.get(operation.from);
        // A refill replaces a store, and an adoption takes one away.
        this.#tellReplaced(operation.to);
        if (isArchiveFile(operation.to)) this.#tellReplaced(operation.from);
        const replaced = this.#files.get(operation.to);
        const durable = this.#certainIndex;
        this.#remove(operation.from);
        if (moved !== undefined) this.#add(operation.to, moved);
        this.#readMoved(operation.to);
        // A power loss may leave either of the two files, and both have the entries.
        if (moved !== undefined && isCopyOf(moved, replaced)) this.#certainIndex = durable;
        this.#tellCheckpoint(operation.to);
        if (this.#isUnsettled) this.#settleBase();
        break;
      }
      case "unlink": {
        const gone = isArchiveFile(operation.file) ? this.#files.get(operation.file) : undefined;
        this.#tellLeaving(operation.file);
        this.#tellOutlived(operation.file);
        this.#remove(operation.file);
        if (this.#isUnsettled) this.#settleBase();
        this.#advance();
        if (gone !== undefined)
          for (const each of this.#listeners)
            each.unarchived?.(gone.archived.map(({ head }) => head));
        break;
      }
      case "write-at":
        this.#write(operation.file, operation.position, operation.parts);
        break;
      case "sync-dir":
        if (this.#isUnsettled) this.#settleBase();
        this.#advance();
        break;
      case "sync":
        this.#advance();
        break;
      default:
    }
    return this.#certainIndex < certain;
  }

  /**
   * The node is down, and the disk is what the crash left. Returns the last entry that was durable
   * before and is still there; null if there is none. The node itself may have removed some with
   * its last operations.
   */
  reload(): { readonly index: LogIndex; readonly term: Term } | null {
    const floor = this.#floor();
    const before: Term[] = [];
    for (let index = floor + 1; index <= this.#certainIndex; index++) {
      before.push(this.find(index as LogIndex)?.head.term ?? NO_TERM);
    }
    const certain = this.#certainIndex;
    const known = this.#files;
    const stores = this.#stores;
    this.#files = new Map();
    this.#stores = [];
    this.#slotStates = [];
    this.#slots = null;
    this.#cut = null;
    this.#base = null;
    this.#checkpoints = new Map();
    this.#installs = new Map();
    for (const [file, bytes] of this.#view.writtenImage()) {
      const before = known.get(file);
      // PERF: files that the crash did not change are not read again.
      if (before?.holds(bytes) === true) this.#add(file, before);
      else {
        this.#add(file, new WatchedFile(file));
        this.#write(file, 0, [bytes]);
      }
    }
    // A listener may have asked for the hard state before its file was back.
    this.#slots = null;
    this.#tellDestroyed(stores);
    this.#watchCut();
    this.#certainIndex = NO_INDEX;
    this.#settleBase();
    let kept: number = this.#floor();
    for (; kept < certain; kept++) {
      const term = this.find((kept + 1) as LogIndex)?.head.term;
      // An entry that is back because its removal was undone was durable before.
      if (term === undefined || (kept >= floor && term !== before[kept - floor])) break;
    }
    this.#certainIndex = kept as LogIndex;
    return this.#lastKept(kept);
  }

  /** Reports the entries of these earlier stores that the disk does not have any more. */
  #tellDestroyed(stores: readonly StoreWatch[]): void {
    for (const { file, watch } of stores) {
      if (this.#files.get(file) === watch) continue;
      for (const { head, position, end } of watch.frames) {
        if (this.find(head.index)?.head.term === head.term) continue;
        const frame = watch.bytes.subarray(position, end);
        // The rename of an adoption may take effect during a crash, without completing.
        const isAdopted = this.archive.some(([, { archived }]) =>
          archived.some((each) => each.head.index === head.index && each.head.term === head.term),
        );
        for (const each of this.#listeners) each[isAdopted ? "leaves" : "destroyed"]?.(head, frame);
      }
    }
  }

  /** The last entry up to `kept` that the next life must find. */
  #lastKept(kept: number): { readonly index: LogIndex; readonly term: Term } | null {
    // The next life begins with the snapshot that is being installed, even if its name is not
    // durable.
    const installed = this.#installed();
    if (installed !== null) return installed.at;
    const last = this.find(Math.min(kept, this.#cutFrom() - 1) as LogIndex)?.head;
    if (last !== undefined) return { index: last.index, term: last.term };
    return this.#base?.at ?? null;
  }

  /**
   * The term of the entry at `index` that would survive; null if none would. For entries before the
   * base, `termBefore` knows the term.
   */
  certainTermAt(
    index: LogIndex,
    termBefore: (index: LogIndex, lastTerm: Term) => Term | null = () => null,
  ): Term | null {
    if (index > this.#certainIndex) this.#advance();
    if (index > this.#certainIndex || index >= this.#cutFrom()) return null;
    const base = this.#base?.at ?? null;
    // A log that ends before its own base is damaged.
    if (base !== null && base.index > this.#certainIndex) return null;
    if (base === null || index > this.#floor()) return this.find(index)?.head.term ?? null;
    return index === base.index ? base.term : termBefore(index, base.term);
  }

  /**
   * Like `certainTermAt`, but also for a log that lacks files before the entry. Such a log opens
   * from the first intact segment after the loss, which needs a checkpoint before it.
   */
  keptTermAt(
    index: LogIndex,
    termBefore?: (index: LogIndex, lastTerm: Term) => Term | null,
  ): Term | null {
    const certain = this.certainTermAt(index, termBefore);
    if (certain !== null || index >= this.#cutFrom()) return certain;
    const found = this.#isBehindLoss(index) ? this.find(index) : null;
    if (found !== null) return found.head.term;
    const base = this.#baseBehindLoss(index);
    if (base === null || index === base.index) return base?.term ?? null;
    return termBefore?.(index, base.term) ?? null;
  }

  /**
   * The checkpoint with which a log after a loss begins, if it includes the entry. The segments in
   * between were trimmed or lost, and a refill may be restoring them.
   */
  #baseBehindLoss(index: LogIndex): LogPoint | null {
    // A refilled store ends the loss only once its name is durable.
    const own = this.find(index) === null ? null : this.#storeOf(index);
    if (own !== null && this.#view.survivesPowerLoss(own.file, 0, 0)) return null;
    // Recovery tries each later store, because more files may be damaged.
    for (const next of this.#stores) {
      if (next.base <= index) continue;
      if (!this.#view.survivesPowerLoss(next.file, 0, SEGMENT_HEADER_BYTES)) continue;
      const base = this.#checkpointFrom((next.base - 1) as LogIndex);
      if (base === null) return null;
      // If the checkpoint also covers entries after the loss, the disk must have them.
      if (base.index === next.base - 1 || this.#isBehindLoss(base.index)) return base;
    }
    return null;
  }

  #isBehindLoss(index: LogIndex): boolean {
    let last = index;
    for (let at = this.#stores.length - 1; at >= 0; at--) {
      const { file, base, watch } = this.#stores[at] as StoreWatch;
      if (base <= this.#certainIndex + 1) return false;
      if (base > last) continue;
      const framed = watch.frames[last - base];
      if (framed === undefined || !this.#view.survivesPowerLoss(file, 0, framed.end)) return false;
      if (this.#checkpointFrom((base - 1) as LogIndex) !== null) return true;
      last = (base - 1) as LogIndex;
    }
    return false;
  }

  /** Entries up to here are replaced by a checkpoint, and are not checked. */
  #floor(): number {
    if (this.#base === null) return 0;
    return this.#base.isInstall ? this.#base.at.index : (this.#stores[0]?.base ?? 1) - 1;
  }

  /** The term and vote that a power loss now would leave; term 0 before the first. */
  get hardState(): HardState {
    for (const { state, isCertain } of this.#wholeSlots()) if (isCertain) return state.hardState;
    return NO_HARD_STATE;
  }

  /** The hard state that was written last, durable or not; null before the first. */
  get noted(): HardStateSlot | null {
    return this.#wholeSlots()[0]?.state ?? null;
  }

  /** The durable entries, also those behind lost files, even if a truncation is removing them. */
  *certainHeads(): Generator<EntryHead> {
    for (const { head } of this.entries()) {
      if (head.index <= this.#certainIndex || this.#isBehindLoss(head.index)) yield head;
    }
  }

  /** An operation failed, and may be partly done. */
  failed(): void {
    this.#slots = null;
  }

  /**
   * Recovery may remove all entries from here on, because the hard state records a truncation or is
   * about to.
   */
  #cutFrom(): number {
    let cut = Number.POSITIVE_INFINITY;
    for (const { state, isCertain } of this.#wholeSlots()) {
      cut = Math.min(cut, state.truncateFrom ?? cut);
      if (isCertain) break;
    }
    return cut;
  }

  /** The intact slots, latest first. */
  #wholeSlots(): readonly Slot[] {
    if (this.#slots !== null && this.#slotsAsOf === this.#view.crashes) return this.#slots;
    this.#slotsAsOf = this.#view.crashes;
    const slots: Slot[] = [];
    for (const [slot, state] of this.#slotStates.entries()) {
      if (state === null) continue;
      const position = SLOT_POSITIONS[slot] ?? 0;
      const end = position + SECTOR_BYTES;
      const isCertain = this.#view.survivesPowerLoss(HARD_STATE_FILE, position, end);
      slots.push({ state, isCertain });
    }
    this.#slots = slots.sort((a, b) => b.state.sequence - a.state.sequence);
    return this.#slots;
  }

  /** Reads the slots again: their file was written, created or removed. */
  #readSlots(): void {
    const watch = this.#files.get(HARD_STATE_FILE);
    const bytes = watch?.bytes.subarray(0, watch.length) ?? new Uint8Array(0);
    this.#slotStates = ([0, 1] as const).map((slot) => {
      const decoded = decodeSlot(bytes, slot);
      return decoded.kind === "hard-state" ? decoded.state : null;
    });
    this.#watchCut();
  }

  /** What was left of the removed bytes when a truncation was reported as done; null if nothing. */
  takeLeftover(): string | null {
    const leftover = this.#leftover;
    this.#leftover = null;
    return leftover;
  }

  /**
   * Remembers which bytes a truncation has to remove, and checks them when it is reported as done.
   */
  #watchCut(): void {
    const [first, second] = this.#slotStates;
    const isSecond = (second?.sequence ?? -1) > (first?.sequence ?? -1);
    const index = (isSecond ? second : first)?.truncateFrom ?? null;
    if (index === null) {
      if (this.#cut !== null) this.#leftover = this.#describeLeftover(this.#cut);
      this.#cut = null;
      return;
    }
    if (this.#cut?.index === index) return;
    const [store, framed] = [this.#storeOf(index), this.find(index)];
    if (store === null || framed === null) return;
    const to = store.watch.frames.at(-1)?.end ?? framed.end;
    this.#cut = { index, file: store.file, from: framed.position, to };
  }

  #describeLeftover({ index, file, from, to }: Cut): string | null {
    // The disk may have lost the file although it had confirmed its name. Such a file does not come
    // back, so nothing is left of it.
    if (!this.#view.has(file)) return null;
    const standing = this.find(index)?.head;
    if (standing !== undefined) return `entry ${index}@${standing.term} is still in ${file}`;
    if (this.#view.survivesPowerLoss(file, from, to)) return null;
    return `a power loss now could bring back bytes ${from} to ${to} of ${file}`;
  }

  /** The entry at `index`, durable or not. */
  find(index: LogIndex): Framed | null {
    for (let at = this.#stores.length - 1; at >= 0; at--) {
      const store = this.#stores[at];
      if (store !== undefined && store.base <= index) {
        return store.watch.frames[index - store.base] ?? null;
      }
    }
    return null;
  }

  /** All entries in order with their bytes, durable or not. */
  *entries(): Generator<{ readonly head: EntryHead; readonly frame: Uint8Array }> {
    for (const { watch } of this.#stores) {
      for (const { head, position, end } of watch.frames) {
        yield { head, frame: watch.bytes.subarray(position, end) };
      }
    }
  }

  #add(file: string, watch: WatchedFile): void {
    this.#files.set(file, watch);
    if (file === HARD_STATE_FILE) this.#readSlots();
    const index = indexOfCheckpoint(file);
    if (index !== null) this.#checkpoints.set(file, { index, watch });
    if (indexOfInstall(file) !== null) this.#installs.set(file, watch);
    this.#isUnsettled ||= index !== null || this.#installs.has(file);
    const base = baseOfStore(file);
    if (base === null) return;
    this.#stores = this.#stores.filter((store) => store.file !== file);
    this.#stores.push({ file, base, watch });
    this.#stores.sort((a, b) => a.base - b.base);
  }

  /** A store that was written under another name replaces the file with this name. */
  #readMoved(file: string): void {
    const base = baseOfStore(file);
    const watch = this.#files.get(file);
    if (base === null || watch === undefined) return;
    // The disk knows the right bytes of corrupt entries that were copied.
    const written = this.#view.isDamaged ? this.#view.writtenImage().get(file) : undefined;
    if (written !== undefined) watch.write(0, [written]);
    this.#lower(base);
    this.#parse(watch);
  }

  #remove(file: string): void {
    this.#files.delete(file);
    if (file === HARD_STATE_FILE) this.#readSlots();
    const isBaseOf = this.#checkpoints.delete(file) || this.#installs.delete(file);
    this.#isUnsettled ||= isBaseOf || this.#stores[0]?.file === file;
    const base = baseOfStore(file);
    if (base === null) return;
    // Also forgets earlier files that a power loss removed although they were durable.
    this.#stores = this.#stores.filter((store) => store.base >= base || this.#view.has(store.file));
    this.#stores = this.#stores.filter((store) => store.file !== file);
    this.#lower(base);
  }

  /** Entries from `index` on are not durable any more, unless the base includes them. */
  #lower(index: LogIndex): void {
    const kept = Math.max(index - 1, this.#floor());
    if (this.#certainIndex > kept) this.#certainIndex = kept as LogIndex;
  }

  // ---- the log's beginning ----

  #tellCheckpoint(file: string): void {
    const isInstall = indexOfInstall(file) !== null;
    if (!isInstall && indexOfCheckpoint(file) === null) return;
    const checkpoint = this.#files.get(file)?.checkpoint ?? null;
    if (checkpoint === null) return;
    for (const each of this.#listeners) each.checkpointed?.(checkpoint, isInstall);
    if (isInstall) for (const each of this.#listeners) each.trimmed?.(checkpoint.at);
  }

  /** Reports the entries that are removed with a store, and whether they may be. */
  #tellReplaced(file: string): void {
    const watch = baseOfStore(file) === null ? undefined : this.#files.get(file);
    for (const { head, position, end } of watch?.frames ?? [])
      for (const each of this.#listeners)
        each.leaves?.(head, watch?.bytes.subarray(position, end) ?? new Uint8Array(0));
  }

  #tellLeaving(file: string): void {
    const watch = this.#files.get(file);
    const [first, last] = [watch?.frames[0]?.head, watch?.frames.at(-1)?.head];
    if (watch === undefined || baseOfStore(file) === null) return;
    if (first === undefined || last === undefined) return;
    for (const { head, position, end } of watch.frames)
      for (const each of this.#listeners) each.leaves?.(head, watch.bytes.subarray(position, end));
    // The entries are replaced by an installed snapshot, or a truncation is removing them.
    if (this.#base?.isInstall === true || this.#cutFrom() <= first.index) return;
    // After a loss of files the next store may begin after a gap or contain some of these entries.
    // Files before the loss may be removed after this one.
    const next = this.#stores.find((store) => store.base > first.index)?.base ?? 0;
    const gone = Math.min(last.index, next - 1) as LogIndex;
    const base = next > 0 ? this.#checkpointFrom(gone) : null;
    // The log may begin with the next store, which begins before that checkpoint. Then only the
    // entries before that store are gone.
    const kept = watch.frames[gone - first.index];
    if (base !== null)
      for (const each of this.#listeners)
        each.trimmed?.(kept === undefined ? base : pointAfter(kept.head));
    else if (first.index <= this.#certainIndex)
      for (const each of this.#listeners) each.vanished?.(file, last);
  }

  #tellOutlived(file: string): void {
    const removed = this.#checkpoints.get(file);
    // An installed snapshot replaces all checkpoints.
    if (removed === undefined || removed.watch.checkpoint === null || this.#installs.size > 0)
      return;
    let newest = -1;
    for (const [other, { index, watch }] of this.#checkpoints)
      if (other !== file && watch.checkpoint !== null) newest = Math.max(newest, index);
    if (newest < 0 || newest >= removed.index) return;
    for (const each of this.#listeners) each.outlived?.(removed.index, newest as LogIndex);
  }

  /** Finds where the log begins now that names have changed or become durable. */
  #settleBase(): void {
    const named = [...this.#checkpoints.keys(), ...this.#installs.keys()];
    this.#isUnsettled = named.some((file) => !this.#isCertain(file));
    const before = this.#base?.at.index ?? null;
    const first = this.#stores[0]?.base ?? 1;
    this.#base = this.#findBase(first);
    if (this.#base === null && first > 1) this.#certainIndex = NO_INDEX;
    const isNew = this.#base?.isInstall === true && before !== this.#base.at.index;
    if (isNew || this.#certainIndex < this.#floor()) this.#certainIndex = this.#floor() as LogIndex;
  }

  #findBase(first: number): LogBase | null {
    const installed = this.#installed();
    if (installed?.isCertain === true) return { at: installed.at, isInstall: true };
    if (first === 1) return null;
    const at = this.#checkpointFrom((first - 1) as LogIndex);
    return at === null ? this.#halfNamed() : { at, isInstall: false };
  }

  /**
   * An installed snapshot that has its final name while a power loss may bring back the old one.
   */
  #halfNamed(): LogBase | null {
    for (const [file, { watch }] of this.#checkpoints) {
      const at = watch.checkpoint?.at ?? null;
      if (at === null || this.#isCertain(file)) continue;
      if (this.#view.durableImage().has(installFile(at.index))) return { at, isInstall: true };
    }
    return null;
  }

  /** The snapshot that is installed under its final name, durable or not. */
  #installed(): { readonly at: LogPoint; readonly isCertain: boolean } | null {
    for (const [file, { checkpoint }] of this.#installs)
      if (checkpoint !== null) return { at: checkpoint.at, isCertain: this.#isCertain(file) };
    return null;
  }

  /** The first checkpoint at or after `index` that would survive a power loss. */
  #checkpointFrom(index: LogIndex): LogPoint | null {
    let found: LogPoint | null = null;
    for (const [file, own] of this.#checkpoints) {
      if (own.index < index || (found !== null && own.index >= found.index)) continue;
      if (this.#isCertain(file)) found = own.watch.checkpoint?.at ?? found;
    }
    return found;
  }

  #isCertain(file: string): boolean {
    return this.#view.survivesPowerLoss(file, 0, this.#files.get(file)?.length ?? 0);
  }

  // ---- entries ----

  #write(file: string, position: number, parts: readonly Uint8Array[]): void {
    const watch = this.#files.get(file);
    // An index file is only a cache.
    if (watch === undefined || baseOfIndex(file) !== null) return;
    const changedAt = watch.write(position, parts);
    if (file === HARD_STATE_FILE) this.#readSlots();
    const base = baseOfStore(file);
    if (changedAt === null || base === null) return;
    while ((watch.frames.at(-1)?.end ?? 0) > changedAt) {
      const cut = watch.frames.pop();
      if (cut !== undefined) this.#lower(cut.head.index);
    }
    this.#parse(watch);
  }

  /** Reads on after the last known entry, as recovery would. */
  #parse(watch: WatchedFile): void {
    const bytes = watch.bytes.subarray(0, watch.length);
    watch.before ??= headerOf(bytes);
    if (watch.before === null) return;
    const view = viewOf(bytes);
    const last = watch.frames.at(-1);
    let before: LogPoint = last === undefined ? watch.before : pointAfter(last.head);
    let at = last === undefined ? SEGMENT_HEADER_BYTES : paddedEnd(last);
    // PERF: after the last entry there are usually zeros.
    while (bytes[at] === FRAME_VERSION) {
      const found = decodeFrame(bytes, at, FRAME_LIMITS, view);
      if (found.kind !== "entry") return;
      const end = at + found.length;
      if (found.entry.kind !== "marker") {
        const head = headOf(found.entry);
        if (brokenLink(before, head) !== null) return;
        watch.frames.push({ head, position: at, end });
        for (const each of this.#listeners) each.wrote?.(head, bytes.subarray(at, end));
        before = pointAfter(head);
      }
      at += paddedLength(found.length);
    }
  }

  /** Advances over all entries that are durable by now, with everything before them. */
  #advance(): void {
    // Entries beside an installed snapshot do not count.
    while (this.#base?.isInstall !== true) {
      const index = (this.#certainIndex + 1) as LogIndex;
      const store = this.#storeOf(index);
      if (store === null) return;
      const framed = store.watch.frames[index - store.base];
      if (framed === undefined) return;
      const before = store.watch.frames[index - store.base - 1];
      // The header or the entry before, and the markers in between, must be durable, too. Recovery
      // ignores padding: when it writes the last group again, a misread may change it.
      const from = before === undefined ? 0 : paddedEnd(before);
      if (!this.#view.survivesPowerLoss(store.file, from, framed.end)) return;
      this.#certainIndex = index;
    }
  }

  #storeOf(index: LogIndex) {
    for (let at = this.#stores.length - 1; at >= 0; at--) {
      const store = this.#stores[at];
      if (store !== undefined && store.base <= index) return store;
    }
    return null;
  }
}

/** Whether a store has the entries of another one. */
function isCopyOf(copy: WatchedFile, store: WatchedFile | undefined): boolean {
  const [last, known] = [copy.frames.at(-1)?.head, store?.frames.at(-1)?.head];
  if (last === undefined || copy.frames.length !== store?.frames.length) return false;
  return last.index === known?.index && last.term === known.term;
}

/**
 * Leaves out the bytes, which would keep the whole file in memory. A spread is ten times slower.
 */
function headOf(entry: Entry): EntryHead {
  const { kind, codec, critical, index, term, prevTerm, offset, count, timestamp } = entry;
  const { bodyLength, bodyCrc, rawLength, producerId, epoch, sequence, control, partition } = entry;
  const head = {
    kind,
    codec,
    critical,
    index,
    term,
    prevTerm,
    offset,
    count,
    timestamp,
    bodyLength,
    bodyCrc,
    ...(entry.transaction && { transaction: entry.transaction }),
    ...(entry.idempotency && { idempotency: entry.idempotency }),
    rawLength,
    producerId,
    epoch,
    sequence,
  };
  const { remainsCrc } = entry;
  if (entry.isCompacted === true) {
    return { partition, isCompacted: true, remainsCrc, ...head } as EntryHead;
  }
  if (partition !== undefined) return { partition, ...head };
  return control === undefined ? head : { control, ...head };
}

const NO_HARD_STATE: HardState = { term: NO_TERM, votedFor: null };

function headerOf(bytes: Uint8Array): LogPoint | null {
  const decoded = decodeSegmentHeader(bytes);
  return decoded.kind === "header" ? decoded.header.before : null;
}

function paddedEnd(framed: Framed): number {
  return framed.position + paddedLength(framed.end - framed.position);
}
