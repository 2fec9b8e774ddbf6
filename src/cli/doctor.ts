// `cairn doctor`: prints the problems that the members report, and those that only a client can see.

import { acceptsConnection } from "../adapters/sockets/probe.ts";
import { readCertificates } from "../adapters/tls/pem-certificates.ts";
import { isLoopbackAddress } from "../agent/config/member-names.ts";
import { expiryOf } from "../agent/security/certificate-expiry.ts";
import { parseKafkaAddresses } from "../base/kafka-addresses.ts";
import { type ClusterFinding, findingOf, mergeFindings } from "../base/problems.ts";
import { CairnError } from "../client/client.ts";
import { hasCertificate } from "../client/connection/channel.ts";
import { EXIT } from "../terminal/exit.ts";
import { paint, printNote, printResult } from "../terminal/terminal.ts";
import { findTarget, type Target } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";
import { type Answer, askAll, askMember, findingsOf, statusesIn } from "./status.ts";

const CONNECT_MS = 5000;
const SLOW_ANSWER_MS = 20_000;

export async function runDoctor(flags: OutputFlags): Promise<void> {
  const target = findTarget(flags);
  let seen = await askAll(target, askSlowMember);
  // A question makes a member read its changed files. The others may have answered before its report.
  if (findingsOf(statusesIn(seen)).length > 0) {
    const failed = seen.filter(({ status }) => status instanceof CairnError);
    seen = await askAll(
      target,
      async (_, address) =>
        failed.find((each) => each.address === address) ?? askSlowMember(target, address),
    );
  }
  const findings = mergeFindings([
    ...findingsOf(statusesIn(seen)),
    ...ofAnswers(seen),
    ...(await ofListeners(seen)),
    ...ofOwnCertificate(target),
  ]);
  const faults = findings.filter(({ level }) => level === "fault").length;
  const warnings = findings.length - faults;
  const lines = findings.flatMap(({ code, level, what, remedy }) => [
    `${paint(level === "fault" ? "red" : "bold", level, process.stdout)}: ${what} [${code}]`,
    `  remedy: ${remedy}`,
  ]);
  const summary = `${counted(faults, "fault")}, ${counted(warnings, "warning")}`;
  await printResult(flags, { faults, warnings, findings }, [...lines, summary]);
  if (faults > 0) process.exitCode = EXIT.failed;
}

function counted(count: number, thing: string): string {
  return `${count || "no"} ${thing}${count === 1 ? "" : "s"}`;
}

/** A member whose port is open gets a second, longer chance, because it may only be slow. */
async function askSlowMember(target: Target, address: string): Promise<Answer> {
  const answer = await askMember(target, address);
  if (!(answer.status instanceof CairnError) || isRefusal(answer.status.code)) return answer;
  if (!(await acceptsConnection(address, CONNECT_MS))) return answer;
  printNote(`${answer.status.message}: trying for ${SLOW_ANSWER_MS / 1000} s more`);
  return askMember(target, address, SLOW_ANSWER_MS);
}

function isRefusal(code: string): code is "permission-denied" | "unauthenticated" {
  return code === "permission-denied" || code === "unauthenticated";
}

function* ofAnswers(seen: readonly Answer[]): Generator<ClusterFinding> {
  const members = statusesIn(seen).flatMap((status) => status.members);
  for (const { address, status } of seen) {
    if (status instanceof CairnError) {
      const name = members.find((member) => member.address === address)?.name ?? address;
      yield findingOf(
        isRefusal(status.code) ? status.code : "member-unreachable",
        [name],
        status.message,
      );
    } else if (status.version === "") yield findingOf("not-examined", [status.name]);
  }
}

/** Dials what Kafka's clients dial, except the loopback addresses of other machines. */
async function ofListeners(seen: readonly Answer[]): Promise<ClusterFinding[]> {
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

function* ofOwnCertificate({ credentials: source }: Target): Generator<ClusterFinding> {
  const credentials = typeof source === "function" ? source() : source;
  if (credentials === undefined || !hasCertificate(credentials)) return;
  for (const certificate of readCertificates(Buffer.from(credentials.cert))) {
    const { name, notAfter, state } = expiryOf(certificate, Date.now());
    if (state !== "valid") yield findingOf("client-certificate-ends", [], `${name}, ${notAfter}`);
  }
}
