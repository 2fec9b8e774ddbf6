// Checks the times that leaders give to records: some clock has shown that time, and one clock that
// is ahead does not set it. As the manual says, a leader uses a median of at least two clocks. It
// uses its own only if that is less than a day ahead, or if it has nothing to compare it with.

import type { FrozenBytes } from "../../../src/base/encoding/bytes.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import type { EntryHead } from "../../../src/entries/entry.ts";
import type { Lane } from "../../../src/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../../src/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import type { PlannedMishap } from "../../plan/plan.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import { Checker } from "../checker.ts";

/** Nodes treat clocks within a minute as equal, and ignore changes of a second. */
const SLACK_MS = 62_000;
/** Between two reports of a clock, a node counts with its own, which may be fast. */
const FAST_CLOCK = 1.12;
/** A leader whose clock is further behind may count it as not set, and believe any other. */
const UNSET_MS = 365 * 24 * 3_600_000;
const ROUNDING_MS = 10;
const DAY_MS = 24 * 3_600_000;

export class RecordTimes extends Checker {
  /** By place: how far each clock has ever been ahead, and whether its node leads. */
  readonly #aheadMs: number[] = [];
  readonly #leads: boolean[] = [];
  /** By place: whether a leader may believe its own clock, however far that is ahead. */
  readonly #mayBelieve: boolean[] = [];
  /** The errors that any clock has had. */
  readonly #errorsMs = new Set<number>();
  #hasUnset = false;
  /** How far log time may be ahead. It only grows, because log time stays ahead. */
  #allowedMs = 0;

  nodeStarted({ place }: Computer): void {
    this.#readClocks();
    this.#leads[place] = false;
    this.#mayBelieve[place] = true;
  }

  /** The mishap may set a clock back that was ahead. Its node may take an append first. */
  mishapBegan(mishap: PlannedMishap): void {
    if (mishap.kind === "wall-step" && mishap.byMs < 0) this.#mayBelieve.fill(true);
    this.#readClocks();
  }

  raftChanged({ place }: Computer, { role, endOffset, membership }: RaftStatus): void {
    const leads = role === "leader";
    const hasNoWitness = endOffset === 0 || membership.voters.length < 2;
    if (hasNoWitness || (!leads && !this.#leads[place])) this.#mayBelieve[place] = hasNoWitness;
    if (leads === (this.#leads[place] === true)) return;
    this.#leads[place] = true;
    this.#readClocks();
    this.#leads[place] = leads;
  }

  frameSent(
    from: Computer,
    _to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    const last = message?.kind === "append-request" ? message.entries.at(-1) : undefined;
    const stage = this.stage;
    if (last === undefined) return;
    this.#checkShown(from, last);
    const aheadMs = last.timestamp - WALL_AT_START_MS - (stage.now / 1000) * FAST_CLOCK;
    if (aheadMs <= this.#allowedMs + SLACK_MS) return;
    this.#leads[from.place] = true;
    this.#readClocks();
    if (aheadMs <= this.#allowedMs + SLACK_MS) return;
    const first = `at most one clock, which no leader may believe, was more than ${this.#allowedMs} ms ahead`;
    const second = `${from.name} sends entry ${last.index}, which is at least ${Math.round(aheadMs)} ms ahead`;
    const facts = [first, second];
    stage.report({ property: "clock-outvoted", facts, at: stage.now, node: from.name });
  }

  /** Nodes count on from the time of a clock with their monotonic clocks, which may be fast. */
  #checkShown(node: Computer, { index, timestamp }: EntryHead): void {
    const { plan, now } = this.stage;
    const timeMs = timestamp - WALL_AT_START_MS;
    const drift = Math.max(0, ...plan.driftPpm.map(Math.abs)) / 1e6;
    const passedMs = (now / 1000) * (1 + 2 * drift) + ROUNDING_MS;
    const shows = (errorMs: number): boolean =>
      timeMs >= errorMs - 2 * SLACK_MS && timeMs <= errorMs + passedMs;
    for (const errorMs of this.#errorsMs) if (shows(errorMs)) return;
    if (timestamp === 0 || this.stage.nodes.some(({ wallAheadMs }) => shows(wallAheadMs))) return;
    const first = `the clocks were ahead by ${[...this.#errorsMs].join(", ")} ms`;
    this.fail("log-time-true", node, first, `entry ${index} is ${timeMs - now / 1000} ms ahead`);
  }

  #readClocks(): void {
    for (const { place, wallAheadMs } of this.stage.nodes) {
      this.#aheadMs[place] = Math.max(this.#aheadMs[place] ?? 0, wallAheadMs);
      this.#errorsMs.add(wallAheadMs);
      this.#hasUnset ||= wallAheadMs < -UNSET_MS;
      const isNear = wallAheadMs <= this.#allowedMs + DAY_MS + SLACK_MS;
      if (this.#leads[place] === true && (isNear || this.#mayBelieve[place] === true))
        this.#allowedMs = Math.max(this.#allowedMs, wallAheadMs);
    }
    const [first = 0, second = 0] = this.#aheadMs.toSorted((a, b) => b - a);
    this.#allowedMs = Math.max(this.#allowedMs, this.#hasUnset ? first : second);
  }
}
