// `cairn log stats`: counts the entries, records, batches and producers of a stopped node's log.
// Reads every frame once, in constant memory.

import { archivedFrames, describeRange } from "../../backup/offline/archived-frames.ts";
import {
  filesAndBytes,
  type LogFiles,
  mebibytes,
  withLogFiles,
} from "../../backup/offline/log-files.ts";
import { PartitionNames } from "../../backup/offline/partition-names.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import type { LogIndex } from "../../core/base/ids.ts";
import {
  type EntryHead,
  FRAME_HEADER_BYTES,
  LOG_START,
  type LogPoint,
  pointAfter,
  spanOf,
} from "../../core/entries/entry.ts";
import { decodeCheckpoint } from "../../core/log/format/checkpoint.ts";
import { indexOfCheckpoint, storeFile } from "../../core/log/format/file-names.ts";
import type { SegmentHeader } from "../../core/log/format/segment-header.ts";
import { startOffsetIn } from "../../core/state/checkpoint.ts";
import { describeOffsets } from "../../core/state/placed-spans.ts";
import { CommandError } from "../../terminal/exit.ts";
import { alignColumns } from "../../terminal/table.ts";
import { printResult } from "../../terminal/terminal.ts";

/** The number of producers that are counted one by one. */
const PRODUCERS_MAX = 100_000;

interface KindCount {
  entries: number;
  bytes: number;
}

interface TopicCount extends KindCount {
  records: number;
}

interface SegmentStats {
  readonly base: number;
  readonly lastIndex: number;
  readonly entries: number;
  readonly fileBytes: number;
  readonly usedBytes: number;
}

interface Stats {
  readonly directory: string;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly firstOffset: number;
  readonly endOffset: number;
  readonly records: number;
  readonly terms: number;
  readonly firstTime: string | null;
  readonly lastTime: string | null;
  readonly frameBytes: number;
  readonly unpackedBytes: number;
  readonly fileBytes: number;
  readonly producers: number;
  /** Entries with a corrupt body. */
  readonly holes: number;
  readonly kinds: Readonly<Record<string, KindCount>>;
  /** The topics with records in the log. Those of deleted topics stay there for a while. */
  readonly topics: Readonly<Record<string, TopicCount>>;
  /**
   * The number of batches by size. The keys are powers of two: the most records of such a batch.
   */
  readonly batches: Readonly<Record<string, number>>;
  readonly segments: readonly SegmentStats[];
  /** `savedBytes`: by how much its packs are smaller than their frames. */
  readonly archive: LogFiles["archive"] & { readonly savedBytes: number };
  /** Missing entries that were not trimmed, as text. */
  readonly missing: readonly string[];
}

export async function runStats(directory: string, flags: { json?: boolean }): Promise<void> {
  const stats = await withLogFiles(directory, "read", statsOf);
  await printResult(flags, stats, linesOf(stats));
}

async function statsOf(files: LogFiles, advance: (bytes: number) => void): Promise<Stats> {
  const counts = new Counts(await PartitionNames.of(files));
  const segments: SegmentStats[] = [];
  const gaps = new Gaps(files.hasArchive ? null : LOG_START);
  const missing: string[] = [];
  const archive = { ...files.archive, savedBytes: 0 };
  const frames = archivedFrames(files, 1, ({ status }) => {
    archive.savedBytes = status.archive.savedBytes;
  });
  for await (const { entries, lost } of frames) {
    for (const entry of entries) counts.add(entry, false);
    for (const gap of lost) missing.push(`${describeRange(gap)} of the archive`);
  }
  let before = archive.bytes;
  for (const base of files.bases) {
    const header = await files.header(base);
    if (header === null) throw new CommandError(`segment ${base}: its header cannot be read`);
    const entriesBefore = counts.entries;
    gaps.begin(header);
    const visit = (head: EntryHead, _: unknown, isCorrupt: boolean) => {
      counts.add(head, isCorrupt);
      gaps.add(head);
    };
    const passed = async (bytes: number) => advance(before + bytes);
    const scan = await files.scan(base, header, { truncateFrom: null, visit, passed });
    const fileBytes = files.sizes.get(storeFile(base)) ?? 0;
    before += fileBytes;
    segments.push({
      base,
      lastIndex: scan.point.index,
      entries: counts.entries - entriesBefore,
      fileBytes,
      usedBytes: scan.end,
    });
  }
  let fileBytes = 0;
  for (const size of files.sizes.values()) fileBytes += size;
  missing.push(...gaps.between(await trimmedBefore(files)));
  return { directory: files.directory, fileBytes, segments, archive, missing, ...counts.stats };
}

/** The start offset of the newest checkpoint: older records were trimmed. */
async function trimmedBefore(files: LogFiles): Promise<number> {
  const names = [...files.sizes.keys()].filter((file) => indexOfCheckpoint(file) !== null);
  for (const file of names.sort().reverse()) {
    const checkpoint = decodeCheckpoint(await files.readWhole(file));
    if (checkpoint !== null) return startOffsetIn(checkpoint.state);
  }
  return 0;
}

/** Finds entries that are in no segment. */
class Gaps {
  readonly #found: { readonly from: LogPoint; readonly to: LogPoint }[] = [];
  #point: LogPoint | null;
  #trimmedTo = 0;

  /** `start` is null if the first segment may begin anywhere. */
  constructor(start: LogPoint | null) {
    this.#point = start;
  }

  begin({ before, isStart }: SegmentHeader): void {
    this.#point ??= before;
    const isGap = before.index > this.#point.index && isStart !== true;
    if (isGap) this.#found.push({ from: this.#point, to: before });
    this.#point = before;
  }

