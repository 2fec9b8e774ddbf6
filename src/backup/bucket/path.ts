// One path of object storage with the backups of a cluster, and of those that were restored or
// recovered from it. Each cluster has its own folder, so none continues or deletes another's backups.
//
//   backups/, files/, ...           the first cluster (manifest.ts)
//   clusters/<identity>/...         each later one, with the same layout
//   production.json                 the clusters that have replaced the first one, in order
//
// A trial restore looks like a real one, so a cluster replaces another only when an operator says so.

import type { ObjectInfo, ObjectStore } from "../../adapters/object-store/object-store.ts";
import { Subfolder } from "../../adapters/object-store/subfolder.ts";
import { Failure } from "../../core/base/failure.ts";
import { sharesAncestor } from "../../core/entries/founding.ts";
import { afterRollback, BackupBucket, listAll } from "./bucket.ts";
import type { BackupKeys } from "./keys.ts";
import {
  CLUSTERS_PREFIX,
  decodeProduction,
  encodeObject,
  type ListedBackup,
  PRODUCTION_KEY,
  type Successor,
} from "./manifest.ts";

/** A cluster that has complete backups in the path. */
export interface ClusterBackups {
  readonly founding: string;
  readonly bucket: BackupBucket;
  readonly oldest: ListedBackup;
  readonly newest: ListedBackup;
  /** See `afterRollback`. */
  readonly rolledBack: ListedBackup | null;
}

export interface ChosenCluster {
  readonly bucket: BackupBucket;
  /** The other clusters that have made backups since production's first. */
  readonly others: readonly ClusterBackups[];
}

/** The path has the backups of a cluster from which this one does not descend. */
export class PathTaken extends Failure {}

const CHOOSE = "give the address of the backup that you want instead of the path";

export class BackupPath {
  /** The backups of the first cluster. */
  readonly first: BackupBucket;

  constructor(store: ObjectStore, keys: BackupKeys | null) {
    this.first = new BackupBucket(store, keys);
  }

  get name(): string {
    return this.first.name;
  }

