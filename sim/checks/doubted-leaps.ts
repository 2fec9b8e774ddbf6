// Checks that log time does not follow a leap of all clocks while the leader has to doubt it. Only
// for a leader that knew the clocks of all its voters before: one that hears of more clocks
// believes their median at once.

import type { Instant, LogIndex } from "../../src/base/ids.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import { WALL_AT_START_MS } from "../world/sim-clock.ts";
import type { CommittedLog } from "./committed-log.ts";
import { commonLeapAtMs } from "./retention.ts";
import type { Report } from "./violation.ts";

const DAY_MS = 24 * 3_600_000;
/** A time limit may pass sooner by this factor, because the clock of a node may be fast. */
const FAST_CLOCK = 0.85;

/** Null for plans without such a leap. */
export function doubtedLeapsFor(
  plan: Plan,
  committed: Pick<CommittedLog, "at">,
  report: Report,
): DoubtedLeaps | null {
  const atMs = commonLeapAtMs(plan);
  if (atMs === null) return null;
  return new DoubtedLeaps(atMs, plan.options.clockPatienceMs, committed, report);
}

export class DoubtedLeaps {
  readonly #leapAtMs: number;
  readonly #doubtMs: number;
  readonly #committed: Pick<CommittedLog, "at">;
  readonly #report: Report;
  /** The last state before the leap of a leader that had heard from all its peers. */
  #before: RaftStatus | null = null;

  constructor(atMs: number, doubtMs: number, committed: Pick<CommittedLog, "at">, report: Report) {
    this.#leapAtMs = atMs;
    this.#doubtMs = doubtMs;
    this.#committed = committed;
    this.#report = report;
  }

  afterTurn({ name, raft }: Computer, now: Instant): void {
    const sinceMs = now / 1000 - this.#leapAtMs;
    if (raft?.role !== "leader" || sinceMs > this.#doubtMs * FAST_CLOCK) return;
    if (sinceMs < 0) {
      if (raft.peers.every(({ matchIndex }) => matchIndex > 0)) this.#before = raft;
      return;
    }
    if (this.#before?.term !== raft.term || this.#before.membership !== raft.membership) return;
    const { index = 0 as LogIndex, timestamp = 0 } = this.#committed.at(raft.commitIndex) ?? {};
    if (timestamp - WALL_AT_START_MS - now / 1000 < DAY_MS) return;
    const first = `all clocks leapt ${Math.round(sinceMs)} ms ago, and a leap is doubted for ${this.#doubtMs} ms`;
    const facts = [first, `${name} has given entry ${index} the new time`] as const;
    this.#report({ property: "leap-doubted", facts, node: name });
  }
}
