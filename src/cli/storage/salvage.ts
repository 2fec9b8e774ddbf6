// `cairn recover` for the damaged directory of a single node: lists what is lost, asks, and writes a
// new log of everything that is intact (src/backup/offline/salvage).

import { randomBytes } from "node:crypto";
import path from "node:path";
import { objectsNeededBy } from "../../backup/objects.ts";
import { DirectoryFiles } from "../../backup/offline/damaged-files.ts";
import { mebibytes } from "../../backup/offline/log-files.ts";
import { makeCluster } from "../../backup/offline/new-cluster.ts";
import {
  discardUnfinished,
  freeDirectory,
  hasLogFiles,
} from "../../backup/offline/new-directory.ts";
import { awaited, finish } from "../../backup/offline/procedure.ts";
import {
  type FillingBackup,
  planSalvage,
  type SalvagePlan,
} from "../../backup/offline/salvage/salvage.ts";
import { isRefused } from "../../backup/offline/single-node.ts";
import { readBackup, suspendedIn } from "../../backup/restore.ts";
import { STREAM } from "../../backup/tar.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { Failure } from "../../core/base/failure.ts";
import { DEFAULT_PARTITION, type WallMs } from "../../core/base/ids.ts";
import { nameOf } from "../../core/entries/cluster-members.ts";
import { termAfterLoss } from "../../core/entries/founding.ts";
import type { Identity } from "../../core/log/protocol.ts";
import { describeOffsets, describeSpan, placeSpans } from "../../core/state/placed-spans.ts";
import { confirm } from "../../terminal/confirm.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { ProgressBar, printNote, printResult } from "../../terminal/terminal.ts";
import { withConfigFile } from "./config-flags.ts";
import { checkRoom, describeInPlace, lockDirectory } from "./in-place.ts";
import { describeNextSteps, describeSuspended } from "./next-steps.ts";
import { describeBorrowed } from "./offloaded.ts";
import type { RecoverFlags } from "./recover-flags.ts";
import { newCheck, withProgress, withSources } from "./restore.ts";
import { remindOfLosses } from "./shortfalls.ts";

/** The log's entry about the recovery lists at most this many losses. */
const RECORDED_MAX = 1000;

/** False if the log cannot be salvaged. Nothing is changed or printed then. */
export async function runSalvage(directory: string, flags: RecoverFlags): Promise<boolean> {
  if (!hasLogFiles(directory)) return false;
  await using _lock = await lockDirectory(directory);
  return await withBackup(flags, async (backup) => {
    await using files = await DirectoryFiles.open(directory);
    return await salvage(directory, files, backup, flags);
  });
}

/** What a salvage without a backup would lose. Null if this log cannot be salvaged. */
export async function previewLosses(directory: string): Promise<readonly string[] | null> {
  await using files = await DirectoryFiles.open(directory);
  try {
    const plan = await showingProgress("read", files, () => finish(planSalvage(files, null)));
    return typeof plan === "string" ? null : describeLosses(plan);
  } catch (error) {
    if (error instanceof Failure) return null;
    throw error;
  }
}

async function withBackup(
  flags: RecoverFlags,
  use: (backup: FillingBackup | null) => Promise<boolean>,
): Promise<boolean> {
  if (flags.backup === undefined) return use(null);
  if (flags.backup === STREAM)
    throw new CommandError("--backup is read several times, so it must be a file", EXIT.usage);
  return withSources(flags.backup, await withConfigFile(flags), null, async ({ source, again }) => {
    const reading = readBackup(withProgress("verified the backup", source), newCheck());
    const { manifest, check } = await finish(reading);
    const { instanceId } = manifest;
    return use({ state: check.state, instanceId, open: () => awaited(again()) });
  });
}