  /** Where the backups of a cluster are, or will be. Rejects with PathTaken. */
  async bucketOf(founding: string | null): Promise<BackupBucket> {
    const owner = (await this.first.cluster())?.founding ?? null;
    if (owner === founding) return this.first;
    // Somebody may have deleted the backups of the first cluster.
    const known = owner ?? (await this.#laterClusters())[0];
    if (known === undefined) return this.first;
    if (founding !== null && sharesAncestor(founding, known)) return this.#subfolderOf(founding);
    const what = `it has the backups of cluster ${known}, and this is ${founding ?? "another"}`;
    throw new PathTaken(`${this.name}: ${what}: choose another path`);
  }

  /** The cluster whose backups a restore from this path takes; null if the path is empty. */
  async production(): Promise<string | null> {
    const last = (await this.#successors()).at(-1) ?? (await this.first.cluster());
    return last?.founding ?? (await this.#laterClusters())[0] ?? null;
  }

  /** Makes restores take this cluster's backups. It must have one. */
  async promote(successor: Successor): Promise<void> {
    if ((await this.production()) === successor.founding) return;
    const content = { version: 1, successors: [...(await this.#successors()), successor] } as const;
    await this.first.store.put(PRODUCTION_KEY, Buffer.from(encodeObject(content, null)));
  }

  /**
   * Promotes a cluster that was restored or recovered as production, once it has a backup. It never
   * undoes a later promotion. `heirOf` is set if the cluster is production only if that one was.
   */
  async promoteOnce(successor: Successor, heirOf: string | null): Promise<boolean> {
    const { founding, sinceMs } = successor;
    const successors = await this.#successors();
    if (successors.some((each) => each.founding === founding || each.sinceMs > sinceMs))
      return false;
    const production = await this.production();
    if (production === founding || !(await this.#hasBackups(founding))) return false;
    if (heirOf !== null && heirOf !== production) return false;
    await this.promote(successor);
    return true;
  }

  /** The clusters with backups, by the time of their first. */
  async clusters(): Promise<ClusterBackups[]> {
    const later = (await this.#laterClusters()).map((id) => [id, this.#subfolderOf(id)] as const);
    const found: ClusterBackups[] = [];
    for (const [id, bucket] of [[null, this.first] as const, ...later]) {
      const backups = await bucket.backups();
      const [oldest, newest] = [backups[0], backups.at(-1)];
      if (oldest === undefined || newest === undefined) continue;
      // A corrupt cluster.json must not stand in the way of a restore.
      const founding = id ?? (await bucket.cluster().catch(nullIfCorrupt))?.founding ?? "unknown";
      found.push({ founding, bucket, oldest, newest, rolledBack: afterRollback(backups) });
    }
    return found.sort((a, b) => a.oldest.writtenMs - b.oldest.writtenMs);
  }

  /**
   * The backups for a restore: those of production, or of the cluster that was production at `untilMs`.
   * Rejects if another cluster has a newer backup, because only the operator knows which one is right.
   */
  async choose(untilMs: number | null): Promise<ChosenCluster> {
    const all = await this.clusters();
    const successors = await this.#successors();
    if (all.length === 0 && successors.length === 0) return { bucket: this.first, others: [] };
    const line = [{ cluster: all.find(({ bucket }) => bucket === this.first), sinceMs: 0 }];
    for (const { founding, sinceMs } of successors) {
      const cluster = all.find((each) => each.founding === founding);
      // If a cluster has got the mark back, those in between were trials.
      const earlier =
        cluster === undefined ? -1 : line.findIndex((each) => each.cluster === cluster);
      if (earlier === -1) line.push({ cluster, sinceMs });
      else line.splice(earlier + 1);
    }
    const production = line.at(-1)?.cluster;
    const newestMs = production?.newest.writtenMs ?? 0;
    if (production === undefined || all.some(({ newest }) => newest.writtenMs > newestMs))
      throw new Failure(this.#describeChoice(all, production), "bad-input");
    if (production.rolledBack !== null) {
      const lines = [
        `${this.name}: a later backup has a shorter log than an earlier one, as after a disk was rolled back`,
        describeNewest(production),
        describeNewest({ ...production, newest: production.rolledBack }),
        CHOOSE,
      ];
      throw new Failure(lines, "bad-input");
    }
    const others = all.filter(
      (each) => each !== production && each.newest.writtenMs >= production.oldest.writtenMs,
    );
    if (untilMs === null) return { bucket: production.bucket, others };
    // If the backups of that time's cluster end earlier, its successor has inherited the log.
    const reaching = line
      .slice(line.findLastIndex(({ sinceMs }) => sinceMs <= untilMs))
      .find(({ cluster }) => cluster !== undefined && cluster.newest.timeMs >= untilMs);
    return { bucket: (reaching?.cluster ?? production).bucket, others };
  }

  #describeChoice(all: readonly ClusterBackups[], production?: ClusterBackups): string[] {
    const what =
      production === undefined
        ? "it has no backup of the cluster that is marked as production"
        : "its newest backup is not of the cluster that is marked as production";
    return [
      `${this.name}: ${what}`,
      ...all.map((each) => describeNewest(each, each === production)),
      CHOOSE,
    ];
  }

  async #hasBackups(founding: string): Promise<boolean> {
    const bucket = await this.bucketOf(founding).catch(nullIfCorrupt);
    return bucket !== null && (await bucket.backups()).length > 0;
  }

  async #successors(): Promise<readonly Successor[]> {
    const bytes = await this.first.store.get(PRODUCTION_KEY);
    if (bytes === null) return [];
    return decodeProduction(`${this.name}/${PRODUCTION_KEY}`, bytes).successors;
  }

  async #laterClusters(): Promise<string[]> {
    const idOf = ({ key }: ObjectInfo) =>
      /^([0-9a-f]{32})\//.exec(key.slice(CLUSTERS_PREFIX.length))?.[1] ?? [];
    return [...new Set((await listAll(this.first.store, CLUSTERS_PREFIX)).flatMap(idOf))];
  }

  #subfolderOf(founding: string): BackupBucket {
    const { store, keys } = this.first;
    return new BackupBucket(new Subfolder(store, CLUSTERS_PREFIX + founding), keys);
  }
}

/** One line with the time and the address of a cluster's newest backup. */
export function describeNewest({ bucket, newest }: ClusterBackups, isProduction = false): string {
  const time = new Date(newest.timeMs).toISOString();
  return `  ${time}  ${bucket.name}/${newest.key}${isProduction ? "  (production)" : ""}`;
}

function nullIfCorrupt(error: unknown): null {
  if (error instanceof Failure) return null;
  throw error;
}
