// Runs two copies of a log with archives. They adopt, merge, pack and compact on their own, send each
// other snapshots and repairs, and meet crashes, full disks and harmed files. They drop tombstones
// without any agreement, as a cluster does while a node is removed.

import { type LogIndex, NO_INDEX, type WallMs } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { membershipOf } from "../../../src/core/entries/cluster-members.ts";
import { spanOf } from "../../../src/core/entries/entry.ts";
import type { StartOf } from "../../../src/core/entries/start-of.ts";
import { isLive } from "../../../src/core/log/archive/runs.ts";
import { ARCHIVE_MANIFESTS, idOfArchived } from "../../../src/core/log/format/file-names.ts";
import type { FramesTarget } from "../../../src/core/log/protocol.ts";
import { gapOfRound } from "../../../src/core/node/transfer/downloads.ts";
import { framesIn, packedFramesIn } from "../../checks/disk/archived-frames.ts";
import { demand, STORY } from "../expectations.ts";
import { bytesOf, PARTITIONS, pointAt, trimOf } from "../log/log-model.ts";
import { MEMBERS } from "../solo-log.ts";
import { Copy } from "./copy.ts";
import { ALL_PARTITIONS, ArchiveHistory, COMPACTED } from "./history.ts";

const MEMBERSHIP = membershipOf(MEMBERS.map((id) => ({ id, address: "" })));
const GAPLESS = ALL_PARTITIONS.filter((id) => id !== COMPACTED);
const LARGE_FILES = {
  segmentBytesMax: 32_768,
  indexEntriesMax: 256,
  sizes: { scanChunkBytes: 2048, packedFramesMin: 2 },
};
/** Far more than a repair needs. */
const REPAIRS_MAX = 100;

export type ArchiveSituation =
  "snapshot" | "whole-snapshot" | "resumed" | "repair" | "merge" | "damaged-pack";

export class ArchiveRun {
  readonly #prng: Prng;
  readonly history = new ArchiveHistory();
  readonly copies: readonly [Copy, Copy];
  /** What has happened, so that a test can show what it has covered. */
  readonly reached = new Set<ArchiveSituation>();

  constructor(prng: Prng) {
    this.#prng = prng;
    this.copies = [new Copy(this.history, prng.fork("a")), new Copy(this.history, prng.fork("b"))];
    for (const copy of this.copies) copy.open();
  }

  step(): void {
    const prng = this.#prng;
    const [first, second] = this.copies;
    const [copy, other] = prng.chance(2, 3) ? [first, second] : [second, first];
    const what = prng.below(100);
    if (what < 22) this.#append(copy, other);
    else if (what < 34) this.#checkpoint(copy);
    else if (what < 48) copy.host.step({ kind: "adopt", upTo: copy.end });
    else if (what < 56) this.#merge(copy);
    else if (what < 63) this.#compact(copy);
    else if (what < 71) copy.checkPartition(prng.pick(ALL_PARTITIONS));
    else if (what < 72) copy.checkGapless(prng.pick(GAPLESS));
    else if (what < 77) copy.checkTime(prng.pick(PARTITIONS.slice(1)));
    else if (what < 79) copy.checkAll();
    else if (what < 81) copy.host.step({ kind: "roll" });
    else if (what < 84) copy.host.step({ kind: "scrub", bytesMax: 4000 });
    else if (what < 86) copy.host.fill(prng.below(3000));
    else if (what < 92) copy.host.settle();
    else if (what < 96) this.#crash(copy);
    else if (what < 98 && !other.isHarmed && !copy.isHarmed) this.#harm(copy);
    else if (copy.isHarmed) this.#repair(copy, other);
    copy.host.work(prng.below(prng.pick([5, 40, 200])));
  }

  /** Everything is repaired, and the files are in proportion to the live frames. */
  end(): void {
    const [first, second] = this.copies;
    if (first.isHarmed) this.#repair(first, second);
    if (second.isHarmed) this.#repair(second, first);
    for (const copy of this.copies) {
      this.#catchUp(copy);
      copy.host.step({ kind: "adopt", upTo: copy.end });
      copy.host.settle();
      this.#merge(copy, 0);
      copy.host.settle();
      copy.checkAll();
      const { disk } = copy.host;
      const { archive } = copy.log.status();
      const files = disk.files.filter((file) => idOfArchived(file) !== null);
      demand(files.length <= 2 * archive.files, "no file is left over", { files, archive });
      const startOf = this.history.startsAt(copy.end);
      const live = bytesOf(this.history.entries.filter((entry) => isLive(entry, startOf)));
      const frames = files.filter((file) => file.endsWith(".archive"));
      const bytes = frames.reduce((sum, file) => sum + disk.contentOf(file).read.length, 0);
      // A store may end with zeros that were written ahead.
      demand(bytes <= 2 * live + 1024 * frames.length, "files follow live frames", { bytes, live });
    }
  }

