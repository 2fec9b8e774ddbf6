// `cairn doctor`: prints the problems that the members report, and those that only a client can see.

import { setTimeout as sleep } from "node:timers/promises";
import { acceptsConnection } from "../adapters/sockets/probe.ts";
import { isLoopbackAddress } from "../agent/config/member-names.ts";
import { expiryOf } from "../agent/security/certificate-expiry.ts";
import { CairnError } from "../client/client.ts";
import { CLOSED, CLOSED_WITHOUT_TLS } from "../client/connection/connection-errors.ts";
import { hasCertificate } from "../client/connection/credentials.ts";
import { readCertificates } from "../client/connection/pem-certificates.ts";
import { plural } from "../core/base/encoding/counts.ts";
import { compareStalls, type GroupStall } from "../core/base/group-stalls.ts";
import { parseKafkaAddresses } from "../core/base/kafka-addresses.ts";
import { type ClusterFinding, findingOf } from "../core/base/problems.ts";
import { describeStall } from "../terminal/effects/group-facts.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { paint, printNote, printResult } from "../terminal/terminal.ts";
import { connectTo, describeCairnError, findTarget, type Target } from "./connect.ts";
import {
  findingsOf,
  foldFindings,
  isRefusal,
  isUnchecked,
  type MemberAnswer,
  statusesIn,
} from "./findings.ts";
import { expiredOf } from "./groups.ts";
import type { OutputFlags } from "./hints.ts";
import { askAll, askMember } from "./status.ts";

const CONNECT_MS = 5000;
const SLOW_ANSWER_MS = 20_000;
const BACKUP_CHECK_MS = 30_000;
const ASK_AGAIN_MS = 500;
const GROUPS_MS = 5000;
const GROUPS_NAMED_MAX = 10;

export async function runDoctor(flags: OutputFlags): Promise<void> {
  const target = findTarget(flags);
  const first = await askAll(target, askSlowMember, describeSilence);
  const unchecked = await awaitBackupChecks(target, first);
  // A question makes a member read its changed files and its backups. The others may have answered
  // before its report.
  const failed = first.filter(({ status }) => status instanceof CairnError);
  const seen = await askAll(
    target,
    async (_, address) =>
      failed.find((each) => each.address === address) ?? askSlowMember(target, address),
  );
  const found = findingsOf(seen, target.addresses);
  const causes = foldFindings([
    ...found,
    ...statusesIn(seen).flatMap(({ name, version }) =>
      version === "" ? findingOf("not-examined", [name]) : [],
    ),
    ...unchecked,
    ...(await ofListeners(seen)),
    ...ofOwnCertificate(target),
  ]);
  // Folding would keep only one of the findings that have the same code.
  for (const finding of await ofGroups(target, seen, found))
    causes.push({ ...finding, consequences: [] });
  const faults = causes.filter(({ level }) => level === "fault").length;
  const warnings = causes.length - faults;
  const lines = causes.flatMap(({ code, level, what, remedy, consequences }) => [
    `${paint(level === "fault" ? "red" : "bold", level, process.stdout)}: ${what} [${code}]`,
    `  remedy: ${remedy}`,
    ...consequences.map((each) => `  with it: ${each.what} [${each.code}]`),
  ]);
  const findings = causes.flatMap(({ consequences, ...cause }) => [
    cause,
    ...consequences.map((each) => ({ ...each, remedy: cause.remedy, cause: cause.code })),
  ]);
  const summary = `${faults === 0 ? "no faults" : plural(faults, "fault")}, ${warnings === 0 ? "no warnings" : plural(warnings, "warning")}`;
  await printResult(flags, { faults, warnings, findings }, [...lines, summary]);
  if (faults > 0) process.exitCode = EXIT.failed;
}

/** Says what to do if no member answers. A node that is only down needs no restore. */
function describeSilence(error: CairnError, target: Target): CommandError {
  const described = describeCairnError(error, target);
  if (error.code !== "unreachable") return described;
  return new CommandError([
    described.message,
    "remedy: check the address, and start the agent; if it runs or does not start, the end of its log says why",
    "if it refuses certificates, check its machine's clock; restore a backup only if all data directories are lost",
  ]);
}

