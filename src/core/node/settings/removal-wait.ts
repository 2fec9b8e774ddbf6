// Keeps records that were removed by hand on the disk until a backup has them, so that a mistake can be
// undone. The leader marks such a removal in the log, and a member that has stored a backup marks how far
// that reaches (backup-marks.ts). In between, members with backups free nothing that the last one lacks:
//
//   freed as usual | kept, whether live or dead
//   ---------------+------ mark, trim --- trim ---
//            last backup
//
// The border moves with each backup, so a program that trims all the time only delays compaction and the
// freeing of space. The wait ends early if the disk needs the space, and after `removal-wait-ms`.

import { after, type Instant, type LogIndex, millis, NEVER, NO_INDEX } from "../../base/ids.ts";
import { withClusterDefaults } from "../../entries/cluster-settings.ts";
import { controlDraft } from "../../entries/control.ts";
import type { Draft } from "../../entries/entry.ts";
import type { TopicChange } from "../../entries/topics.ts";
import type { AwaitedBackup } from "../../ports/client-requests.ts";
import type { State } from "../../state/state.ts";
import type { NodeContext } from "../context.ts";
import type { Duty, Pressure } from "../duty.ts";
import type { Leadership } from "../gate.ts";
import {
  findBackedUpIndex,
  findRemovalMark,
  markBackup,
  markRemoval,
  type RemovalMark,
} from "./backup-marks.ts";
import { BACKUP_NEED, type VoterSettings } from "./voter-settings.ts";

const WAIT = "removal-wait-ms";
/** How often the end of a wait is recomputed, because the wall clock may be changed. */
const RECHECK_MS = 3_600_000;
/** The share of `removal-wait-ms` that members get to free the space after a wait has expired. */
const FREEING_SHARE = 1 / 24;

export class RemovalWait implements Duty {
  readonly #context: NodeContext;
  readonly #members: VoterSettings;
  readonly #pressure: () => Pressure;
  /** The value that was last sent to the log in a "keep". See `LogOptions.keepsAtFirst`. */
  #keptAfter: LogIndex | null;
  /** When the wait that ends at `endMs` is looked at again. */
  #check: { readonly endMs: number; readonly at: Instant } | null = null;
  /** On the leader: an upper bound for the index of the last removal by a client. */
  #lastRemoval: LogIndex | null = null;

  constructor(context: NodeContext, members: VoterSettings, pressure: () => Pressure) {
    this.#context = context;
    this.#members = members;
    this.#pressure = pressure;
    this.#keptAfter = context.options.backupNeedMs === undefined ? null : NO_INDEX;
  }

  get deadline(): Instant {
    return this.#check?.at ?? NEVER;
  }

  /** No record after this entry may leave this node's disk; null if nothing waits. */
  get keptAfter(): LogIndex | null {
    return this.#keptAfter;
  }

  /** The backup that a removal waits for, or null. This node's backup schedule reads it. */
  get awaited(): AwaitedBackup | null {
    const mark = this.#mark;
    if (mark === null) return null;
    const { start, summary } = this.#context.replica.log;
    const mayLackRecords = start.index > mark.backedUpIndex && summary.asOf >= mark.index;
    return { index: mark.index, mayLackRecords };
  }

