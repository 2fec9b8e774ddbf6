// `cairn restore` and `cairn backup verify`: read a backup and check every byte. A restore creates
// a new cluster of one node. The directory gets its files only after the whole backup was verified.

import { randomBytes } from "node:crypto";
import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import { refusalOfName, splitAddress } from "../../agent/config/member-names.ts";
import { keyIdsOf, splitBackupAddress } from "../../backup/bucket/manifest.ts";
import {
  bucketSource,
  type ChosenBackup,
  chosenBackup,
  namedBackup,
  untilOf,
} from "../../backup/bucket/source.ts";
import { BackupCheck } from "../../backup/check.ts";
import {
  BACKUP_MANIFEST_FILE,
  type BackupManifest,
  decodeBackupManifest,
} from "../../backup/format/manifest.ts";
import { type Gap, type Losses, noLosses } from "../../backup/rewind/losses.ts";
import {
  type OlderBackup,
  PointInTime,
  type TakeContent,
} from "../../backup/rewind/point-in-time.ts";
import { type BackupSource, sourceOf } from "../../backup/tar.ts";
import { decodeUtf8 } from "../../base/encoding/utf8.ts";
import type { NodeId, WallMs } from "../../base/ids.ts";
import type { LogPoint } from "../../entries/entry.ts";
import { termAfterLoss } from "../../entries/founding.ts";
import type { Identity } from "../../log/protocol.ts";
import { describeOffsets, filesAndBytes, mebibytes } from "../../offline/log-files.ts";
import { makeCluster, type NewEnd, type NewLog } from "../../offline/new-cluster.ts";
import { freeDirectory, hasLogEntries } from "../../offline/new-directory.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { grouped, Progress, printNote, printResult } from "../../terminal/terminal.ts";
import { startHint } from "../hints.ts";
import { type BucketFlags, withBucket } from "./bucket.ts";

export interface RestoreFlags extends BucketFlags {
  readonly until?: string;
  readonly ifEmpty?: boolean;
  readonly ifNode?: string;
  readonly nodeName?: string;
  readonly address?: string;
  readonly json?: boolean;
}

export interface VerifyBackupFlags extends BucketFlags {
  readonly json?: boolean;
}

/** A backup that was verified. */
export interface VerifiedBackup {
  readonly manifest: BackupManifest;
  readonly check: BackupCheck;
}

export async function runVerifyBackup(from: string, flags: VerifyBackupFlags): Promise<void> {
  const { json } = flags;
  const { manifest, check } = await verifyBackup(from, flags);
  if (check.missing !== null) throw new CommandError(`${from}: ${check.missing}`);
  const { nodeName, lastIndex, endOffset, startOffset, time } = manifest;
  const { entries, bytes } = check;
  const { files, ...fields } = manifest;
  const size = filesAndBytes(files.length, bytes);
  const facts = { whole: true, ...fields, files: files.length, entries, bytes };
  await printResult({ json: json === true }, facts, [
    `${from}: the log of ${nodeName} up to entry ${grouped(lastIndex)}, taken ${time}`,
    `offsets ${grouped(startOffset)} to ${grouped(endOffset)}, ${grouped(entries)} entries, ` +
      `${size}: whole`,
  ]);
}

/** Throws a CommandError that says what is wrong with the backup. */
export async function verifyBackup(from: string, flags: BucketFlags = {}): Promise<VerifiedBackup> {
  return withSource(from, flags, null, (source) => {
    return readAll(source, "verified", async () => undefined);
  });
}

/** `untilMs`: the backup only needs the log up to this time. */
function withSource<Result>(
  from: string,
  flags: BucketFlags,
  untilMs: number | null,
  use: (source: BackupSource, older?: OlderBackup) => Promise<Result>,
): Promise<Result> {
  if (!isBucketAddress(from)) return sourceOf(from).then(use);
  const { base, key } = splitBackupAddress(from);
  return withBucket(base, from, flags, async (bucket) => {
    const backup: ChosenBackup =
      key === null ? await chosenBackup(bucket, untilMs) : await namedBackup(bucket, key);
    const keyIds = keyIdsOf(backup);
    if (bucket.keys !== null && keyIds.length === 0) {
      const what = "this backup is not encrypted; if you expect that, leave the flag out";
      throw new CommandError(`--key-file: ${what}`, EXIT.usage);
    }
    if (bucket.keys !== null && keyIds.some((id) => id !== bucket.keys?.first.id)) {
      printNote(`this backup needs the keys ${keyIds.join(", ")}; ${bucket.keys.describe()}`);
    }
    const { olderIndex: index = 0, older: address, earlier } = backup;
    const reader = (of: BackupSource) => async (take: TakeContent) => {
      return (await readAll(of, "restored", take)).check.state;
    };
    const older = { index, address, read: earlier && reader(bucketSource(bucket, earlier)) };
    return use(bucketSource(bucket, backup), older).catch((error: unknown) => {
      if (!(error instanceof CommandError) || backup.older === undefined) throw error;
      throw new CommandError([...error.lines, olderHint(backup.older)], error.exitCode);
    });
  });
}

