// An agent's use of the place of its backups (setting backup-to): scheduled backups of this node's
// log, and the newest backup for a node that joins its cluster with an empty log.

import { setTimeout as sleep } from "node:timers/promises";
import type { EarlierBackup } from "../api/backup-format/files.ts";
import { Caller } from "../api/service/caller.ts";
import type { BackupMessage, BackupRequests } from "../api/service/requests/backups.ts";
import { BackupBucket } from "../backup/bucket/bucket.ts";
import { BackupKeys } from "../backup/bucket/keys.ts";
import { isLogEmpty, loadBackup } from "../backup/bucket/load.ts";
import { type BucketUse, openBackupPath, randomSuffix } from "../backup/bucket/open.ts";
import { BackupPath } from "../backup/bucket/path.ts";
import {
  type Promotion,
  ScheduledBackups,
  type ScheduledParts,
} from "../backup/bucket/schedule.ts";
import { takeBackup } from "../backup/bucket/upload.ts";
import { productionMarkIn } from "../backup/offline/new-cluster.ts";
import type { Fault } from "../core/base/faults.ts";
import type { LogIndex, NodeId } from "../core/base/ids.ts";
import type { Founding } from "../core/entries/founding.ts";
import type { BackupFinding } from "../core/node/protocol.ts";
import { BACKUP_RUNS } from "../core/node/requests/backups.ts";
import { isMarkedAsCopy } from "../core/node/settings/copy-mark.ts";
import type { NodeStatus } from "../core/ports/client-requests.ts";
import type { Telemetry } from "../core/ports/telemetry.ts";
import { describeError } from "../terminal/exit.ts";
import type { AgentConfig, BackupConfig } from "./config/config.ts";

export interface ScheduleParts {
  readonly version: string;
  /** Copies this node's log without an access check. */
  readonly requests: BackupRequests;
  readonly status: () => NodeStatus;
  readonly markBackup: ScheduledParts["markBackup"];
}

/** How long the start of an empty node waits for the place of its backups. */
const POLL_MS_MAX = 10_000;
const RETRY_MS = 5000;

export class AgentBackups {
  readonly #config: AgentConfig;
  readonly #place: BackupConfig;
  readonly #telemetry: Telemetry;
  readonly #stopped = new AbortController();
  #checked: BackupPath | null = null;
  #schedule: ScheduledBackups | null = null;

  constructor(config: AgentConfig, place: BackupConfig, telemetry: Telemetry) {
    this.#config = config;
    this.#place = place;
    this.#telemetry = telemetry;
  }

  /** The place, as in the settings. */
  get to(): string {
    return this.#place.to;
  }

  /** When the newest backup there began, in ms since 1970; 0 while none is known. */
  readonly newestMs = (): number => this.#schedule?.newestMs ?? 0;

