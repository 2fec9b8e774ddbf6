// The backups of one cluster in object storage: lists, reads and deletes them.

import type {
  ObjectInfo,
  ObjectPage,
  ObjectStore,
} from "../../adapters/object-store/object-store.ts";
import { assert } from "../../core/base/assert.ts";
import { Failure } from "../../core/base/failure.ts";
import type { BackupKeys } from "./keys.ts";
import {
  BACKUPS_PREFIX,
  type BucketBackup,
  type BucketCluster,
  CLUSTER_KEY,
  decodeBackup,
  decodeCluster,
  encodeObject,
  FILES_PREFIX,
  KEEP_PREFIX,
  type ListedBackup,
  listedBackup,
  UNFINISHED_KEY,
} from "./manifest.ts";

const HOUR_MS = 3_600_000;
/** No backup takes longer (BACKUP_TIME_MAX). */
export const BACKUP_MS_MAX = 24 * HOUR_MS;
/**
 * A file that no backup names may belong to one that is being made. That backup uses no file that
 * was older than a day when it began, so after three days nothing can need it.
 */
const UNNAMED_MS = 3 * BACKUP_MS_MAX;
const DEMAND_MS = 24 * HOUR_MS;

export async function listAll(store: ObjectStore, prefix: string): Promise<ObjectInfo[]> {
  const all: ObjectInfo[] = [];
  let token: string | null = null;
  do {
    const page: ObjectPage = await store.list(prefix, token);
    all.push(...page.objects);
    token = page.next;
  } while (token !== null);
  return all;
}

/**
 * The latest backup that has a shorter log than the newest, although it began after that one was
 * complete. The node's disk was then rolled back. `backups` is the result of `BackupBucket.backups`.
 */
export function afterRollback(backups: readonly ListedBackup[]): ListedBackup | null {
  const newest = backups.at(-1);
  if (newest === undefined) return null;
  const later = backups
    .filter(
      ({ lastIndex, writtenMs }) => lastIndex < newest.lastIndex && writtenMs > newest.writtenMs,
    )
    .flatMap((backup) => listedBackup({ ...backup, bytes: 0 }) ?? [])
    .filter(({ timeMs }) => timeMs > Math.max(newest.writtenMs, newest.timeMs));
  return later.sort((a, b) => a.writtenMs - b.writtenMs).at(-1) ?? null;
}

export class BackupBucket {
  readonly store: ObjectStore;
  readonly keys: BackupKeys | null;

  constructor(store: ObjectStore, keys: BackupKeys | null) {
    this.store = store;
    this.keys = keys;
  }

  get name(): string {
    return this.store.name;
  }

  /** The cluster that these backups belong to; null while there are none. */
  async cluster(): Promise<BucketCluster | null> {
    const bytes = await this.store.get(CLUSTER_KEY);
    if (bytes !== null) return decodeCluster(`${this.name}/${CLUSTER_KEY}`, bytes);
    // It is the oldest object, so a lifecycle rule deletes it first.
    const newest = (await this.backups()).at(-1);
    const backup = newest === undefined ? null : await this.read(newest.key);
    return backup === null ? null : { ...backup, version: 1 };
  }

  /** Throws a Failure if the path has another cluster's backups. False if it has no owner. */
  async checkOwner(founding: string | null): Promise<boolean> {
    const owner = await this.cluster();
    if (owner === null || owner.founding === founding) return owner !== null;
    const what = `it has the backups of cluster ${owner.founding}, and this is ${founding ?? "another"}`;
    throw new Failure(`${this.name}: ${what}: choose another path`);
  }

  /** Makes the path this cluster's. Throws as `checkOwner` does. */
  async claim(cluster: BucketCluster): Promise<void> {
    if (await this.checkOwner(cluster.founding)) return;
    const bytes = Buffer.from(encodeObject(cluster, null));
    if (!(await this.store.put(CLUSTER_KEY, bytes, true))) await this.checkOwner(cluster.founding);
  }

  /**
   * All complete backups, the oldest first. A longer log is newer: a machine whose clock was ahead
   * may have made an older backup, which then counts as old as the next one.
   */
  async backups(): Promise<ListedBackup[]> {
    const found = (await listAll(this.store, BACKUPS_PREFIX)).map(listedBackup);
    const listed = found.filter((backup) => backup !== null);
    listed.sort((a, b) => a.lastIndex - b.lastIndex || a.timeMs - b.timeMs);
    let nextMs = Number.POSITIVE_INFINITY;
    const corrected = listed.reverse().map((backup) => {
      nextMs = Math.min(nextMs, backup.timeMs);
      return { ...backup, timeMs: nextMs };
    });
    return corrected.reverse();
  }

  async files(): Promise<Map<string, ObjectInfo>> {
    const objects = await listAll(this.store, FILES_PREFIX);
    return new Map(objects.map((object) => [object.key, object]));
  }