  #append(copy: Copy, other: Copy): void {
    if (copy.end < other.log.start.index) this.#snapshot(copy, other);
    else if (copy.end >= other.end || this.#prng.chance(1, 4)) {
      this.history.extend(this.#prng);
      copy.write({ entries: this.history.entries.slice(copy.end) });
    }
  }

  #catchUp(copy: Copy): void {
    copy.write({ entries: this.history.entries.slice(copy.end) });
    copy.host.settle();
    this.#checkpoint(copy);
    copy.host.settle();
  }

  #checkpoint({ log, host }: Copy): void {
    const [{ history }, index] = [this, log.durableIndex];
    if (index === NO_INDEX) return;
    host.step({
      kind: "checkpoint",
      at: pointAt(history.entries, index),
      state: history.stateAt(index),
    });
    const { offset: before, keptFrom } = trimOf(history.entries, history.decidedAt(index));
    host.step({ kind: "trim", before, keptFrom });
    if (log.room === "full")
      host.step({ kind: "free", at: index, startOf: history.startsAt(index) });
  }

  #merge({ log, host }: Copy, deadMsMax = this.#prng.pick([0, 1e9, 1e9])): void {
    const { isRunning, generation } = log.merges;
    if (isRunning) return;
    const packs = this.#prng.chance(2, 3) ? { coldMs: 0, codecIndex: log.durableIndex } : undefined;
    host.step({ kind: "merge", generation, time: 1 as WallMs, deadMsMax, packs });
  }

  #compact({ log, host }: Copy): void {
    host.drain();
    const { start, summary } = log;
    const { generation } = log.merges;
    const before = summary.marks[0]?.cleanTo ?? NO_INDEX;
    const compaction = this.history.compactionUpTo(start.index, before);
    const deletionsBefore = new Map([[COMPACTED, before]]);
    host.step({
      kind: "merge",
      generation,
      compaction,
      deletionsBefore,
      time: 1 as WallMs,
      deadMsMax: 1e9,
    });
    if (this.#prng.chance(1, 3)) return;
    host.drain();
    if (log.status().archive.copiedBytes > 0) this.reached.add("merge");
    host.step({
      kind: "compacted",
      generation,
      marks: [{ id: COMPACTED, cleanTo: log.merges.compactedTo, purgedTo: NO_INDEX }],
    });
  }

  #snapshot(copy: Copy, sender: Copy): void {
    sender.host.step({ kind: "pin", from: 1 as LogIndex });
    const offer = sender.ask({ kind: "read-base" });
    if (offer.kind === "base" && offer.frames !== undefined) {
      const { base, frames } = offer;
      const state = this.history.stateAt(base.at.index);
      copy.hasCheckpoint = false;
      copy.host.step({ kind: "receive-base", base, position: 0, bytes: state });
      this.#transfer(copy, sender, { kind: "snapshot", at: base.at, cluster: "" }, frames.startOf);
      if (copy.hasCheckpoint && copy.log.hasFramesFor(base.at.index)) {
        copy.write({ install: { at: base.at, membership: MEMBERSHIP, state } });
        copy.host.work(this.#prng.below(60));
        if (this.#prng.chance(1, 3)) this.#crash(copy);
        copy.host.settle();
        copy.checkAll();
        const { start, summary } = copy.log;
        const isAdmitted = start.index < base.at.index || summary.asOf >= base.at.index;
        demand(isAdmitted, "a summary admits the trims that a snapshot has applied", {
          asOf: summary.asOf,
        });
        this.reached.add("snapshot");
      }
    } else if (offer.kind === "base") this.#catchUp(copy);
    sender.host.step({ kind: "pin", from: null });
  }

  /** Sends what `copy` asks for, unless the connection breaks. */
  #transfer(copy: Copy, sender: Copy, target: FramesTarget, startOf?: StartOf): void {
    let answer = copy.ask({ kind: "begin-frames", target, summary: sender.log.summary });
    if (target.kind === "snapshot" && answer.kind === "frames" && answer.wanted !== null) {
      if (answer.wanted.after > copy.log.start.index) this.reached.add("resumed");
      if (answer.wanted.after === 0 && copy.log.status().archive.files > 0)
        this.reached.add("whole-snapshot");
    }
    while (answer.kind === "frames" && answer.wanted !== null && !this.#prng.chance(1, 40)) {
      const { after, last } = answer.wanted;
      const only = target.kind === "repair" ? target.range.only : undefined;
      const read = sender.read({ kind: "kept", after, startOf, only }, last);
      if (read?.through === undefined) return;
      answer = copy.ask({ kind: "frames", after, through: read.through, entries: read.entries });
    }
  }

  #crash(copy: Copy): void {
    copy.host.disk.crash(this.#prng.pick(["process", "power"] as const));
    if (this.#prng.chance(1, 3)) {
      copy.host.start(this.#prng);
      copy.host.work(this.#prng.below(60));
      copy.host.disk.crash("power");
    }
    copy.open();
  }

  /** Deletes a file, cuts it short, or changes a byte. */
  #harm(copy: Copy): void {
    const [prng, { disk }] = [this.#prng, copy.host];
    const { overrides } = copy.host;
    const hasManyPacks = prng.chance(1, 2) && copy.end >= this.history.entries.length;
    if (hasManyPacks) this.#packMany(copy);
    // An opening writes both manifests.
    this.#crash(copy);
    disk.crash("power");
    const image = new Map(disk.readImage());
    const files = disk.files.filter(
      (file) => idOfArchived(file) !== null || file === ARCHIVE_MANIFESTS[0],
    );
    for (let left = files.length === 0 ? 0 : prng.between(1, 3); left > 0; left--) {
      const file = prng.pick(files);
      const bytes = image.get(file)?.slice() ?? Uint8Array.of(0);
      const at = prng.below(Math.max(bytes.length, 1));
      bytes[at] = (bytes[at] ?? 0) ^ 1;
      if (prng.chance(1, 4)) image.delete(file);
      else image.set(file, prng.chance(1, 4) ? bytes.slice(0, at) : bytes);
      const harm = image.get(file) === bytes ? "has a flipped bit" : "is cut short";
      STORY.tell?.(`${file} ${image.has(file) ? `${harm} at position ${at}` : "is deleted"}`);
    }
    if (hasManyPacks) this.#harmAmongPacks(image);
    disk.replace(image);
    copy.isHarmed = true;
    copy.open();
    for (const id of GAPLESS) copy.checkGapless(id);
    copy.host.overrides = overrides;
  }

  /** Writes a file that has several packs and frames of each partition. */
  #packMany(copy: Copy): void {
    copy.host.overrides = { ...copy.host.overrides, ...LARGE_FILES };
    this.#crash(copy);
    for (let times = 0; times < 12; times++) this.history.extend(this.#prng);
    copy.write({ entries: this.history.entries.slice(copy.end) });
    copy.host.settle();
    copy.host.step({ kind: "roll" });
    this.#catchUp(copy);
    copy.host.step({ kind: "adopt", upTo: copy.end });
    copy.host.settle();
    this.#merge(copy);
    copy.host.settle();
  }

  /** Changes a pack or a frame between two others of its partition. A read must end before it. */
  #harmAmongPacks(image: Map<string, Uint8Array>): void {
    const places = [...image].flatMap(([file, bytes]) => {
      const packs = new Set(packedFramesIn(file, bytes).map(({ position }) => position));
      const frames = packs.size > 0 ? framesIn(file, bytes) : [];
      return GAPLESS.flatMap((id) => {
        const own = frames.filter(({ head }) => spanOf(head)?.id === id);
        const ends = new Map(own.map(({ position, end }) => [position, end]));
        return [...ends]
          .slice(1, -1)
          .map(([at, end]) => ({ file, at, end, isPack: packs.has(at) }));
      });
    });
    for (const isPack of [true, false]) {
      const some = places.filter((place) => place.isPack === isPack);
      if (some.length === 0) continue;
      const { file, at, end } = this.#prng.pick(some);
      const [bytes = new Uint8Array(), wrong] = [image.get(file), this.#prng.between(at, end - 1)];
      image.set(file, bytes.with(wrong, (bytes[wrong] as number) ^ 1));
      const place = `${isPack ? "pack" : "frame"} at position ${at} of ${file}`;
      STORY.tell?.(`the ${place} has a flipped bit`);
      if (isPack) this.reached.add("damaged-pack");
    }
  }

  /** A scrub must find all damage, because afterwards no read may fail. */
  #repair(copy: Copy, sender: Copy): void {
    for (const each of this.copies) this.#catchUp(each);
    for (let pass = 0; pass < 3; pass++) {
      copy.host.step({ kind: "scrub", bytesMax: 1e9 });
      copy.host.drain();
    }
    for (let round = 0; copy.log.archiveGaps.length > 0; round++) {
      demand(round < REPAIRS_MAX, "an archive is repaired", { archiveGaps: copy.log.archiveGaps });
      const { wantedGaps } = copy.log;
      const range = wantedGaps.length > 0 ? gapOfRound(wantedGaps, this.#prng.below(1000)) : null;
      if (this.#prng.chance(1, 3)) this.#merge(copy);
      if (range !== null)
        this.#transfer(copy, sender, { kind: "repair", range, commitIndex: copy.end });
      copy.host.step({ kind: "mend-archive" });
      copy.host.drain();
      this.reached.add("repair");
    }
    copy.isHarmed = false;
    copy.checkAll();
  }
}