async function salvage(
  directory: string,
  files: DirectoryFiles,
  backup: FillingBackup | null,
  flags: RecoverFlags,
): Promise<boolean> {
  const plan = await showingProgress("read", files, () => finish(planSalvage(files, backup)));
  if (plan === "no-state") {
    throw new CommandError([
      `${directory} has neither a checkpoint nor the log's first entry, so its topics are not known`,
      "give a backup with --backup, or read its records with `cairn log dump --values`",
    ]);
  }
  if (typeof plan === "string") return false;
  const hasDamage = plan.damagedFiles.length > 0 || (await isRefused(directory, files));
  if (!hasDamage) {
    await reportIntact(directory, plan, flags);
    return true;
  }
  const named = flags.into ?? `${path.resolve(directory)}-recovered`;
  const into = flags.inPlace
    ? path.resolve(directory)
    : await freeDirectory(named, `--into ${named}`, "log");
  const losses = describeLosses(plan);
  for (const line of describePlan(plan, losses, flags.inPlace ? null : into)) printNote(line);
  if (backup === null && losses.length > 0)
    printNote("If a backup may have these records, recover with --backup instead.");
  if (flags.inPlace) await discardUnfinished(directory);
  await checkRoom(into, plan.bytes, plan.unpackedBytes);
  await confirm("Write the new log?", "nothing was written", flags);
  const record = await showingProgress("copied", files, () => write(plan, losses, into, flags));
  await print(plan, record, flags.inPlace ? directory : into, flags);
  return true;
}

async function reportIntact(
  directory: string,
  { self }: SalvagePlan,
  flags: RecoverFlags,
): Promise<void> {
  const advice = `start ${nameOf(self.id)}, and nothing that was acknowledged is lost`;
  if (flags.inPlace !== true) throw new CommandError(`${directory} has no damage: ${advice}`);
  await discardUnfinished(directory);
  await printResult(flags, { directory: path.resolve(directory), damaged: false }, [
    `${directory} has no damage, so nothing was changed: ${advice}.`,
  ]);
}

async function showingProgress<Result>(
  label: string,
  files: DirectoryFiles,
  work: () => Promise<Result>,
): Promise<Result> {
  const total = files.bytes;
  const progress = new ProgressBar(label, total);
  let done = 0;
  files.onRead = (bytes) => {
    done = Math.min(total, done + bytes);
    progress.update(done, `${mebibytes(done)} of ${mebibytes(total)}`);
  };
  return work().finally(() => progress.stop());
}

function describeLosses(plan: SalvagePlan): string[] {
  const { state, gaps, defaultEndOffset, hidden, notes } = plan;
  const { topics } = state;
  const lines = gaps.flatMap((gap) =>
    placeSpans(state, [gap]).map((span) => {
      const isEnd = span.endOffset === topics.committedRecords(gap.id).endOffset;
      if (isEnd && notes.length > 0 && gap.id !== DEFAULT_PARTITION)
        return `${describeSpan(span)} are skipped, and any records that they had are lost; they count as lag until the next record`;
      return describeSpan(span);
    }),
  );
  for (const span of placeSpans(state, hidden))
    lines.push(`${describeSpan(span)}: a transaction whose outcome is lost counts as aborted`);
  const { startOffset, end } = state;
  const isCut = end.endOffset < defaultEndOffset;
  if (gaps.some(({ id }) => id === DEFAULT_PARTITION)) {
    const which = isCut
      ? `except ${describeOffsets(startOffset, end.endOffset)}`
      : `before offset ${startOffset}`;
    lines.push(
      `default: all records ${which}, because it cannot have gaps; \`cairn log dump --values --from INDEX\` reads the old files up to their next damage`,
    );
  }
  if (isCut || (notes.length > 0 && end.endOffset > 0))
    lines.push(`default: new records may get the offsets of lost ones, from ${end.endOffset} on`);
  if (isCut)
    lines.push(`default: cursors and groups beyond offset ${end.endOffset} move back to it`);
  for (const { name, partitions } of topics.compacted) {
    if (gaps.some(({ id }) => partitions.includes(id)))
      lines.push(
        `${name} is compacted: where a value or tombstone is lost, an older value may show`,
      );
  }
  return [...lines, ...notes];
}