  add(head: EntryHead): void {
    const { control } = head;
    if (control?.kind === "trim") this.#trimmedTo = Math.max(this.#trimmedTo, control.startOffset);
    this.#point = pointAfter(head);
  }

  between(known: number): string[] {
    const trimmedTo = Math.max(known, this.#trimmedTo);
    const gaps = this.#found.filter(({ to }) => to.endOffset > trimmedTo);
    return gaps.map(({ from, to }) => {
      const records = describeOffsets(Math.max(from.endOffset, trimmedTo), to.endOffset);
      return `${records}, of files before ${storeFile((to.index + 1) as LogIndex)}`;
    });
  }
}

class Counts {
  entries = 0;
  readonly #kinds = new Map<string, KindCount>();
  readonly #batches = new Map<number, number>();
  readonly #producers = new Set<number>();
  #first: EntryHead | null = null;
  #firstTimed: EntryHead | null = null;
  #last: EntryHead | null = null;
  #records = 0;
  #terms = 0;
  #bytes = 0;
  #unpacked = 0;
  #corrupt = 0;
  readonly #names: PartitionNames;
  readonly #topics = new Map<string, TopicCount>();

  constructor(names: PartitionNames) {
    this.#names = names;
  }

  add(head: EntryHead, isCorrupt: boolean): void {
    this.#names.add(head);
    this.entries++;
    if (isCorrupt) this.#corrupt++;
    this.#first ??= head;
    // The entries with which a cluster begins have no time.
    if (head.timestamp > 0) this.#firstTimed ??= head;
    if (this.#last?.term !== head.term) this.#terms++;
    this.#last = head;
    const bytes = FRAME_HEADER_BYTES + head.bodyLength;
    this.#bytes += bytes;
    this.#unpacked += FRAME_HEADER_BYTES + head.rawLength;
    const kind = this.#kinds.get(head.kind) ?? { entries: 0, bytes: 0 };
    this.#kinds.set(head.kind, { entries: kind.entries + 1, bytes: kind.bytes + bytes });
    const span = spanOf(head);
    if (span !== null) {
      const { id, count } = span;
      this.#records += count;
      const size = 2 ** Math.ceil(Math.log2(Math.max(1, count)));
      this.#batches.set(size, (this.#batches.get(size) ?? 0) + 1);
      const topic = this.#names.get(id)?.topic ?? "(deleted)";
      const before = this.#topics.get(topic) ?? { entries: 0, bytes: 0, records: 0 };
      this.#topics.set(topic, {
        entries: before.entries + 1,
        bytes: before.bytes + bytes,
        records: before.records + count,
      });
    }
    const isNew = head.producerId !== 0 && this.#producers.size < PRODUCERS_MAX;
    if (isNew) this.#producers.add(head.producerId);
  }

  get stats(): Omit<Stats, "directory" | "fileBytes" | "segments" | "archive" | "missing"> {
    const [first, last] = [this.#first, this.#last];
    const timeOf = (head: EntryHead | null) =>
      head === null ? null : new Date(head.timestamp).toISOString();
    return {
      firstIndex: first?.index ?? 0,
      lastIndex: last?.index ?? 0,
      firstOffset: first?.offset ?? 0,
      endOffset: last === null ? 0 : last.offset + last.count,
      records: this.#records,
      terms: this.#terms,
      firstTime: timeOf(this.#firstTimed),
      lastTime: timeOf(this.#firstTimed === null ? null : last),
      frameBytes: this.#bytes,
      unpackedBytes: this.#unpacked,
      producers: this.#producers.size,
      holes: this.#corrupt,
      kinds: Object.fromEntries([...this.#kinds].sort(([a], [b]) => (a < b ? -1 : 1))),
      topics: Object.fromEntries([...this.#topics].sort(([a], [b]) => (a < b ? -1 : 1))),
      batches: Object.fromEntries([...this.#batches].sort(([a], [b]) => a - b)),
    };
  }
}

function linesOf(stats: Stats): string[] {
  const { segments, archive, kinds, topics, batches } = stats;
  const used = segments.reduce((sum, { usedBytes }) => sum + usedBytes, archive.bytes);
  const rows: [string, string][] = [
    ["entries", `${stats.firstIndex} to ${stats.lastIndex}, ${stats.terms} terms`],
    [
      "records",
      `${grouped(stats.records)}; in default from offset ${stats.firstOffset} to before ${stats.endOffset}`,
    ],
    ["time", `${stats.firstTime ?? "-"} to ${stats.lastTime ?? "-"}`],
    ["frames", `${mebibytes(stats.frameBytes)}, ${mebibytes(stats.unpackedBytes)} decompressed`],
    ["files", `${mebibytes(stats.fileBytes)}, ${mebibytes(used)} of it used by entries`],
    ["segments", `${segments.length}`],
    ["archive", filesAndBytes(archive.files, archive.bytes)],
    ...(archive.savedBytes > 0
      ? [["packs", `save ${mebibytes(archive.savedBytes)}`] as [string, string]]
      : []),
    ...stats.missing.map((what): [string, string] => ["missing", what]),
    ["producers", grouped(stats.producers)],
    ["corrupt", `${stats.holes} entries${stats.holes === 0 ? "" : "; see cairn log verify"}`],
    ...Object.entries(kinds).map(([kind, { entries, bytes }]): [string, string] => {
      return [`  ${kind}`, `${grouped(entries)} entries, ${mebibytes(bytes)}`];
    }),
    ...Object.entries(topics).map(([topic, { records, bytes }]): [string, string] => {
      return [`  topic ${topic}`, `${grouped(records)} records, ${mebibytes(bytes)}`];
    }),
    ...Object.entries(batches).map(([size, count]): [string, string] => {
      return [`  batches <= ${size}`, grouped(count)];
    }),
  ];
  return alignColumns(rows);
}
