// Explains a failure by running its plan again with observers that a first run does not have: the
// last events of the nodes concerned, the state of all nodes, and then the rule and the facts.

import { nameOf } from "../../src/core/entries/cluster-members.ts";
import { describeMembership } from "../checks/raft/memberships.ts";
import { FUZZERS, stepsOf } from "../fuzzers/solo-runs.ts";
import { describeFormatted, EventFormatter } from "../observe/event-formatter.ts";
import { listOf } from "../observe/format.ts";
import type { Computer, Observer, Stage, Violation } from "../observe/observer.ts";
import { describeViolation } from "../observe/report.ts";
import { Trace } from "../observe/trace.ts";
import type { FuzzerName, Plan } from "../plan/plan.ts";
import type { RunReport } from "../run.ts";
import { callsOfFuzzer } from "./fuzzer-calls.ts";
import { describeLastEvents, nodesNamed, type PastEvent, PastEvents } from "./last-events.ts";
import { withSourceLines } from "./stacks.ts";

const NOTATION = "t2 is term 2; 7/t2 and 7@2 are entry 7 of term 2";

/** A start rebuilds these files, so the log need not keep them synced. */
const NEVER_SYNCED = /\.index$|^reserve$/;

/** Pass `observers` to a run of the failing plan, and then its report to `lines`. */
export class Explanation {
  readonly #trace = new Trace();
  readonly #events = new PastEvents();
  #stage: Stage | null = null;
  readonly observers: readonly Observer[] = [
    this.#trace,
    new EventFormatter(this.#events.add),
    { attach: (stage) => (this.#stage = stage) },
  ];

  /** The most important lines come last, where a terminal shows them. */
  lines(report: RunReport): string[] {
    const { violation } = report;
    if (violation === null || this.#stage === null) return [];
    const { plan, nodes } = this.#stage;
    const before =
      violation.fuzzer === undefined
        ? this.#ofCluster(violation, report.verdict === "liveness", nodes)
        : ofFuzzer(plan, violation.fuzzer.name, violation);
    const facts = withSourceLines(violation.facts);
    return [...before, "", ...describeViolation({ ...report, violation: { ...violation, facts } })];
  }

  #ofCluster(violation: Violation, isStuck: boolean, computers: readonly Computer[]): string[] {
    const all = computers.map(({ name }) => name);
    const named = nodesNamed(violation, all);
    // A node that is stuck usually waits for its leader.
    const leaders = computers.flatMap(({ name, raft }) =>
      isStuck && named.includes(name) && raft?.leader ? nameOf(raft.leader) : [],
    );
    const nodes = all.filter((name) => named.includes(name) || leaders.includes(name));
    const story = this.#trace.story();
    return [
      ...(story.length === 0 ? [] : ["What happened:", ...story, ""]),
      `Last events of ${listOf(nodes)} (${NOTATION}):`,
      ...describeLastEvents(this.#events.all, nodes, violation.facts, describeFormatted),
      "",
      "The nodes at the end:",
      ...computers.flatMap((node) => [
        ...describeNode(node, this.#stage?.foundings?.of(node)?.number ?? 1),
        ...(nodes.includes(node.name) ? describeUnsynced(node) : []),
      ]),
    ];
  }
}

function ofFuzzer(plan: Plan, name: FuzzerName, { facts }: Violation): string[] {
  const calls = callsOfFuzzer(plan.seed, stepsOf(plan), FUZZERS[name]);
  if (calls.length === 0) return [];
  const all = [...new Set(calls.flatMap(({ node }) => node ?? []))];
  const node = calls.findLast((call) => call.node !== null)?.node ?? null;
  // Only Raft's servers have names that a rule uses. The state of all of them follows its first line.
  const isServer = /^[a-z]/.test(node ?? "");
  const nodes = isServer ? nodesNamed({ node, facts: facts.slice(0, 1) }, all) : all;
  // Each plan of such a fuzzer has new servers with the same names.
  const since = calls.findLast((call) => isServer && call.node === node && call.kind === "start");
  const current = calls.filter(({ at }) => at >= (since?.at ?? 0));
  const describe = ({ at, node, kind, what }: PastEvent) =>
    `${`step ${at}`.padStart(10)}  ${(node ?? "-").padEnd(5)} ${kind.padEnd(11)} ${what}`;
  return [
    `Last events${isServer ? ` of ${listOf(nodes)}` : ""} in the fuzzer "${name}" (${NOTATION}):`,
    ...describeLastEvents(current, nodes, facts, describe),
  ];
}

function describeNode({ name, host, raft, isPaused }: Computer, founding: number): string[] {
  if (host === null) return [`  ${name} is down.`];
  if (raft === null) return [`  ${name} runs, but its log is not open.`];
  const { role, term, leader, lastIndex, lastTerm, durableIndex, commitIndex } = raft;
  const follows = leader === null ? "without a leader" : `of ${nameOf(leader)}`;
  const troubles = [
    founding > 1 ? ` It belongs to a separate cluster, number ${founding}.` : "",
    isPaused ? " It is paused." : "",
    raft.isMending ? " It has lost entries." : "",
    raft.isHoled ? " It has corrupt entries." : "",
  ];
  const peers = raft.peers.map(({ peer, mode, matchIndex, nextIndex, inFlight, isFull }) => {
    const known = `has confirmed up to ${matchIndex}, and gets ${nextIndex} next`;
    const full = isFull ? ", its disk is full" : "";
    return `    Its peer ${nameOf(peer)} ${known} (mode ${mode}, ${inFlight} in flight${full}).`;
  });
  return [
    `  ${name} ${role === "leader" ? "leads" : `is a ${role} ${follows} in`} term ${term}. ` +
      `Its log ends at ${lastIndex}@${lastTerm}, is durable up to ${durableIndex} ` +
      `and committed up to ${commitIndex}.${troubles.join("")}`,
    ...(role === "leader" || leader === null
      ? [`    It uses ${describeMembership(raft.membership)}.`]
      : []),
    ...peers,
  ];
}

/** What the worst power loss would take from the disk now. */
function describeUnsynced({ disk }: Computer): string[] {
  const durable = disk.durableImage();
  const losses = [...disk.writtenImage()].flatMap(([file, bytes]) => {
    if (NEVER_SYNCED.test(file)) return [];
    const kept = durable.get(file);
    if (kept === undefined) return `the name ${file}`;
    const first = bytes.findIndex((byte, at) => byte !== (kept[at] ?? 0));
    return first < 0 ? [] : `writes to ${file} from position ${first} on`;
  });
  return losses.length === 0 ? [] : [`    Not synced on its disk: ${losses.join("; ")}.`];
}
