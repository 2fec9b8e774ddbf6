// Takes a backup into object storage each time the newest one there is old enough. All members of a
// cluster do so: each checks the bucket first, where an object says whether another member is
// taking one. This only saves work: two backups at once do no harm.
//
// A backup is due sooner while records that were removed by hand wait for it
// (src/core/node/settings/removal-wait.ts).

import { describeError } from "../../core/base/failure.ts";
import type { Notice } from "../../core/base/notice.ts";
import type { AwaitedBackup } from "../../core/ports/client-requests.ts";
import { afterRollback, type BackupBucket } from "./bucket.ts";
import type { Successor } from "./manifest.ts";
import type { BackupPath } from "./path.ts";
import type { TakenBackup } from "./upload.ts";

export interface BackupSchedule {
  readonly everyMs: number;
  /** Older backups are deleted; null for never. */
  readonly keepMs: number | null;
}

export interface ScheduleTime {
  /** Wall clock. */
  now(): number;
  /** Rejects when the agent stops. */
  sleep(ms: number): Promise<void>;
  /** 0 to 1. */
  random(): number;
}

/** A cluster that was restored or recovered as production. See `BackupPath.promoteOnce`. */
export interface Promotion extends Successor {
  readonly heirOf: string | null;
}

export interface ScheduledParts {
  readonly path: BackupPath;
  readonly nodeName: string;
  /** The identity of this node's cluster; null while it has none. */
  readonly founding: () => string | null;
  /** Null unless this node began such a cluster. */
  readonly promotion: () => Promotion | null;
  /** `received` is to be awaited for each part of the log. */
  readonly take: (bucket: BackupBucket, received: () => Promise<void>) => Promise<TakenBackup>;
  /** Whether `take` has rejected because the node serves another backup. */
  readonly isBusy?: (error: unknown) => boolean;
  /** Null while this node cannot be copied. A leader lets the others go first. */
  readonly role: () => "leader" | "other" | null;
  /** Returns the backup that removed records are waiting for, or null. */
  readonly awaited: () => AwaitedBackup | null;
  /** Tells the members that a stored backup has the log up to this entry. False if that has failed. */
  readonly markBackup: (lastIndex: number) => Promise<boolean>;
  /** Whether the log marks the cluster as a copy. It then deletes no backups, which the original may need. */
  readonly isCopy?: () => boolean;
  readonly notice: (notice: Notice) => void;
  readonly time: ScheduleTime;
}

const RUNNING_KEY = "running.json";
/** The object is written again after this time. If it is older, its member has given up. */
const RUNNING_EVERY_MS = 60_000;
const RUNNING_MS = 5 * RUNNING_EVERY_MS;
/** How much clocks may differ. A backup from further in the future was made with a wrong clock. */
const CLOCKS_MS = 5 * 60_000;
/** How often a node that cannot be copied checks whether it can be. */
const ROLE_MS = 10_000;
/** The longest time between two checks of the bucket, and the same while a promotion fails. */
const POLL_MS = 3_600_000;
const PROMOTING_POLL_MS = 600_000;
/**
 * The time between backups while removed records wait. It is not shorter because Kafka Streams trims
 * twice a minute.
 */
const AWAITED_EVERY_MS = 15 * 60_000;
/** How long a member that may lack the removed records waits, so that another one takes the backup. */
const LACKING_DELAY_MS = 2 * 60_000;
/** How often a wait looks at the wall clock, and for new removals. */
const WAKE_MS = 60_000;
/** Backups are deleted this much later than `keepMs` says, so that pruning runs once a day. */
const PRUNE_SLACK_MS = 24 * 3_600_000;
const DEMAND_EVERY_MS = 3_600_000;
const RETRY_MS = 30_000;
const RETRY_MS_MAX = 3_600_000;

export class ScheduledBackups {
  readonly #schedule: BackupSchedule;
  readonly #parts: ScheduledParts;
  /** This cluster's part of the path, as of the last check. */
  #bucket: BackupBucket;
  #newestMs: number | null = null;
  #notedMs = 0;
  #pollMs = POLL_MS;
  #demandedMs = Number.NEGATIVE_INFINITY;
  #pruneFailedMs = Number.NEGATIVE_INFINITY;

