// Backups in object storage for the commands `backup`, `backup verify`, `backup list` and
// `restore`: opens the bucket, shows what fails meanwhile, and ends it all with Ctrl-C.

import { StoreError } from "../../adapters/object-store/object-store.ts";
import type { UploadSettings } from "../../adapters/object-store/open.ts";
import { hostMemory, shareMemory } from "../../agent/config/memory-shares.ts";
import type { BackupMessage } from "../../api/service/requests/backups.ts";
import type { BackupBucket } from "../../backup/bucket/bucket.ts";
import { keyIdsOf, splitBackupAddress } from "../../backup/bucket/manifest.ts";
import { openBackupPath, randomSuffix } from "../../backup/bucket/open.ts";
import type { BackupPath } from "../../backup/bucket/path.ts";
import { namedBackup } from "../../backup/bucket/source.ts";
import { type TakenBackup, takeBackup } from "../../backup/bucket/upload.ts";
import { filesAndBytes } from "../../backup/offline/log-files.ts";
import { stopperOf } from "../../client/abort-signals.ts";
import type { BackupHead, CairnClient } from "../../client/client.ts";
import { CairnError } from "../../client/client.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { explainProblem } from "../../core/base/problems.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { Output, printNote } from "../../terminal/terminal.ts";
import { backupOf, withConfigFile } from "./config-flags.ts";

export interface BucketFlags extends UploadSettings {
  readonly s3Endpoint?: string;
  readonly s3CredentialsDir?: string;
  readonly keyFile?: string;
}

/** A failure is printed again after this time. */
const REPEAT_MS = 10_000;

