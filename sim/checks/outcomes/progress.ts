// Progress: every member ends up with the whole log, and nothing stays unfinished. sim/world.ts
// checks before this that clients can append, read, and change the members.

import type { DiskOperation } from "../../../src/core/base/disk.ts";
import type { LogIndex, Offset } from "../../../src/core/base/ids.ts";
import type { Computer } from "../../observe/observer.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import type { TopicAnswers } from "../answers/topic-answers.ts";
import { canRepairEachOther } from "../disk/archive-holes.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";
import { OutcomeChecker } from "./outcome.ts";

const HOUR_MS = 3_600_000;
/** The manual promises that log time is set back if it is more than a day ahead. */
const AHEAD_MS_MAX = 25 * HOUR_MS;

export class ProgressChecker extends OutcomeChecker {
  /** Members that have not read a store since the cluster recovered. */
  #unscrubbed = new Set<Computer>();

  recovered(): void {
    const { scrubBytesPerSecond, scrubEveryMs } = this.stage.plan.options;
    if (scrubBytesPerSecond > 0 && this.#fitsIntoRun(scrubEveryMs))
      this.#unscrubbed = new Set(this.truth.members);
  }

  operationCompleted(node: Computer, operation: DiskOperation): void {
    if (operation.kind === "read-at" && operation.file.endsWith(".store"))
      this.#unscrubbed.delete(node);
  }

  outstanding(): CheckFinding | null {
    const ofMember = (node: Computer): CheckFinding | null =>
      this.#findMissingEntry(node) ??
      this.#findMissingRecords(node) ??
      this.#findUnapplied(node) ??
      (node.disk.isDamaged ? this.#findUnrepaired(node) : this.#findUnfinished(node));
    return firstOf(this.truth.members, ofMember) ?? this.#findWrongTime();
  }

  #findMissingEntry({ name }: Computer): CheckFinding | null {
    const { committed } = this.truth;
    for (let index = committed.lastIndex; index > 0; index--)
      if (this.truth.gaplessTermAt(name, index) !== committed.at(index)?.term)
        return violated(
          "divergence",
          committed.describe(index),
          `the disk of ${name} lacks it`,
          name,
        );
    return null;
  }

  /** A full member may remove records for a trim that is lost afterwards. */
  #findMissingRecords({ name, host, disk }: Computer): CheckFinding | null {
    const { topics, topicAnswers, committed, state } = this.truth;
    const { startIndex = 1, startOffset = 0 } = host?.log() ?? {};
    const archived = this.truth.diskOf(name).archivedIndexes;
    const hasArchive = disk.files.some((file) => file.includes("archive"));
    // A trim names the first entry to keep, and passes records that the leader has compacted.
    const isGone: TopicAnswers["isReplaced"] = (partition, batch) =>
      archived.has(batch.index) ||
      ((hasArchive || batch.index < partition.keptFrom) &&
        topicAnswers.isReplaced(partition, batch));
    const kept = topics.findKept(
      (startIndex - 1) as LogIndex,
      committed.lastIndex,
      () => 0 as Offset,
      isGone,
    );
    const missing =
      kept?.batch ??
      topics.default.batches.find(
        ({ index, end }) => index < startIndex && end > state.startOffset && !archived.has(index),
      );
    if (missing === undefined) return null;
    const what = `entry ${missing.index}`;
    const begins = `the log of ${name} begins at entry ${startIndex}, offset ${startOffset}`;
    return violated("records-held", `the cluster keeps ${what}`, begins, name);
  }

  /** A voter that the majority needs cannot cut its log to get past a lost entry. */
  #findUnapplied({ name, host, disk }: Computer): CheckFinding | null {
    const { committed, safety } = this.truth;
    const applied = host?.status().appliedIndex ?? Infinity;
    const isNeeded = (safety.memberships.committed?.voters.length ?? 0) < 3;
    if (applied >= committed.lastIndex || (disk.isDamaged && isNeeded)) return null;
    const first = `${committed.lastIndex} entries are committed`;
    return violated("machine-fed", first, `${name} has applied ${applied}`, name);
  }

  /** Damage that no read has met may stay. So may a lost entry: see `#findUnapplied`. */
  #findUnrepaired({ name, host }: Computer): CheckFinding | null {
    const { appliedIndex = 0, disk } = host?.status() ?? {};
    const trouble = disk?.damage ?? null;
    if (trouble === null || appliedIndex < this.truth.committed.lastIndex) return null;
    const peer = this.truth.members.find((each) => !each.disk.isDamaged);
    const second = `${name} reports: ${trouble}`;
    if (peer !== undefined)
      return violated("damage-repaired", `the disk of ${peer.name} is intact`, second, name);
    if (!canRepairEachOther(this.truth.members.map((each) => each.disk))) return null;
    return violated("packs-repaired", "each damaged entry is intact on some member", second, name);
  }

  #findUnfinished(node: Computer): CheckFinding | null {
    const { name, host } = node;
    const trouble = host?.status().disk.damage ?? null;
    if (trouble !== null)
      return violated("work-ends", `${name} has recovered`, `it reports: ${trouble}`, name);
    const { stores, checkpoints } = this.truth.diskOf(name);
    const hasSealed = checkpoints.some(({ index }) => index >= (stores[1]?.base ?? Infinity));
    if (!hasSealed || !this.#unscrubbed.has(node)) return null;
    return violated("scrub-goes-on", `${name} has sealed segments to scrub`, "it reads none", name);
  }

  /** Log time is right again if most voters have the right time. */
  #findWrongTime(): CheckFinding | null {
    const { committed, members, voterPlaces, safety } = this.truth;
    const { timestamp = 0 } = committed.at(committed.lastIndex) ?? {};
    const aheadMs = Math.round(timestamp - WALL_AT_START_MS - this.stage.now / 1000);
    if (aheadMs <= AHEAD_MS_MAX || !this.#fitsIntoRun(this.stage.plan.options.clockPatienceMs))
      return null;
    const right = members.filter(
      ({ place, wallAheadMs }) => voterPlaces.includes(place) && Math.abs(wallAheadMs) < HOUR_MS,
    );
    if (2 * right.length <= (safety.memberships.committed?.voters.length ?? 0)) return null;
    return violated(
      "log-time-right",
      "most clocks are right",
      `the last entry is ${aheadMs} ms ahead`,
    );
  }

  /** Whether it is cheap to wait for something that an option delays by this time. */
  #fitsIntoRun(delayMs: number): boolean {
    return 20 * delayMs <= this.stage.plan.settleMs;
  }
}
