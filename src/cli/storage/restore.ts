// `cairn restore` and `cairn backup verify`: read a backup and check every byte. A restore creates
// a new cluster of one node. The directory gets its files only after the whole backup was verified.

import { randomBytes } from "node:crypto";
import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import { refusalOfName, splitAddress } from "../../agent/config/member-names.ts";
import type { BackupSource } from "../../api/backup-format/source.ts";
import { keyIdsOf, splitBackupAddress } from "../../backup/bucket/manifest.ts";
import { describeNewest } from "../../backup/bucket/path.ts";
import {
  bucketSource,
  type ChosenBackup,
  chosenBackup,
  namedBackup,
  untilOf,
} from "../../backup/bucket/source.ts";
import { BackupCheck } from "../../backup/check.ts";
import {
  DamagedObjectsError,
  describeDamaged,
  findDamaged,
  type NeededObjects,
  objectsNeededBy,
} from "../../backup/objects.ts";
import { filesAndBytes, mebibytes } from "../../backup/offline/log-files.ts";
import { makeCluster } from "../../backup/offline/new-cluster.ts";
import { freeDirectory, hasLogEntries } from "../../backup/offline/new-directory.ts";
import type { NewLog } from "../../backup/offline/new-log.ts";
import { finish } from "../../backup/offline/procedure.ts";
import {
  endsBefore,
  type RestoredLog,
  type RestoreSources,
  readBackup,
  restoreInto,
  type VerifiedBackup,
} from "../../backup/restore.ts";
import { adviseTime, describeLosses, type RewindLosses } from "../../backup/rewind/losses.ts";
import { sha256Of } from "../../backup/sha256.ts";
import { sourceOf } from "../../backup/tar.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { Failure } from "../../core/base/failure.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Identity } from "../../core/log/protocol.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { ProgressBar, printNote, printResult, printWarning } from "../../terminal/terminal.ts";
import { checkAlone } from "./alone.ts";
import { type BucketFlags, withBucket } from "./bucket.ts";
import { backupOf, flagsOfAgent, withConfigFile } from "./config-flags.ts";
import { describeNextSteps, describeSuspended } from "./next-steps.ts";
import {
  describeBorrowed,
  describeNeeds,
  describeNewer,
  describeUnread,
  type ObjectFlags,
  withObjectCheck,
} from "./offloaded.ts";
import { describeGaps, type GapFlags, parseGapSizes } from "./offset-gaps.ts";
import { failIfIncomplete, remindOfLosses, shortfallOf } from "./shortfalls.ts";

export interface RestoreFlags extends BucketFlags, ObjectFlags, GapFlags {
  readonly configFile?: string;
  readonly allowMissing?: boolean;
  readonly until?: string;
  readonly exact?: boolean;
  readonly production?: boolean;
  readonly ifEmpty?: boolean;
  readonly aloneIn?: string;
  readonly ifNode?: string;
  readonly nodeName?: string;
  readonly address?: string;
  readonly json?: boolean;
}

interface Sources extends RestoreSources {
  /** Reads the same backup from its beginning. Standard input cannot do that. */
  again(): Promise<BackupSource>;
}

export interface VerifyBackupFlags extends BucketFlags, ObjectFlags {
  readonly configFile?: string;
  readonly json?: boolean;
}

export const newCheck = () => new BackupCheck(null, sha256Of);

export async function runVerifyBackup(
  path: string | undefined,
  given: VerifyBackupFlags,
): Promise<void> {
  const flags = { checkObjects: "full", ...(await withConfigFile(given)) };
  const from = backupOf(path, flags);
  const { json } = flags;
  const { manifest, check, objects } = await verifyBackup(from, flags);
  if (check.missing !== null) throw new CommandError(`${from}: ${check.missing}`);
  const { nodeName, lastIndex, endOffset, startOffset, time } = manifest;
  const { entries, bytes } = check;
  const { files, ...fields } = manifest;
  const size = filesAndBytes(files.length, bytes);
  const needs = describeNeeds(objects, time, flags);
  const offsets = `default has offsets ${grouped(startOffset)} to ${grouped(endOffset)}, `;
  const unread = describeUnread(objects, flags);
  const whole = unread.length === 0 ? true : null;
  const facts = { whole, ...fields, files: files.length, entries, bytes, ...needs.facts };
  const verdict = whole ? "whole" : "its own files are intact";
  await printResult({ json: json === true }, facts, [
    `${from}: the log of ${nodeName} up to entry ${grouped(lastIndex)}, taken ${time}`,
    `${endOffset > 0 ? offsets : ""}${grouped(entries)} entries, ${size}: ${verdict}`,
    ...needs.lines,
    ...unread,
  ]);
}

