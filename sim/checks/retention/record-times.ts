// Checks the times that leaders give to records: some clock has shown that time, and the clocks of
// a majority of the voters have reached it.

import type { FrozenBytes } from "../../../src/base/encoding/bytes.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { nameOf } from "../../../src/entries/cluster-members.ts";
import type { EntryHead } from "../../../src/entries/entry.ts";
import type { Lane } from "../../../src/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../../src/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import { Checker } from "../checker.ts";

/** Guarantees: clocks within two seconds count as equal. */
const SLACK_MS = 2000;
/** Delayed answers and frozen clocks make a time seem earlier. */
const LATE_MS = 124_000;
/** Between two reports of a clock, a node counts with its own, which may be fast. */
const FAST_CLOCK = 1.12;
/** A clock that is further behind may count as not set. */
const UNSET_MS = 365 * 24 * 3_600_000;
const ROUNDING_MS = 10;

export class RecordTimes extends Checker {
  /** By place: how far each clock has ever been ahead. */
  readonly #aheadMs: number[] = [];
  readonly #unset = new Set<number>();
  /** The last status of each node that leads. */
  readonly #leaders = new Map<Computer, RaftStatus>();
  /** The errors that any clock has had. */
  readonly #errorsMs = new Set<number>();
  /** How far log time may be ahead. It only grows, because log time stays ahead. */
  #allowedMs = 0;

  nodeStarted(): void {
    this.#readClocks();
  }

  /** The mishap may set a clock back that was ahead. */
  mishapBegan(): void {
    this.#readClocks();
  }

  raftChanged(node: Computer, status: RaftStatus): void {
    const led = status.role === "leader" ? status.membership : undefined;
    if (led === this.#leaders.get(node)?.membership) return;
    this.#readClocks();
    if (led === undefined) this.#leaders.delete(node);
    else this.#leaders.set(node, status);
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
    this.#readClocks();
    if (aheadMs <= this.#allowedMs + SLACK_MS) return;
    const first = `no majority of the voters' clocks was more than ${this.#allowedMs} ms ahead`;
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
      timeMs >= errorMs - LATE_MS && timeMs <= errorMs + passedMs;
    for (const errorMs of this.#errorsMs) if (shows(errorMs)) return;
    if (timestamp === 0 || this.stage.nodes.some(({ wallAheadMs }) => shows(wallAheadMs))) return;
    const first = `the clocks were ahead by ${[...this.#errorsMs].join(", ")} ms`;
    this.fail("log-time-true", node, first, `entry ${index} is ${timeMs - now / 1000} ms ahead`);
  }

  #readClocks(): void {
    for (const { place, wallAheadMs } of this.stage.nodes) {
      this.#aheadMs[place] = Math.max(this.#aheadMs[place] ?? 0, wallAheadMs);
      this.#errorsMs.add(wallAheadMs);
      if (wallAheadMs < -UNSET_MS) this.#unset.add(place);
    }
    for (const { membership } of this.#leaders.values()) {
      const names = membership.voters.map(nameOf);
      const voters = this.stage.nodes.filter(({ name }) => names.includes(name));
      const latest = voters.map(({ place }) => this.#aheadMs[place] ?? 0).sort((a, b) => b - a);
      // A clock that is not set contradicts no other.
      const unset = voters.filter(({ place }) => this.#unset.has(place)).length;
      const reached = latest[Math.max(0, (names.length >> 1) - unset)] ?? 0;
      this.#allowedMs = Math.max(this.#allowedMs, reached);
    }
  }
}
