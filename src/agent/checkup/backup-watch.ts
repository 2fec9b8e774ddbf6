// Checks whether this member could restore the newest backup. It reads the manifest and lists the
// objects, but downloads none. While other members take the backups, nothing else would show that.

import type { DirectStore } from "../../api/service/requests/offload.ts";
import type { BackupBucket } from "../../backup/bucket/bucket.ts";
import type { BackupPath } from "../../backup/bucket/path.ts";
import { writerOf } from "../../core/entries/offload.ts";
import type { NodeHost } from "../../core/node/ports.ts";
import type { StoreResult } from "../../core/ports/object-store.ts";
import type { AgentBackups } from "../agent-backups.ts";
import type { Warning } from "./start-warnings.ts";

/** Longer than the usual hour between backups, each of which makes a check due on its member. */
const EVERY_MS = 4_000_000;
/** Requests cost money, and the console asks for the status all the time. So it gets a burst of checks, and then one a minute. */
const ASKED_EVERY_MS = 60_000;
const BURST = 20;
/** A check that takes this long may outlast the status that began it. */
const SLOW_MS = 500;
/** The result of a slow check is reused for this long, so that the doctor gets it by asking again. */
const REUSED_MS = 3000;
/** The store retries for minutes. It counts as unreadable after this many errors in one check. */
const FAILURES_MAX = 3;
const UNREADABLE: Warning = { what: "backup-path-unreadable" };

export type WatchedBackups = Pick<AgentBackups, "newestMs" | "openForChecks">;

export class BackupWatch {
  problems: readonly Warning[] = [];
  /** When the newest backup that a check has seen began; 0 for none. */
  newestMs = 0;
  readonly #backups: WatchedBackups;
  readonly #host: NodeHost;
  readonly #offloaded: DirectStore | null;
  #checking: Promise<void> | null = null;
  #dueMs = 0;
  /** Each check on demand moves this time ahead. */
  #spentUntilMs = 0;
  #reusedUntilMs = 0;
  #failures = 0;
  /** The warning about a lifecycle rule that this check has found, if any. */
  #expiring: Warning[] = [];

  constructor(backups: WatchedBackups, host: NodeHost, offloaded: DirectStore | null) {
    this.#backups = backups;
    this.#host = host;
    this.#offloaded = offloaded;
  }

  /** Whether a check runs and has no verdict yet, so that `problems` are those of an earlier one. */
  get isPending(): boolean {
    return this.#checking !== null && this.#failures < FAILURES_MAX;
  }

  /** Makes a check due, because keys, credentials or backups have changed. */
  invalidate(): void {
    this.#dueMs = 0;
  }

  /** Begins a check if one is due. Resolves when none runs. */
  async poll(): Promise<void> {
    const founding = this.#host.status().founding?.id;
    if (founding !== undefined && performance.now() >= this.#dueMs)
      this.#checking ??= this.#check(founding).finally(() => {
        this.#checking = null;
      });
    await this.#checking;
  }

  /** Checks now, unless a check runs, a slow one has just ended, or too many were demanded. */
  async demand(): Promise<void> {
    const nowMs = performance.now();
    const isRecent = this.#checking !== null || nowMs < this.#reusedUntilMs;
    if (!isRecent && this.#spentUntilMs - nowMs <= BURST * ASKED_EVERY_MS) {
      this.#spentUntilMs = Math.max(this.#spentUntilMs, nowMs) + ASKED_EVERY_MS;
      this.invalidate();
    }
    await this.poll();
  }

  async #check(founding: string): Promise<void> {
    const startMs = performance.now();
    this.#dueMs = startMs + EVERY_MS;
    this.#failures = 0;
    this.#expiring = [];
    const failed = (): void => {
      if (++this.#failures >= FAILURES_MAX) this.problems = [UNREADABLE];
    };
    try {
      const path = await this.#backups.openForChecks(failed, (detail) => {
        this.#expiring = [{ what: "backups-expire", detail }];
      });
      this.problems = [...(await this.#examine(path, founding)), ...this.#expiring];
    } catch (error) {
      const { PathTaken } = await import("../../backup/bucket/path.ts");
      this.problems = [error instanceof PathTaken ? { what: "backup-path-taken" } : UNREADABLE];
    }
    const endMs = performance.now();
    if (endMs - startMs >= SLOW_MS) this.#reusedUntilMs = endMs + REUSED_MS;
    if (this.problems.length > 0) this.#dueMs = Math.min(this.#dueMs, endMs + ASKED_EVERY_MS);
  }

  async #examine(path: BackupPath, founding: string): Promise<Warning[]> {
    const problems = await this.#examineNewest(await path.bucketOf(founding));
    // A restored cluster becomes production with its first backup.
    if (this.newestMs === 0 || (await path.production()) === founding) return problems;
    return [...problems, { what: "backup-not-production" }];
  }

  async #examineNewest(bucket: BackupBucket): Promise<Warning[]> {
    const hadBackup = this.#backups.newestMs() > 0;
    const newest = (await bucket.backups()).at(-1);
    this.newestMs = newest !== undefined && newest.timeMs <= Date.now() ? newest.timeMs : 0;
    if (newest === undefined)
      return hadBackup ? [{ what: "backup-damaged", detail: "it was deleted" }] : [];
    const backup = await bucket.readIfIntact(newest.key);
    if (backup === null)
      return [{ what: "backup-damaged", detail: `${newest.key} cannot be read` }];
    const problems: Warning[] = [];
    // The manifest is written last, so a later listing has all its objects.
    const stored = await bucket.files();
    const lost = backup.files.filter(({ object, bytes }) => stored.get(object)?.bytes !== bytes);
    if (lost[0] !== undefined) {
      const detail = `${lost.length} of its ${backup.files.length} objects are missing or have another size, such as ${lost[0].object}`;
      problems.push({ what: "backup-damaged", detail });
    }
    // PERF: manifests need zod, which an agent without backups does not load.
    const { keyIdsOf } = await import("../../backup/bucket/manifest.ts");
    const keyIds = keyIdsOf(backup).filter((id) => !bucket.keys?.get(id));
    if (keyIds.length > 0) problems.push({ what: "backup-key-missing", detail: keyIds.join(", ") });
    return [...problems, ...(await this.#examineOffloaded(backup.end.index))];
  }

  /** A backup only refers to offloaded records. The node itself reports a store that fails. */
  async #examineOffloaded(lastIndex: number): Promise<Warning[]> {
    if (this.#offloaded === null) return [];
    const needed = (): string[] => this.#host.survey?.()?.objectsUpTo(lastIndex) ?? [];
    const unseen = new Set(needed());
    for (const writer of new Set([...unseen].map(writerOf))) {
      let token: string | null = null;
      do {
        const page: StoreResult = await this.#offloaded.perform({
          kind: "list",
          prefix: `${writer}/`,
          token,
        });
        if (page.kind !== "listed") return [];
        for (const { name } of page.objects) unseen.delete(name);
        token = page.next;
      } while (token !== null);
    }
    // Retention may have deleted some meanwhile.
    const lost = unseen.size === 0 ? [] : needed().filter((name) => unseen.has(name));
    return lost.length === 0
      ? []
      : [{ what: "offloaded-objects-missing", detail: `${lost.length}` }];
  }
}
