// The disk of one computer, which keeps its data when the node restarts. Its fault model:
//
// - Operations take a random time. They complete in order on each file, and in any order across files.
// - When the process dies, the disk completes what was submitted.
// - When the power fails, only what was synced is sure to stay. Any sectors of the other writes may
//   survive (sim-file.ts). Names that changed since the directory's last sync may revert (sim-names.ts).
// - Operations can be slow, stall for a while, or hang until the node dies.
// - Reads, writes and syncs can fail, the disk can be full, and a read can return a wrong byte although
//   the medium is intact (disk-errors.ts).
// - The disk can acknowledge a write that it drops or puts elsewhere (lost-writes.ts).
// - Stored bits can flip, and an operator can delete or shorten a file.
//
// Where the disk has lied, it keeps both what can be read and what was written, for the checkers.
// src/core/base/disk.ts has the contract that it shares with real disks.

import { assert } from "../../src/core/base/assert.ts";
import {
  type DiskErrorCode,
  type DiskOperation,
  type DiskResult,
  rangesOf,
  readRanges,
} from "../../src/core/base/disk.ts";
import { concat, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { LogIndex } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { Disk, DiskInbox } from "../../src/core/ports/disk.ts";
import type { DiskProfile } from "../plan/plan.ts";
import { DiskErrors, isOnFiles } from "./disk-errors.ts";
import type { CrashKind, CrashLoss, DiskImage, DiskView } from "./disk-view.ts";
import { drawExponential } from "./exponential.ts";
import { LostWrites } from "./lost-writes.ts";
import { SECTOR_BYTES, SimFile } from "./sim-file.ts";
import { SimNames } from "./sim-names.ts";
import type { Timeline } from "./timeline.ts";

/**
 * Called around each operation. A crash can be triggered here; false means that the node is gone.
 */
export interface DiskWitness {
  submitted(operation: DiskOperation): void;
  /** The operation is about to take effect. */
  reached(operation: DiskOperation): boolean;
  /** The operation took effect. The node learns of it next. */
  applied(operation: DiskOperation, result: DiskResult): boolean;
}

/** A byte to change, and the entry that it belongs to; null if it belongs to more than one. */
export interface PlaceOfRot {
  readonly position: number;
  readonly index: LogIndex | null;
  /** Whether it is in the body of that entry. */
  readonly isInBody?: boolean;
  /** The kind of that entry. */
  readonly kind?: string;
}

export type ReadFile = (file: string) => Uint8Array | undefined;

/** Facts about the program's files, which are needed to damage them and to check the damage. */
export interface FileRules<Kind = string> {
  /** Null for files whose loss does not matter. */
  kindOf(file: string): Kind | null;
  /** Whether the program may not survive without a file of its kind. */
  isOfVitalKind(file: string): boolean;
  /** Whether the program may not survive without this file, given the others in its directory. */
  isVital(file: string, directory: Iterable<string>, read: ReadFile): boolean;
  /** Null if nothing in the file matters. */
  drawPlaceOfRot(kind: Kind, image: Uint8Array, prng: Prng): PlaceOfRot | null;
  /** The wrong parts that a copy has taken over from a file, which reads as `read`. */
  copiedDamage?(copy: Uint8Array, read: Uint8Array, written: Uint8Array): readonly CopiedDamage[];
}

/** A part of a copy, and the bytes that it would have if the original had been intact. */
export interface CopiedDamage {
  readonly position: number;
  readonly right: Uint8Array;
}

const NO_RULES: FileRules = {
  kindOf: () => null,
  isOfVitalKind: () => false,
  isVital: () => false,
  drawPlaceOfRot: () => null,
};

type WriteAt = Extract<DiskOperation, { kind: "write-at" }>;

interface Pending {
  readonly operation: DiskOperation;
  /** Number of name changes that were complete when the operation was submitted. */
  readonly changesBefore: number;
}

const DONE: DiskResult = { kind: "done" };
/** Stands for all names. No file has this name. */
const ALL_NAMES = "*";
/** The size that a disk without a limit reports. */
const UNLIMITED_BYTES = 2 ** 40;
const NOTHING_STUCK: ReadonlySet<string> = new Set();

/**
 * The longest that an operation may take. A longer one is a hang, which is a fault of its own. A
 * leader gives up its leadership if its disk makes it wait for four election timeouts, at least 1.2
 * s; that must not happen once all faults are over.
 */
const OPERATION_MICROS_MAX = 1_000_000;

/**
 * All operations on a slow file take a multiple of this. If its syncs took far longer than the
 * others, hardly anything would happen during a read or a write.
 */
const SLOW_FILE_MICROS = 250;

/** An image lacks the files that its disk had lost, and so does a disk that is made from it. */
const DAMAGE_OF_IMAGES = new WeakMap<DiskImage, { tampered: string[]; wrongNames: string[] }>();

export class SimDisk implements Disk, DiskView {
  readonly #timeline: Timeline;
  readonly #profile: DiskProfile;
  readonly #prng: Prng;
  readonly #witness: DiskWitness;
  #inbox: DiskInbox | null = null;
  readonly #names = new SimNames();
  /** In the order in which they were submitted. PERF: there are few, and a map costs more. */
  #pending: Pending[] = [];
  #lastOpId = -1;
  /** When the last operation on each name completes. */
  #busyUntil = new Map<string, number>();
  /** Operations that it acknowledges and does not do. */
  readonly losses = new LostWrites();
  /**
   * All names as they were written, if a power loss took some that had been reported as durable.
   */
  #written: ReadonlyMap<string, SimFile> | null = null;
  /** Files that the node needs and that an operator removed, until the node makes them again. */
  #tampered = new Set<string>();
  #wrongNames = new Set<string>();
  #isForged = false;
  /** Operations of earlier lives are ignored. */
  #life = 0;
  /** How many times longer each operation takes. */
  slowdown = 1;
  /** Each fsync takes this much longer. */
  syncDelayMicros = 0;
  /** Each read of a store takes up to this much longer. */
  readDelayMicros = 0;
  /** Reads of files with this ending are delayed instead. */
  delayedFiles: string | undefined = undefined;
  /** Only files with this ending are slow; undefined: all are. */
  slowFiles: string | undefined = undefined;
  /** Names whose operations do not complete until the next crash; "all" stands for every name. */
  readonly #stuck = new Set<string>();
  /** Operations that are due, and wait until a stall ends. */
  #held: Pending[] = [];
  #stalls = 0;
  /** The next change never completes. */
  #hangsNext = false;
  /** Operations that fail at the moment. */
  readonly errors: DiskErrors;
  /** For all files together; 0: no limit. */
  #capacityBytes: number;

  /** On a copy-on-write disk, the files that compress to nothing. */
  readonly #onlyZeros = new WeakSet<SimFile>();

  readonly #files: FileRules;

  constructor(
    timeline: Timeline,
    profile: DiskProfile,
    prng: Prng,
    witness: DiskWitness,
    files: FileRules = NO_RULES,
  ) {
    this.#files = files;
    this.#timeline = timeline;
    this.#profile = profile;
    this.#prng = prng;
    this.#witness = witness;
    this.errors = new DiskErrors(prng.fork("errors"));
    this.#capacityBytes = profile.capacityBytes;
  }

  /**
   * Other programs fill the disk up to `roomBytes`, and from now on only removed files make room.
   * The files may always have `leastBytes` together.
   */
  fill(roomBytes: number, leastBytes: number): void {
    this.#capacityBytes = Math.max(this.#usedBytes() + roomBytes, leastBytes);
  }

  /** An operator adds space, if the disk is smaller than this. */
  growTo(bytes: number): void {
    if (this.isBounded) this.#capacityBytes = Math.max(this.#capacityBytes, bytes);
  }

  growBy(bytes: number): void {
    this.growTo(this.#capacityBytes + bytes);
  }

  /** Other programs free what they have filled. */
  free(): void {
    this.#capacityBytes = 0;
  }

  /** Whether its size is limited. */
  get isBounded(): boolean {
    return this.#capacityBytes > 0;
  }

  /** Whether files can grow by so many bytes. */
  hasRoomFor(bytes: number): boolean {
    return !this.isBounded || this.#usedBytes() + bytes <= this.#capacityBytes;
  }

  #usedBytes(): number {
    let bytes = 0;
    for (const content of this.#names.seen.values()) bytes += this.#bytesOf(content);
    return bytes;
  }

  #bytesOf(content: SimFile): number {
    return this.#onlyZeros.has(content) ? 0 : content.length;
  }

  attach(inbox: DiskInbox): void {
    this.#inbox = inbox;
    this.errors.beginLife();
    this.#lastOpId = -1;
    this.#hangsNext = false;
    this.#written = null;
  }

  submit(operation: DiskOperation): void {
    assert(operation.opId > this.#lastOpId, "operation ids grow", operation.opId, this.#lastOpId);
    this.#lastOpId = operation.opId;
    this.#witness.submitted(operation);
    const pending: Pending = { operation, changesBefore: this.#names.changed };
    this.#pending.push(pending);
    const instant = this.#delayed(operation) + this.#drawDuration(operation);
    if (operation.kind === "rename") this.#busyUntil.set(operation.from, instant);
    this.#busyUntil.set(nameOf(operation), instant);
    const life = this.#life;
    this.#timeline.at(instant, () => {
      if (life === this.#life) this.#complete(pending);
    });
  }

  /** When it begins. Delays of reads do not add up, or they would last long after their fault. */
  #delayed(operation: DiskOperation): number {
    const free = this.#freeAt(operation);
    const isDelayed = this.readDelayMicros > 0 && operation.kind === "read-at";
    if (!isDelayed || !isOnFiles(operation, this.delayedFiles ?? ".store")) return free;
    return Math.max(free, this.#timeline.now + this.#prng.below(this.readDelayMicros));
  }

  /** When all earlier operations on its names are complete. */
  #freeAt(operation: DiskOperation): number {
    const free = Math.max(this.#timeline.now, this.#busyUntil.get(nameOf(operation)) ?? 0);
    return operation.kind === "rename"
      ? Math.max(free, this.#busyUntil.get(operation.from) ?? 0)
      : free;
  }

  /**
   * Nothing completes until the node dies; or only the next change does not, and what follows it on
   * the same files.
   */
  hang(what: "all" | "next-change"): void {
    if (what === "all") this.#stuck.add(ALL_NAMES);
    else this.#hangsNext = true;
  }

  /** Nothing completes until the returned function is called. */
  stall(): () => void {
    this.#stalls++;
    return () => {
      this.#stalls--;
      const life = this.#life;
      for (const pending of this.#held.splice(0)) if (life === this.#life) this.#complete(pending);
    };
  }

  get isBusy(): boolean {
    return this.#pending.length > 0;
  }

  /** True while an operation will never complete. */
  get isHanging(): boolean {
    return this.#stuck.size > 0;
  }

  /**
   * Flips up to `count` bits of files of this kind; in vital files only where `mayRot` allows it.
   * Returns how many flipped.
   */
  rot(kind: string, count: number, mayRot: (place: PlaceOfRot) => boolean, only?: string): number {
    const { seen, durable } = this.#names;
    const files = [...durable].filter(
      ([file, content]) =>
        (only ?? file) === file &&
        this.#files.kindOf(file) === kind &&
        seen.get(file) === content &&
        content.length > 0,
    );
    let flipped = 0;
    for (let left = files.length === 0 ? 0 : count; left > 0; left--) {
      const [file, content] = this.#prng.pick(files);
      const place = this.#files.drawPlaceOfRot(kind, content.durableBytes(), this.#prng);
      if (place === null) continue;
      const { position } = place;
      if (!this.survivesPowerLoss(file, position, position + 1)) continue;
      if (this.#isVital(file) && !mayRot(place)) continue;
      content.rot(position, 1 << this.#prng.below(8));
      flipped++;
    }
    return flipped;
  }

  /**
   * An operator deletes a file of a stopped node, or keeps only its first `kept` bytes. If the file
   * is vital, the disk is damaged until a node has made it again.
   */
  tamper(file: string, kept: number | null, isVital: boolean): void {
    assert(this.#inbox === null, "an operator changes only the files of a stopped node");
    const files = new Map(this.#names.seen);
    const content = files.get(file);
    files.delete(file);
    if (kept !== null && content !== undefined) {
      const left = new SimFile();
      left.write(0, [content.cachedBytes().subarray(0, kept)]);
      left.sync();
      // Corrupt bits stay damage. They must not become what the node wrote.
      left.overlay(0, content.read(0, kept));
      files.set(file, left);
    }
    this.#names.replace(files);
    this.#written = null;
    if (isVital) this.#tampered.add(file);
  }

  /** From now on reads return these bytes with valid checksums, although no node wrote them. */
  forge(file: string, position: number, bytes: Uint8Array): void {
    this.#isForged = true;
    this.#names.seen.get(file)?.overlay(position, bytes);
  }

  /** A file as it reads, and as it was written; empty if it does not exist. */
  contentOf(file: string): { readonly read: Uint8Array; readonly written: Uint8Array } {
    const content = this.#names.seen.get(file) ?? new SimFile();
    return { read: content.read(0, content.length), written: content.cachedBytes() };
  }

  /** Whether something that the node needs cannot be read as it was written. */
  get isDamaged(): boolean {
    if (this.#written !== null || this.#tampered.size > 0) return true;
    for (const [file, { isWrong }] of this.#names.seen)
      if (isWrong && this.#isVital(file)) return true;
    return false;
  }

  get hasOnlyRot(): boolean {
    return this.#written === null && this.#tampered.size === 0 && !this.#isForged && !this.hasLied;
  }

  /** Whether it has ever acknowledged an operation that it did not do. */
  get hasLied(): boolean {
    return this.losses.hasStruck;
  }

  /** A power loss has undone a confirmed change of a vital name, and no node has repeated it. */
  get hasWrongNames(): boolean {
    return this.#wrongNames.size > 0;
  }

  /** The disk has held bytes with valid checksums that were not written there. */
  get hasForeignBytes(): boolean {
    return this.#isForged || this.hasLied;
  }

  get hasMisread(): boolean {
    return this.errors.misread > 0;
  }

  #isVital(file: string, directory: ReadonlyMap<string, SimFile> = this.#names.seen): boolean {
    return this.#files.isVital(file, directory.keys(), (name) =>
      directory.get(name)?.cachedBytes(),
    );
  }

  /** Takes back the lost names, and the damage in these files from these positions on. */
  undoDamage(positions: ReadonlyMap<string, number>): void {
    if (this.#written !== null) {
      for (const file of changedNames(this.#written, this.#names.seen))
        this.#wrongNames.delete(file);
      this.#names.replace(this.#written);
    }
    this.#written = null;
    for (const [file, position] of positions) this.#names.seen.get(file)?.undoDamage(position);
  }

  /** From now on the names that a power loss has left count as written. True if they differ. */
  acceptNames(): boolean {
    const haveChanged = this.#written !== null;
    this.#written = null;
    return haveChanged;
  }

  /** Replaces the disk of a stopped computer: by an older image, or by an empty one. */
  replace(image: DiskImage): void {
    assert(this.#inbox === null, "a disk is replaced while no node is on it");
    this.#life++;
    const files = [...image].map(([file, bytes]): [string, SimFile] => {
      const content = new SimFile();
      content.write(0, [bytes]);
      content.sync();
      return [file, content];
    });
    this.#names.replace(new Map(files));
    this.#capacityBytes = this.#profile.capacityBytes;
    const damage = DAMAGE_OF_IMAGES.get(image);
    this.#tampered = new Set(damage?.tampered);
    this.#wrongNames = new Set(damage?.wrongNames);
    this.#written = null;
  }

  get crashes(): number {
    return this.#life;
  }

  get files(): readonly string[] {
    return [...this.#names.seen.keys()];
  }

  has(file: string): boolean {
    return (this.#written ?? this.#names.seen).has(file);
  }

  survivesPowerLoss(file: string, start: number, end: number): boolean {
    const content = (this.#written ?? this.#names.seen).get(file);
    if (content === undefined) return false;
    const isNamed = this.#written !== null || this.#names.isCertain(file);
    return isNamed && content.survivesPowerLoss(start, end);
  }

  durableImage(): ReadonlyMap<string, Uint8Array> {
    const image = imageOf(this.#names.durable, (content) => content.durableBytes());
    if (this.#tampered.size > 0 || this.hasWrongNames)
      DAMAGE_OF_IMAGES.set(image, {
        tampered: [...this.#tampered],
        wrongNames: [...this.#wrongNames],
      });
    return image;
  }

  writtenImage(): ReadonlyMap<string, Uint8Array> {
    return imageOf(this.#written ?? this.#names.seen, (content) => content.cachedBytes());
  }

  /**
   * The node is gone. Operations that it had submitted may have happened or not, in order on each
   * file. If the power is lost too, only what was synced is certain.
   */
  crash(kind: CrashKind): CrashLoss {
    this.#life++;
    this.#inbox = null;
    let loss: CrashLoss = { lostBytes: this.#finishSome(), tornWrites: 0, lostNames: 0 };
    if (kind === "power") loss = this.#losePower(loss);
    else for (const content of this.#names.seen.values()) content.loseProcess(this.#prng);
    this.#pending = [];
    this.#held = [];
    this.#busyUntil.clear();
    this.#stuck.clear();
    return loss;
  }

  /** What a node that starts now would read. */
  readImage(): DiskImage {
    return imageOf(this.#names.seen, (content) => content.read(0, content.length));
  }

  #complete(pending: Pending): void {
    const { operation } = pending;
    if (this.#stalls > 0) {
      this.#held.push(pending);
      return;
    }
    if (this.#getsStuck(operation)) return;
    if (!this.#witness.reached(operation)) return;
    this.#pending.splice(this.#pending.indexOf(pending), 1);
    const bytes = this.#roomNeededBy(operation);
    const noRoom = bytes > 0 && !this.hasRoomFor(bytes) ? "ENOSPC" : null;
    const code = this.errors.strike(operation, bytes > 0 || operation.kind === "create") ?? noRoom;
    const result = code === null ? this.#apply(pending) : this.#refuse(operation, code);
    if (!this.#witness.applied(operation, result)) return;
    assert(this.#inbox !== null, "attach an inbox before an operation completes");
    this.#inbox.diskDone(operation.opId, result);
  }

  #apply({ operation, changesBefore }: Pending): DiskResult {
    switch (operation.kind) {
      case "create":
        return this.#create(operation.file);
      case "rename":
        return this.#rename(operation.from, operation.to);
      case "unlink":
        return this.#unlink(operation.file);
      case "sync-dir": {
        const isLie = this.#names.unsynced(changesBefore) > 0 && this.losses.strike("names");
        this.#names.sync(changesBefore, isLie ? this.#prng : null);
        return DONE;
      }
      case "list":
        return { kind: "listed", files: [...this.#names.seen.keys()].sort() };
      case "space": {
        const totalBytes = this.#capacityBytes || UNLIMITED_BYTES;
        return {
          kind: "space",
          totalBytes,
          freeBytes: Math.max(0, totalBytes - this.#usedBytes()),
        };
      }
    }
    const content = this.#names.seen.get(operation.file);
    if (content === undefined) return failed("ENOENT", `${operation.file} does not exist`);
    switch (operation.kind) {
      case "write-at":
        this.#write(operation, content);
        return DONE;
      case "read-at": {
        const bytes = readRanges(rangesOf(operation), ({ position, length }) =>
          content.read(position, length),
        );
        this.errors.maybeMisread(bytes);
        return { kind: "read", bytes: freeze(bytes) };
      }
      case "shorten":
        content.shorten(operation.length);
        return DONE;
      case "size":
        return { kind: "sized", bytes: content.length };
      case "sync":
        content.sync();
        return DONE;
      case "map":
        if (content.length === operation.length) return { kind: "mapped", view: content.map() };
        return failed("EOTHER", `${operation.file} has ${content.length} bytes to map`);
      case "flush-map":
        this.#onlyZeros.delete(content);
        return DONE;
      case "unmap":
        content.unmap();
        return DONE;
    }
  }

  #write({ file, position, parts }: WriteAt, content: SimFile): void {
    if (this.#profile.isCopyOnWrite === true && this.#bytesOf(content) === 0) {
      if (parts.every((part) => part.every((byte) => byte === 0))) this.#onlyZeros.add(content);
      else this.#onlyZeros.delete(content);
    }
    const isPhantom = this.#files.isOfVitalKind(file) && this.losses.strike("phantom");
    const isMisdirected = this.#files.isOfVitalKind(file) && this.losses.strike("misdirected");
    if (!isPhantom && !isMisdirected) {
      content.write(position, parts);
      return;
    }
    content.writeInVain(position, parts);
    if (isMisdirected) this.#landElsewhere(concat(parts), content);
  }

  /** Overwrites some place in the same file, or in another vital one. */
  #landElsewhere(bytes: Uint8Array, intended: SimFile): void {
    const others = [...this.#names.seen].filter(
      ([file, { length }]) => length > 0 && this.#files.isOfVitalKind(file),
    );
    const content = this.#prng.chance(1, 2) ? intended : (this.#prng.pick(others)[1] as SimFile);
    const sectors = Math.ceil(content.length / SECTOR_BYTES);
    content.overlay(this.#prng.below(sectors) * SECTOR_BYTES, bytes);
  }

  #getsStuck(operation: DiskOperation): boolean {
    if (!this.#hangsNext && this.#stuck.size === 0) return false;
    const names = namesOf(operation);
    const isNext = this.#hangsNext && isChange(operation);
    const isStuck = this.#stuck.has(ALL_NAMES) || names.some((name) => this.#stuck.has(name));
    if (!isNext && !isStuck) return false;
    if (isNext) this.#hangsNext = false;
    for (const name of names) this.#stuck.add(name);
    return true;
  }

  /** A copy-on-write disk frees the old blocks only after it has written the new ones. */
  #roomNeededBy(operation: DiskOperation): number {
    const { isCopyOnWrite = false } = this.#profile;
    if (operation.kind === "shorten") return isCopyOnWrite ? SECTOR_BYTES : 0;
    if (operation.kind !== "write-at" && operation.kind !== "flush-map") return 0;
    const fileBytes = this.#names.seen.get(operation.file)?.length ?? 0;
    if (operation.kind === "flush-map") return isCopyOnWrite ? fileBytes : 0;
    const bytes = lengthOf(operation.parts);
    return Math.max(operation.position + bytes - fileBytes, isCopyOnWrite ? bytes : 0);
  }

  /**
   * A write that fails may be partly done. A sync that fails loses its data, and the next sync
   * reports success.
   */
  #refuse(operation: DiskOperation, code: DiskErrorCode): DiskResult {
    if (operation.kind === "write-at" && this.#prng.chance(1, 2)) {
      this.#writeSome(operation, NOTHING_STUCK);
    } else if (operation.kind === "sync") {
      this.#names.seen.get(operation.file)?.failSync(this.#prng);
    } else if (operation.kind === "sync-dir" && this.#names.unsynced(this.#names.changed) > 0) {
      if (this.losses.strikeNow("names")) this.#names.sync(this.#names.changed, this.#prng);
    }
    return failed(code, `${operation.kind} refused by a fault`);
  }

  #create(file: string): DiskResult {
    if (this.#names.seen.has(file)) return failed("EEXIST", `${file} exists`);
    this.#names.create(file, new SimFile());
    this.#tampered.delete(file);
    this.#wrongNames.delete(file);
    return DONE;
  }

  #rename(from: string, to: string): DiskResult {
    this.#tampered.delete(to);
    this.#wrongNames.delete(to);
    this.#keepDamage(this.#names.seen.get(from), this.#names.seen.get(to));
    return this.#names.rename(from, to) ? DONE : failed("ENOENT", `${from} does not exist`);
  }

  /** Corrupt bits stay damage in a copy that replaces their file, as if they had flipped there. */
  #keepDamage(copy: SimFile | undefined, old: SimFile | undefined): void {
    if (old?.isWrong !== true || copy?.survivesPowerLoss(0, copy.length) !== true) return;
    const read = old.read(0, old.length);
    const parts = this.#files.copiedDamage?.(copy.cachedBytes(), read, old.cachedBytes()) ?? [];
    for (const { position, right } of parts) {
      const wrong = copy.read(position, right.length);
      copy.write(position, [right]);
      copy.sync();
      copy.overlay(position, wrong);
    }
  }

  #unlink(file: string): DiskResult {
    return this.#names.unlink(file) ? DONE : failed("ENOENT", `${file} does not exist`);
  }

  /**
   * Completes, for each file, some of the first operations. Returns how many bytes were not
   * written.
   */
  #finishSome(): number {
    const stuck = new Set<string>();
    let lostBytes = 0;
    for (const pending of this.#pending) {
      const { operation } = pending;
      const names = namesOf(operation);
      if (!names.some((name) => stuck.has(name)) && this.#prng.chance(1, 2)) this.#apply(pending);
      else {
        if (operation.kind === "write-at") lostBytes += this.#writeSome(operation, stuck);
        for (const name of names) stuck.add(name);
      }
    }
    return lostBytes;
  }

  /** Writes part of the data, unless an earlier operation on the file did not complete. */
  #writeSome(operation: WriteAt, stuck: ReadonlySet<string>): number {
    const bytes = lengthOf(operation.parts);
    const content = this.#names.seen.get(operation.file);
    if (content === undefined || stuck.has(operation.file) || bytes === 0) return bytes;
    let left = this.#prng.below(bytes);
    const lost = bytes - left;
    const parts: Uint8Array[] = [];
    for (const part of operation.parts) {
      parts.push(part.subarray(0, left));
      left -= Math.min(left, part.length);
    }
    content.write(operation.position, parts);
    return lost;
  }

  #losePower(before: CrashLoss): CrashLoss {
    let { lostBytes, tornWrites, lostNames } = before;
    const seen = [...this.#names.seen.values()];
    const { undone, durable } = this.#names.losePower(this.#prng);
    lostNames += undone;
    for (const content of new Set([...seen, ...durable.values()])) {
      const lost = content.losePower(this.#prng);
      lostBytes += lost.lostBytes;
      tornWrites += lost.tornWrites;
    }
    for (const file of changedNames(durable, this.#names.seen)) {
      if (!this.#isVital(file, durable)) continue;
      this.#written ??= durable;
      this.#wrongNames.add(file);
    }
    return { lostBytes, tornWrites, lostNames };
  }

  #slowdownOf(operation: DiskOperation, meanMicros: number): number {
    if (this.slowFiles === undefined || this.slowdown === 1) return this.slowdown;
    if (!isOnFiles(operation, this.slowFiles)) return 1;
    return Math.ceil((this.slowdown * SLOW_FILE_MICROS) / Math.max(1, meanMicros));
  }

  #drawDuration(operation: DiskOperation): number {
    const { operationMeanMicros, syncMeanMicros, slowPerMille } = this.#profile;
    const isSync = operation.kind === "sync" || operation.kind === "sync-dir";
    const mean = isSync ? syncMeanMicros : operationMeanMicros;
    const isSlow = slowPerMille > 0 && this.#prng.chance(slowPerMille, 1000);
    const micros =
      drawExponential(this.#prng, mean) * this.#slowdownOf(operation, mean) * (isSlow ? 100 : 1);
    return 1 + Math.min(micros, OPERATION_MICROS_MAX) + (isSync ? this.syncDelayMicros : 0);
  }
}

/** Names that are gone, are back, or stand for another file. */
function changedNames(before: ReadonlyMap<string, SimFile>, after: typeof before): string[] {
  return [...before.keys(), ...after.keys()].filter((file) => before.get(file) !== after.get(file));
}

/** The names whose operations have to stay in order. */
function namesOf(operation: DiskOperation): readonly string[] {
  const name = nameOf(operation);
  return operation.kind === "rename" ? [operation.from, name] : [name];
}

/** The name that an operation is about or creates; "" is the directory. */
function nameOf(operation: DiskOperation): string {
  switch (operation.kind) {
    case "sync-dir":
    case "list":
    case "space":
      return "";
    case "rename":
      return operation.to;
    default:
      return operation.file;
  }
}

function isChange({ kind }: DiskOperation): boolean {
  return kind === "write-at" || kind === "sync" || kind === "sync-dir" || kind === "create";
}

function imageOf(
  names: ReadonlyMap<string, SimFile>,
  bytesOf: (content: SimFile) => Uint8Array,
): ReadonlyMap<string, Uint8Array> {
  return new Map([...names].map(([name, content]) => [name, bytesOf(content)]));
}

function lengthOf(parts: readonly Uint8Array[]): number {
  let length = 0;
  for (const part of parts) length += part.length;
  return length;
}

function failed(code: DiskErrorCode, message: string): DiskResult {
  return { kind: "failed", code, message };
}