/** `into` is null for a recovery in place. */
function describePlan(plan: SalvagePlan, losses: readonly string[], into: string | null): string[] {
  const { self, damagedFiles, filledCount } = plan;
  return [
    `The log of ${nameOf(self.id)} is damaged${damagedFiles.length > 0 ? ", in these files:" : "."}`,
    ...damagedFiles.map((name) => `  ${name}`),
    ...(filledCount > 0 ? [`Entries that the backup supplies: ${grouped(filledCount)}.`] : []),
    ...(losses.length === 0
      ? ["No acknowledged record is lost."]
      : ["What may be lost:", ...losses.map((what) => `  ${what}`)]),
    "Records keep their offsets. Open transactions are aborted.",
    into === null
      ? "A new log with a new identity replaces this one, whose files are kept."
      : `A new log with a new identity is written to ${into}. The directory above is not changed.`,
  ];
}

/** Returns the record of the recovery, which has only names and numbers. */
async function write(
  plan: SalvagePlan,
  losses: readonly string[],
  into: string,
  flags: RecoverFlags,
): Promise<object> {
  const { self, state, directory } = plan;
  const nodeName = nameOf(self.id);
  const random = (): string => randomBytes(16).toString("hex");
  const identity: Identity = { clusterId: random(), nodeName, instanceId: random() };
  const term = termAfterLoss(Math.max(directory.term, state.end.term), Date.now() as WallMs);
  const { index: lastIndex, term: lastTerm, endOffset } = state.end;
  const place = { lastIndex, lastTerm, endOffset };
  const { clusterId, instanceId } = directory.owner ?? {};
  const record = {
    version: 1,
    from: { clusterId, nodeName, instanceId, ...place },
    to: { ...identity, term },
    compared: [{ nodeName, ...place }],
    unusable: 0,
    filled: [],
    lacking: [],
    kept: { firstIndex: 1, lastIndex, startOffset: state.startOffset, endOffset },
    members: [nodeName],
    mayBeLost: losses,
    lost: placeSpans(state, plan.gaps),
    hidden: placeSpans(state, plan.hidden),
  };
  const short = {
    ...record,
    mayBeLost: losses.slice(0, RECORDED_MAX),
    lost: record.lost.slice(0, RECORDED_MAX),
    hidden: record.hidden.slice(0, RECORDED_MAX),
  };
  const end = { term, address: self.address, record: short, checkpoint: null };
  const fill: Parameters<typeof makeCluster>[2] = async (log) => {
    await finish(plan.copy(log));
    return { end: { ...end, resumesAccess: plan.keepsAccess } };
  };
  await makeCluster(into, identity, fill, flags);
  return record;
}

async function print(
  plan: SalvagePlan,
  record: object,
  directory: string,
  flags: RecoverFlags,
): Promise<void> {
  const { state, self } = plan;
  const suspended = plan.keepsAccess ? null : suspendedIn(state);
  if (suspended !== null) printNote(describeSuspended(suspended));
  const objects = objectsNeededBy(state);
  const borrowed = describeBorrowed(objects);
  const isSuspended = suspended !== null;
  const node = { name: nameOf(self.id), address: self.address, directory, isSuspended };
  const offloaded = objects && { gaps: [], ...borrowed.facts };
  const facts = { directory: path.resolve(directory), ...record, ...offloaded };
  const isProduction = flags.production === true;
  const steps = flags.inPlace
    ? describeInPlace(directory, isSuspended)
    : describeNextSteps({ ...node, storeFlags: borrowed.flags, isProduction });
  await printResult(flags, facts, [
    ...(flags.inPlace ? [] : [`${directory} is a cluster of one.`]),
    ...borrowed.lines,
    ...steps,
    ...remindOfLosses(describeLosses(plan)),
  ]);
}