const olderHint = (address: string): string => `the last backup before that time is ${address}`;

export async function runRestore(
  from: string,
  directory: string,
  flags: RestoreFlags,
): Promise<void> {
  const skip = (why: string) => printResult(flags, { skipped: why }, `not restored: ${why}`);
  const { ifNode, ifEmpty, nodeName } = flags;
  if (ifNode !== undefined && ifNode !== nodeName) return skip(`${nodeName} is not ${ifNode}`);
  if (ifEmpty === true && (await hasLogEntries(directory))) return skip(`${directory} has a log`);
  await printRestored(await restore(from, directory, flags), flags);
}

export interface Restored extends VerifiedBackup, Omit<Losses, "trims"> {
  readonly into: string;
  readonly identity: Identity;
  readonly end: NewEnd;
  /** After the last restored entry. */
  readonly point: LogPoint;
  /** The address of the last backup before `--until`. */
  readonly older: string | undefined;
}

/** Throws a CommandError that says what is wrong with the backup. Then nothing is created. */
export async function restore(
  from: string,
  directory: string,
  flags: RestoreFlags,
): Promise<Restored> {
  checkAddress(flags.address);
  const into = await freeDirectory(directory, directory, "log");
  const untilMs = untilOf(flags.until);
  return withSource(from, flags, untilMs, (source, older = { index: 0 }) =>
    fromSource(source, into, flags, older),
  );
}

async function fromSource(
  source: BackupSource,
  into: string,
  flags: RestoreFlags,
  older: OlderBackup,
): Promise<Restored> {
  // In a tar stream the name comes last, but the directory needs it first.
  const nodeName = (flags.nodeName ?? source.manifest?.nodeName ?? null) as NodeId | null;
  if (nodeName === null) {
    throw new CommandError("--node-name: missing; it is required for a tar stream", EXIT.usage);
  }
  const wrong = refusalOfName(nodeName);
  if (wrong !== null) throw new CommandError(`--node-name: ${wrong}`, EXIT.usage);
  const clusterId = randomBytes(16).toString("hex");
  const identity: Identity = { clusterId, nodeName, instanceId: randomBytes(16).toString("hex") };
  return makeCluster(into, identity, async (log) => {
    return { ...(await fill(log, older, source, identity, flags)), into, identity };
  });
}

async function fill(
  log: NewLog,
  older: OlderBackup,
  source: BackupSource,
  identity: Identity,
  flags: RestoreFlags,
): Promise<Omit<Restored, "into" | "identity">> {
  const untilMs = untilOf(flags.until);
  const cut = untilMs === null ? null : new PointInTime(untilMs, older, (kept) => log.take(kept));
  const whole = await readAll(source, "restored", (content) => (cut ?? log).take(content));
  const { manifest, check } = whole;
  const { point } = cut ?? check;
  const { trims, ...losses } = (await cut?.end(check)) ?? { ...noLosses(), trims: check.trims };
  await log.appendControls(trims);
  const term = termAfterLoss(Math.max(manifest.term, manifest.lastTerm), Date.now() as WallMs);
  const address = flags.address ?? manifest.address;
  const { clusterId, nodeName, instanceId, time } = manifest;
  const { index: lastIndex, term: lastTerm, endOffset } = point;
  const until = flags.until === undefined ? {} : { until: flags.until };
  const record = {
    version: 1,
    backup: { time, clusterId, nodeName, instanceId, lastIndex, lastTerm, endOffset, ...until },
    to: { ...identity, term },
  };
  // The backup has no state of a user's state machine at its end. The next start applies the log.
  const at = check.point;
  const isWhole = point.index === at.index;
  const isKnown = isWhole && !manifest.hasMachine && at.index > manifest.baseIndex;
  const checkpoint = isKnown ? { at, state: check.state.encodeCommitted() } : null;
  const end = { term, address, record, checkpoint };
  return { ...whole, end, point, older: older.address, ...losses };
}