/** Throws a Failure that says what is wrong with the backup. */
export async function verifyBackup(
  from: string,
  flags: VerifyBackupFlags = {},
): Promise<VerifiedBackup & { readonly objects: NeededObjects | null }> {
  return withObjectCheck(flags, async (check) => {
    const verified = await withSources(from, flags, null, ({ source }) =>
      finish(readBackup(withProgress("verified", source), newCheck())),
    );
    const objects = objectsNeededBy(verified.check.state);
    const damaged = objects === null ? [] : await finish(findDamaged(objects, check));
    if (objects === null || damaged.length === 0) return { ...verified, objects };
    const advice = "its own files are intact: `restore --allow-missing` restores the other records";
    throw new DamagedObjectsError(objects, damaged, advice);
  });
}

/** `untilMs`: the backup only needs the log up to this time. */
export function withSources<Result>(
  from: string,
  flags: BucketFlags,
  untilMs: number | null,
  use: (sources: Sources, older?: string) => Promise<Result>,
): Promise<Result> {
  if (!isBucketAddress(from))
    return sourceOf(from).then((source) => use({ source, again: () => sourceOf(from) }));
  const { base, key } = splitBackupAddress(from);
  return withBucket(base, from, flags, async (path) => {
    const { bucket, others } =
      key === null ? await path.choose(untilMs) : { bucket: path.first, others: [] };
    if (others.length > 0) {
      const what =
        "warning: other clusters have backed up to this path at the same time as production:";
      printNote([what, ...others.map((each) => describeNewest(each))]);
    }
    const backup: ChosenBackup =
      key === null ? await chosenBackup(bucket, untilMs) : await namedBackup(bucket, key);
    const keyIds = keyIdsOf(backup);
    if (bucket.keys !== null && keyIds.length === 0) {
      const what =
        "this backup is not encrypted; if you expect that, leave the flag out, and any --config-file with a key";
      throw new CommandError(`--key-file: ${what}`, EXIT.usage);
    }
    if (bucket.keys !== null && keyIds.some((id) => id !== bucket.keys?.first.id)) {
      printNote(`this backup needs the keys ${keyIds.join(", ")}; ${bucket.keys.describe()}`);
    }
    const { olderIndex, older } = backup;
    const earlier =
      backup.earlier && withProgress("restored", bucketSource(bucket, backup.earlier));
    const again = async () => bucketSource(bucket, backup);
    const sources = { source: bucketSource(bucket, backup), olderIndex, earlier, again };
    return use(sources, older).catch((error: unknown) => {
      if (!(error instanceof Failure) || backup.older === undefined) throw error;
      throw new OlderBackupExists(error, backup.older);
    });
  });
}

const olderHint = (address: string): string => `the last backup before that time is ${address}`;

/** A restore to a time has failed, but there is a backup from before that time. */
export class OlderBackupExists extends Failure {
  readonly older: string;

  constructor({ lines, reason }: Failure, older: string) {
    super([...lines, olderHint(older)], reason);
    this.older = older;
  }
}

export async function runRestore(
  from: string,
  directory: string,
  given: RestoreFlags,
): Promise<void> {
  const flags = { ...(await flagsOfAgent(given)), ...given };
  const skip = (why: string) => printResult(flags, { skipped: why }, `not restored: ${why}`);
  const { ifNode, ifEmpty, nodeName } = flags;
  if (ifNode !== undefined && ifNode !== nodeName) return skip(`${nodeName} is not ${ifNode}`);
  if (ifEmpty === true && (await hasLogEntries(directory))) return skip(`${directory} has a log`);
  if (flags.aloneIn !== undefined) await checkAlone(flags.aloneIn, flags.address);
  const findUnaccepted = (restored: RestoredLog): readonly string[] =>
    flags.allowMissing === true ? [] : shortfallOf(restored, untilOf(flags.until)).mayBeLost;
  const restored = await restore(from, directory, flags, (log) => {
    warnOf(log);
    // Fails before the log is written. Otherwise a second run, as when Kubernetes restarts the
    // container, would find the log and succeed.
    if (ifEmpty === true) failIfIncomplete(findUnaccepted(log), `${directory} was left empty`);
  });
  await printRestored(restored, flags);
  failIfIncomplete(findUnaccepted(restored), `${directory} has the rest, and can be used`);
}

export interface Restored extends RestoredLog {
  readonly into: string;
  readonly identity: Identity;
  /** The address of the last backup before `--until`. */
  readonly older: string | undefined;
}

/**
 * Throws a CommandError that says what is wrong with the backup. Then nothing is created. `warn` is
 * called before the directory gets its log, and may throw too.
 */
