// `cairn backup`: copies the log of a running node to a directory or a tar stream, and checks every
// byte on the way. An interrupted backup is removed, or ends without its manifest, so that it
// cannot pass for a complete one.

import { setTimeout as sleep } from "node:timers/promises";
import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import type { BackupBucket } from "../../backup/bucket/bucket.ts";
import type { TakenBackup } from "../../backup/bucket/upload.ts";
import { BackupCheck } from "../../backup/check.ts";
import { objectsNeededBy } from "../../backup/objects.ts";
import { filesAndBytes, mebibytes } from "../../backup/offline/log-files.ts";
import type { VerifiedBackup } from "../../backup/restore.ts";
import { sha256Of } from "../../backup/sha256.ts";
import { BackupCopy } from "../../backup/take.ts";
import { type BackupTarget, STREAM, withTarget } from "../../backup/tar.ts";
import { stopperOf } from "../../client/abort-signals.ts";
import { type BackupHead, type CairnClient, CairnError } from "../../client/client.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { parseSize } from "../../core/base/encoding/units.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { ProgressBar, printNote, printResult, Rate } from "../../terminal/terminal.ts";
import { findTarget, type Target, withClient } from "../connect.ts";
import type { ClusterFlags } from "../hints.ts";
import { type BucketFlags, backUpTo, describeReach, printTaken, withBucket } from "./bucket.ts";
import { withConfigFile } from "./config-flags.ts";
import { describeNeeds } from "./offloaded.ts";

export interface BackupFlags extends ClusterFlags, BucketFlags {
  readonly to?: string;
  readonly configFile?: string;
  readonly production?: boolean;
  readonly rate?: string;
  readonly json?: boolean;
}

/** With a lower rate the node would close the stream, as if the client had gone. */
const RATE_MIN = 64 * 1024;

export async function runBackup(given: BackupFlags, version: string): Promise<void> {
  const flags = await withConfigFile(given);
  if (flags.to === undefined) {
    throw new CommandError(
      "--to: name a directory, s3://bucket/path, or - for standard output",
      EXIT.usage,
    );
  }
  if (flags.production === true && !isBucketAddress(flags.to))
    throw new CommandError("--production: it is only for an s3:// path", EXIT.usage);
  const rate = rateOf(flags.rate);
  const cluster = findTarget(flags);
  if (isBucketAddress(flags.to)) {
    const taken = await backUpToBucket(flags.to, flags, cluster, { version, rate });
    await printTaken(taken.bucket, taken.backup, taken.isProduction, flags.json === true);
    return;
  }
  const interrupted = stopperOf(undefined, ["SIGINT"]);
  const { signal } = interrupted;
  try {
    const copied = await withTarget(flags.to, (target) =>
      withClient(cluster, {}, async (client) => {
        try {
          return await copyAndCheck(client, target, { version, rate, signal });
        } catch (error) {
          throw await withAdvice(error, client);
        }
      }),
    );
    await print(copied, flags.to, flags.json === true);
  } catch (error) {
    if (signal.aborted)
      throw new CommandError("interrupted: the incomplete backup was removed", EXIT.interrupted);
    throw error;
  }
}

export async function backUpToBucket(
  to: string,
  flags: BackupFlags,
  cluster: Target,
  {
    version,
    rate,
    isScheduled = false,
  }: Omit<CopyOptions, "signal"> & { readonly isScheduled?: boolean },
): Promise<{
  readonly bucket: BackupBucket;
  readonly backup: TakenBackup;
  readonly isProduction: boolean;
}> {
  return withBucket(to, "--to", flags, async (path, signal) => {
    let pace: RateLimit | null = null;
    const received = async (bytes: number, head: BackupHead) => {
      pace ??= new RateLimit(rate, head.bytes, signal);
      await pace.add(bytes);
    };
    try {
      const parts = { version, received, signal, isScheduled };
      return await withClient(cluster, {}, async (client) => {
        const founding = await foundingOf(client);
        const bucket = founding === null ? path.first : await path.bucketOf(founding);
        const backup = await backUpTo(bucket, client, parts).catch(async (error: unknown) => {
          throw await withAdvice(error, client);
        });
        const own = backup.backup.founding;
        if (flags.production === true) await path.promote({ founding: own, sinceMs: Date.now() });
        const isProduction = (await path.production()) === own;
        if (!isProduction) printNote(NOT_PRODUCTION);
        return { bucket, backup, isProduction };
      });
    } finally {
      (pace as RateLimit | null)?.stop();
    }
  });
}