  constructor(schedule: BackupSchedule, parts: ScheduledParts) {
    this.#schedule = schedule;
    this.#parts = parts;
    this.#bucket = parts.path.first;
  }

  /** When the newest backup in the bucket began, of any member; null while none is known. */
  get newestMs(): number | null {
    return this.#newestMs;
  }

  /** Never resolves; rejects when `sleep` does. */
  async run(): Promise<never> {
    const { time, notice, path } = this.#parts;
    for (let failures = 0; ;) {
      try {
        await this.#waitUntilDue();
        await this.#takeOne();
        failures = 0;
      } catch (error) {
        if (this.#parts.isBusy?.(error)) {
          await time.sleep(ROLE_MS);
          continue;
        }
        const pauseMs = Math.min(RETRY_MS * 2 ** failures++, RETRY_MS_MAX, this.#schedule.everyMs);
        // Rejects if the agent stops, which is then the reason of the error, too.
        await time.sleep(0);
        const facts = { to: path.name, why: describeError(error), retryInMs: pauseMs };
        notice({ level: "error", what: "backup-failed", facts });
        await this.#wait(pauseMs);
      }
    }
  }

  async #waitUntilDue(): Promise<void> {
    const { role, awaited, time } = this.#parts;
    const { everyMs } = this.#schedule;
    for (let isOwnTurn = false; ;) {
      for (; role() === null; isOwnTurn = false) await time.sleep(ROLE_MS);
      const awaitedIndex = awaited()?.index;
      const dueInMs = await this.#dueInMs();
      if (dueInMs <= 0 && isOwnTurn) return;
      // Members that check the bucket at the same time begin at different times.
      const apartMs = Math.min(everyMs / 10, 10_000);
      const laterMs = (time.random() + (role() === "leader" ? 1 : 0)) * apartMs;
      const hasNewRemoval = () => (awaited()?.index ?? awaitedIndex) !== awaitedIndex;
      await this.#wait(Math.min(dueInMs, this.#pollMs), hasNewRemoval);
      await time.sleep(laterMs);
      if (awaited()?.mayLackRecords === true) await time.sleep(Math.min(everyMs, LACKING_DELAY_MS));
      isOwnTurn = dueInMs <= this.#pollMs;
    }
  }

