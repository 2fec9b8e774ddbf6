// Formats a run for the terminal: its options, its violation, and its last line.
// sim/observe/trace.ts formats the events in between.

import { plural } from "../../src/core/base/encoding/counts.ts";
import { whyEmpty } from "../checks/non-vacuity.ts";
import { ruleOf } from "../checks/violation.ts";
import { isOperatorTask } from "../clients/operator.ts";
import { fuzzersOf, type NetworkProfile, type Plan, type PlannedFault } from "../plan/plan.ts";
import type { RunReport } from "../run.ts";
import type { Mark } from "./coverage-marks.ts";
import { describeInstant, describeTask, isFrame } from "./format.ts";
import { LEGEND } from "./trace.ts";

/** The options of the run, one line for each group. */
export function describePlan(plan: Plan): string[] {
  const { options, network, disk } = plan;
  const election = `election ${options.electionTimeoutMinMs}-${options.electionTimeoutMaxMs} ms`;
  const sizes = `segments of ${options.segmentBytesMax} bytes, ${options.indexEntriesMax} index entries`;
  const appends = `appends of ${options.appendBytesMax} bytes, ${options.appendsInFlightMax} in flight`;
  const delays = `delay ${network.delayMinMicros} + ${network.delayMeanMicros} us`;
  const twice = `duplicated ${network.duplicatePerMille} (late ${network.replayPerMille})`;
  const troubles = `lost ${network.dropPerMille}, ${twice}, reordered ${network.reorderPerMille} per mille`;
  const clients = `lost ${network.clientDropPerMille}, late ${network.clientLatePerMille} per mille`;
  const lines = [
    ["purpose", plan.why.join(" ")],
    ...Object.entries(plan.rows ?? {}).map(([heading, names]) => [heading, names.join(", ")]),
    ["fuzzers", fuzzersOf(plan).join(", ")],
    ["cluster", `${describeNodes(plan)}, ${election}, heartbeat ${options.heartbeatIntervalMs} ms`],
    [
      "log",
      `${sizes}, ${options.preallocateBytes} bytes preallocated, ${options.cacheBytesMax} cached`,
    ],
    ["raft", `${appends}, turns of ${options.turnEventsMax} events`],
    ["network", `${delays}; ${troubles}; ${describeRoom(network)}`],
    [
      "disk",
      `${disk.operationMeanMicros} us, sync ${disk.syncMeanMicros} us, ${disk.slowPerMille} per mille slow`,
    ],
    ["clients", `${describeWork(plan)}; ${clients}`],
    ["library", plan.programs?.map(({ kind }) => kind).join(", ") ?? ""],
    ["operator", plan.operations.filter(isOperatorTask).map(describeTask).join("; ")],
    [
      "mishaps",
      `${describePlannedFaults(plan.mishaps)}; healed at ${plan.healAtMs / 1000} s` +
        (plan.finalBlackout ? ", then a final power loss" : ""),
    ],
    [
      "outside",
      plan.outside
        .map(({ node, how }) => `${node === "leader" ? node : `n${node}`} (${how})`)
        .join(", "),
    ],
    ["legend", LEGEND],
  ];
  return lines
    .filter(([, text]) => text !== "")
    .map(([name, text]) => `${(name as string).padEnd(8)} ${text}`);
}

function describeRoom({ linkFramesMax, transitFramesMax, overflow }: NetworkProfile): string {
  const links = `links of ${linkFramesMax} frames`;
  return transitFramesMax === 0
    ? links
    : `${links}, at most ${transitFramesMax} in transit, the ${overflow} dropped`;
}

function describeNodes({ nodes, founders }: Plan): string {
  return plural(nodes, "node") + (founders === null ? "" : `, ${founders} of them founders`);
}

function describeWork(plan: Plan): string {
  const clients = new Set(plan.operations.map(({ client }) => client)).size;
  let appends = 0;
  for (const planned of plan.operations) if (planned.kind === "append") appends += planned.times;
  return `${plural(clients, "client")}, ${plural(appends, "append")} at most`;
}

