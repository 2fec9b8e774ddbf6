// Sends the requests of simulated clients, one at a time and with a timeout, and keeps what a
// client knows about the cluster: the likely leader, offsets, and log times. It knows no more than
// a real client.

import { assert } from "../../src/core/base/assert.ts";
import type { Fault, FaultCode } from "../../src/core/base/faults.ts";
import type { Instant, Offset, RequestId, WallMs } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import type { SimComputer } from "../cluster/computer.ts";
import type { Quorums } from "../cluster/quorums.ts";
import type { ShortAnswer } from "../cluster/requests.ts";
import type { FaultTarget } from "../plan/plan.ts";
import type { Timeline } from "../world/timeline.ts";
import type { ClientPath, NodeReply, RequestMaker } from "./client-path.ts";
import type { CallHistory, CallOutcome, Facts, HistoryCall, RecordId } from "./history.ts";
import type { RecordValues } from "./sim-record.ts";

/** What all clients of a cluster share. */
export interface ClientContext {
  readonly timeline: Timeline;
  readonly path: ClientPath;
  readonly computers: readonly SimComputer[];
  /** The computers of all clusters. Some of the others may have joined this one. */
  readonly everyone: readonly SimComputer[];
  readonly quorums: Quorums;
  /** Nodes that are no members at the end. No client waits for them. */
  strangers: ReadonlySet<SimComputer>;
  readonly history: CallHistory;
  readonly values: RecordValues;
  /** The highest end of the log that any client knows. */
  knownEnd: Offset;
  /** The range of log times that clients know; null before the first. */
  knownTimes: { readonly first: WallMs; readonly last: WallMs } | null;
  /** Log times that clients have seen at two entries in a row. */
  readonly sharedTimes: Set<WallMs>;
  /** The last end of each partition that any client knows. */
  readonly topicEnds: Map<string, Offset>;
  nextRecord: RecordId;
  /** Numbers the commits of cursors and the fences of a run. */
  nextControl: number;
  /** Whether nodes of another cluster may be at the addresses that clients know. */
  readonly hasOthers: boolean;
  /** From here on no client begins a call. */
  isClosing: boolean;
  /** Calls that were planned for an earlier time are late, and are left out. */
  beginsAtMs?: number;
  /** Each call begins at the leader, so that it arrives at its planned time. */
  isGuided?: boolean;
  /** Whether a respite lasts, in which leadership is not transferred. */
  isResting(): boolean;
  /** Whether an operator would rely on the node: it works, and its disk is intact. */
  isSound(computer: SimComputer): boolean;
  /** The computer that a plan means. */
  target(target: FaultTarget): SimComputer;
  returned(call: HistoryCall): void;
  /** Called for a record whose bytes no client wrote. */
  altered(entry: Entry, computer: SimComputer): void;
}

export const ATTEMPT_MICROS = 400_000;
const BACKOFF_MIN_MICROS = 5_000;
const BACKOFF_MAX_MICROS = 120_000;

/** After this many refusals in a row a client assumes that its cluster was replaced. */
const FOREIGN_MAX = 8;

/** With these faults the request surely appended nothing, and may be repeated. */
export const RETRY_FAULTS: ReadonlySet<FaultCode> = new Set([
  "not-leader",
  "overloaded",
  "not-serving",
  "disk-failed",
  "disk-full",
]);

export class SimCaller {
  readonly id: number;
  readonly context: ClientContext;
  readonly prng: Prng;
  /** The place of the likely leader. */
  #place: number;
  /** The likely leader, if it was not a node of this cluster at the start. */
  #newcomer: SimComputer | null = null;
  /** The cluster that answered first; null before that. */
  #cluster: string | null = null;
  /** Refusals by nodes of another cluster in a row. */
  #foreign = 0;
  /** The request whose answer is being handled. */
  #answered: RequestId | null = null;

  constructor(id: number, context: ClientContext, prng: Prng) {
    this.id = id;
    this.context = context;
    this.prng = prng;
    this.#place = prng.below(context.computers.length);
  }