export async function restore(
  from: string,
  directory: string,
  flags: RestoreFlags,
  warn: (restored: RestoredLog) => void = () => undefined,
): Promise<Restored> {
  const isExact = flags.exact === true;
  if (isExact && flags.until === undefined)
    throw new CommandError("--exact: it needs --until", EXIT.usage);
  checkAddress(flags.address);
  const gapSizes = parseGapSizes(flags);
  const into = await freeDirectory(directory, directory, "log");
  const ms = untilOf(flags.until);
  const until = ms === null ? null : { ms, text: String(flags.until), isExact };
  const allowsMissing = flags.allowMissing === true;
  const options = { until, address: flags.address, now: Date.now, newCheck, allowsMissing };
  return withObjectCheck(flags, (objects) =>
    withSources(from, flags, ms, (sources, older) => {
      const identity = newIdentity(sources.source, flags);
      const source = withProgress("restored", sources.source);
      const fill = async (log: NewLog) => {
        const restored = await finish(
          restoreInto(log, { ...sources, source }, { ...options, objects, gapSizes }),
        );
        warn(restored);
        return { ...restored, into, identity, older };
      };
      return makeCluster(into, identity, fill, { production: flags.production });
    }),
  );
}

function newIdentity(source: BackupSource, flags: RestoreFlags): Identity {
  // In a tar stream the name comes last, but the directory needs it first.
  const nodeName = (flags.nodeName ?? source.manifest?.nodeName ?? null) as NodeId | null;
  if (nodeName === null) {
    throw new CommandError("--node-name: missing; it is required for a tar stream", EXIT.usage);
  }
  const wrong = refusalOfName(nodeName);
  if (wrong !== null) throw new CommandError(`--node-name: ${wrong}`, EXIT.usage);
  const clusterId = randomBytes(16).toString("hex");
  return { clusterId, nodeName, instanceId: randomBytes(16).toString("hex") };
}

export function warnOf(losses: Omit<RewindLosses, "trims">): void {
  for (const lines of describeLosses(losses)) printWarning(lines);
  for (const line of adviseTime(losses)) printNote(line);
}

export function withProgress(label: string, source: BackupSource): BackupSource {
  async function* files() {
    const progress = new ProgressBar(label, source.bytes);
    const total = source.bytes === null ? "" : ` of ${mebibytes(source.bytes)}`;
    let done = 0;
    try {
      for await (const file of source.files) {
        yield file;
        done += file.bytes.length;
        progress.update(done, `${mebibytes(done)}${total}`);
      }
    } finally {
      progress.stop();
    }
  }
  return { ...source, files: files() };
}

function checkAddress(address: string | undefined): void {
  if (address === undefined || splitAddress(address) !== null) return;
  throw new CommandError(`--address: expected host:port, got "${address}"`, EXIT.usage);
}

async function printRestored(restored: Restored, flags: RestoreFlags): Promise<void> {
  const { into, identity, manifest, check, end, state, point, objects, ...losses } = restored;
  const shortfall = shortfallOf(restored, untilOf(flags.until));
  const { nodeName } = identity;
  const { entries, bytes } = check;
  const { index, endOffset, timestamp } = point;
  const isWhole = index === check.point.index;
  const time = isWhole ? manifest.time : new Date(timestamp).toISOString();
  const count = isWhole ? `all ${grouped(entries)}` : "the";
  const facts = { directory: into, ...end.record, entries, bytes, address: end.address };
  if (check.missing !== null) printNote(`warning: ${check.missing}; all others are here`);
  if (losses.damaged.length > 0) {
    const what =
      "readers get an error at these objects, until you put them back; a trim past them also deletes all earlier records";
    printWarning([`${what}:`, ...describeDamaged(losses.damaged)]);
  }
  if (losses.newer !== null) printNote(describeNewer(losses.newer, flags));
  if (losses.suspended !== undefined) printNote(describeSuspended(losses.suspended));
  const borrowed = describeBorrowed(objects, flags);
  if (losses.missing.length > 0 && losses.older !== undefined) printNote(olderHint(losses.older));
  if (isWhole && endsBefore({ manifest, check }, untilOf(flags.until) ?? 0)) {
    printNote(`warning: the backup is of ${time}; records from then to ${flags.until} are missing`);
  }
  const gaps = describeGaps(end.gaps, state);
  await printResult(
    flags,
    { ...facts, ...shortfall, ...losses, ...borrowed.facts, ...gaps.facts },
    [
      `${into} is a cluster of one: ${count} entries up to ${grouped(index)}, ` +
        `${endOffset > 0 ? `offset ${grouped(endOffset)} of default, ` : ""}as of ${time}, verified.`,
      ...gaps.lines,
      ...borrowed.lines,
      ...describeUnread(objects, flags),
      ...describeNextSteps({
        name: nodeName,
        address: end.address,
        directory: into,
        configFile: flags.configFile,
        isProduction: flags.production === true,
        storeFlags: borrowed.flags,
        isSuspended: losses.suspended !== undefined,
      }),
      ...remindOfLosses(shortfall.mayBeLost),
    ],
  );
}
