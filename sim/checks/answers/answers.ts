// Checks each answer to a client when it leaves the node: it rests on entries that a quorum of
// disks has, and was true at some moment since the request.

import type { Fault } from "../../../src/core/base/faults.ts";
import {
  type LogIndex,
  NO_INDEX,
  NO_TERM,
  type NodeId,
  type Offset,
  type RequestId,
  type Term,
} from "../../../src/core/base/ids.ts";
import { type Entry, recordCount } from "../../../src/core/entries/entry.ts";
import type { CursorInfo } from "../../../src/core/ports/client-requests.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { GroupAnswers } from "../answers/groups.ts";
import { contradict, REST_ON_LOG } from "../answers/refusals.ts";
import {
  isAboutTopics,
  isSameBatch,
  isSameRequest,
  type TopicAnswers,
} from "../answers/topic-answers.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { isSameHead, printOf } from "../raft/lineage.ts";
import type { Safety } from "../raft/safety.ts";
import type { ReplicatedState } from "../state/replicated-state.ts";
import type { Property } from "../violation.ts";
import { isCompleted } from "./completed-defaults.ts";
import { byPartition, fetchOf } from "./fetch-parts.ts";

type AnswerOf<Kind extends ShortAnswer["kind"]> = Extract<ShortAnswer, { kind: Kind }>;

/** The parts of a request that its answer is checked against. */
interface Asked {
  readonly request: ShortRequest;
  /** The end of all committed records at the time of the request. */
  readonly endOffset: Offset;
  /** The last of all committed entries. */
  readonly lastIndex: LogIndex;
  /** The last entry that the node had committed by then, and its term. */
  readonly commitIndex: LogIndex;
  readonly term: Term;
  /**
   * The last entry that the node had committed when it took the request from its mailbox; null
   * before that.
   */
  taken: LogIndex | null;
  /** The same when the client cancelled the request; null if it did not. */
  cancelled: LogIndex | null;
  /** The committed records of the node itself at that time; null if it had not opened its log. */
  readonly own: { readonly startOffset: Offset; readonly endOffset: Offset } | null;
}

export class Answers extends Checker {
  readonly #safety: Safety;
  readonly #state: ReplicatedState;
  readonly #topics: TopicAnswers;
  readonly #groups: GroupAnswers;
  /** By node, for its present life only. */
  readonly #asked = new Map<NodeId, Map<RequestId, Asked>>();
  /** Readers of topics whose requests may still be in the mailbox. */
  readonly #untaken = new Map<NodeId, Asked[]>();

  #hasRecovered = false;

  constructor({
    safety,
    state,
    topicAnswers,
    groups,
  }: Pick<GroundTruth, "safety" | "state" | "topicAnswers" | "groups">) {
    super();
    this.#safety = safety;
    this.#state = state;
    this.#topics = topicAnswers;
    this.#groups = new GroupAnswers(safety.committed, groups, this.report);
  }

  /** Requests of the earlier life are not answered any more. */
  nodeStarted({ name }: Computer): void {
    this.#asked.delete(name);
    this.#untaken.delete(name);
  }

  recovered(): void {
    this.#hasRecovered = true;
  }

