// Linearizable reads at any member (thesis, 6.4): Raft finds the index that this member must have
// applied, and the answer waits here until it has. With a time limit, any member keeps asking the
// leader until then. Without one, only the leader accepts the request.

import { assertOnlyLive } from "../../base/assert.ts";
import { type Fault, isFault } from "../../base/faults.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  NEVER,
  type RequestId,
} from "../../base/ids.ts";
import { takeAll } from "../../base/machine.ts";
import type { TopicPlace } from "../../entries/topics.ts";
import { type ClientRequest, DEFAULT_PLACE } from "../../ports/client-requests.ts";
import type { Duty } from "../duty.ts";
import type { Live } from "../live.ts";
import type { AnswerOutput } from "../output.ts";
import type { Replica } from "../replica.ts";

/** Requests that need an index that includes everything committed before. */
export type ReadIndexRequest = Extract<ClientRequest, { kind: "check-tail" | "begin-backup" }>;

interface Waiting {
  /** The purpose of the index: to answer with the end of the log, or to begin a backup. */
  readonly of: "tail" | "backup";
  /** The partition whose end is the answer. */
  readonly topic: TopicPlace;
  readonly deadline: Instant;
  /** Null until Raft has found it. */
  readIndex: LogIndex | null;
}

/** What these reads need of this node's replica. */
type ReadSource = Pick<Replica, "findReadIndex" | "self" | "state">;

export class Reads implements Duty {
  readonly #replica: ReadSource;
  readonly #output: AnswerOutput;
  readonly #notLeader: () => Fault;
  readonly #waiting = new Map<RequestId, Waiting>();
  #confirmed: RequestId[] = [];

  constructor(replica: ReadSource, output: AnswerOutput, notLeader: () => Fault) {
    this.#output = output;
    this.#replica = replica;
    this.#notLeader = notLeader;
  }

  /** The earliest deadline of the waiting requests. The node asks in each turn, also while duties sleep. */
  get dueAt(): Instant {
    let due = NEVER;
    if (this.#waiting.size === 0) return due;
    for (const { deadline } of this.#waiting.values()) due = earlier(due, deadline);
    return due;
  }

  request(now: Instant, request: ReadIndexRequest): void {
    const { requestId, within } = request;
    const deadline = within === undefined ? NEVER : after(now, within);
    const of = request.kind === "check-tail" ? "tail" : "backup";
    const topic = (request.kind === "check-tail" ? request.topic : null) ?? DEFAULT_PLACE;
    const waiting: Waiting = { of, deadline, readIndex: null, topic };
    this.#waiting.set(requestId, waiting);
    this.#replica.findReadIndex(now, deadline, (verdict) => {
      if (this.#waiting.get(requestId) !== waiting) return;
      if (verdict.kind === "ready") waiting.readIndex = verdict.readIndex;
      else this.#refuse(requestId, this.#refusal(verdict.leader));
    });
  }

  /** A leader refuses when too many reads wait, any other member because it does not lead. */
  #refusal(leader: MemberId | null): Fault {
    if (leader !== this.#replica.self) return this.#notLeader();
    return { code: "overloaded", what: "reads", retryAfterMs: 50 };
  }

  /** Only a backup needs the duties when its index is committed. */
  get awaitsEntries(): boolean {
    return this.#waiting.size > 0 && this.#waiting.values().some(({ of }) => of === "backup");
  }

  /** Entries up to `index` are committed here. The node calls this in each turn, also while duties sleep. */
  committed(index: LogIndex): void {
    if (this.#waiting.size === 0) return;
    for (const [requestId, { of, readIndex, topic }] of this.#waiting) {
      if (readIndex === null || readIndex > index) continue;
      this.#waiting.delete(requestId);
      if (of === "backup") this.#confirmed.push(requestId);
      else this.#answerFor(requestId, topic);
    }
  }

  #answerFor(requestId: RequestId, topic: TopicPlace): void {
    const found = this.#replica.state.topics.committedPartition(topic);
    if (isFault(found)) this.#refuse(requestId, found);
    else this.#output.answer({ kind: "tail", requestId, endOffset: found.endOffset });
  }

  /** Backups whose index is committed here, so that they can begin. */
  takeConfirmed(): readonly RequestId[] {
    return takeAll(this.#confirmed);
  }

  /**
   * A peer has sent a compacted entry. Its records may have been removed because of entries after
   * the index that a backup waits for. That backup would have neither them nor what replaces them.
   */
  refuseBackups(): void {
    const waiting = [...this.#waiting].filter(([, { of }]) => of === "backup").map(([id]) => id);
    for (const requestId of [...waiting, ...this.takeConfirmed()]) {
      this.#refuse(requestId, { code: "not-serving", state: "mending" });
    }
  }

  /** True when a backup was about to begin; it is answered as cancelled. */
  maybeCancel(requestId: RequestId): boolean {
    if (this.#waiting.get(requestId)?.of !== "backup") return false;
    this.#refuse(requestId, { code: "cancelled" });
    return true;
  }

  alarm(now: Instant): void {
    for (const [requestId, { deadline }] of this.#waiting) {
      if (deadline <= now) this.#refuse(requestId, { code: "deadline-exceeded" });
    }
  }

  stop(fault: Fault): void {
    for (const requestId of this.#waiting.keys()) this.#refuse(requestId, fault);
  }

  #refuse(requestId: RequestId, fault: Fault): void {
    this.#waiting.delete(requestId);
    this.#output.answer({ kind: "fault", requestId, fault });
  }

  checkBounds(live: Live): void {
    assertOnlyLive("reads", [...this.#waiting.keys(), ...this.#confirmed], live.isOpen);
  }
}
