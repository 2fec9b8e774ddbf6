// Damages a copy of an intact disk, and takes the place of the node and its peers. The log must
// open unless its beginning is lost, report every loss that it can know of, return no wrong entry,
// and be whole after the repair. A run itself has little damage, and gives up a node that refuses
// its damaged disk.

import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, Offset, WallMs } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { decodeControl } from "../../../src/core/entries/control.ts";
import { type Entry, FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import {
  baseOfStore,
  CATALOGUE_FILE,
  indexFile,
  indexOfCheckpoint,
  sealFile,
  topicFile,
} from "../../../src/core/log/format/file-names.ts";
import { SEGMENT_HEADER_BYTES } from "../../../src/core/log/format/segment-header.ts";
import type { LogOpened, LogOptions } from "../../../src/core/log/protocol.ts";
import { isTrimmed, mayDrop, trimmedIn } from "../../../src/core/log/retention/trimmed.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import { type ScannedEntry, type ScannedStore, scanStore } from "./scanned-store.ts";
import { Contradiction, TrialLog } from "./trial-log.ts";

const READS = 7;
const ALL_BYTES = 1 << 30;
const HARMS = [
  "none",
  "body",
  "body",
  "body",
  "head",
  "header",
  "delete",
  "delete",
  "cut",
] as const;

interface Store extends ScannedStore {
  readonly file: string;
}

/** The disk before the damage. */
interface Original {
  readonly options: LogOptions;
  readonly image: DiskImage;
  /** Ascending. */
  readonly stores: readonly Store[];
  readonly checkpoints: readonly number[];
  readonly entries: readonly Entry[];
  readonly startIndex: LogIndex;
  /** The newest checkpoint knows that everything before the log is trimmed. */
  readonly isStartKnown: boolean;
}

/** What happens to one store. */
interface Harm {
  readonly how: (typeof HARMS)[number];
  readonly store: Store;
  /** The first entry that it strikes. */
  readonly target: ScannedEntry;
}

/** Tries `times` kinds of damage, each on a copy of its own. Throws a Contradiction. */
export function tryRepair(
  intact: TrialLog,
  { checkpoint }: LogOpened,
  options: LogOptions,
  prng: Prng,
  times: number,
): void {
  if (prng.chance(1, 4)) intact.run({ kind: "close" });
  const image = intact.disk.writtenImage();
  const files = [...image.keys()].sort();
  const stores = files.flatMap((file): Store[] => {
    const bytes = baseOfStore(file) === null ? undefined : image.get(file);
    const scanned = bytes === undefined ? null : scanStore(freeze(bytes));
    return scanned === null ? [] : [{ ...scanned, file }];
  });
  const checkpoints = files.flatMap((file) => indexOfCheckpoint(file) ?? []);
  const { start } = intact.log;
  const known = trimmedIn(options, checkpoint?.state ?? null);
  const isStartKnown = start.index === 0 || (isTrimmed(known) && mayDrop(known, start));
  const entries = stores.flatMap((store) => store.entries.map(({ entry }) => entry));
  const log = { stores, entries, checkpoints, startIndex: start.index, isStartKnown };
  const original = { options, image, ...log };
  // Rare kinds of entries are struck far more often than their share.
  const all = new Set(entries.map(({ kind }) => kind));
  const kinds = [...all].flatMap((kind) => (kind.endsWith("records") ? [kind, kind, kind] : kind));
  for (let left = kinds.length === 0 ? 0 : times; left > 0; left--) {
    const [how, kind] = [prng.pick(HARMS), prng.pick(kinds)];
    const isMeant = ({ entry }: ScannedEntry) => entry.kind === kind;
    const having = stores.filter((each) => each.entries.some(isMeant));
    const store = pickOftenAtEnds(having, prng);
    const isWhole = how === "header" || how === "delete";
    const targets = isWhole ? store.entries.slice(0, 1) : store.entries.filter(isMeant);
    const target = pickOftenAtEnds(targets, prng);
    tryHarm(original, { how, store, target }, prng);
  }
}

function tryHarm(original: Original, harm: Harm, prng: Prng): void {
  const damaged = new Map(original.image);
  const done = [damageStore(damaged, harm, prng), damageCache(damaged, harm.store, prng)];
  try {
    new Repair(original, harm, prng).run(damaged);
  } catch (thrown) {
    if (thrown instanceof Contradiction) thrown.message = `${done.join(", ")}; ${thrown.message}`;
    throw thrown;
  }
}

function pickOftenAtEnds<Item>(items: readonly Item[], prng: Prng): Item {
  return items.at(prng.pick([0, -1, prng.below(items.length), prng.below(items.length)])) as Item;
}

function flipped(bytes: Uint8Array, position: number): Uint8Array {
  return bytes.with(position, (bytes[position] as number) ^ 16);
}

function damageStore(image: Map<string, Uint8Array>, harm: Harm, prng: Prng): string {
  const { how, store, target } = harm;
  const { entry, position } = target;
  const bytes = image.get(store.file) as Uint8Array;
  const flip = (from: number, length: number) =>
    image.set(store.file, flipped(bytes, from + prng.below(length)));
  if (how === "delete") image.delete(store.file);
  else if (how === "cut") image.set(store.file, bytes.subarray(0, position));
  else if (how === "header") flip(0, SEGMENT_HEADER_BYTES);
  else if (how === "body" && entry.bodyLength > 0)
    flip(position + FRAME_HEADER_BYTES, entry.bodyLength);
  else if (how !== "none") flip(position, FRAME_HEADER_BYTES);
  return `${store.file} has the damage "${how}" at entry ${entry.index}`;
}

function damageCache(image: Map<string, Uint8Array>, { header }: Store, prng: Prng): string {
  const base = (header.before.index + 1) as LogIndex;
  const file = prng.pick([indexFile(base), sealFile(base), topicFile(base), CATALOGUE_FILE, ""]);
  const bytes = image.get(file);
  if (bytes === undefined || bytes.length === 0) return "its caches are intact";
  const how = prng.pick(["missing", "short", "corrupt"] as const);
  // Most of an index file is not in use.
  const position = prng.below(Math.min(bytes.length, prng.pick([60, ALL_BYTES])));
  if (how === "missing") image.delete(file);
  else image.set(file, how === "short" ? bytes.subarray(0, position) : flipped(bytes, position));
  return `${file} is ${how}`;
}

class Repair {
  readonly #original: Original;
  readonly #harm: Harm;
  readonly #prng: Prng;
  /** The entries that the log has or lacks. */
  #entries: Entry[];

  constructor(original: Original, harm: Harm, prng: Prng) {
    this.#original = original;
    this.#harm = harm;
    this.#prng = prng;
    this.#entries = original.entries.slice();
  }

  run(image: DiskImage, isAgain = false): void {
    const copy = new TrialLog(this.#original.options, image);
    const opened = copy.tryOpen();
    if (typeof opened === "string") {
      if (this.#mustOpen) throw new Contradiction(`it does not open: ${opened}`);
      return;
    }
    this.#checkOpened(opened);
    // A cut may remove the checkpoints that know of a trim, and then only peers know the start.
    if (opened.missing !== null && opened.lost !== null) return;
    const mayFail = this.#harm.how !== "none";
    this.#meetDamage(copy);
    this.#read(copy, mayFail);
    if (mayFail)
      for (let pass = 0; pass < 3; pass++) copy.run({ kind: "scrub", bytesMax: ALL_BYTES });
    if (copy.log.status().state === "refused" && mayFail && !isAgain) {
      // Only an opening repairs more than bodies.
      this.run(copy.disk.writtenImage(), true);
      return;
    }
    // The log knows its corrupt entries now, and reads must not pass them.
    this.#restore(copy);
    if (!this.#refill(copy)) return;
    const { state, corrupt } = copy.log.status();
    if (state !== "open" || corrupt.length > 0)
      throw new Contradiction(`after the repair it is ${state}, with ${corrupt.length} holes`);
    this.#writeAgain(copy, opened);
    this.#read(copy, false);
  }

  /** A leader sends the lost entries again, and may replace earlier ones that no checkpoint has. */
  #writeAgain(copy: TrialLog, { checkpoint, end }: LogOpened): void {
    const { entries: all } = this.#original;
    const covered = checkpoint?.at.index ?? 0;
    const keptIndex = Math.max(covered, copy.log.startsAfter);
    const places = all.filter(({ index }) => index > keptIndex && index <= end.index + 1);
    if (places.length === 0) return;
    const { index: truncateFrom } = pickOftenAtEnds(places, this.#prng);
    const entries = all.filter(({ index }) => index >= truncateFrom);
    copy.write({ hardState: null, truncateFrom, entries });
    this.#entries = [...this.#entries.filter(({ index }) => index < truncateFrom), ...entries];
    const { state, durableIndex } = copy.log.status();
    if (state !== "open" || durableIndex !== entries.at(-1)?.index)
      throw new Contradiction(`it cannot replace its entries from ${truncateFrom} on`);
  }

  /** A log cannot be cut before the checkpoint at its start, and needs a first segment. */
  get #mustOpen(): boolean {
    const { stores, checkpoints } = this.#original;
    const { how, store, target } = this.#harm;
    const before = stores[0]?.header.before.index ?? 0;
    const base = before === 0 ? 0 : (checkpoints.find((index) => index >= before) ?? ALL_BYTES);
    const isCovered = store !== stores.at(-1) && store.point.index <= (checkpoints.at(-1) ?? 0);
    return how === "none" || isCovered || target.entry.index > Math.max(base, before + 1);
  }

  /** The last entry that the damaged disk proves to have been durable. */
  get #provenIndex(): number {
    const { stores, checkpoints } = this.#original;
    const { how, store, target } = this.#harm;
    const isGone = how === "delete" || how === "cut";
    const hasMarker = !isGone && (store.lastMarkerPosition ?? 0) > target.position;
    const isKnown = how === "none" || how === "header" || store !== stores.at(-1) || hasMarker;
    return isKnown ? target.entry.index : (checkpoints.at(-1) ?? 0);
  }

  #checkOpened({ end, lost, hardState, tail }: LogOpened): void {
    const last = this.#entries.at(-1)?.index ?? 0;
    const { how, target } = this.#harm;
    const intact = how === "none" ? last : target.entry.index - 1;
    if (end.index < intact) throw new Contradiction(`its log ends at entry ${end.index}`);
    const isKnownLoss = end.index < last && end.index < this.#provenIndex;
    if (isKnownLoss && (lost === null || hardState.loss === undefined))
      throw new Contradiction(`it reports no loss of the entries after ${end.index}`);
    this.#entries = this.#entries.filter(({ index }) => index <= end.index);
    const empty = tail.find(({ index, kind, control }) => {
      const body = this.#entryAt(index)?.frame.subarray(FRAME_HEADER_BYTES);
      return control === undefined && body !== undefined && decodeControl(kind, body) !== null;
    });
    if (empty !== undefined)
      throw new Contradiction(`it applies the ${empty.kind} entry ${empty.index} without its body`);
  }

  #entryAt(index: number): Entry | undefined {
    return this.#entries[index - (this.#entries[0]?.index ?? 0)];
  }

  /** Retention comes to the damage before any reader. */
  #meetDamage(copy: TrialLog): void {
    const partition = this.#harm.store.entries.find(({ entry }) => entry.partition)?.entry
      .partition;
    if (partition === undefined) return;
    const [startOffset, since] = [0 as Offset, 1 as LogIndex];
    const limits = {
      partition: partition.id,
      startOffset,
      since,
      bytesMax: null,
      ageMsMax: null,
    };
    const outputs = copy.run({ kind: "retain", readId: 0, partitions: [limits], now: 0 as WallMs });
    if (outputs.flatMap(({ excess }) => excess).length !== 1)
      throw new Contradiction("a search for old records of a topic gets no answer");
  }

  #read(copy: TrialLog, mayFail: boolean): void {
    const { startIndex } = this.#original;
    const wanted = this.#entries.filter(({ index }) => index > startIndex || !copy.log.lacksStart);
    const near = this.#harm.store.entries.map(({ entry }) => entry.index);
    const setBack = wanted.findLast(({ kind }) => kind === "clock")?.index ?? 0;
    for (let nth = 0; nth < READS && wanted.length > 0; nth++) {
      if (copy.log.status().state !== "open") return;
      const places = [this.#prng.pick(wanted).index, this.#prng.pick(near)];
      if (setBack > 0) places.push((setBack - this.#prng.below(30)) as LogIndex);
      const index = nth === 0 ? this.#harm.target.entry.index : this.#prng.pick(places);
      const target = wanted.find((entry) => entry.index === index);
      if (target !== undefined) copy.checkRead(wanted, target, this.#prng, mayFail);
    }
  }

  #restore(copy: TrialLog): void {
    for (const { head } of copy.log.corruptEntries.slice()) {
      const { index, frame } = this.#entryAt(head.index) as Entry;
      copy.run({ kind: "fill", index, frame });
    }
  }

  /** False if the entries are trimmed meanwhile, or the original did not have them either. */
  #refill(copy: TrialLog): boolean {
    if (!copy.log.lacksStart) return true;
    if (this.#prng.chance(1, 4)) {
      const { endOffset: before, index } = copy.log.status().end;
      copy.run({ kind: "trim", before, keptFrom: (index + 1) as LogIndex });
      if (copy.log.lacksStart) throw new Contradiction("it waits for records that are trimmed");
      return false;
    }
    for (let left = this.#entries.length; copy.log.lacksStart; left--) {
      const { wanted } = copy.log;
      if (wanted === null || left < 0) throw new Contradiction("its refill does not end");
      const after = wanted.after.index;
      if (this.#entryAt(after + 1) === undefined) {
        if (!this.#original.isStartKnown) return false;
        throw new Contradiction(`it asks for the entries after ${after}, which are trimmed`);
      }
      const last = Math.min(wanted.last, after + this.#prng.pick([3, 1000]));
      const entries = this.#entries.filter(({ index }) => index > after && index <= last);
      copy.run({ kind: "refill", supply: { after, entries } });
    }
    const [base] = copy.run({ kind: "read-base", readId: 1 }).flatMap(({ bases }) => bases);
    if (base?.kind !== "base" && base?.kind !== "none")
      throw new Contradiction("after its refill it has no checkpoint at its start");
    return true;
  }
}
