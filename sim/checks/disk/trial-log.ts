// A log on a copy of a disk, and what its reads must return. The answers are computed from the list
// of all entries, without indexes, tables or caches.

import { EMPTY_BYTES, equalBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import {
  DEFAULT_PARTITION,
  type LogIndex,
  type Offset,
  type WallMs,
} from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { type Entry, isEmptied, storedSpanOf } from "../../../src/core/entries/entry.ts";
import { decodeCopy } from "../../../src/core/log/archive/manifest.ts";
import {
  ARCHIVE_MANIFESTS,
  archiveFile,
  baseOfStore,
} from "../../../src/core/log/format/file-names.ts";
import type { LogOpened, ReadFrom } from "../../../src/core/log/protocol.ts";
import { describeValue } from "../../observe/format.ts";
import { framesIn, isArchiveFile } from "./archived-frames.ts";
import { QuickLog } from "./quick-log.ts";
import { scanStore } from "./scanned-store.ts";

/** A log on a copy has done what it must not. The message says what. */
export class TrialFailure extends Error {}

export class TrialLog extends QuickLog {
  open(): LogOpened {
    const outputs = this.run({ kind: "open" });
    const [failure] = outputs.flatMap(({ refused, poisoned }) => refused ?? poisoned ?? []);
    const [opened] = outputs.flatMap((output) => output.opened ?? []);
    if (failure === undefined && opened !== undefined) return opened;
    throw new TrialFailure(`it does not open: ${describeValue(failure)}`);
  }

  /** Reads at drawn entries, often just before log time was set back. */
  checkReads(count: number, prng: Prng): void {
    const kept = [...this.disk.writtenImage()]
      .flatMap(([file, bytes]) =>
        baseOfStore(file) === null ? [] : (scanStore(freeze(bytes))?.entries ?? []),
      )
      .map(({ entry }) => entry)
      .filter(({ index }) => index > this.log.start.index)
      .sort((a, b) => a.index - b.index);
    const setBack = kept.findLastIndex(({ kind }) => kind === "clock");
    for (let left = kept.length > 0 ? count : 0; left > 0; left--) {
      const near = prng.chance(1, 3) ? kept[setBack - prng.below(30)] : undefined;
      this.checkRead(kept, near ?? prng.pick(kept), prng);
    }
  }

  /** Reads at `target` in one of the ways that there are. `kept` are the entries of the log. */
  checkRead(kept: readonly Entry[], target: Entry, prng: Prng): void {
    const lastIndex = (target.index + prng.pick([0, 3, 1000, 1000])) as LogIndex;
    const from = drawFrom(target, prng);
    const bytesMax = prng.pick([1, 2000, 20_000]);
    const outputs = this.run({ kind: "read", readId: 1, from, lastIndex, bytesMax });
    const [read] = outputs.flatMap(({ reads }) => reads);
    const asked = `a read from ${describeValue(from)} up to entry ${lastIndex}`;
    if (read === undefined) throw new TrialFailure(`${asked} gets no answer`);
    if (read.kind === "failed")
      throw new TrialFailure(`${asked} fails: ${describeValue(read.fault)}`);
    const logged = kept.filter(({ index }) => index <= lastIndex);
    const mayBeArchived = "at" in from && logged.every(({ timestamp }) => timestamp >= from.at);
    const archived = mayBeArchived ? this.#archivedBefore(kept[0]?.index ?? 0) : [];
    // Among archived entries, a read by time finds only those of its partition.
    const id = "partition" in from ? from.partition : DEFAULT_PARTITION;
    const isOwn = (entry: Entry) => storedSpanOf(entry)?.id === id;
    const expected = answerOf([...archived, ...logged], from)
      .filter((entry) => logged.includes(entry) || (isOwn(entry) && !isEmptied(entry)))
      .slice(0, Math.max(1, read.entries.length));
    const isRight =
      expected.length === read.entries.length &&
      read.entries.every(({ frame }, nth) => equalBytes(frame, (expected[nth] as Entry).frame));
    if (isRight) return;
    const [got, due] = [read.entries, expected].map((all) => all.map(({ index }) => index).join());
    if (got === due) throw new TrialFailure(`${asked} returns wrong bytes in the entries [${got}]`);
    throw new TrialFailure(`${asked} returns the entries [${got}] instead of [${due}]`);
  }

  /** The entries that the archive's files have before `end`, in log order. */
  #archivedBefore(end: number): Entry[] {
    const image = this.disk.writtenImage();
    const [manifest] = ARCHIVE_MANIFESTS.flatMap(
      (file) => decodeCopy(image.get(file) ?? EMPTY_BYTES) ?? [],
    );
    const staged = manifest?.staged?.files.map(({ id }) => archiveFile(id)) ?? [];
    return [...image]
      .filter(([file]) => isArchiveFile(file) && !staged.includes(file))
      .flatMap(([file, bytes]) => framesIn(file, bytes).map(({ head }) => head))
      .filter(({ index }) => index > this.log.origin.index && index < end)
      .sort((a, b) => a.index - b.index);
  }
}

function drawFrom({ index, offset, count, timestamp, partition }: Entry, prng: Prng): ReadFrom {
  const at = (timestamp + prng.below(2)) as WallMs;
  const ways: ReadFrom[] = [
    { kind: "index", index },
    { kind: "timestamp", at },
  ];
  if (count > 0) ways.push({ kind: "offset", offset: (offset + prng.below(count)) as Offset });
  if (partition === undefined) return prng.pick(ways);
  const place = { partition: partition.id, since: 1 as LogIndex };
  const within = (partition.offset + prng.below(partition.count)) as Offset;
  const byOffset = { kind: "partition", ...place, offset: within } as const;
  return prng.pick([...ways, byOffset, byOffset, { kind: "partition-time", ...place, at }]);
}

/** All entries of the answer, if there were no limit of bytes. */
export function answerOf(entries: readonly Entry[], from: ReadFrom): readonly Entry[] {
  // Log time may have been set back, so a time can occur twice. The later one counts.
  const older = "at" in from ? entries.findLastIndex(({ timestamp }) => timestamp < from.at) : -1;
  return entries.slice(older + 1).filter((entry) => {
    const { index, offset, count, partition } = entry;
    if (from.kind === "index") return index >= from.index;
    if (from.kind === "offset") return offset + count > from.offset;
    if (!("partition" in from)) return true;
    if (partition?.id !== from.partition || isEmptied(entry)) return false;
    return from.kind === "partition-time" || partition.offset + partition.count > from.offset;
  });
}
