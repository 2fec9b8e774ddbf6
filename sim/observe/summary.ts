// Says in ordinary words what a run has done: what ran, what was injected, and what was checked. It is
// what `npm run sim` prints for somebody who does not know the simulator; report.ts has the details.

import { plural } from "../../src/core/base/encoding/counts.ts";
import { fuzzersOf, type Plan, type PlannedFault, type PlannedOperation } from "../plan/plan.ts";
import { hasKafkaFuzzer, type PlannedProgram } from "../plan/programs.ts";
import type { RunReport } from "../run.ts";
import { FAULT_WORDS } from "../story/fault-words.ts";
import type { Observer } from "./observer.ts";

const WIDTH = 100;
const INDENT = 10;

type WorkKind = (PlannedOperation | PlannedProgram)["kind"];

/** The main activities, each with the requests and programs that show it. */
const ACTIVITIES: Readonly<Record<string, readonly WorkKind[]>> = {
  appends: ["append", "append-stream", "topic-append", "producer", "kafka-producer"],
  reads: ["read", "seek", "stream", "check-tail", "topic-read", "reader", "kafka-reader"],
  "consumer groups": ["group-member", "consumer", "kafka-group"],
  "workers with failing jobs": ["workers", "worker-outage"],
  tables: ["tables"],
  transactions: ["transactions"],
  "Kafka's protocol": [
    "kafka-producer",
    "kafka-reader",
    "kafka-admin",
    "kafka-operator",
    "kafka-visitors",
    "kafka-fuzzer",
  ],
  "changes of access rights": ["rights", "kafka-logins"],
  "fences and cursors": ["fence", "topic-fence", "commit-cursor", "fenced-writer"],
  "deletion of old records": ["trim", "topic-trim"],
  backups: ["backup", "backup-keeper"],
  "restores of topics": ["topic-restorer"],
  "leadership transfers": ["transfer"],
  "membership changes": [
    "add-member",
    "remove-member",
    "demote-member",
    "replace-member",
    "set-members",
  ],
};

/** The lines before a run. */
export function summarizePlan(plan: Plan): string[] {
  const kinds = new Set([...plan.operations, ...(plan.programs ?? [])].map(({ kind }) => kind));
  const activities = Object.entries(ACTIVITIES)
    .filter(([, signs]) => signs.some((kind) => kinds.has(kind)))
    .map(([activity]) => activity);
  const world = `clocks, disks${plan.store ? ", object store" : ""} and network`;
  return [
    ...paragraph("Purpose", describePurpose(plan)),
    ...paragraph("Cluster", `${plural(plan.nodes, "node")} of Cairn with simulated ${world}`),
    ...paragraph("Workload", activities.join(", ")),
    ...paragraph("Fuzzers", fuzzersOf(plan).join(", ")),
  ];
}

/** What the author of a plan wanted to test. A reader must not take it for the cause of a failure. */
function describePurpose({ why }: Plan): string {
  return why.length === 0 ? "" : `${why.join(" ")} (The plan says this; it is no diagnosis.)`;
}

/** Counts the faults that really begin. A run may leave out some of its plan. */
export class RunSummary implements Observer {
  readonly #faults = new Map<string, number>();

  mishapBegan({ kind }: PlannedFault): void {
    const words = FAULT_WORDS[kind];
    if (words !== null) this.#faults.set(words, (this.#faults.get(words) ?? 0) + 1);
  }

  /** The lines after a run. Only a run that has passed was checked to its end. */
  lines(plan: Plan, report: RunReport): string[] {
    const checked = report.verdict === "pass" ? checksOf(plan, report) : [];
    return [
      ...paragraph("Injected", this.#injected(plan, report).join(", ") || "no faults"),
      ...checked.flatMap((text, nth) => paragraph(nth === 0 ? "Checked" : "", text)),
    ];
  }

  #injected({ network, driftPpm }: Plan, { counts }: RunReport): string[] {
    const counted: [string, number][] = [
      ["a process crash", counts.crashes - counts.powerLosses],
      ["a power loss", counts.powerLosses],
      ["a torn write", counts.tornWrites],
      ["a disk error", counts.diskErrors],
      ["a flipped bit on a disk", counts.rottenBits],
      ["a silently lost write", counts.writesLost],
      ["a wiped or rolled-back disk", counts.disksReplaced],
      ...this.#faults,
      ["a permanent node failure", counts.outside],
      ["lost messages", Math.sign(network.dropPerMille + network.clientDropPerMille)],
      ["duplicated messages", Math.sign(network.duplicatePerMille)],
      ["reordered messages", Math.sign(network.reorderPerMille)],
      ["clock drift", Math.sign(driftPpm.length)],
    ];
    return counted
      .filter(([, count]) => count > 0)
      .map(([words, count]) => (count === 1 ? words : `${words} (${count}x)`));
  }
}

function checksOf(plan: Plan, { counts, excuse, losses }: RunReport): string[] {
  if (hasKafkaFuzzer(plan)) return ["Every response to Kafka's clients agreed with the model."];
  if (losses.length > 0) return ["Nothing went wrong that the lost data does not explain."];
  return [
    `No acknowledged append was lost, doubled or reordered (${counts.acked} in all).`,
    "Readers saw only committed records, and the same ones on every node.",
    "No term had two leaders, and nothing was acknowledged before a majority had fsynced it.",
    ...(excuse === null ? ["After the faults, the cluster recovered and served clients."] : []),
  ];
}

/** No lines for an empty text. */
function paragraph(heading: string, text: string): string[] {
  const lines = text.match(new RegExp(`\\S.{0,${WIDTH - INDENT - 1}}(?= |$)|\\S+`, "g")) ?? [];
  return lines.map((line, nth) => `${(nth === 0 ? heading : "").padEnd(INDENT)}${line}`);
}
