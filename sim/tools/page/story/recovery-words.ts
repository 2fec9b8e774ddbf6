// Describes the nodes of a cluster when its recovery ends.

import { plural } from "../../../../src/core/base/encoding/counts.ts";
import { listOf } from "../../../observe/format.ts";
import { FAILED_FOR_GOOD, type NodeState, REMOVED } from "../timeline.ts";

export interface NamedState {
  readonly name: string;
  readonly state: NodeState;
  /** The labels of its troubles. */
  readonly labels: readonly string[];
}

export function describeRecovery(nodes: readonly NamedState[]): string {
  const working = nodes.filter((node) => explainAbsence(node) === null);
  const leaders = working.filter(({ state }) => state.condition === "leader");
  const sentences = leaders.map((leader) => {
    const equal = working.filter((node) => node !== leader && hasSameLog(node, leader));
    const others = `, and ${listOf(equal.map(({ name }) => name))} ${equal.length > 1 ? "have" : "has"} the same log`;
    return `${leader.name} leads${equal.length > 0 ? others : ""}.`;
  });
  for (const node of nodes) {
    if (working.includes(node) && leaders.some((leader) => hasSameLog(node, leader))) continue;
    const entries = plural(node.state.last, "entry", "entries");
    sentences.push(`${node.name} ${explainAbsence(node) ?? "differs"}, with ${entries}.`);
  }
  return sentences.join(" ");
}

function hasSameLog({ state }: NamedState, other: NamedState): boolean {
  return state.last === other.state.last && state.log === other.state.log;
}

/** Why the node takes no part; null if it does. */
function explainAbsence({ state: { condition }, labels }: NamedState): string | null {
  if (labels.includes(FAILED_FOR_GOOD)) return "has failed for good";
  if (labels.includes(REMOVED)) return "was removed";
  if (condition === "outside") return "is no member";
  return condition === "down" || condition === "lost" || condition === "absent" ? "is down" : null;
}