  /**
   * Calls `then` exactly once: with the answer, or with null after a timeout. With `first`, the
   * node must answer that successfully before.
   */
  ask(
    computer: SimComputer,
    make: RequestMaker,
    timeout: number,
    then: (reply: NodeReply) => void,
    first: RequestMaker | null = null,
  ): RequestId {
    let isOver = false;
    const held = this.inSession(make);
    const once = (reply: NodeReply) => {
      if (isOver) return;
      isOver = true;
      held.answered(reply);
      this.#answered = reply?.answer.requestId ?? null;
      then(reply);
      this.#answered = null;
    };
    this.after(timeout, () => once(null));
    const before = first === null ? null : this.inSession(first).make;
    return this.context.path.ask(computer, held.make, once, before);
  }

  /**
   * Works like the client library: each answer names the cluster of its node, and the first such
   * name is sent with every later request. Nodes of other clusters refuse it.
   */
  inSession(make: RequestMaker): { make: RequestMaker; answered: (reply: NodeReply) => void } {
    if (!this.context.hasOthers) return { make, answered: () => undefined };
    return {
      make: (requestId, wall, status) => {
        const cluster = status().founding?.id ?? null;
        const expected = this.#cluster;
        if (expected === null || cluster === expected) return make(requestId, wall, status);
        if (cluster === null)
          return { kind: "refused", fault: { code: "not-serving", state: "opening" } };
        return { kind: "refused", fault: { code: "other-cluster", cluster, expected } };
      },
      answered: (reply) => {
        if (reply !== null) this.#noteCluster(reply.answer, reply.cluster);
      },
    };
  }

  #noteCluster(answer: ShortAnswer, cluster: string | null): void {
    if (answer.kind !== "fault" || answer.fault.code !== "other-cluster") {
      this.#cluster ??= cluster;
      if (answer.kind !== "fault") this.#foreign = 0;
    } else if (++this.#foreign >= FOREIGN_MAX) {
      this.#cluster = null;
      this.#foreign = 0;
      this.context.history.beginAnew(this.id);
    }
  }

  after(span: number, callback: () => void): void {
    this.context.timeline.after(span, callback);
  }

  /** `answeredAs` is the request that was answered; by default the one whose answer is being handled. */
  finish(
    call: HistoryCall,
    outcome: CallOutcome,
    facts: Facts | null,
    answeredAs: RequestId | null = this.#answered,
  ): void {
    assert(
      outcome !== "ok" || answeredAs !== null,
      "a call that ends after a wait names its answer",
    );
    call.answeredAs = answeredAs;
    this.context.history.finish(call, outcome, facts, this.context.timeline.now as Instant);
    this.context.returned(call);
  }

  drawBackoff(): number {
    return this.prng.between(BACKOFF_MIN_MICROS, BACKOFF_MAX_MICROS);
  }

  // ---- what the client knows ----

  /** Called before each call of a script. */
  maybeLearnLeader(): void {
    const { isGuided, computers, target } = this.context;
    if (isGuided === true) this.#place = computers.indexOf(target("leader"));
  }

  believedLeader(): SimComputer {
    return this.#newcomer ?? (this.context.computers[this.#place] as SimComputer);
  }

  /** A node other than the likely leader. */
  bystander(): SimComputer {
    const { computers } = this.context;
    return computers[(this.#place + 1) % computers.length] as SimComputer;
  }

  learnFrom(fault: Fault): void {
    const hint = fault.code === "not-leader" ? fault.leader : null;
    const isLeader = ({ member }: SimComputer) => member === hint;
    const place = this.context.computers.findIndex(isLeader);
    this.#newcomer = place < 0 ? (this.context.everyone.find(isLeader) ?? null) : null;
    if (place >= 0) this.#place = place;
    else if (this.#newcomer !== null) return;
    else if (RETRY_FAULTS.has(fault.code) || fault.code === "other-cluster") this.tryAnotherNode();
  }

  tryAnotherNode(): void {
    this.#newcomer = null;
    this.#place = this.prng.below(this.context.computers.length);
  }

  learnEnd(end: number): void {
    if (end > this.context.knownEnd) this.context.knownEnd = end as Offset;
  }

  learnTimes(entries: readonly Entry[]): void {
    const [head, last] = [entries[0], entries.at(-1)];
    if (head === undefined || last === undefined) return;
    const { context } = this;
    const known = context.knownTimes;
    context.knownTimes = {
      first: Math.min(known?.first ?? head.timestamp, head.timestamp) as WallMs,
      last: Math.max(known?.last ?? 0, last.timestamp) as WallMs,
    };
    for (const [nth, { timestamp }] of entries.entries()) {
      if (timestamp === entries[nth - 1]?.timestamp) context.sharedTimes.add(timestamp);
    }
  }
}