  get #mark(): RemovalMark | null {
    const { options, replica } = this.#context;
    const { settings, committed } = replica.state;
    if (options.backupNeedMs === undefined || settings.committed[WAIT] === 0) return null;
    return findRemovalMark(settings.changesAt(committed.index));
  }

  // ---- every member keeps the records ----

  /**
   * Tells the log what to keep. It runs in the turn that commits a mark, before a checkpoint lets the
   * log free anything.
   */
  advance(now: Instant): void {
    const { replica, gate } = this.#context;
    // A new leader assumes that any existing entry may be a removal that its predecessor admitted.
    if (gate.isLeading) this.#lastRemoval ??= replica.state.end.index;
    const keptAfter = this.#findKeptAfter(now);
    if (keptAfter === this.#keptAfter) return;
    this.#keptAfter = keptAfter;
    replica.stepLog(now, { kind: "keep", after: keptAfter });
  }

  #findKeptAfter(now: Instant): LogIndex | null {
    const { replica, clocks } = this.#context;
    const mark = this.#mark;
    const endMs = (mark?.timeMs ?? 0) + replica.state.settings.committed[WAIT];
    const leftMs = mark === null || this.#mustFree ? 0 : endMs - clocks.time(now);
    if (mark === null || leftMs <= 0) {
      this.#check = null;
      return null;
    }
    if (this.#check?.endMs !== endMs || this.#check.at <= now)
      this.#check = { endMs, at: after(now, millis(Math.min(leftMs, RECHECK_MS))) };
    return mark.backedUpIndex;
  }

  /**
   * Whether the wait must end early: appends need the space, or after an absence readers wait for this
   * member's compaction.
   */
  get #mustFree(): boolean {
    const { room, absence } = this.#context.replica.log;
    const lacksRoom = room === "scarce" || room === "full" || this.#pressure() !== "plenty";
    return lacksRoom || absence !== undefined;
  }

  // ---- the leader marks removals ----

  onLeadershipLost(): void {
    this.#lastRemoval = null;
  }

  /**
   * Proposes the mark that must precede a client's admitted draft, if it needs one. False if Raft has
   * refused the mark; the draft must then be refused too.
   */
  maybeMark(now: Instant, leadership: Leadership, draft: Draft): boolean {
    const { state } = this.#context.replica;
    const { control, timestamp } = draft;
    const backedUp = control?.kind === "settings" ? findBackedUpIndex(control.changes) : null;
    if (backedUp === null && !removesRecords(state, draft)) return true;
    const waitMs = state.settings.latest[WAIT];
    // Writes no mark on a full disk, where it would take the room that the removal needs.
    if (waitMs === 0 || leadership.isFull || this.#members.highest(BACKUP_NEED) === null)
      return true;
    const { index: lastIndex } = state.end;
    const mark = findRemovalMark(state.settings.changesAt());
    let changes = markRemoval((lastIndex + 1) as LogIndex, timestamp);
    if (backedUp !== null) {
      // A stored backup ends the wait, so a removal that it does not cover needs a new mark.
      if ((this.#lastRemoval ?? lastIndex) <= backedUp || (mark?.index ?? 0) > backedUp)
        return true;
    } else {
      const lateMs = mark === null ? Infinity : timestamp - mark.timeMs - waitMs;
      this.#lastRemoval = (lastIndex + (lateMs < 0 ? 1 : 2)) as LogIndex;
      if (lateMs < 0) return true;
      // Backups keep failing while removals go on. Advances the backup mark anyway, or nothing would
      // ever be freed.
      if (lateMs < waitMs * FREEING_SHARE) changes = { ...changes, ...markBackup(lastIndex) };
    }
    return leadership.propose(now, controlDraft({ kind: "settings", changes }, timestamp));
  }
}

/** Whether a client's entry removes records, at once or by a stricter retention or cleanup policy. */
function removesRecords(state: State, { control, isRepeated }: Draft): boolean {
  switch (control?.kind) {
    case "trim":
      return isRepeated !== true;
    case "topic":
      return changeRemovesRecords(state, control.change);
    case "settings":
      return (["topic-retention-ms", "topic-retention-bytes"] as const).some((name) =>
        isLower(control.changes[name], state.settings.latest[name]),
      );
    default:
      return false;
  }
}

function changeRemovesRecords({ topics, settings }: State, change: TopicChange): boolean {
  const known = topics.latest(change.name)?.settings;
  if (known === undefined || change.kind !== "configure") return change.kind === "delete";
  const before = withClusterDefaults(known, settings.latest);
  const { cleanup, retentionMs, retentionBytes } = withClusterDefaults(
    change.settings,
    settings.latest,
  );
  return (
    (cleanup ?? before.cleanup) !== before.cleanup ||
    isLower(retentionMs, before.retentionMs) ||
    isLower(retentionBytes, before.retentionBytes)
  );
}

/** Whether `limit` is stricter than `before`. Null means no limit, and undefined no change. */
function isLower(limit: number | null | undefined, before: number | null): boolean {
  return (limit ?? Infinity) < (before ?? Infinity);
}
