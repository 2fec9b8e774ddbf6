// Checks the times that leaders give to records against the true time. Some clock must have shown
// that time. A leader that has known the clocks of all its voters for a while uses their median.
// lone-clocks.ts checks leaders that do not know them yet.

import type { FrozenBytes } from "../../../src/base/bytes.ts";
import type { ClientRequest } from "../../../src/base/client-requests.ts";
import { nameOf } from "../../../src/base/cluster-members.ts";
import type { EntryHead } from "../../../src/base/entry.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import type { Lane } from "../../../src/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../../src/raft/protocol.ts";
import type { Computer, Observer, Stage } from "../../observe/observer.ts";
import type { PlannedMishap } from "../../plan/plan.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";

/** Nodes round times. */
const ROUNDING_MS = 10;
/** A smaller change of a clock does not count. */
const CHANGE_MS = 30_000;
/** Nodes treat clocks within a minute as equal, and a report may be old or a little off. */
const SLACK_MS = 60_000 + 2 * CHANGE_MS;
/** A leader ignores a report that differs from the last one by less than a second. */
const IGNORED_MS = 1100;
/** A clock that is further behind shows a time before 2020, and counts as not set. */
const UNSET_MS = 10 * 365 * 24 * 3_600_000;
/** A leader may drop a reply, for example on a link that has just been replaced. */
const REPLIES_MIN = 3;
/** A time of doubt may last longer by this factor, because the clock of a node may be slow. */
const SLOW_CLOCK = 1.2;
/** Smaller errors are never doubted. */
const DOUBTED_MS = 12 * 3_600_000;

/** The error of a clock, as a leader has heard it in its last replies. */
interface Heard {
  readonly aheadMs: number;
  /** A reply that is late shows an earlier time. */
  leastMs: number;
  replies: number;
  /** When it had enough of these replies. */
  knownAtMs: number;
}

interface Offered {
  readonly atMs: number;
  /** The same by the leader's own clock. */
  readonly madeMs: number;
  /** The leader's last entry then. */
  readonly lastIndex: number;
}

interface Leadership {
  readonly term: number;
  /** By then the leader has read its own clock. */
  readonly sinceMs: number;
  readonly membership: RaftStatus["membership"];
  /** By the name of the peer. */
  readonly heard: Map<NodeId, Heard>;
  /** When the leader was first asked for records, by their checksum. */
  readonly offered: Map<number, Offered>;
  /** The last entry that was checked. */
  index: number;
}

export class RecordTimes implements Observer {
  #stage: Stage | null = null;
  /** By place; forgotten when the leader pauses, or anything happens to a clock. */
  #leaderships: (Leadership | undefined)[] = [];
  /** The errors that any clock has had. */
  readonly #errorsMs = new Set<number>();
  #drift = 0;

  attach(stage: Stage): void {
    this.#stage = stage;
    this.#drift = Math.max(0, ...stage.plan.driftPpm.map(Math.abs)) / 1e6;
    this.#readClocks();
  }

  mishapBegan({ kind }: PlannedMishap): void {
    if (kind !== "wall-step") return;
    this.#readClocks();
    this.#leaderships = [];
  }

  nodeStarted({ place }: Computer): void {
    this.#leaderships[place] = undefined;
  }

  nodeResumed(node: Computer): void {
    this.nodeStarted(node);
  }

