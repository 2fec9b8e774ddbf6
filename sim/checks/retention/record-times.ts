// Checks the timestamps that leaders give to entries, against the simulated clocks:
//
//   log-time-true   Some node's wall clock has shown that time.
//   clock-outvoted  The clocks of a majority of the voters have reached it.
//
// A clock's "error" is how far it is ahead of the true time. Times count from the start of the run.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { type Membership, nameOf } from "../../../src/core/entries/cluster-members.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import { Checker } from "../checker.ts";
import { isOldTime } from "../old-history.ts";

/** docs/reference/failure-model.md: clocks that differ by less than two seconds count as equal. */
const AGREEMENT_MS = 2000;
/** A clock that is a year behind may show a date that Cairn takes for a clock that was never set. */
const UNSET_MS = 365 * 24 * 3_600_000;
/** Each report of a clock is rounded to a millisecond, and a time may pass through several nodes. */
const ROUNDING_MS = 10;

export class RecordTimes extends Checker {
  /** By place: the largest error that each clock has had, and at least 0. */
  readonly #largestErrorsMs: number[] = [];
  /** The places of the clocks that may count as not set. */
  readonly #unset = new Set<number>();
  /** The membership of each node that leads. */
  readonly #leaders = new Map<Computer, Membership>();
  /** Every error that any clock has had. */
  readonly #errorsMs = new Set<number>();
  /** The largest error that a majority has had. It only grows, because log time stays ahead. */
  #majorityErrorMs = 0;

  nodeStarted(): void {
    this.#readClocks();
  }

  /** The fault may correct a clock, so its error is noted first. */
  mishapBegan(): void {
    this.#readClocks();
  }

  /** Other voters make another majority, so the error of the former one is noted first. */
  raftChanged(node: Computer, { role, membership }: RaftStatus): void {
    const led = role === "leader" ? membership : undefined;
    if (led === this.#leaders.get(node)) return;
    this.#readClocks();
    if (led === undefined) this.#leaders.delete(node);
    else this.#leaders.set(node, led);
  }

  frameSent(
    from: Computer,
    _to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    const last = message?.kind === "append-request" ? message.entries.at(-1) : undefined;
    // Entries have no time until a client has appended one.
    if (last === undefined || last.timestamp === 0) return;
    if (isOldTime(this.stage.plan, last.timestamp)) return;
    this.#checkShown(from, last);
    this.#checkOutvoted(from, last);
  }

  /**
   * The most time that a node can have counted since the start. Between two reports of a wall clock,
   * it counts with its own monotonic clock, which may be fast.
   */
  get #elapsedMsMax(): number {
    const { plan, now } = this.stage;
    const drift = Math.max(0, ...plan.driftPpm.map(Math.abs)) / 1e6;
    return now / 1000 / (1 - drift) + ROUNDING_MS;
  }

  /** An entry may be sent long after it got its time, so any moment of the run may have shown that. */
  #checkShown(node: Computer, { index, timestamp }: EntryHead): void {
    const { nodes, now } = this.stage;
    const [timeMs, elapsedMs] = [timestamp - WALL_AT_START_MS, this.#elapsedMsMax];
    const hasShown = (errorMs: number): boolean =>
      errorMs - AGREEMENT_MS <= timeMs && timeMs <= errorMs + elapsedMs;
    for (const errorMs of this.#errorsMs) if (hasShown(errorMs)) return;
    if (nodes.some(({ wallAheadMs }) => hasShown(wallAheadMs))) return;
    const first = `the clocks were ahead by ${[...this.#errorsMs].join(", ")} ms`;
    this.fail("log-time-true", node, first, `entry ${index} is ${timeMs - now / 1000} ms ahead`);
  }

  #checkOutvoted(node: Computer, { index, timestamp }: EntryHead): void {
    const aheadMs = timestamp - WALL_AT_START_MS - this.#elapsedMsMax;
    const isAllowed = (): boolean => aheadMs <= this.#majorityErrorMs + AGREEMENT_MS;
    if (isAllowed()) return;
    // PERF: rarely, a clock has jumped since the last reading, or this turn has changed the voters.
    const raft = node.host?.raft();
    if (raft?.role === "leader") this.raftChanged(node, raft);
    this.#readClocks();
    if (isAllowed()) return;
    const first = `no majority of the voters' clocks was more than ${this.#majorityErrorMs} ms ahead`;
    const second = `${node.name} sends entry ${index}, which is at least ${Math.round(aheadMs)} ms ahead`;
    this.fail("clock-outvoted", node, first, second);
  }

  #readClocks(): void {
    for (const { place, wallAheadMs } of this.stage.nodes) {
      this.#largestErrorsMs[place] = Math.max(this.#largestErrorsMs[place] ?? 0, wallAheadMs);
      this.#errorsMs.add(wallAheadMs);
      if (wallAheadMs < -UNSET_MS) this.#unset.add(place);
    }
    for (const membership of this.#leaders.values())
      this.#majorityErrorMs = Math.max(this.#majorityErrorMs, this.#errorOfMajority(membership));
  }

  /** The median of the voters' errors. A clock that is not set contradicts no other. */
  #errorOfMajority(membership: Membership): number {
    const names = membership.voters.map(nameOf);
    const voters = this.stage.nodes.filter(({ name }) => names.includes(name));
    const errorsMs = voters.map(({ place }) => this.#largestErrorsMs[place] ?? 0);
    const unset = voters.filter(({ place }) => this.#unset.has(place)).length;
    return errorsMs.sort((a, b) => b - a)[Math.max(0, (names.length >> 1) - unset)] ?? 0;
  }
}
