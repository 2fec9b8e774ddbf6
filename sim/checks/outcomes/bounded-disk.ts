// Bounded disk: partitions keep to their limits, and every member frees the space of records that
// nobody can read. This compares the files with the committed log, so it does not matter when a
// record was trimmed, or how often the node has restarted since.

import { ARCHIVE_LEVEL } from "../../../src/core/base/features.ts";
import type { LogIndex, RequestId } from "../../../src/core/base/ids.ts";
import { listedSpanOf } from "../../../src/core/entries/abort-list.ts";
import {
  type EntryHead,
  FRAME_HEADER_BYTES,
  isEmptied,
  spanOf,
} from "../../../src/core/entries/entry.ts";
import type { TopicSettings } from "../../../src/core/entries/topics.ts";
import {
  baseOfIndex,
  baseOfSeal,
  baseOfTopics,
  indexOfIncoming,
  storeFile,
  TEMPORARY_SUFFIX,
} from "../../../src/core/log/format/file-names.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import type { Plan } from "../../plan/plan.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import { clockErrorMs } from "../retention/retention.ts";
import { describePartition, type PartitionModel, type TopicVersion } from "../state/topic-model.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";
import { OutcomeChecker } from "./outcome.ts";

/** Space is freed in whole segments, and members may begin them at different entries. */
const SEGMENTS_OF_SLACK = 3;
/** Small archive files are joined. */
const FILES_A_SEGMENT = 3;
/** The manual promises that a backup ends if its client reads nothing for a minute. */
export const BACKUP_TIMEOUT_MS = 60_000;
/** After a larger step of a clock, log time may stand still, and retention by age may be late. */
const CLOCK_STEP_MS_MAX = 60_000;

/** The manual promises no smaller object. */
const OBJECT_BYTES_MIN = 1024 * 1024;

type RetentionLimits = Pick<TopicSettings, "retentionBytes" | "retentionMs">;

export class BoundedDisk extends OutcomeChecker {
  /** When each node last answered a client that has not finished its backup. It keeps its files. */
  readonly #backups = new Map<Computer, { readonly id: RequestId; atMs: number }>();
  /** A node's checkpoints up to this index were on its disk when a fault damaged it. */
  readonly #damagedUpTo = new Map<Computer, number>();
  /** Records have to go if they had expired at this time: that of the first look. */
  #wallMs: number | null = null;

  bitsRotted(node: Computer): void {
    this.#damagedUpTo.set(node, this.truth.committed.lastIndex);
  }

  writeLost(node: Computer): void {
    this.bitsRotted(node);
  }

  nodeStarted(node: Computer): void {
    this.#backups.delete(node);
  }

