// `cairn log verify` and `cairn log repair`: check the log of a stopped node, and repair it if that
// loses no acknowledged entry. log-check.ts finds the problems; the repair itself is what the log
// does when it is opened.

import { unlink } from "node:fs/promises";
import path from "node:path";
import { lockDataDirectory } from "../../adapters/disk/data-lock.ts";
import { copyDurably, makeDirectory, syncDirectory } from "../../adapters/disk/durable-files.ts";
import { FileDisk } from "../../adapters/disk/file-disk.ts";
import { chooseIndex } from "../../adapters/disk/index-maps.ts";
import { type Checked, checkLog, type LogFinding } from "../../backup/offline/log-check.ts";
import { filesAndBytes, mebibytes, withLogFiles } from "../../backup/offline/log-files.ts";
import { recoverCommand } from "../../backup/offline/single-node.ts";
import { onlyBodies, openAndClose, trialOptions } from "../../backup/offline/trial-opening.ts";
import { grouped, plural } from "../../core/base/encoding/counts.ts";
import { describeRefusal } from "../../core/node/explanations.ts";
import { type ConfirmFlags, confirm } from "../../terminal/confirm.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { paint, printNote, printResult } from "../../terminal/terminal.ts";
import { refuseBackup } from "./in-place.ts";
import { previewLosses } from "./salvage.ts";

export interface VerifyFlags {
  readonly json?: boolean;
}

export interface RepairFlags extends VerifyFlags, ConfirmFlags {}

interface Losses {
  readonly directory: string;
  readonly lines: readonly string[];
}

const DAMAGED =
  "the damage cannot be repaired from this directory alone: start the node, which repairs most " +
  "damage with the help of its peers, and otherwise says what to do; without peers, see " +
  "cairn recover";

const CORRUPT_HINT = [
  "Start the node, and it fetches corrupt entries from its peers.",
  "Without peers, cairn recover DIR creates a new log from the intact entries.",
];

export async function runVerify(directory: string, { json }: VerifyFlags): Promise<void> {
  refuseBackup(directory);
  const checked = await withLogFiles(directory, "verified", checkLog);
  await print(checked, await lossesIn(directory, checked), json === true);
  if (!isWhole(checked)) process.exitCode = EXIT.failed;
}

export async function runRepair(directory: string, flags: RepairFlags): Promise<void> {
  refuseBackup(directory);
  const [checked, options] = await withLogFiles(directory, "verified", async (files, advance) => {
    const found = await checkLog(files, advance);
    const identity = found.manifest?.identity;
    return [found, identity === undefined ? null : trialOptions(identity, files)] as const;
  });
  const losses = await lossesIn(directory, checked);
  await print(checked, losses, flags.json === true);
  const { findings } = checked;
  if (options === null || findings.some(({ level }) => level === "damage")) {
    throw new CommandError(losses === null ? DAMAGED : "repair cannot correct this damage");
  }
  const unusable = findings.filter(({ level }) => level === "repair").map(({ file }) => file);
  if (unusable.length === 0 && checked.opening.length === 0) {
    if (hasCorruptEntries(checked)) throw new CommandError("repair cannot correct these entries");
    printNote("nothing to repair");
    return;
  }
  const question = `Repair ${directory}? A copy of the old files is kept.`;
  await confirm(question, "repair would change the directory", flags);
  const kept = await copyOld(directory, [...unusable, ...checked.opening]);
  printNote(`a copy of the old files is in ${kept}`);
  {
    await using _lock = await lockDataDirectory(directory);
    for (const file of unusable) await unlink(path.join(directory, file));
    const disk = new FileDisk({ directory, index: chooseIndex("auto").maps });
    const { refused } = await openAndClose({ ...options, mayRepair: onlyBodies }, disk);
    await disk.close();
    if (refused !== null) throw new CommandError(describeRefusal(refused));
  }
  const after = await withLogFiles(directory, "verified", checkLog);
  if (!isWhole(after))
    throw new CommandError(["the log still has problems:", ...linesOf(after, null)]);
  printNote("repaired and verified");
}

