// `cairn status`: prints the state of each member, one row each, including those that do not
// answer.

import { CairnError, type ServerStatus } from "../client/client.ts";
import { grouped } from "../core/base/encoding/counts.ts";
import { EXIT } from "../terminal/exit.ts";
import { roundedSize } from "../terminal/notation/topic-settings.ts";
import { drawTable } from "../terminal/table.ts";
import { paint, printNote, printResult } from "../terminal/terminal.ts";
import { connectTo, describeCairnError, findTarget, type Target } from "./connect.ts";
import { findingsOf, foldFindings, type MemberAnswer, statusesIn } from "./findings.ts";
import type { OutputFlags } from "./hints.ts";
import { drawOffload } from "./offload.ts";

const ANSWER_MS = 2_000;

export async function runStatus(flags: OutputFlags & { readonly limits?: boolean }): Promise<void> {
  const target = findTarget(flags);
  const seen = await askAll(target);
  await print(seen, target, flags.json === true, flags.limits === true);
  if (!seen.every(({ status }) => isServing(status))) process.exitCode = EXIT.failed;
}

/** Asks the target's addresses, and the members that they know. Throws if none answers. */
export async function askAll(
  target: Target,
  ask = askMember,
  describe: (error: CairnError, target: Target) => Error = describeCairnError,
): Promise<MemberAnswer[]> {
  const seen = await Promise.all(target.addresses.map((address) => ask(target, address)));
  // The first answers may be those of removed members, which do not know all present ones.
  for (let round = 0; round < 2; round++) {
    const unknown = new Set(seen.flatMap(({ status }) => addressesIn(status)));
    for (const { address } of seen) unknown.delete(address);
    seen.push(...(await Promise.all([...unknown].map((address) => ask(target, address)))));
  }
  const errors = seen.flatMap(({ status }) => (status instanceof CairnError ? [status] : []));
  const [first] = errors;
  if (first !== undefined && errors.length === seen.length) throw describe(first, target);
  return seen;
}

export async function askMember(
  target: Target,
  address: string,
  timeoutMs: number = ANSWER_MS,
): Promise<MemberAnswer> {
  const options = { timeoutMs, attemptTimeoutMs: timeoutMs };
  const client = connectTo({ ...target, addresses: [address] }, options);
  try {
    return { address, status: await client.status() };
  } catch (error) {
    if (error instanceof CairnError) return { address, status: error };
    throw error;
  } finally {
    client.destroy();
  }
}

function addressesIn(status: ServerStatus | CairnError): string[] {
  if (status instanceof CairnError) return [];
  return status.members.map(({ address }) => address).filter((address) => address !== "");
}

function isServing(status: ServerStatus | CairnError): boolean {
  return !(status instanceof CairnError) && status.state === "serving";
}

const COLUMNS = [
  "member",
  "state",
  "role",
  "term",
  "log",
  "committed",
  "on disk",
  "room",
  "disk used",
  "index",
  "scrub",
  "level",
  "version",
] as const;

function cellsOf({ address, status }: MemberAnswer): string[] {
  if (status instanceof CairnError)
    return [address, status.code, ...Array(COLUMNS.length - 2).fill("-")];
  const { name, state, role, term, commitIndex, durableIndex } = status;
  const log = `${status.recordsTrimmed}..${status.recordsAppended}`;
  const cells = [name, state, role, `${term}`, log, `${commitIndex}`, `${durableIndex}`];
  const index = status.disk?.index || "-";
  const { featureLevel, featureLevelMax } = status;
  const level =
    featureLevel < featureLevelMax ? `${featureLevel}/${featureLevelMax}` : `${featureLevel}`;
  return [
    ...cells,
    roomOf(status),
    usedOf(status.disk),
    index,
    scrubbed(status.disk),
    level,
    status.version || "-",
  ];
}

function roomOf({ name, disk, findings }: ServerStatus): string {
  const lacksInodes = findings.some(
    ({ code, members }) => code === "no-inodes" && members.includes(name),
  );
  return lacksInodes ? "no-inodes" : (disk?.room ?? "-");
}

function usedOf(disk: ServerStatus["disk"]): string {
  if (!disk?.totalBytes) return "-";
  return `${Math.round(100 - (100 * disk.freeBytes) / disk.totalBytes)}%`;
}

/**
 * Progress of the search for corrupt entries: complete passes, and the position of the current one.
 */
function scrubbed(disk: ServerStatus["disk"]): string {
  if (disk === null) return "-";
  const { scrubPasses, scrubBytes, scrubIndex } = disk;
  if (scrubBytes === 0) return "-";
  return scrubIndex > 1 ? `${scrubPasses} + to ${scrubIndex}` : `${scrubPasses}`;
}

/** By the leader, or else by any member. Nothing while no topic has used the store. */
function offloadOf(statuses: readonly ServerStatus[]): string[] {
  const { offload, disk } = statuses.find(({ role }) => role === "leader") ?? statuses[0] ?? {};
  if (!offload || offload.objects + offload.expiredObjects + offload.waitingBytes === 0) return [];
  return drawOffload(offload, disk?.storeBytes ?? 0);
}

/** A line for each limit that is half used, by the member that has committed most. */
function limitsOf(statuses: readonly ServerStatus[], isAll: boolean): string[] {
  const [newest] = statuses.toSorted((a, b) => b.commitIndex - a.commitIndex);
  const shown = newest?.limits.filter(({ size, max }) => isAll || 2 * size >= max) ?? [];
  return shown.map(({ name, size, inUse, max }) => {
    const text = name.endsWith("-bytes") ? roundedSize : grouped;
    const used = `${text(size)} of ${text(max)} (${Math.floor((100 * size) / max)}%)`;
    const idle = size > inUse ? `, of which ${text(size - inUse)} are idle and can go` : "";
    const line = `limit ${name}: ${used}${idle}`;
    return inUse >= 0.8 * max ? paint("red", line, process.stdout) : line;
  });
}

async function print(
  seen: readonly MemberAnswer[],
  target: Target,
  asJson: boolean,
  hasAllLimits: boolean,
): Promise<void> {
  const answers = seen.map(({ address, status }) => ({
    address,
    ...(status instanceof CairnError ? { error: status.code } : status),
  }));
  if (asJson) return printResult({ json: true }, answers, []);
  const rows = seen.map((one) => ({ cells: cellsOf(one), isServing: isServing(one.status) }));
  rows.sort((a, b) => ((a.cells[0] ?? "") < (b.cells[0] ?? "") ? -1 : 1));
  const [head = "", ...lines] = drawTable(
    COLUMNS,
    rows.map(({ cells }) => cells),
  );
  const statuses = statusesIn(seen);
  const findings = foldFindings(findingsOf(seen, target.addresses));
  const faults = findings.filter(({ level }) => level === "fault");
  const red = (line: string): string => paint("red", line, process.stdout);
  await printResult({}, answers, [
    head,
    ...lines.map((line, at) => (rows[at]?.isServing ? line : red(line))),
    ...offloadOf(statuses),
    ...limitsOf(statuses, hasAllLimits),
    ...faults.map(({ code, what, remedy }) => red(`${what}; ${remedy} [${code}]`)),
  ]);
  const warnings = [...new Set(findings.slice(faults.length).map(({ code }) => code))].join(", ");
  if (warnings !== "") printNote(`warnings: ${warnings} (cairn doctor explains them)`);
}