  /** Ends when either clock says so. Timers stand still while the machine sleeps, and the wall clock may be set back. */
  async #wait(ms: number, endsEarly = (): boolean => false): Promise<void> {
    const { time } = this.#parts;
    const endMs = time.now() + ms;
    for (let leftMs = ms; leftMs > 0; leftMs = Math.min(leftMs - WAKE_MS, endMs - time.now())) {
      if (endsEarly()) return;
      await time.sleep(Math.min(leftMs, WAKE_MS));
    }
  }

  async #dueInMs(): Promise<number> {
    const { path, time, nodeName, founding, awaited } = this.#parts;
    const nowMs = time.now();
    const bucket = await path.bucketOf(founding());
    this.#bucket = bucket;
    const backups = await bucket.backups();
    if (backups.length > 0) await this.#promote();
    if (backups.length > 0 && Math.abs(nowMs - this.#demandedMs) >= DEMAND_EVERY_MS)
      await this.#demand(nowMs);
    const inOrder = [...backups, afterRollback(backups) ?? []].flat();
    const newest = inOrder.findLast(({ timeMs }) => timeMs < nowMs + CLOCKS_MS);
    this.#newestMs = newest?.timeMs ?? null;
    const isMarked = await this.#maybeMark(newest?.lastIndex ?? 0);
    const everyMs = Math.min(this.#schedule.everyMs, awaited() ? AWAITED_EVERY_MS : Infinity);
    const dueInMs = (this.#newestMs ?? 0) + everyMs - nowMs;
    if (dueInMs > 0) return isMarked ? dueInMs : Math.min(dueInMs, RETRY_MS);
    const { node, atMs } = runningOf(await bucket.store.get(RUNNING_KEY));
    return node === nodeName || atMs > nowMs + CLOCKS_MS ? 0 : atMs + RUNNING_MS - nowMs;
  }

  /**
   * Marks the removed records as backed up if a backup up to `lastIndex` covers them. False if storing
   * the mark fails.
   */
  async #maybeMark(lastIndex: number): Promise<boolean> {
    const { awaited, markBackup } = this.#parts;
    return lastIndex < (awaited()?.index ?? Infinity) || markBackup(lastIndex);
  }

  /** A failure does not hold up the backup. The doctor reports it, and the next check tries again. */
  async #promote(): Promise<void> {
    const { path, promotion, notice } = this.#parts;
    const wanted = promotion();
    if (wanted === null) return;
    const { heirOf, ...successor } = wanted;
    const isPromoted = await path.promoteOnce(successor, heirOf).catch(() => null);
    this.#pollMs = isPromoted === null ? PROMOTING_POLL_MS : POLL_MS;
    if (isPromoted)
      notice({ level: "info", what: "backups-promoted", facts: { to: this.#bucket.name } });
  }

  /** A failure does not hold up the backup. Members write the same object, which some stores throttle. */
  async #demand(nowMs: number): Promise<void> {
    const demanding = this.#bucket.demandKeep(this.#schedule.keepMs);
    this.#demandedMs = await demanding.then(
      () => nowMs,
      () => this.#demandedMs,
    );
  }

  async #takeOne(): Promise<void> {
    const { take, notice, time } = this.#parts;
    const bucket = this.#bucket;
    await this.#note(time.now());
    try {
      const { key, backup, files, bytes } = await take(bucket, async () => {
        if (time.now() - this.#notedMs >= RUNNING_EVERY_MS) await this.#note(time.now());
      });
      await this.#promote();
      this.#newestMs = Date.parse(backup.time);
      const { index: lastIndex, endOffset } = backup.end;
      const facts = { backup: `${bucket.name}/${key}`, lastIndex, endOffset, files, bytes };
      notice({ level: "info", what: "backup-stored", facts });
    } finally {
      // Not deleted: backups need no permission to delete.
      await this.#note(0);
    }
    if (this.#parts.isCopy?.() !== true) await this.#prune();
  }

  async #prune(): Promise<void> {
    const [bucket, { notice, time }] = [this.#bucket, this.#parts];
    const { keepMs } = this.#schedule;
    if (keepMs === null || Math.abs(time.now() - this.#pruneFailedMs) < PRUNE_SLACK_MS) return;
    const from = bucket.name;
    try {
      const deleted = await bucket.prune(keepMs, PRUNE_SLACK_MS);
      if (deleted > 0) notice({ level: "info", what: "backups-deleted", facts: { from, deleted } });
    } catch (error) {
      // The new backup is fine. The next attempt would read all manifests again, so it waits a day.
      this.#pruneFailedMs = time.now();
      const facts = { from, why: describeError(error) };
      notice({ level: "warn", what: "backups-not-deleted", facts });
    }
  }

  /** Says that this member is taking a backup at this time; 0 once it is not. */
  async #note(atMs: number): Promise<void> {
    const { nodeName } = this.#parts;
    this.#notedMs = atMs;
    const text = JSON.stringify({ node: nodeName, atMs });
    // The object only saves work, and a locked bucket refuses to replace it.
    await this.#bucket.store.put(RUNNING_KEY, Buffer.from(text)).catch(() => undefined);
  }
}

interface Running {
  readonly node: string;
  readonly atMs: number;
}

/** An object that cannot be read counts as missing. */
function runningOf(note: Uint8Array | null): Running {
  const nobody = { node: "", atMs: 0 };
  try {
    const { node, atMs } = JSON.parse(Buffer.from(note ?? []).toString("utf8"));
    return typeof node === "string" && Number.isSafeInteger(atMs) ? { node, atMs } : nobody;
  } catch {
    return nobody;
  }
}