export async function withBucket<Result>(
  address: string,
  named: string,
  { s3Endpoint, s3CredentialsDir, keyFile, ...uploads }: BucketFlags,
  use: (path: BackupPath, signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const interrupted = stopperOf(undefined, ["SIGINT"]);
  const { signal } = interrupted;
  let printedMs = Number.NEGATIVE_INFINITY;
  const failed = (error: StoreError) => {
    if (performance.now() - printedMs < REPEAT_MS) return;
    printedMs = performance.now();
    printNote(`${error.message}: trying again`);
  };
  let isExpiryPrinted = false;
  const expires = (expiry: string) => {
    if (!isExpiryPrinted) printNote(`warning: ${explainProblem("backups-expire", expiry)}`);
    isExpiryPrinted = true;
  };
  const key = keyFile === undefined ? null : { path: keyFile, named: "--key-file" };
  const place = {
    address,
    named,
    endpoint: s3Endpoint ?? null,
    credentialsDir: s3CredentialsDir ?? null,
    keyFile: key,
    uploads,
  };
  try {
    return await use(await openBackupPath(place, { signal, failed, expires }), signal);
  } catch (error) {
    if (signal.aborted) throw new CommandError("interrupted", EXIT.interrupted);
    throw error instanceof StoreError ? new CommandError(error.message) : error;
  } finally {
    interrupted.abort();
  }
}

export interface BucketBackupParts {
  readonly version: string;
  /** Called with the bytes that were received; resolves when more may come. */
  readonly received: (bytes: number, head: BackupHead) => Promise<void>;
  readonly signal: AbortSignal;
  /** Set if the bucket is the members' backup-to. Their settings then already keep the backup's offloaded objects. */
  readonly isScheduled?: boolean;
}

export function backUpTo(
  bucket: BackupBucket,
  client: CairnClient,
  { version, received, signal, isScheduled = false }: BucketBackupParts,
): Promise<TakenBackup> {
  return takeBackup({
    bucket,
    version,
    open: (known) => client.backup({ signal, known, isScheduled }) as AsyncIterable<BackupMessage>,
    // The node closes the stream of a client that waits too long for the bucket. The next stream
    // continues.
    mayContinue: (error) => {
      return error instanceof CairnError && ["backup-ended", "unreachable"].includes(error.code);
    },
    now: Date.now,
    random: randomSuffix,
    segmentBytes: shareMemory(null, hostMemory()).backupFileBytes,
    received,
  });
}

export async function printTaken(
  { name }: BackupBucket,
  { key, backup, files, bytes }: TakenBackup,
  production: boolean,
  asJson: boolean,
): Promise<void> {
  const { files: all, end, nodeName, ...facts } = backup;
  const total = all.reduce((sum, file) => sum + file.bytes, 0);
  const written = { files, bytes };
  const json = { backup: `${name}/${key}`, nodeName, ...facts, ...end, production };
  const output = new Output();
  if (asJson) {
    const whole = { files: all.length, bytes: total, written };
    await output.line(JSON.stringify({ ...json, ...whole }));
  } else {
    const what = `the log of ${nodeName} up to entry ${grouped(end.index)}`;
    await output.line(`${name}/${key}: ${what}: ${filesAndBytes(all.length, total)}`);
    await output.line(
      `${filesAndBytes(files, bytes)} verified and written now; ${describeReach(end.endOffset)}`,
    );
    if (!production) await output.line("a restore from this path would not take this backup");
  }
  await output.flush();
}

export async function runListBackups(
  path: string | undefined,
  given: BucketFlags & { readonly configFile?: string; readonly json?: boolean },
): Promise<void> {
  const flags = await withConfigFile(given);
  const address = backupOf(path, flags);
  const { base, key: only } = splitBackupAddress(address);
  await withBucket(base, address, flags, async (path) => {
    const clusters = only === null ? await path.clusters() : [];
    const production = clusters.length > 1 ? await path.production() : clusters[0]?.founding;
    // Production comes last, where scripts look for the newest backup.
    const others = clusters.filter(({ founding }) => founding !== production);
    const inOrder = [...others, ...clusters.filter(({ founding }) => founding === production)];
    const backups = [];
    for (const { bucket } of only === null ? inOrder : [{ bucket: path.first }]) {
      const isProduction = others.every((other) => other.bucket !== bucket);
      for (const backup of await bucket.backups())
        if (only === null || backup.key === only) backups.push({ ...backup, bucket, isProduction });
    }
    if (backups.length === 0) throw new CommandError(`${address} has no complete backup`);
    const output = new Output();
    for (const { bucket, isProduction, key, timeMs, lastIndex } of backups) {
      const time = new Date(timeMs).toISOString();
      const keys = bucket.keys === null ? null : await keysOf(bucket, key);
      const json = {
        backup: key,
        address: `${bucket.name}/${key}`,
        time,
        lastIndex,
        ...keys,
        ...(others.length > 0 && { isProduction }),
      };
      const words = [
        time,
        `up to entry ${grouped(lastIndex)}`,
        ...describeKeys(keys),
        ...(isProduction ? [] : ["not production"]),
        json.address,
      ];
      await output.line(flags.json === true ? JSON.stringify(json) : words.join("  "));
    }
    await output.flush();
  });
}

interface NeededKeys {
  readonly keyIds: readonly string[];
  /** The ids of keys that the key file lacks. */
  readonly missingKeyIds: readonly string[];
}

async function keysOf(bucket: BackupBucket, key: string): Promise<NeededKeys> {
  const keyIds = keyIdsOf(await namedBackup(bucket, key));
  return { keyIds, missingKeyIds: keyIds.filter((id) => bucket.keys?.get(id) === null) };
}

function describeKeys(keys: NeededKeys | null): string[] {
  if (keys === null) return [];
  if (keys.keyIds.length === 0) return ["not encrypted"];
  return keys.keyIds.map((id) => `key ${id}${keys.missingKeyIds.includes(id) ? " (missing)" : ""}`);
}

/** `endOffset` is that of the topic `default`, which many clusters do not use. */
export function describeReach(endOffset: number): string {
  const reach = endOffset > 0 ? `, up to offset ${grouped(endOffset)} of default` : "";
  return `it has every record that was acknowledged before it began${reach}`;
}
