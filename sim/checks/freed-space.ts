// Checks that every node frees the space of records of topics that were trimmed or deleted. No
// client notices if it does not, until the disk is full.

import { freeze } from "../../src/base/bytes.ts";
import type { DiskOperation, DiskResult } from "../../src/base/disk.ts";
import { type Entry, isEmptied } from "../../src/base/entry.ts";
import { type Instant, type LogIndex, millis, NO_INDEX } from "../../src/base/ids.ts";
import type { Notice } from "../../src/base/notice.ts";
import { baseOfStore, indexOfCheckpoint, indexOfInstall } from "../../src/log/file-names.ts";
import type { Computer } from "../observe/observer.ts";
import type { CommittedLog } from "./committed-log.ts";
import { scanStore } from "./scanned-store.ts";
import { boundsAt, type TopicModel } from "./topic-model.ts";
import type { Finding } from "./violation.ts";

/** Cleaning begins 300 ms after a trim, and a pass in progress must end first. */
const QUIET_MICROS = millis(1000);
/** Twice the share from which a segment is copied. */
const DEAD_SHARE_MAX = 1 / 4;

/** The last trim or deletion that a node has committed. */
interface Trim {
  readonly index: LogIndex;
  /** Its complete passes, and its newest checkpoint, at that time. */
  readonly passes: number;
  readonly checkpointIndex: LogIndex;
}

/** One life of a node. */
interface Life {
  readonly life: number;
  /** Null until the log is open. */
  commitIndex: LogIndex | null;
  checkpointIndex: LogIndex;
  /** The last index of the snapshot that replaced its log. Earlier trims have nothing to free. */
  snapshotIndex: LogIndex;
  trim: Trim | null;
  /** When it last had a reason to begin, or did something on its disk. */
  activeAt: Instant;
  /** What a disk refuses is tried again only after the next trim. */
  hasFailed: boolean;
  /** A node removes no records while it gives a backup, and waits a minute for a silent client. */
  isBackingUp: boolean;
}

export class FreedSpace {
  readonly #committed: CommittedLog;
  readonly #topics: TopicModel;
  readonly #lives = new Map<Computer, Life>();

  constructor(committed: CommittedLog, topics: TopicModel) {
    this.#committed = committed;
    this.#topics = topics;
  }

  completed(node: Computer, operation: DiskOperation, result: DiskResult, now: Instant): void {
    const life = this.#lifeOf(node, now);
    life.activeAt = now;
    if (result.kind === "failed") life.hasFailed ||= result.code !== "ENOENT";
    else if (operation.kind === "rename") {
      life.snapshotIndex = indexOfInstall(operation.to) ?? life.snapshotIndex;
      life.checkpointIndex = indexOfCheckpoint(operation.to) ?? life.checkpointIndex;
    }
  }