  /** Readers that still wait in an idle cluster must wait for records that do not exist yet. */
  atEnd(): void {
    for (const { name, raft, isOutside } of this.#hasRecovered ? this.stage.nodes : []) {
      if (raft === null || isOutside) continue;
      for (const asked of this.#asked.get(name)?.values() ?? [])
        this.#checkWaiting(name, asked, raft.commitIndex);
    }
  }

  afterTurn({ name, host, raft }: Computer): void {
    const untaken = this.#untaken.get(name);
    if (untaken === undefined || host === null || host.mail()["client-read"] > 0) return;
    this.#untaken.delete(name);
    for (const asked of untaken) asked.taken = raft?.commitIndex ?? null;
  }

  offered({ name: node }: Computer, request: ShortRequest): void {
    const { commitIndex = NO_INDEX, term = NO_TERM } = this.#safety.lastSeen(node) ?? {};
    // The answer is still one to the request that is cancelled.
    if (request.kind === "cancel") {
      const cancelled = this.#asked.get(node)?.get(request.requestId);
      if (cancelled !== undefined) cancelled.cancelled = commitIndex;
      return;
    }
    this.#topics.asked(request);
    let asked = this.#asked.get(node);
    if (asked === undefined) {
      asked = new Map();
      this.#asked.set(node, asked);
    }
    const { endOffset } = this.#safety.committed;
    const own = this.#boundsOf(node);
    const lastIndex = this.#safety.committed.lastIndex;
    const one: Asked = {
      request,
      endOffset,
      lastIndex,
      commitIndex,
      term,
      taken: null,
      cancelled: null,
      own,
    };
    asked.set(request.requestId, one);
    if (request.kind !== "fetch" && request.kind !== "fetch-partitions") return;
    const untaken = this.#untaken.get(node);
    if (untaken === undefined) this.#untaken.set(node, [one]);
    else untaken.push(one);
  }

  /** The records that the node may return to readers, because they are committed. */
  #boundsOf(node: NodeId): Asked["own"] {
    const commitIndex = this.#safety.lastSeen(node)?.commitIndex ?? null;
    if (commitIndex === null || commitIndex > this.#safety.committed.lastIndex) return null;
    return {
      startOffset: this.#state.startOffsetAt(commitIndex),
      endOffset: this.#safety.committed.endOffsetAt(commitIndex),
    };
  }

  /** A reader waits only for what a node does not know yet, here by its entries up to `index`. */
  #checkWaiting(node: NodeId, asked: Asked, index: LogIndex): void {
    const { request, taken } = asked;
    for (const part of request.kind === "fetch-partitions" ? request.parts : [])
      this.#checkWaiting(node, { ...asked, request: fetchOf(request.requestId, part) }, index);
    const { committed } = this.#safety;
    if (request.kind !== "fetch" || !request.wait || request.notBefore !== undefined) return;
    if (index > committed.lastIndex) return;
    const second = `a reader there still waits for ${request.from}`;
    if (request.topic !== undefined) {
      const why = taken === null ? null : this.#topics.whyAnswered(node, request, taken, index);
      if (why !== null) this.#found("reader-hears", node, why, second);
      return;
    }
    const endOffset = committed.endOffsetAt(index);
    if (request.from >= endOffset) return;
    const first = `${node} has committed all records before offset ${endOffset}`;
    this.#found("reader-hears", node, first, second);
  }

  answered({ name: node, raft, host }: Computer, answer: ShortAnswer): void {
    // If a node commits and stops in one turn, only its status shows that commit.
    const stoppedAt = (raft === null ? host?.status().commitIndex : null) ?? NO_INDEX;
    const asked = this.#asked.get(node)?.get(answer.requestId) ?? null;
    const isCancelled = answer.kind === "fault" && answer.fault.code === "cancelled";
    if (isCancelled && asked?.cancelled != null) this.#checkWaiting(node, asked, asked.cancelled);
    if (asked?.request.kind !== "fetch-partitions") this.#check(node, answer, asked, stoppedAt);
    else
      for (const [request, part] of byPartition(asked.request, answer))
        this.#check(node, part, { ...asked, request }, stoppedAt);
    this.#asked.get(node)?.delete(answer.requestId);
  }