const hasCorruptEntries = ({ findings }: Checked): boolean =>
  findings.some(({ level }) => level === "hole");

/** What the damage costs a single node. Null if the node has peers, or no such damage. */
async function lossesIn(directory: string, { findings }: Checked): Promise<Losses | null> {
  if (!findings.some(({ level }) => level === "hole" || level === "damage")) return null;
  const lines = await previewLosses(directory);
  return lines && { directory, lines };
}

function describeRecovery({ directory, lines }: Losses): string[] {
  return [
    ...(lines.length === 0
      ? ["No acknowledged record is lost."]
      : ["What may be lost:", ...lines.map((line) => `  ${line}`)]),
    `To recover the log, run: ${recoverCommand(directory)}`,
    ...(lines.length > 0 ? ["Add --backup BACKUP if you have one."] : []),
  ];
}

/** Notes are normal after a crash. */
function isWhole({ findings }: Checked): boolean {
  return findings.every(({ level }) => level === "note");
}

/** Copies every file that will change to a directory next to this one, or else inside it. */
async function copyOld(directory: string, files: readonly string[]): Promise<string> {
  const stamp = new Date().toISOString().replace(/[:.]/g, "-");
  let kept = `${path.resolve(directory)}.before-repair-${stamp}`;
  await makeDirectory(kept).catch(() => {
    // The parent of a mount point is often read-only.
    kept = path.resolve(directory, `.before-repair-${stamp}`);
    return makeDirectory(kept);
  });
  for (const file of new Set([...files, "manifest", "hard-state"])) {
    const from = path.join(directory, file);
    await copyDurably(from, path.join(kept, file)).catch(ignoreMissing);
  }
  await syncDirectory(kept);
  return kept;
}

/** Files that the repair creates have no old version. */
function ignoreMissing(error: NodeJS.ErrnoException): void {
  if (error.code !== "ENOENT") throw error;
}

async function print(checked: Checked, losses: Losses | null, asJson: boolean): Promise<void> {
  const { manifest, findings, opening, ...counts } = checked;
  const facts = { whole: isWhole(checked), ...manifest?.identity, ...counts, findings, opening };
  await printResult(
    { json: asJson },
    { ...facts, ...(losses && { mayBeLost: losses.lines }) },
    linesOf(checked, losses),
  );
}

const COLOURS = { note: "dim", repair: "yellow", hole: "yellow", damage: "red" } as const;

function linesOf(checked: Checked, losses: Losses | null): string[] {
  const { manifest, findings, segments, entries, bytes, firstIndex, lastIndex, opening } = checked;
  const identity = manifest?.identity;
  const head =
    identity === undefined ? [] : [`node ${identity.nodeName} of cluster ${identity.clusterId}`];
  const verdict = isWhole(checked)
    ? paint("green", "whole", process.stdout)
    : paint("red", "not whole", process.stdout);
  const found = `${grouped(entries)} entries (${firstIndex} to ${lastIndex})`;
  const size = `${plural(segments, "segment")}, ${mebibytes(bytes)}`;
  const { archive } = checked;
  if (archive.files > 0)
    head.push(
      `archive: ${grouped(archive.entries)} entries in ${filesAndBytes(archive.files, archive.bytes)}`,
    );
  const start = opening.length === 0 ? [] : [`the next start corrects: ${opening.join(", ")}`];
  const withPeers = hasCorruptEntries(checked) ? CORRUPT_HINT : [];
  const hint = losses === null ? withPeers : describeRecovery(losses);
  return [...head, ...findings.map(lineOf), ...hint, ...start, `${found} in ${size}: ${verdict}`];
}

function lineOf({ level, file, position, what }: LogFinding): string {
  const found = level === "hole" ? "corrupt" : level;
  return paint(COLOURS[level], `${found}: ${file} at byte ${position}: ${what}`, process.stdout);
}
