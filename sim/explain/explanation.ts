// Explains a failure by running its plan again with observers that a first run does not have: the
// events around its moments, the state of all nodes, and then the rule and the facts.

import { nameOf } from "../../src/core/entries/cluster-members.ts";
import { describeCall } from "../checks/history/client-log.ts";
import { describeMembership } from "../checks/raft/memberships.ts";
import { stepsOf } from "../fuzzers/solo-runs.ts";
import { describeFormatted } from "../observe/event-formatter.ts";
import { describeInstant, listOf } from "../observe/format.ts";
import type { Computer, Observer, Stage, Violation } from "../observe/observer.ts";
import { describeViolation } from "../observe/report.ts";
import { Trace } from "../observe/trace.ts";
import { WorkFormatter } from "../observe/work-formatter.ts";
import type { Plan } from "../plan/plan.ts";
import type { RunReport } from "../run.ts";
import {
  describeChosenEvents,
  type KeyMoment,
  type PastEvent,
  PastEvents,
} from "./chosen-events.ts";
import { findInstants, findRecords, nodesNamed } from "./fact-references.ts";
import { callsOfFuzzer } from "./fuzzer-calls.ts";
import { withSourceLines } from "./stacks.ts";

type FailedFuzzer = NonNullable<Violation["fuzzer"]>;

const NOTATION = "t2 is term 2; 7/t2 and 7@2 are entry 7 of term 2";

const PART_NOTATION = "  A name such as Log2 is the second object of that class in this run.";
const MOMENTS_MAX = 4;

/** A start rebuilds these files, so the log need not keep them synced. */
const NEVER_SYNCED = /\.index$|^reserve$/;

/** Pass `observers` to a run of the failing plan, and then its report to `lines`. */
export class Explanation {
  readonly #trace = new Trace();
  readonly #events = new PastEvents();
  #stage: Stage | null = null;
  #hasEnded = false;
  readonly observers: readonly Observer[] = [
    this.#trace,
    new WorkFormatter(this.#events.add),
    { attach: (stage) => (this.#stage = stage), atEnd: () => (this.#hasEnded = true) },
  ];

  /** The most important lines come last, where a terminal shows them. */
  lines(report: RunReport): string[] {
    const { violation } = report;
    if (violation === null || this.#stage === null) return [];
    const { plan, nodes } = this.#stage;
    const before =
      violation.fuzzer === undefined
        ? this.#ofCluster(violation, report.verdict === "liveness", nodes)
        : ofFuzzer(plan, violation, violation.fuzzer);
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
    const appends = this.#findAppends(violation);
    const events = [...this.#events.all, ...appends].sort((one, other) => one.at - other.at);
    const moments = this.#findMoments(violation, isStuck, appends);
    return [
      ...(story.length === 0 ? [] : ["What happened:", ...story, ""]),
      `Events of ${listOf(nodes)} around the moments marked ^^^, and earlier ones that the facts mention`,
      `(${NOTATION}; a # pairs a request with its answer):`,
      ...describeChosenEvents(events, nodes, violation.facts, moments, describeFormatted),
      "",
      "The nodes at the end:",
      ...computers.flatMap((node) => [
        ...describeNode(node, this.#stage?.foundings?.of(node)?.number ?? 1),
        ...(nodes.includes(node.name) ? describeUnsynced(node) : []),
      ]),
    ];
  }

  /** The calls that have appended the records which the facts name, each at its end. */
  #findAppends({ facts, at }: Violation): PastEvent[] {
    const ids = findRecords(facts);
    return (this.#stage?.history.calls ?? [])
      .filter(
        ({ question }) => "records" in question && question.records.some((id) => ids.includes(id)),
      )
      .map((call) => ({
        at: Math.min(call.end, at),
        node: null,
        kind: "client",
        what: describeCall(call),
      }));
  }

  /** The instants that the facts name, and the end, unless a check only looked back from there. */
  #findMoments(violation: Violation, isStuck: boolean, appends: readonly PastEvent[]): KeyMoment[] {
    const mark = (at: number, what: string, isEnd = false): KeyMoment => {
      const own = violation.facts.filter((fact) => fact.includes(describeInstant(at)));
      const facts = own.length > 0 ? own : violation.facts;
      return { at, label: `${describeInstant(at)}: ${what}`, facts, isEnd };
    };
    const named = findInstants(violation.facts).filter((at) => at <= violation.at);
    const earlier =
      named.length > 0
        ? named
            .filter((at) => at < violation.at)
            .map((at) => mark(at, "the facts name this moment"))
        : appends.map(({ at }) => mark(at, "the append of a record that the facts name has ended"));
    const isLate = this.#hasEnded || (named.length > 0 && violation.node === null);
    const looksBack = isLate && !isStuck && earlier.length > 0 && !named.includes(violation.at);
    const end = looksBack ? [] : [mark(violation.at, "the failure is noticed", true)];
    return [...earlier.slice(0, MOMENTS_MAX), ...end];
  }
}

function ofFuzzer(plan: Plan, { facts }: Violation, { name, step }: FailedFuzzer): string[] {
  const { calls, roles } = callsOfFuzzer(plan.seed, stepsOf(plan), name);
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
    `${`step ${at}`.padStart(10)}  ${(node ?? "-").padEnd(8)} ${kind.padEnd(11)} ${what}`;
  const when = step < stepsOf(plan) ? `step ${step}` : `step ${step}, which has the final checks`;
  const moment = { at: step, label: `${when}: the failure is noticed`, facts, isEnd: true };
  const lines = describeChosenEvents(current, nodes, facts, [moment], describe);
  const shown = new Set(lines.flatMap((line) => /^ *step \d+ +(\w+)/.exec(line)?.[1] ?? []));
  return [
    `Events${isServer ? ` of ${listOf(nodes)}` : ""} in the fuzzer "${name}": the last ones, and earlier ones that the facts mention`,
    `(${NOTATION}):`,
    ...(isServer ? [] : [PART_NOTATION]),
    ...[...roles].flatMap(([part, role]) => (shown.has(part) ? `  ${part} is ${role}.` : [])),
    ...lines,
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
