// Checks that retention by age removes no record too early, even if some clocks are wrong. It only
// applies if no size limit trims the log and the clocks of a majority are right. Trims that a
// client has asked for do not count. Neither do records that a leader had to judge by
// wrong clocks, because the nodes with the right ones were not voters.

import type { NodeId, Offset, Term } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { ShortRequest } from "../../cluster/requests.ts";
import type { Computer, Stage } from "../../observe/observer.ts";
import type { Plan } from "../../plan/plan.ts";
import { Checker } from "../checker.ts";
import { AnsweringVoters } from "./answering-voters.ts";

/** A clock with a smaller error counts as right, and `clockErrorMs` includes the error. */
const TOLERANCE_MS = 60_000;
/** Nodes doubt a step of more than a day. */
const LEAP_MS_MIN = 2 * 24 * 3_600_000;

/**
 * A node asks for the wall clock again once its own time is off by a second, so a clock with a
 * drift causes no larger error (src/core/node/clocks.ts).
 */
const DRIFT_MS_MAX = 1000;

/** The shortest limit of any node, if retention by age is the only limit of the log; else null. */
export function leastRetentionMs(plan: Plan): number | null {
  const { options, mishaps } = plan;
  // Offsets of two logs do not mean the same records.
  const isRestored = mishaps.some(({ kind }) => kind === "restore");
  if (plan.second !== null || plan.founders === 1 || isRestored) return null;
  if (options.retentionBytes !== null) return null;
  if (!areMostClocksRight(plan) && commonLeapAtMs(plan) === null) return null;
  const limits = mishaps.map((each) => {
    return each.kind === "shorten-retention" ? each.retentionMs : null;
  });
  const set = [options.retentionMs, ...limits].filter((limit) => limit !== null);
  return set.length === 0 ? null : Math.min(...set);
}

/** Whether nodes can agree on the time in all of a run. */
export function areMostClocksRight(plan: Plan): boolean {
  return 2 * wrongClocksMax(plan) < plan.nodes;
}

/**
 * When all clocks leap ahead together, if they are right otherwise; else null. Nodes that run at
 * that time know that their records have not become older.
 */
export function commonLeapAtMs({ mishaps, nodes }: Plan): number | null {
  const steps = mishaps.filter((each) => each.kind === "wall-step");
  const [first] = steps;
  if (first === undefined || first.byMs < LEAP_MS_MIN || steps.length !== nodes) return null;
  const isCommon = steps.every(({ node, atMs, byMs }, place) => {
    return node === place && atMs === first.atMs && byMs === first.byMs;
  });
  return isCommon ? first.atMs : null;
}

/** How many nodes may have a clock that is wrong by more than nodes tolerate. */
function wrongClocksMax({ mishaps }: Plan): number {
  const set = mishaps.flatMap((each) => {
    return each.kind === "wall-step" && Math.abs(each.byMs) > TOLERANCE_MS ? [each.node] : [];
  });
  // Each time another node may be the leader.
  const leaders = set.filter((node) => node === "leader").length;
  return new Set(set.filter((node) => node !== "leader")).size + leaders;
}

/**
 * Whether so many of the answering voters at `places` may have clocks that were set far back that
 * the others are no majority of all `voters`. Log time may then be behind.
 */
export function mayTimeBeBehind(
  { mishaps }: Plan,
  places: readonly number[],
  voters: number,
): boolean {
  const set = mishaps.flatMap((each) => {
    return each.kind === "wall-step" && each.byMs < -TOLERANCE_MS ? [each.node] : [];
  });
  const leaders = set.filter((node) => node === "leader").length;
  const behind = places.filter((place) => set.includes(place)).length + leaders;
  return behind > 0 && 2 * (places.length - behind) <= voters;
}

/** Whether most clocks of these nodes may have been set far ahead, and with them log time. */
export function mayTimeBeAhead({ mishaps }: Plan, places: readonly number[]): boolean {
  const set = mishaps.flatMap((each) => {
    return each.kind === "wall-step" && each.byMs > TOLERANCE_MS ? [each.node] : [];
  });
  const leaders = set.filter((node) => node === "leader").length;
  return 2 * (places.filter((place) => set.includes(place)).length + leaders) > places.length;
}

/** How wrong the clocks of a majority may be. */
export function clockErrorMs(plan: Plan): number {
  const { wallAheadMs, mishaps, driftPpm, healAtMs, settleMs } = plan;
  const drift = Math.max(0, ...driftPpm.map(Math.abs)) / 1e6;
  const drifted = Math.min(DRIFT_MS_MAX, Math.ceil(drift * (healAtMs + settleMs)));
  const steps = mishaps.map((each) => {
    if (each.kind === "frozen-wall") return each.forMs;
    return each.kind === "wall-step" && Math.abs(each.byMs) <= TOLERANCE_MS ? each.byMs : 0;
  });
  const errors = [drifted, ...wallAheadMs, ...steps];
  return 2 * errors.reduce((sum, error) => sum + Math.abs(error), 0) + reportedClockLagMs(plan);
}

/** A leader whose own clock is wrong takes the time from the voters' replies, which may be delayed. */
function reportedClockLagMs(plan: Plan): number {
  if (wrongClocksMax(plan) === 0) return 0;
  const delays = plan.mishaps.map((each) => {
    return each.kind === "rule" && each.message === "append-reply" ? each.afterMs : 0;
  });
  return Math.min(DRIFT_MS_MAX, Math.max(0, ...delays));
}