  offered(node: Computer, request: ClientRequest): void {
    if (request.kind !== "append" || request.draft.kind !== "records") return;
    const offered = this.#leadershipOf(node)?.offered;
    const { bodyCrc } = request.draft;
    const lastIndex = node.raft?.lastIndex ?? 0;
    const madeMs = request.draft.timestamp - WALL_AT_START_MS;
    if (offered?.has(bodyCrc) === false)
      offered.set(bodyCrc, { atMs: this.#nowMs, madeMs, lastIndex });
  }

  frameTaken(node: Computer, from: NodeId, message: RaftMessage | null): void {
    if (message?.kind !== "append-reply" || message.wallMs === undefined) return;
    const heard = this.#leadershipOf(node)?.heard;
    const aheadMs = message.wallMs - WALL_AT_START_MS - this.#nowMs;
    const known = heard?.get(from);
    if (known === undefined || Math.abs(known.aheadMs - aheadMs) > CHANGE_MS)
      heard?.set(from, {
        aheadMs,
        leastMs: aheadMs,
        replies: 1,
        knownAtMs: Number.POSITIVE_INFINITY,
      });
    else {
      known.leastMs = Math.min(known.leastMs, aheadMs);
      if (++known.replies === REPLIES_MIN) known.knownAtMs = this.#nowMs;
    }
  }

  frameSent(
    from: Computer,
    _to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    const last = message?.kind === "append-request" ? message.entries.at(-1) : undefined;
    const led = last === undefined ? null : this.#leadershipOf(from);
    if (last === undefined || led === null || last.index <= led.index) return;
    led.index = last.index;
    const first = this.#contradict(from, led, last);
    if (first === null) return;
    const aheadMs = Math.round(last.timestamp - WALL_AT_START_MS - this.#nowMs);
    const facts = [first, `${from.name} sends entry ${last.index}, which is ${aheadMs} ms ahead`];
    this.#stage?.report({ property: "log-time-true", facts, at: this.#stage.now, node: from.name });
  }

  /** What contradicts the time of the entry; null if nothing does. */
  #contradict(node: Computer, led: Leadership, entry: EntryHead): string | null {
    const { index, timestamp, bodyCrc } = entry;
    const timeMs = timestamp - WALL_AT_START_MS;
    this.#readClocks();
    if (timestamp > 0 && !this.#wasShown(timeMs))
      return `the clocks were ahead by ${[...this.#errorsMs].join(", ")} ms`;
    const offered = led.offered.get(bodyCrc);
    // A client may repeat records that are in the log already.
    if (offered === undefined || index <= offered.lastIndex) return null;
    const medianMs = this.#medianAt(offered.atMs, node, led);
    if (medianMs === null) return null;
    const dueMs = offered.atMs * (1 - this.#drift) + medianMs - IGNORED_MS;
    // A leader keeps the time of its own clock if that is near.
    const isNear = offered.madeMs > dueMs - SLACK_MS;
    if (timeMs >= (isNear ? Math.min(dueMs, offered.madeMs) : dueMs)) return null;
    return `${node.name} knows the clocks of its voters: their median is ${Math.round(medianMs)} ms ahead`;
  }

  /** The error of the time that the leader must have used since `atMs`; null if it is not known. */
  #medianAt(atMs: number, node: Computer, led: Leadership): number | null {
    const { heard, membership, sinceMs } = led;
    const { clockPatienceMs = 0 } = this.#stage?.plan.options ?? {};
    const mayDoubt = Math.max(...this.#errorsMs) - Math.min(...this.#errorsMs) > DOUBTED_MS;
    const knownByMs = atMs - (mayDoubt ? clockPatienceMs * SLOW_CLOCK : 0);
    const errors = [node.wallAheadMs];
    if (sinceMs > knownByMs) return null;
    for (const voter of membership.voters) {
      if (voter === node.raft?.self) continue;
      const known = heard.get(nameOf(voter));
      if (known === undefined || known.knownAtMs > knownByMs) return null;
      // The replies may be those of a new instance with the same name.
      if (!node.raft?.peers.some(({ peer, matchIndex }) => peer === voter && matchIndex > 0))
        return null;
      errors.push(known.leastMs);
    }
    const set = errors.filter((aheadMs) => aheadMs > -UNSET_MS).sort((a, b) => a - b);
    return set[(set.length - 1) >> 1] ?? null;
  }

  #leadershipOf({ place, raft, isPaused }: Computer): Leadership | null {
    if (raft?.role !== "leader" || isPaused) return null;
    const known = this.#leaderships[place];
    const { term, membership } = raft;
    if (known?.term === term && known.membership === membership) return known;
    const sinceMs =
      this.#nowMs + REPLIES_MIN * (this.#stage?.plan.options.heartbeatIntervalMs ?? 0);
    const fresh = { term, sinceMs, membership, heard: new Map(), offered: new Map(), index: 0 };
    this.#leaderships[place] = fresh;
    return fresh;
  }

  #readClocks(): void {
    for (const { wallAheadMs } of this.#stage?.nodes ?? []) this.#errorsMs.add(wallAheadMs);
  }

  /** Nodes count on from the time of a clock with their monotonic clocks, which may be fast. */
  #wasShown(timeMs: number): boolean {
    const passedMs = this.#nowMs * (1 + 2 * this.#drift) + ROUNDING_MS;
    for (const errorMs of this.#errorsMs)
      if (timeMs >= errorMs - SLACK_MS && timeMs <= errorMs + passedMs) return true;
    return false;
  }

  get #nowMs(): number {
    return (this.#stage?.now ?? 0) / 1000;
  }
}