const NOT_PRODUCTION =
  "warning: this path marks another cluster as production. After `--production` or a recovery in place, " +
  "the agent moves the mark within a minute. Otherwise, if this cluster replaces the other, run `cairn backup --production`";

/** Null if it is not known. The backup itself checks that its folder is this cluster's. */
async function foundingOf(client: CairnClient): Promise<string | null> {
  try {
    return (await client.status()).founding || null;
  } catch (error) {
    if (error instanceof CairnError && error.code === "permission-denied") return client.cluster;
    throw error;
  }
}

/** Another member's copy may be fine. */
async function withAdvice(error: unknown, client: CairnClient): Promise<unknown> {
  if (!(error instanceof CairnError)) return error;
  const { code, message } = error;
  if (!["backup-ended", "damaged", "disk-failed", "disk-full", "not-serving"].includes(code)) {
    return error;
  }
  const servers = await client.servers().catch(() => []);
  if (servers.length <= 1) return error;
  return new CommandError([
    `${message} [${code}]`,
    "back up another member instead: name it with --addr",
  ]);
}

/** Bytes per second. Null for no limit. */
export function rateOf(text: string | undefined): number | null {
  if (text === undefined) return null;
  const rate = parseSize(text);
  if (rate >= RATE_MIN) return rate;
  const form = "bytes a second, 64K at least, such as 20M";
  throw new CommandError(`--rate: expected ${form}, got "${text}"`, EXIT.usage);
}

interface CopyOptions {
  readonly version: string;
  readonly rate: number | null;
  readonly signal: AbortSignal;
}

async function copyAndCheck(
  client: CairnClient,
  target: BackupTarget,
  { version, rate, signal }: CopyOptions,
): Promise<VerifiedBackup> {
  const begunMs = Date.now();
  const events = client.backup({ signal });
  const first = await events.next();
  if (first.done === true || first.value.kind !== "head") {
    throw new CommandError("the node's response has no header; does it run another version?");
  }
  const { head } = first.value;
  const check = new BackupCheck(head, sha256Of);
  const copy = new BackupCopy(head, check);
  const pace = new RateLimit(rate, head.bytes, signal);
  try {
    for await (const event of events) {
      const file = event.kind === "bytes" || event.kind === "file" ? copy.take(event) : null;
      if (event.kind === "bytes") await pace.add(event.bytes.length);
      if (file !== null) await target.file(file.name, file.bytes);
    }
  } finally {
    pace.stop();
  }
  const { name, bytes, manifest } = copy.end(version, begunMs);
  await target.file(name, bytes);
  return { manifest, check };
}

/** Limits the rate and shows the progress. */
class RateLimit {
  readonly #rate: number | null;
  readonly #signal: AbortSignal;
  readonly #progress: ProgressBar;
  readonly #total: number;
  readonly #since = new Rate();
  #bytes = 0;

  constructor(rate: number | null, total: number, signal: AbortSignal) {
    this.#rate = rate;
    this.#signal = signal;
    this.#total = total;
    this.#progress = new ProgressBar("backing up", total);
  }

  async add(bytes: number): Promise<void> {
    this.#bytes += bytes;
    const speed = `${mebibytes(this.#since.of(this.#bytes))}/s`;
    const done = Math.min(this.#bytes, this.#total);
    this.#progress.update(done, `${mebibytes(this.#bytes)} of ${mebibytes(this.#total)}, ${speed}`);
    if (this.#rate === null) return;
    const aheadMs = (this.#bytes / this.#rate - this.#since.seconds) * 1000;
    if (aheadMs > 1) await sleep(aheadMs, undefined, { signal: this.#signal });
  }

  stop(): void {
    this.#progress.stop();
  }
}

async function print(
  { manifest, check }: VerifiedBackup,
  to: string,
  asJson: boolean,
): Promise<void> {
  const { nodeName, lastIndex, endOffset, files, ...rest } = manifest;
  const bytes = files.reduce((sum, file) => sum + file.bytes, 0);
  const needs = describeNeeds(objectsNeededBy(check.state), manifest.time);
  const facts = {
    ...rest,
    nodeName,
    lastIndex,
    endOffset,
    files: files.length,
    bytes,
    ...needs.facts,
  };
  const where = to === STREAM ? "standard output" : to;
  const what = filesAndBytes(files.length, bytes);
  const words = [
    `${where}: the log of ${nodeName} up to entry ${grouped(lastIndex)}, verified: ${what}`,
    describeReach(endOffset),
    ...needs.lines,
  ];
  // Standard output may be the backup itself.
  if (to === STREAM) {
    for (const line of asJson ? [JSON.stringify(facts)] : words) printNote(line);
  } else await printResult({ json: asJson }, facts, words);
}