/** Waits for the members that still check the newest backup. Returns a warning for each that does not finish. */
async function awaitBackupChecks(
  target: Target,
  answers: readonly MemberAnswer[],
): Promise<ClusterFinding[]> {
  const warningsOf = (answer: MemberAnswer): ClusterFinding[] =>
    statusesIn([answer]).flatMap(({ findings }) => findings.filter(isUnchecked));
  const pending = answers.filter((answer) => warningsOf(answer).length > 0);
  if (pending.length > 0)
    printNote(`waiting up to ${BACKUP_CHECK_MS / 1000} s for the check of the newest backup`);
  const endMs = performance.now() + BACKUP_CHECK_MS;
  const waits = pending.map(async (first) => {
    while (performance.now() < endMs) {
      await sleep(ASK_AGAIN_MS);
      const answer = await askMember(target, first.address);
      if (!(answer.status instanceof CairnError) && warningsOf(answer).length === 0) return [];
    }
    return warningsOf(first);
  });
  return (await Promise.all(waits)).flat();
}

/** A member whose port is open gets a second, longer chance, because it may only be slow. */
async function askSlowMember(target: Target, address: string): Promise<MemberAnswer> {
  const answer = await askMember(target, address);
  if (!(answer.status instanceof CairnError) || isRefusal(answer.status.code)) return answer;
  const { message } = answer.status;
  if (message.includes(CLOSED) || message.includes(CLOSED_WITHOUT_TLS))
    return askMember(target, address);
  if (!(await acceptsConnection(address, CONNECT_MS))) return answer;
  printNote(`${message}: trying for ${SLOW_ANSWER_MS / 1000} s more`);
  return askMember(target, address, SLOW_ANSWER_MS);
}

/** Dials what Kafka's clients dial, except the loopback addresses of other machines. */
async function ofListeners(seen: readonly MemberAnswer[]): Promise<ClusterFinding[]> {
  const dials = seen.flatMap(({ address: asked, status }) => {
    if (status instanceof CairnError) return [];
    return parseKafkaAddresses(status.kafkaListeners)
      .filter(({ address }) => isLoopbackAddress(asked) || !isLoopbackAddress(address))
      .map(async (listener) => ({
        ...listener,
        member: status.name,
        isOpen: await acceptsConnection(listener.address, CONNECT_MS),
      }));
  });
  const listeners = await Promise.all(dials);
  const reached = new Set(listeners.flatMap(({ name, isOpen }) => (isOpen ? name : [])));
  return listeners
    .filter(({ isOpen }) => !isOpen)
    .map(({ name, member, address }) =>
      findingOf(
        reached.has(name) ? "listener-unreachable" : "listener-not-examined",
        [member],
        address,
      ),
    );
}

/**
 * Examines the groups that this command may see. If it cannot, it prints a note where that is expected,
 * as after a fault in `found`, and otherwise returns a warning.
 */
async function ofGroups(
  target: Target,
  seen: readonly MemberAnswer[],
  found: readonly ClusterFinding[],
): Promise<ClusterFinding[]> {
  const leader = seen.find(
    ({ status }) => !(status instanceof CairnError) && status.role === "leader",
  );
  if (leader === undefined) return skipGroups("no leader has answered");
  const client = connectTo({ ...target, addresses: [leader.address] }, { timeoutMs: GROUPS_MS });
  try {
    const names: string[] = [];
    const stuck: { name: string; stall: GroupStall }[] = [];
    for await (const { name, positions, stall } of client.iterateGroups()) {
      if (positions.some(expiredOf)) names.push(name);
      if (stall?.isStuck) stuck.push({ name, stall });
    }
    const stalls = stuck
      .sort((a, b) => compareStalls(a.stall, b.stall))
      .map(({ name, stall }) => `${name}: ${describeStall(stall)}`);
    const expired = shorten(names).join(", ");
    return [
      ...shorten(stalls).map((stall) => findingOf("group-stuck", [], stall)),
      ...(expired === "" ? [] : [findingOf("offsets-expired", [], expired)]),
    ];
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    const isExplained =
      error.code === "permission-denied" || found.some(({ level }) => level === "fault");
    return isExplained
      ? skipGroups(error.message)
      : [findingOf("groups-not-examined", [], error.message)];
  } finally {
    client.destroy();
  }
}

function shorten(all: readonly string[]): string[] {
  const names = all.slice(0, GROUPS_NAMED_MAX);
  if (all.length > names.length) names.push(`${all.length - names.length} more`);
  return names;
}

function skipGroups(why: string): ClusterFinding[] {
  printNote(`skipped the check of the groups: ${why}`);
  return [];
}

function* ofOwnCertificate({ credentials: source }: Target): Generator<ClusterFinding> {
  const credentials = typeof source === "function" ? source() : source;
  if (credentials === undefined || !hasCertificate(credentials)) return;
  for (const certificate of readCertificates(Buffer.from(credentials.cert))) {
    const { name, notAfter, state } = expiryOf(certificate, Date.now());
    if (state !== "valid") yield findingOf("client-certificate-ends", [], `${name}, ${notAfter}`);
  }
}