  /** Null if it was deleted meanwhile. */
  async read(key: string): Promise<BucketBackup | null> {
    const bytes = await this.store.get(key);
    return bytes === null ? null : decodeBackup(`${this.name}/${key}`, bytes, this.keys);
  }

  /** Null also if it is corrupt. A store that fails still rejects: the backup may be fine. */
  readIfIntact(key: string): Promise<BucketBackup | null> {
    return this.read(key).catch((error: unknown) => {
      if (error instanceof Failure) return null;
      throw error;
    });
  }

  /** For a day, no member deletes younger backups, not even one in a copy of the cluster. Null: none at all. */
  async demandKeep(keepMs: number | null): Promise<void> {
    const ms = String(keepMs ?? Number.MAX_SAFE_INTEGER);
    await this.store.put(KEEP_PREFIX + ms, Buffer.from(ms));
  }

  /**
   * Deletes the backups that are older than `ownMs` and than any member demands,
   * and the files that no other backup names.
   * Always keeps the newest, and any that a backup under way may continue: those that were the
   * newest within the last day. Returns how many backups were deleted.
   *
   * The time is that of the newest backup, as far as the clocks of the store and of its machine
   * both show it. So one wrong clock costs a day at most. Call it after a backup.
   *
   * Pruning reads every kept manifest, so it waits until a backup has been expired for `slackMs`.
   * The bucket alone shows when that is, so members share the work and restarts do not delay it.
   */
  async prune(ownMs: number, slackMs = 0): Promise<number> {
    const listed = await this.backups();
    const nowMs = nowOf(listed);
    const isDue = (keepMs: number) =>
      slackMs === 0 || expiredOf(listed, keepMs, nowMs - slackMs).length > 0;
    if (!isDue(ownMs)) return 0;
    const keepMs = Math.max(ownMs, await this.#demandedKeep(nowMs));
    if (!isDue(keepMs)) return 0;
    // The files are listed first, so that the backups include all that were complete by then.
    const files = await this.files();
    const backups = await this.backups();
    const old = expiredOf(backups, keepMs, nowMs);
    const unnamed = new Map(
      [...files].filter(([, { writtenMs }]) => writtenMs < nowMs - UNNAMED_MS),
    );
    const kept = backups.filter((backup) => !old.includes(backup));
    const interrupted = (await listAll(this.store, UNFINISHED_KEY)).filter(
      ({ key, writtenMs }) => key === UNFINISHED_KEY && writtenMs >= nowMs - UNNAMED_MS,
    );
    if (!(await this.#spare(unnamed, [...kept, ...interrupted]))) return 0;
    let deleted = 0;
    try {
      for (const { key } of old) {
        assert(key !== backups.at(-1)?.key, "the newest backup stays", key);
        await this.store.remove(key);
        deleted++;
      }
    } finally {
      // A locked bucket refuses to delete young objects. The older files must go all the same.
      if (await this.#spare(unnamed, old.slice(deleted))) {
        const oldestFirst = [...unnamed.values()].sort((a, b) => a.writtenMs - b.writtenMs);
        for (const { key } of oldestFirst) await this.store.remove(key);
      }
    }
    return deleted;
  }

  /** The longest time for which a running member keeps backups. */
  async #demandedKeep(nowMs: number): Promise<number> {
    const demands = (await listAll(this.store, KEEP_PREFIX)).filter(
      ({ writtenMs }) => writtenMs > nowMs - DEMAND_MS,
    );
    return Math.max(0, ...demands.map(({ key }) => Number(key.slice(KEEP_PREFIX.length)) || 0));
  }

  /**
   * Takes the files that these manifests name out of `unnamed`. Rejects if one cannot be read. False if
   * one is gone: another pruning may be at work, or the store fails to find what it lists.
   */
  async #spare(
    unnamed: Map<string, ObjectInfo>,
    manifests: readonly { readonly key: string }[],
  ): Promise<boolean> {
    for (const { key } of manifests) {
      const backup = await this.read(key);
      if (backup === null) return false;
      for (const { object } of backup.files) unnamed.delete(object);
    }
    return true;
  }
}

/** The time of the newest backup; 0 without one. */
function nowOf(backups: readonly ListedBackup[]): number {
  const newest = backups.at(-1);
  return newest === undefined ? 0 : Math.min(newest.writtenMs, newest.timeMs + BACKUP_MS_MAX);
}

/** The backups that are older than `keepMs`, and were not the newest within the last day. */
function expiredOf(
  backups: readonly ListedBackup[],
  keepMs: number,
  nowMs: number,
): ListedBackup[] {
  return backups.filter(({ writtenMs }, at) => {
    const next = backups[at + 1];
    if (next === undefined || writtenMs >= nowMs - keepMs) return false;
    return next.writtenMs < nowMs - BACKUP_MS_MAX;
  });
}
