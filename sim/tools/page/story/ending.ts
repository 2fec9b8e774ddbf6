// The summary of a simulated run that has ended.

import { plural } from "../../../../src/core/base/encoding/counts.ts";
import { ruleOf } from "../../../checks/violation.ts";
import { nodesNamed } from "../../../explain/fact-references.ts";
import { isFrame } from "../../../observe/format.ts";
import type { RunReport } from "../../../run.ts";
import { nameOf } from "../../../world/server.ts";
import type { RunEnding } from "../timeline.ts";

export function describeEnding(report: RunReport): RunEnding {
  const { violation, events, digest, nodes, excuse, losses } = report;
  const note = `${events} events, digest ${digest}`;
  if (report.missed !== undefined) {
    const headline = `No promise is broken, but the run lacks the ${report.missed.part} that its plan names.`;
    return { isGood: false, headline, facts: report.missed.lines, note };
  }
  if (violation === null) {
    const facts = [...(excuse === null ? [] : [`No recovery was required: ${excuse}`]), ...losses];
    return { isGood: true, headline: describePass(report), facts, note };
  }
  const names = Array.from({ length: nodes }, (_, place) => nameOf(place));
  return {
    isGood: false,
    headline: `A promise is broken: ${ruleOf(violation.property) ?? violation.property}`,
    facts: violation.facts.filter((fact) => !isFrame(fact)),
    nodes: nodesNamed(violation, names),
    note,
  };
}

function describePass({ verdict, isExcused, counts }: RunReport): string {
  const appends = `${plural(counts.acked, "append")} acknowledged, ${counts.lost} lost.`;
  if (verdict === "unknown") return `Too little has happened to prove anything: ${appends}`;
  if (isExcused) return `The faults were more than a cluster promises to survive: ${appends}`;
  return `All promises were kept: ${appends}`;
}
