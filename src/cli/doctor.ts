// `cairn doctor`: prints the findings of all members, and what is wrong with each of them now.

import { CONDITIONS, isCondition } from "../base/conditions.ts";
import { type ClusterFinding, FINDINGS, mergeFindings } from "../base/findings.ts";
import { CairnError } from "../client/client.ts";
import { EXIT } from "../terminal/exit.ts";
import { paint, printResult } from "../terminal/terminal.ts";
import { findTarget } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";
import { type Answer, askAll, foundingsOf } from "./status.ts";

export async function runDoctor(flags: OutputFlags): Promise<void> {
  const target = findTarget(flags);
  let seen = await askAll(target);
  // A question makes a member read its changed files. The others may have answered before its report.
  if (findingsOf(seen).some(({ code }) => /-differs?$|^start-/.test(code)))
    seen = await askAll(target);
  const findings = findingsOf(seen);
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

function findingsOf(seen: readonly Answer[]): ClusterFinding[] {
  const statuses = seen.flatMap(({ status }) => (status instanceof CairnError ? [] : status));
  const members = statuses.flatMap((status) => status.members);
  const all = statuses.flatMap((status): readonly ClusterFinding[] => status.findings);
  for (const answer of seen) {
    const member = members.find(({ address }) => address === answer.address);
    const name =
      answer.status instanceof CairnError ? (member?.name ?? answer.address) : answer.status.name;
    for (const [code, what, remedy, level = "fault"] of troublesOf(answer))
      all.push({ code, level, members: [name], what: `${name}: ${what}`, remedy });
  }
  const what = foundingsOf(seen).join("; ");
  const remedy = "check the addresses, and see docs/operate.md, Cluster identity";
  if (what !== "") all.push({ code: "clusters-differ", level: "fault", members: [], what, remedy });
  return mergeFindings(all);
}

/** What `cairn status` shows in and below a member's row. */
function* troublesOf({
  status,
}: Answer): Generator<[code: string, what: string, remedy: string, level?: string]> {
  if (status instanceof CairnError) {
    const isRefusal = status.code === "permission-denied" || status.code === "unauthenticated";
    if (isRefusal)
      yield [status.code, status.message, "compare its rules and users with those of the others"];
    else yield ["member-unreachable", status.message, FINDINGS["member-unreachable"][1]];
    return;
  }
  const { state, leader, conditions, disk, offload, version } = status;
  if (state !== "serving") yield ["not-serving", `it is ${state}`, "read its log"];
  else if (leader === "")
    yield [
      "no-leader",
      "it knows no leader",
      "start a majority of the voters, and check the network",
    ];
  for (const code of conditions) {
    const [what = code, remedy = "wait, and read its log if this lasts"] = isCondition(code)
      ? CONDITIONS[code].split(": ")
      : [];
    yield [code, what, remedy];
  }
  if (disk?.damage) yield ["log-trouble", disk.damage, "see docs/operate.md, Troubleshooting"];
  if (offload?.problem) yield ["offload-trouble", offload.problem, "see docs/offloading.md"];
  if (version === "")
    yield [
      "not-examined",
      "it is older than 0.3, or embedded in a program",
      "upgrade it, or compare its files yourself",
      "warning",
    ];
}