  /**
   * Call it before the node starts. Loads the newest backup if the node is about to join the cluster
   * `joins`. Otherwise tells an empty node about backups, also later if the store is slow or down:
   * until then the node may join a cluster, but not bootstrap one. Rejects with a CommandError if
   * the settings are wrong.
   */
  async beforeStart(joins: Founding | null, tell: (finding: BackupFinding) => void): Promise<void> {
    const path = await this.#open();
    if (joins !== null) {
      // Without the backup, the node still must not found another cluster.
      if (!(await this.#load(path, joins))) tell(findingOf(path, joins.id, null));
      return;
    }
    if (!(await isLogEmpty(this.#config.dataDir))) return;
    tell({ ...findingOf(path, null, null), isUnknown: true });
    await new Promise<void>((start) => {
      setTimeout(start, POLL_MS_MAX).unref();
      this.#poll(tell, start).then(start, start);
    });
  }

  /** The ids of the keys. Rejects if the settings or their files are wrong. Sends nothing. */
  async keyIds(): Promise<readonly string[]> {
    return (await this.#open()).first.keys?.ids ?? [];
  }

  /** Opens the backup path with the current keys. All calls share one store, with the first call's callbacks. */
  async openForChecks(failed: () => void, expires: BucketUse["expires"]): Promise<BackupPath> {
    this.#checked ??= await this.#open(failed, expires);
    return new BackupPath(this.#checked.first.store, this.#presentKeys());
  }

  /** Reads the keys again, because they may have been rotated. Throws if their file is wrong. */
  #presentKeys(): BackupKeys | null {
    const { keyFile } = this.#place;
    return keyFile === null ? null : BackupKeys.read(keyFile, "backup-key-file");
  }

  /** Asks until the store answers or the node has joined. Rejects when the agent stops. */
  async #poll(tell: (finding: BackupFinding) => void, refused: () => void): Promise<void> {
    const { signal } = this.#stopped;
    const report = (error: unknown) => {
      const remedy = "an empty node bootstraps no cluster until it can read backup-to";
      const facts = { from: this.to, why: describeError(error), remedy };
      this.#telemetry.notice({ level: "warn", what: "backups-unknown", facts });
    };
    const path = await this.#open(report);
    do {
      try {
        const founding = await path.production();
        const backups = founding === null ? [] : await (await path.bucketOf(founding)).backups();
        return tell(findingOf(path, founding, backups.at(-1)?.lastIndex ?? null));
      } catch (error) {
        signal.throwIfAborted();
        report(error);
        refused();
      }
      await sleep(RETRY_MS, undefined, { signal });
    } while (await isLogEmpty(this.#config.dataDir).catch(() => true));
  }

  /** False if it failed, which is only reported. */
  async #load(path: BackupPath, founding: Founding): Promise<boolean> {
    const { dataDir: directory, nodeName, clusterId } = this.#config;
    const from = path.name;
    this.#telemetry.notice({ level: "info", what: "backup-loading", facts: { from } });
    try {
      const node = { directory, nodeName: nodeName as NodeId, clusterId, founding };
      const bucket = await path.bucketOf(founding.id);
      const { time: takenAt, end } = await loadBackup(bucket, node);
      const facts = { from, takenAt, lastIndex: end.index, endOffset: end.endOffset };
      this.#telemetry.notice({ level: "info", what: "backup-loaded", facts });
      return true;
    } catch (error) {
      if (this.#stopped.signal.aborted) return false;
      const facts = { from, why: describeError(error) };
      this.#telemetry.notice({ level: "warn", what: "backup-not-loaded", facts });
      return false;
    }
  }

  /** Begins the schedule. */
  async schedule({ version, requests, status, markBackup }: ScheduleParts): Promise<void> {
    const { signal } = this.#stopped;
    const schedule = new ScheduledBackups(this.#place, {
      path: await this.#open(),
      nodeName: this.#config.nodeName,
      founding: () => status().founding?.id ?? null,
      promotion: () => this.#promotionOf(status().founding),
      take: ({ store }, received) => {
        return takeBackup({
          bucket: new BackupBucket(store, this.#presentKeys()),
          version,
          open: (known) => messagesOf(requests, known),
          mayContinue: (error) => error instanceof NodeFault && error.code === "backup-ended",
          now: Date.now,
          random: randomSuffix,
          received,
          segmentBytes: this.#config.memory.backupFileBytes,
        });
      },
      isBusy: (error) => error instanceof NodeFault && error.message.startsWith(BACKUP_RUNS.what),
      role: () => {
        const { state, role, leader } = status();
        if (state !== "serving" || leader === null) return null;
        return role === "leader" ? "leader" : "other";
      },
      awaited: () => status().awaitedBackup ?? null,
      markBackup,
      isCopy: () => isMarkedAsCopy(status().settings ?? {}),
      notice: (notice) => this.#telemetry.notice(notice),
      time: {
        now: Date.now,
        sleep: (ms) => sleep(ms, undefined, { signal }),
        random: Math.random,
      },
    });
    this.#schedule = schedule;
    schedule.run().catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
  }

  #promotionOf(founding: Founding | null | undefined): Promotion | null {
    const mark = founding && productionMarkIn(this.#config.dataDir, founding.clusterId);
    if (!founding || !mark) return null;
    const heirOf = mark === "inherited" ? founding.madeOf : null;
    return { founding: founding.id, sinceMs: founding.at, heirOf };
  }

  close(): void {
    this.#stopped.abort();
  }

  /** `failed` is called for each failure after which an operation is tried again. */
  #open(
    failed = ({ message: why }: Error): void => {
      this.#telemetry.notice({ level: "warn", what: "backup-delayed", facts: { why } });
    },
    expires?: BucketUse["expires"],
  ): Promise<BackupPath> {
    const { to: address, endpoint, credentialsDir, keyFile } = this.#place;
    const key = keyFile === null ? null : { path: keyFile, named: "backup-key-file" };
    const place = {
      address,
      named: "backup-to",
      endpoint,
      credentialsDir,
      keyFile: key,
      uploads: this.#config,
    };
    return openBackupPath(place, { signal: this.#stopped.signal, failed, expires });
  }
}

function findingOf(
  { name: place }: BackupPath,
  founding: string | null,
  lastIndex: number | null,
): BackupFinding {
  return { kind: "backup", founding, place, lastIndex: lastIndex as LogIndex | null };
}

/** The node has ended the stream. */
class NodeFault extends Error {
  readonly code: Fault["code"];

  constructor(fault: Fault) {
    super("what" in fault ? `${fault.what} [${fault.code}]` : `[${fault.code}]`);
    this.code = fault.code;
  }
}

/** The stream of a backup, read from the node as fast as it is consumed. */
export async function* messagesOf(
  requests: BackupRequests,
  known: EarlierBackup,
): AsyncGenerator<BackupMessage, void, undefined> {
  const caller = new Caller(null);
  const held: { message: BackupMessage | null; end: { readonly fault: Fault | null } | null } = {
    message: null,
    end: null,
  };
  let changed = (): void => undefined;
  let taken = (): void => undefined;
  let isOver = false;
  const write = (message: BackupMessage) => {
    if (isOver) return null;
    held.message = message;
    changed();
    return new Promise<void>((resolve) => {
      taken = resolve;
    });
  };
  const ended = requests.stream(caller, { write }, known).then((fault) => {
    held.end = { fault };
    changed();
  });
  try {
    for (;;) {
      const { message, end } = held;
      if (message !== null) {
        held.message = null;
        yield message;
        taken();
      } else if (end === null) {
        await new Promise<void>((resolve) => {
          changed = resolve;
        });
      } else {
        if (end.fault !== null) throw new NodeFault(end.fault);
        return;
      }
    }
  } finally {
    isOver = true;
    caller.leave();
    taken();
    await ended;
  }
}