function describePlannedFaults(mishaps: readonly PlannedFault[]): string {
  const counts = new Map<string, number>();
  for (const fault of mishaps) {
    const name = fault.kind === "crash" ? `${fault.how} crash` : fault.kind;
    counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  if (counts.size === 0) return "none";
  return [...counts].map(([name, count]) => `${count} ${name}`).join(", ");
}

/**
 * For example `PASS seed 42: 5 nodes, 37 s simulated in 0.2 s, 3 leaders, 4 crashes, 812 acked, 0
 * lost`. If `wallMs` is null, equal runs give equal lines.
 */
export function describeOutcome(report: RunReport, name: string, wallMs: number | null): string {
  const { counts, violation } = report;
  if (violation?.fuzzer !== undefined) return `FAIL ${name}: the fuzzer "${violation.fuzzer.name}"`;
  const pace = wallMs === null ? "" : ` in ${(wallMs / 1000).toFixed(1)} s`;
  const mark =
    report.verdict === "pass" ? "PASS" : report.verdict === "unknown" ? "UNKNOWN" : "FAIL";
  const facts = [
    plural(report.nodes, "node"),
    `${Math.round(report.simulatedMs / 1000)} s simulated${pace}`,
    plural(counts.leaders, "leader"),
    plural(counts.crashes, "crash", "crashes"),
    `${counts.acked} acked`,
    `${counts.lost} lost`,
  ];
  if (counts.disksLost > 0) facts.push(`${plural(counts.disksLost, "disk")} damaged`);
  if (counts.outside > 0) facts.push(`${plural(counts.outside, "node")} failed for good`);
  if (report.excuse !== null) facts.push(`no recovery required: ${report.excuse}`);
  return `${mark} ${name}: ${facts.join(", ")}`;
}

/** What disks lost in an unbounded plan, and the violations that this explains. */
export function describeLosses({ losses, counts }: RunReport): string[] {
  if (losses.length === 0) return [];
  const lost = plural(counts.lost, "acknowledged record");
  return [
    `the disks lost more than a cluster can survive; ${lost} lost:`,
    ...losses.map((line) => `  ${line}`),
  ];
}

/** The broken rule, the facts, and the stack if there is one. */
export function describeViolation(
  report: Pick<RunReport, "verdict" | "violation"> & Partial<RunReport>,
): string[] {
  const { violation, verdict, counts, missed } = report;
  if (missed !== undefined)
    return [
      `unknown: the run lacks the ${missed.part} that its plan names`,
      ...describeFacts(missed.lines),
    ];
  if (verdict === "unknown") {
    const why = (counts && whyEmpty(counts)) ?? "no fault of the plan has struck";
    return [`unknown: ${why}, so the run proves nothing`];
  }
  if (violation === null) return [];
  const { property, facts, fuzzer } = violation;
  if (property === "solo-run") {
    const where =
      fuzzer === undefined
        ? []
        : [`  The fuzzer "${fuzzer.name}" finds this in step ${fuzzer.step}.`];
    return [`${verdict}: ${facts[0]}`, ...where, ...describeFacts(facts.slice(1))];
  }
  const where = violation.node === null ? "" : ` on ${violation.node}`;
  const rule = ruleOf(property);
  return [
    `${verdict}: ${property} does not hold, at ${describeInstant(violation.at)}${where}`,
    ...(rule === null ? [] : [`  The rule: ${rule}`]),
    ...describeFacts(facts),
  ];
}

function describeFacts(facts: readonly string[]): string[] {
  return facts.map((fact, place) => (isFrame(fact) ? `     ${fact}` : `  ${place + 1}. ${fact}`));
}

/** How many runs reached each rare situation, three per line. */
export function describeMarkTable(reached: readonly (readonly [Mark, number])[]): string[] {
  const cells = reached.map(([mark, runs]) => `${mark.padEnd(22)} ${String(runs).padStart(4)}`);
  const rows = Math.ceil(cells.length / 3);
  return Array.from({ length: rows }, (_, row) => {
    return `  ${cells.filter((_, at) => at % rows === row).join("   ")}`.trimEnd();
  });
}