export class RetentionWatch extends Checker {
  readonly #limitMs: number;
  #startOffset = 0;
  /** The furthest trim that a client has asked for. */
  #requested = 0;
  #isOver = false;
  /** Appends that begin later are not checked. */
  #checkedBeforeMs = Number.POSITIVE_INFINITY;
  /** When each part of the log was removed, by the offset after it. */
  readonly #trims: {
    readonly before: Offset;
    readonly requested: number;
    readonly atMs: number;
    readonly node: Computer;
  }[] = [];
  /** A leader had the records before this offset while most of its voters' clocks were ahead. */
  #judgedAheadBefore = 0;
  /** Entries that a leader took while its majority needed a clock that was behind. */
  readonly #stampedBehind: {
    readonly term: Term;
    readonly after: number;
    readonly last: number;
  }[] = [];
  /** The end of each node's log when it was last seen. */
  readonly #lastIndexes = new Map<Computer, number>();
  /** The commit index at which each node was last asked for its start. */
  readonly #commitIndexes = new Map<Computer, number>();
  readonly #answering = new AnsweringVoters();
  /** Without a step no clock is far ahead or behind. */
  #hasSteps = false;

  constructor(limitMs: number) {
    super();
    this.#limitMs = limitMs;
  }

  override attach(stage: Stage): void {
    super.attach(stage);
    this.#hasSteps = stage.plan.mishaps.some(({ kind }) => kind === "wall-step");
  }

  offered(_node: Computer, request: ShortRequest): void {
    if (request.kind !== "append" || request.topic !== undefined) return;
    const { control } = request.draft;
    if (control?.kind === "trim") this.#requested = Math.max(this.#requested, control.startOffset);
  }

  /**
   * A node that starts after a leap of all clocks keeps only the records from before for the whole
   * limit. Without records it cannot know of the leap at all.
   */
  noticed(_node: Computer, { what, facts }: Notice): void {
    if (what !== "log-opened") return;
    const leapAtMs = commonLeapAtMs(this.stage.plan);
    if (leapAtMs === null || this.stage.now / 1000 < leapAtMs) return;
    this.#checkedBeforeMs = leapAtMs;
    this.#isOver ||= facts["endOffset"] === 0;
  }

  nodeStarted(node: Computer): void {
    this.#commitIndexes.delete(node);
  }

  frameTaken(_node: Computer, from: NodeId, message: RaftMessage | null): void {
    this.#answering.frameTaken(from, message);
  }

  raftChanged(node: Computer, { commitIndex }: RaftStatus): void {
    if (this.#isOver) return;
    if (this.#hasSteps) this.#watchVoters(node);
    // PERF: a status is costly, and only committed entries move the start of a log.
    if (this.#commitIndexes.get(node) === commitIndex) return;
    this.#commitIndexes.set(node, commitIndex);
    const before = node.host?.status().startOffset ?? (0 as Offset);
    if (before <= this.#startOffset) return;
    this.#startOffset = before;
    this.#trims.push({ before, requested: this.#requested, atMs: this.stage.now / 1000, node });
  }

  /** Only the clocks of voters count, and a change of members may leave mostly wrong ones. */
  #watchVoters(node: Computer): void {
    const { raft, host } = node;
    if (raft === null || host === null) return;
    const after = this.#lastIndexes.get(node) ?? raft.lastIndex;
    this.#lastIndexes.set(node, raft.lastIndex);
    const { plan, nodes } = this.stage;
    // Nodes have to notice a leap of all clocks, whichever of them are voters.
    if (raft.role !== "leader" || !areMostClocksRight(plan)) return;
    const names = raft.membership.voters.map(nameOf);
    const voters = nodes.filter(({ name }) => names.includes(name)).map(({ place }) => place);
    if (mayTimeBeAhead(plan, voters))
      this.#judgedAheadBefore = Math.max(this.#judgedAheadBefore, host.log().end.endOffset);
    this.#answering.raftChanged(this.stage, node, raft);
    const places = this.#answering.placesFor(this.stage, raft);
    if (raft.lastIndex > after && mayTimeBeBehind(plan, places, names.length))
      this.#stampedBehind.push({ term: raft.term, after, last: raft.lastIndex });
  }

  atEnd(): void {
    const stage = this.stage;
    for (const { question, outcome, facts, start } of stage.history.calls) {
      if (question.kind !== "append" || outcome !== "ok" || facts?.kind !== "appended") continue;
      if (start / 1000 >= this.#checkedBeforeMs || facts.offset < this.#judgedAheadBefore) continue;
      const isBehind = this.#stampedBehind.some(({ term, after, last }) => {
        return facts.term === term && facts.index > after && facts.index <= last;
      });
      if (isBehind) continue;
      const trim = this.#trims.find(({ before }) => before > facts.offset);
      if (trim === undefined || trim.atMs - start / 1000 >= this.#limitMs) continue;
      if (facts.offset < trim.requested) continue;
      const age = Math.round(trim.atMs - start / 1000);
      const first = `the record at offset ${facts.offset} was ${age} ms old at most`;
      const second = `${trim.node.name} removes the records before ${trim.before}, with a limit of ${this.#limitMs} ms`;
      stage.report({
        property: "retention-in-time",
        facts: [first, second],
        node: trim.node.name,
        at: stage.now,
      });
      return;
    }
  }
}