  #check(node: NodeId, answer: ShortAnswer, asked: Asked | null, stoppedAt: LogIndex): void {
    const isForTopic = asked !== null && isAboutTopics(asked.request);
    if (isForTopic) this.#checkTopics(node, answer, asked, stoppedAt);
    switch (answer.kind) {
      case "appended":
        this.#checkAppended(node, answer, asked);
        break;
      case "fetched":
        if (isForTopic) for (const entry of answer.entries) this.#checkRead(node, entry);
        else this.#checkFetched(node, answer, asked);
        break;
      case "tail":
        if (!isForTopic) this.#checkTail(node, answer.endOffset, asked);
        break;
      case "backup-begun":
        this.#checkCut(node, answer, asked);
        break;
      case "backup-part":
        if (answer.part.kind !== "entries") break;
        for (const entry of answer.part.entries) this.#checkRead(node, entry);
        break;
      case "cursors":
        for (const cursor of answer.cursors) this.#checkCursor(node, cursor);
        break;
      case "done":
        if (asked !== null) this.#checkTransfer(node, asked);
        break;
      case "topics":
        break;
      case "fault":
        this.#checkCurrent(node, answer.fault, asked, stoppedAt);
        if (isForTopic) break;
        this.#checkRefused(node, answer.fault, asked);
        this.#checkReason(node, answer.fault, asked);
    }
  }

  #checkTopics(node: NodeId, answer: ShortAnswer, of: Asked, stoppedAt: LogIndex): void {
    const { request, commitIndex, lastIndex, taken } = of;
    const now = Math.max(this.#safety.lastSeen(node)?.commitIndex ?? 0, stoppedAt) as LogIndex;
    const asked = { request, own: commitIndex, taken: taken ?? now, all: lastIndex };
    this.#topics.answered(node, asked, answer, now);
    this.#groups.answered(node, asked, answer, Math.min(now, this.#safety.committed.lastIndex));
  }

  /** In some term since the request the successor must have led. */
  #checkTransfer(node: NodeId, { request, term }: Asked): void {
    if (request.kind !== "transfer-leadership" || request.to === null) return;
    const last = this.#safety.lastSeen(node)?.term ?? term;
    for (let at: number = term; at <= last; at++)
      if (this.#safety.leaderOf(at as Term) === request.to) return;
    const first = `${node} says that it has transferred leadership to ${request.to}`;
    const second = `${request.to} has led no term from ${term} to ${last}`;
    this.#found("transfer-true", node, first, second);
  }

  #checkAppended(node: NodeId, answer: AnswerOf<"appended">, asked: Asked | null): void {
    const { index, term, offset } = answer;
    const says = () => `${node} acknowledges an append at offset ${offset}, entry ${index}@${term}`;
    const head = this.#safety.committed.at(index);
    const own = head?.partition?.offset ?? head?.offset;
    if (head === null || head.term !== term || own !== offset) {
      const second = this.#safety.committed.describe(index);
      this.#found("promise-answer", node, says(), second);
      return;
    }
    if (asked?.request.kind === "append") {
      const { draft, topic } = asked.request;
      // The node adds the number of the partition to a trim or a fence.
      const isRewritten = topic !== undefined && draft.control !== undefined;
      if (isRewritten) return;
      const isSame =
        answer.duplicate && draft.idempotency !== undefined
          ? isSameRequest(head, draft, answer.splitAmong)
          : draft.count === recordCount(head) &&
            (isSameBatch(head, draft, answer.duplicate) ||
              isCompleted(draft, head, this.#safety.committed.heads));
      if (!isSame) {
        const sent = `the append was of ${draft.count} records with crc ${draft.bodyCrc.toString(16)}`;
        this.#found(
          "promise-answer",
          node,
          `${sent}; ${says()}`,
          this.#safety.committed.describe(index),
        );
      }
    }
    const few = this.#safety.tooFewHolders(index, term);
    if (few === null) return;
    const has = `after a power loss now only ${few} would have it`;
    this.#found("promise-answer", node, says(), has);
  }

  #checkFetched(
    node: NodeId,
    { entries, endOffset }: AnswerOf<"fetched">,
    asked: Asked | null,
  ): void {
    const { committed } = this.#safety;
    const from = placeAsked(asked);
    const startOffset = asked?.own?.startOffset ?? null;
    if (from !== null && startOffset !== null && from < startOffset) {
      const first = `when ${node} was asked, the log there began at offset ${startOffset}`;
      this.#found(
        "trimmed-read",
        node,
        first,
        `it answers a read from offset ${from} with records`,
      );
    }
    if (endOffset > committed.endOffset) {
      const says = `${node} tells a reader that its log ends at offset ${endOffset}`;
      const second = `all committed records end at offset ${committed.endOffset}`;
      this.#found("precommitted-read", node, says, second);
    }
    for (const entry of entries) this.#checkRead(node, entry);
  }

  #checkRead(node: NodeId, entry: Entry): void {
    const { committed } = this.#safety;
    const known = committed.at(entry.index);
    if (known !== null && isSameHead(known, entry)) return;
    const says = `${node} gives a reader ${printOf(entry)}`;
    if (known === null) {
      const second = `nothing is committed after index ${committed.lastIndex}`;
      this.#found("precommitted-read", node, says, second);
    } else this.#found("inconsistent-offsets", node, says, committed.describe(entry.index));
  }

  /** The entry that set this position must be committed. */
  #checkCursor(node: NodeId, { name, offset, ttlMs, timestamp }: CursorInfo): void {
    const { committed } = this.#safety;
    let isSetBack = false;
    for (let index = committed.lastIndex; index >= 1; index--) {
      const head = committed.at(index as LogIndex);
      const { control } = head ?? {};
      const isIt = control?.kind === "cursor" && control.name === name && control.ttlMs === ttlMs;
      if (isIt && (head?.timestamp === timestamp || isSetBack)) return;
      // A cursor that had a later time now counts as set at this time.
      isSetBack ||= head?.kind === "clock" && head.timestamp === timestamp;
    }
    const says = `${node} tells a client that ${name} is at ${offset}, since log time ${timestamp}`;
    const first = `no committed entry up to index ${committed.lastIndex} says this`;
    this.#found("cursor-read", node, first, says);
  }

  /** Only offsets before the start or after the end are out of range. */
  #checkRefused(node: NodeId, fault: Fault, asked: Asked | null): void {
    const from = placeAsked(asked);
    if (fault.code !== "offset-out-of-range" || from === null) return;
    const now = this.#boundsOf(node);
    const endOffset = asked?.own?.endOffset ?? null;
    if (now === null || endOffset === null || from >= endOffset) return;
    // A node may have trimmed more than it knew, before a restart or with a snapshot. It does not
    // need records that no node has to keep.
    if (Math.max(from + 1, fault.startOffset) <= this.#state.furthestStart) return;
    const first = `the log has the records from ${this.#state.startOffset}, ${node} those to ${now.endOffset}`;
    const says = `${node} says that offset ${from} is out of range (its log: ${fault.startOffset} to ${fault.endOffset})`;
    this.#found("trimmed-read", node, first, says);
  }

  /** A follower only passes on the leader's refusal, so it may be behind. */
  #checkCurrent(node: NodeId, { code }: Fault, asked: Asked | null, stoppedAt: LogIndex): void {
    if (asked?.request.kind !== "append" || !REST_ON_LOG.has(code)) return;
    const { commitIndex = NO_INDEX, term } = this.#safety.lastSeen(node) ?? {};
    if (term !== asked.term || this.#safety.leaderOf(term) !== node) return;
    if (Math.max(commitIndex, stoppedAt) >= asked.lastIndex) return;
    const first = `${node} refuses an append by its entries up to ${commitIndex}: ${code}`;
    this.#found(
      "refusal-true",
      node,
      first,
      `entry ${asked.lastIndex} was committed before the request`,
    );
  }

  #checkReason(node: NodeId, fault: Fault, asked: Asked | null): void {
    if (asked?.request.kind !== "append") return;
    const second = contradict(fault, asked.request, this.#safety.committed, asked.lastIndex);
    if (second === null) return;
    this.#found("refusal-true", node, `${node} refuses an append: ${fault.code}`, second);
  }

  /**
   * A backup ends where everything is committed, and not before the end at the time of the request.
   */
  #checkCut(node: NodeId, { backup }: AnswerOf<"backup-begun">, asked: Asked | null): void {
    const { index, term, endOffset } = backup.cut;
    const { committed } = this.#safety;
    if (committed.at(index)?.term !== term) {
      const says = `${node} begins a backup up to ${index}@${term}`;
      this.#found("precommitted-read", node, says, committed.describe(index));
    }
    this.#checkTail(node, endOffset, asked);
  }

  #checkTail(node: NodeId, endOffset: Offset, asked: Asked | null): void {
    const says = `${node} tells a client that the log ends at offset ${endOffset}`;
    const { committed } = this.#safety;
    if (asked !== null && endOffset < asked.endOffset) {
      const first = `when it was asked, all up to offset ${asked.endOffset} was committed`;
      this.#found("stale-read", node, first, says);
    }
    if (endOffset > committed.endOffset) {
      const first = `all committed records end at offset ${committed.endOffset}`;
      this.#found("precommitted-read", node, first, says);
    }
  }

  #found(property: Property, node: NodeId, first: string, second: string): void {
    this.report({ property, facts: [first, second], node });
  }
}

/** Where a read was to begin; null if the node had to find that by time. */
function placeAsked(asked: Asked | null): Offset | null {
  if (asked?.request.kind !== "fetch") return null;
  return asked.request.notBefore === undefined ? asked.request.from : null;
}