function describeGap({ topic, partition, startOffset, endOffset }: Gap): string {
  const offsets =
    endOffset === Infinity
      ? `any from offset ${startOffset}`
      : describeOffsets(startOffset, endOffset);
  return `  topic ${topic}, partition ${partition}: ${offsets}`;
}

function warnOf(losses: Omit<Losses, "trims">): void {
  const warn = (what: string, lines: readonly string[]) => {
    if (lines.length > 0) printNote([`warning: ${what}:`, ...lines].join("\n"));
  };
  const { missing, doubtful, compacted, hidden, rewound, reconfigured, exactUntil } = losses;
  const indented = (name: string) => `  ${name}`;
  warn(
    "these records of that time are missing; they were removed before the backup was taken",
    missing.map(describeGap),
  );
  warn(
    "these records are in no backup, and may be from before that time",
    doubtful.map(describeGap),
  );
  warn("compaction may have removed values or tombstones of that time", compacted.map(describeGap));
  warn(
    "some of these records are restored as aborted, although they may have been committed by then; " +
      "the markers of their transactions are gone",
    hidden.map(describeGap),
  );
  if (hidden.length > 0 && exactUntil !== undefined)
    printNote(`all transactions are known with --until ${exactUntil}`);
  warn("these consumers are restored to an earlier position", rewound.map(indented));
  if (rewound.length > 0 && exactUntil !== undefined)
    printNote(`to have no record processed twice, restore with --until ${exactUntil}`);
  warn("these topics have the settings of a later time", reconfigured.map(indented));
}

/** Reads every file in order, then the manifest. Awaits `each` before it reads the next file. */
async function readAll(
  source: BackupSource,
  label: string,
  each: TakeContent,
): Promise<VerifiedBackup> {
  const check = new BackupCheck(null);
  const progress = new Progress(label, source.bytes);
  let manifest: BackupManifest | null = null;
  try {
    for await (const { name, bytes } of source.files) {
      if (manifest !== null) throw new CommandError(`${name} comes after ${BACKUP_MANIFEST_FILE}`);
      if (name === BACKUP_MANIFEST_FILE) {
        manifest = decodeBackupManifest(decodeUtf8(bytes) ?? "");
        continue;
      }
      await each(check.file(name, bytes));
      const total = source.bytes === null ? "" : ` of ${mebibytes(source.bytes)}`;
      progress.update(check.bytes, `${mebibytes(check.bytes)}${total}`);
    }
  } finally {
    progress.stop();
  }
  if (manifest === null) {
    throw new CommandError(`it is incomplete: ${BACKUP_MANIFEST_FILE}, the last file, is missing`);
  }
  check.end(manifest);
  return { manifest, check };
}

function checkAddress(address: string | undefined): void {
  if (address === undefined || splitAddress(address) !== null) return;
  throw new CommandError(`--address: expected host:port, got "${address}"`, EXIT.usage);
}

async function printRestored(
  { into, identity, manifest, check, end, point, ...losses }: Restored,
  flags: RestoreFlags,
): Promise<void> {
  const { nodeName } = identity;
  const { entries, bytes } = check;
  const { index, endOffset, timestamp } = point;
  const isWhole = index === check.point.index;
  const time = isWhole ? manifest.time : new Date(timestamp).toISOString();
  const count = isWhole ? `all ${grouped(entries)}` : "the";
  const facts = { directory: into, ...end.record, entries, bytes, address: end.address };
  if (check.missing !== null) printNote(`warning: ${check.missing}; all others are here`);
  warnOf(losses);
  if (losses.missing.length > 0 && losses.older !== undefined) printNote(olderHint(losses.older));
  if (isWhole && (untilOf(flags.until) ?? 0) > Math.max(Date.parse(time), timestamp)) {
    printNote(`warning: the backup is of ${time}; records from then to ${flags.until} are missing`);
  }
  await printResult(flags, { ...facts, ...losses }, [
    `${into} is a cluster of one: ${count} entries up to ${grouped(index)}, ` +
      `offset ${grouped(endOffset)}, as of ${time}, verified.`,
    ...startHint(nodeName, end.address, into),
  ]);
}