  afterTurn(node: Computer, now: Instant): void {
    const { raft, host } = node;
    if (raft === null || host === null) return;
    const life = this.#lifeOf(node, now);
    // The life before may have ended before it had freed the space.
    const from = life.commitIndex ?? NO_INDEX;
    // The first turn that is seen may be a late one: an empty node is watched only from its first
    // write on (founding-checkers.ts). By then it may have committed a trim, and made its pass.
    const isFirst = life.commitIndex === null;
    if (isFirst) life.checkpointIndex = host.memory()?.log.checkpoints.at(-1) ?? NO_INDEX;
    life.commitIndex = raft.commitIndex;
    for (let index = raft.commitIndex; index > from; index--) {
      if (!this.#isTrim(index)) continue;
      const passes = isFirst ? 0 : host.log().cleanPasses;
      life.trim = { index, passes, checkpointIndex: life.checkpointIndex };
      life.activeAt = now;
      return;
    }
  }

  noticed(node: Computer, { what }: Pick<Notice, "what">, now: Instant): void {
    if (what !== "backup-began" && what !== "backup-ended") return;
    const life = this.#lifeOf(node, now);
    life.isBackingUp = what === "backup-began";
    life.activeAt = now;
  }

  /** Nodes that were paused go on now. */
  healed(now: Instant): void {
    for (const life of this.#lives.values()) life.activeAt = now;
  }

  /** At the end of a run: a node that is at rest and keeps what it should have freed. */
  findKept(now: Instant): Finding | null {
    for (const [node, known] of this.#lives) {
      const { life, trim, snapshotIndex, activeAt, hasFailed, isBackingUp } = known;
      const { name, host, disk } = node;
      if (trim === null || life !== node.life || hasFailed || node.isOutside) continue;
      if (trim.index <= snapshotIndex) continue;
      if (now - activeAt < QUIET_MICROS || disk.isBusy || disk.isDamaged || disk.hasLied) continue;
      if (isBackingUp || host?.status().state !== "serving") continue;
      const kept =
        host.log().cleanPasses > trim.passes
          ? this.#findDead(node, trim.checkpointIndex)
          : "it has not cleaned its log since";
      if (kept === null) continue;
      const first = `${name} has committed entry ${trim.index}, which removes records of a topic`;
      return { property: "space-freed", facts: [first, kept], node: name };
    }
    return null;
  }

  /** Describes a store up to the checkpoint that is largely records which were removed by then. */
  #findDead({ disk, host }: Computer, checkpointIndex: LogIndex): string | null {
    const startIndex = host?.log().startIndex ?? NO_INDEX;
    const stores = [...disk.writtenImage()].filter(([file]) => baseOfStore(file) !== null);
    stores.sort(([one], [other]) => (one < other ? -1 : 1));
    for (const [nth, [file, bytes]] of stores.entries()) {
      const next = baseOfStore(stores[nth + 1]?.[0] ?? "");
      if (next === null || next > checkpointIndex || next <= startIndex) continue;
      const entries = scanStore(freeze(bytes))?.entries.map(({ entry }) => entry) ?? [];
      const dead = this.#deadBytesOf(entries, checkpointIndex);
      if (dead > DEAD_SHARE_MAX * bytes.length)
        return `${dead} of the ${bytes.length} bytes of ${file} are records that nobody can read`;
    }
    return null;
  }

  /** A partition that keeps some records does not count, because a node only estimates it. */
  #deadBytesOf(entries: readonly Entry[], asOf: LogIndex): number {
    const bytes = new Map<number, number>();
    for (const entry of entries) {
      if (entry.partition === undefined || isEmptied(entry)) continue;
      const { id, offset, count } = entry.partition;
      const model = this.#topics.isLiving(id, asOf) ? this.#topics.partition(id) : null;
      const isDead = model === null || offset + count <= boundsAt(model, asOf).startOffset;
      bytes.set(id, isDead ? (bytes.get(id) ?? 0) + entry.bodyLength : 0);
    }
    return [...bytes.values()].reduce((sum, each) => sum + each, 0);
  }

  /** Whether the entry removes at least one record of a topic. */
  #isTrim(index: LogIndex): boolean {
    const control = this.#committed.at(index)?.control;
    if (control?.kind === "trim" && control.partition !== undefined) {
      const partition = this.#topics.partition(control.partition.id);
      if (partition === null || !this.#topics.isLiving(partition.id, index)) return false;
      return boundsAt(partition, index).startOffset > boundsAt(partition, index - 1).startOffset;
    }
    if (control?.kind !== "topic" || control.change.kind !== "delete") return false;
    const partitions = this.#topics.topicAt(control.change.name, index - 1)?.partitions ?? [];
    return partitions.some(({ batches }) => batches.length > 0);
  }

  #lifeOf(node: Computer, now: Instant): Life {
    const known = this.#lives.get(node);
    if (known?.life === node.life) return known;
    const indexes = { commitIndex: null, checkpointIndex: NO_INDEX, snapshotIndex: NO_INDEX };
    const begun = { ...indexes, trim: null, hasFailed: false };
    const life: Life = { life: node.life, activeAt: now, isBackingUp: false, ...begun };
    this.#lives.set(node, life);
    return life;
  }
}