  offered(node: Computer, { kind, requestId }: ShortRequest): void {
    if (kind === "cancel" && this.#backups.get(node)?.id === requestId) this.#backups.delete(node);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const atMs = this.stage.now / 1000;
    if (answer.kind === "backup-begun") this.#backups.set(node, { id: answer.requestId, atMs });
    if (answer.kind !== "backup-part") return;
    const backup = this.#backups.get(node);
    if (answer.part.kind === "end") this.#backups.delete(node);
    else if (backup !== undefined) backup.atMs = atMs;
  }

  outstanding(): CheckFinding | null {
    const { topics, members } = this.truth;
    const { options } = this.stage.plan;
    const silentSinceMs = this.stage.now / 1000 - (options.backupPatienceMs ?? BACKUP_TIMEOUT_MS);
    const free = members.filter(
      (node) => (this.#backups.get(node)?.atMs ?? -Infinity) < silentSinceMs,
    );
    const limited = topics
      .topicsAt(Infinity)
      .filter(({ settings }) => settings.cleanup !== "compact");
    return (
      this.#findExcess(topics.default, options) ??
      firstOf(limited, ({ partitions, settings }) =>
        firstOf(partitions, (each) =>
          this.#findExcess(each, settings, settings.cleanup === "compact,delete"),
        ),
      ) ??
      firstOf(limited, (topic) => this.#findDue(topic)) ??
      firstOf(free, (node) => this.#findTrimmedStore(node) ?? this.#findDeadRecords(node)) ??
      firstOf(members, (node) => this.#findLeftover(node))
    );
  }

  // ---- the leader trims ----

  #findExcess(
    partition: PartitionModel,
    { retentionBytes, retentionMs }: RetentionLimits,
    isCompacted = false,
    restBytes = 0,
  ): CheckFinding | null {
    const { committed, topics } = this.truth;
    const property = partition.id === 0 ? "retention-applied" : "topic-retention-applied";
    const found = (limit: string, has: string): CheckFinding =>
      violated(
        property,
        `${describePartition(partition)} may keep ${limit}`,
        `it still has ${has}`,
      );
    const slackBytes = restBytes + SEGMENTS_OF_SLACK * this.stage.plan.options.segmentBytesMax;
    const startOffset = topics.localStartOf(partition.id);
    const stored = isCompacted ? this.#framesOfLeader() : null;
    const kept = partition.batches.flatMap(
      ({ index, end }) =>
        (end > startOffset && (stored ? stored.get(index) : committed.at(index))) || [],
    );
    if (retentionBytes !== null && removableBytes(kept, retentionBytes) > slackBytes)
      return found(`${retentionBytes} bytes`, `${bytesOf(kept)} bytes`);
    if (retentionMs === null || kept[0] === undefined || !knowsAges(this.stage.plan)) return null;
    if (bytesOf(kept) <= restBytes) return null;
    this.#wallMs ??= WALL_AT_START_MS + this.stage.now / 1000 - clockErrorMs(this.stage.plan);
    // The manual allows an eighth more. A segment stays until its last entry is old enough.
    const oldBefore = this.#wallMs - (retentionMs * 9) / 8;
    const later = committed.heads.slice(kept[0].index - 1);
    const old = later.filter(({ timestamp }) => timestamp < oldBefore);
    if (old.length < later.length && bytesOf(old) <= slackBytes) return null;
    return found(`records for ${retentionMs} ms`, `the expired ones of entry ${kept[0].index}`);
  }

  /** The limits count what compaction has left, and members compact on their own. */
  #framesOfLeader(): Map<LogIndex, EntryHead> {
    const leader = this.truth.members.find(({ raft }) => raft?.role === "leader");
    if (leader === undefined) return new Map();
    const { stores, archive } = this.truth.diskOf(leader.name);
    const files = [...stores.map(({ watch }) => watch), ...archive.map(([, watch]) => watch)];
    const heads = files.flatMap(({ archived }) => archived.map(({ head }) => head));
    return new Map(heads.filter((head) => !isEmptied(head)).map((head) => [head.index, head]));
  }

  /** Records beyond the local retention are offloaded, but for a rest that is not worth an object. */
  #findDue({ id, partitions, local }: TopicVersion): CheckFinding | null {
    const { store, options } = this.stage.plan;
    if (local === null || store === undefined) return null;
    const offloaded = this.truth.topics.offload
      .liveOf(id)
      .reduce((sum, { bytes }) => sum + bytes, 0);
    const least = Math.max(options.logSizes?.objectBytesMin ?? OBJECT_BYTES_MIN, offloaded / 16);
    // The leader estimates the due bytes.
    const found = firstOf(partitions, (each) => this.#findExcess(each, local, false, 2 * least));
    return found && { ...found, property: "offload-done" };
  }

  // ---- every member frees the space ----

  /** The first store has to go if the log can begin at a checkpoint behind it. */
  #findTrimmedStore(node: Computer): CheckFinding | null {
    const { name, disk } = node;
    const { startOffset, keptFrom } = this.truth.state;
    const { stores, checkpoints } = this.truth.diskOf(name);
    const [first, second] = stores;
    // A node does without a checkpoint that it has misread, until it starts again.
    if (first === undefined || second === undefined || disk.hasMisread) return null;
    if (startOffset === 0 && keptFrom === null) return null;
    const least = Math.max(second.base - 1, (this.#damagedUpTo.get(node) ?? 0) + 1);
    const base = checkpoints.find(
      ({ index, endOffset }) =>
        index >= least && index < (keptFrom ?? Infinity) && endOffset <= startOffset,
    );
    if (base === undefined) return null;
    const trimmed = `all records up to the checkpoint at entry ${base.index} are trimmed`;
    return violated("trim-applied", trimmed, `${name} keeps ${first.file}`, name);
  }

  /** The log and the archive together follow the records that are kept, not the history. */
  #findDeadRecords({ name }: Computer): CheckFinding | null {
    const { committed, topics } = this.truth;
    const { stores, archive, noted } = this.truth.diskOf(name);
    if ((noted?.featureLevel ?? 0) < ARCHIVE_LEVEL || this.truth.state.keptFrom === null)
      return null;
    const live = committed.heads.filter((head) => {
      const span = spanOf(head) ?? listedSpanOf(head);
      if (span === null) return ["topic", "fence", "clock"].includes(head.kind);
      return span.offset + span.count > topics.localStartOf(span.id);
    });
    const files = [
      ...stores.slice(0, -1).map(({ watch }) => watch),
      ...archive.map(([, watch]) => watch),
    ];
    const bytes = bytesOf(files.flatMap(({ archived }) => archived.map(({ head }) => head)));
    const { segmentBytesMax } = this.stage.plan.options;
    const bytesMax = 2 * bytesOf(live) + SEGMENTS_OF_SLACK * segmentBytesMax;
    if (bytes <= bytesMax && files.length <= (FILES_A_SEGMENT * bytesMax) / segmentBytesMax)
      return null;
    const first = `the cluster keeps ${bytesOf(live)} bytes of frames`;
    return violated("space-freed", first, `${name} has ${bytes} in ${files.length} files`, name);
  }

  /** Finds an unfinished file, an outdated snapshot, or a cache of a store that is gone. */
  #findLeftover({ name, disk }: Computer): CheckFinding | null {
    return firstOf(disk.files, (file) => {
      const base = baseOfIndex(file) ?? baseOfSeal(file) ?? baseOfTopics(file);
      const isOrphan = base !== null && !disk.has(storeFile(base));
      const isOutdated = (indexOfIncoming(file) ?? Infinity) < this.truth.committed.lastIndex;
      if (!isOrphan && !isOutdated && !file.endsWith(TEMPORARY_SUFFIX)) return null;
      return violated("no-leftovers", `${name} does not need ${file}`, "it keeps the file", name);
    });
  }
}

/** Whether every leader has the true time, and the age limit of the plan. */
export function knowsAges({ mishaps }: Plan): boolean {
  return mishaps.every((each) =>
    each.kind === "wall-step"
      ? Math.abs(each.byMs) <= CLOCK_STEP_MS_MAX
      : each.kind !== "shorten-retention",
  );
}

/** A batch stays whole while the limit needs a part of it, even if it is larger than a segment. */
function removableBytes(batches: readonly EntryHead[], limit: number): number {
  const older = [...batches];
  for (let kept = 0; kept < limit && older.length > 0;) kept += bytesOf(older.splice(-1));
  return bytesOf(older);
}

function bytesOf(heads: readonly EntryHead[]): number {
  return heads.reduce((sum, { bodyLength }) => sum + FRAME_HEADER_BYTES + bodyLength, 0);
}
