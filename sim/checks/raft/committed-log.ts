// The committed entries of a run. A node that advances its commit index must have the same entries,
// or be the leader that commits new ones (state machine safety [5.4.3]). Also checks offsets and
// the sequences of producers. safety.ts checks whether a commit was allowed.

import type { LogIndex, NodeId, Offset, Term } from "../../../src/core/base/ids.ts";
import {
  brokenLink,
  type EntryHead,
  isMarker,
  LOG_START,
  type LogPoint,
  pointAfter,
  recordCount,
} from "../../../src/core/entries/entry.ts";
import { PRODUCER_IDLE_MS } from "../../../src/core/state/producers.ts";
import type { ReportViolation } from "../violation.ts";
import { printOf } from "./lineage.ts";

interface Committed {
  readonly head: EntryHead;
  /** The node that committed it first, and its term. */
  readonly by: NodeId;
  readonly inTerm: Term;
}

export class CommittedLog {
  readonly #report: ReportViolation;
  readonly #entries: Committed[] = [];
  /** Whether log time was ever set back. */
  hasSetBack = false;
  /** Producers and partitions that an entry has removed from the state. */
  readonly #forgotten = new Set<string>();
  /** The last entry of each producer, partition and epoch. */
  readonly #lastOf = new Map<string, EntryHead>();
  #end: LogPoint = LOG_START;

  constructor(report: ReportViolation) {
    this.#report = report;
  }

  get lastIndex(): LogIndex {
    return this.#end.index;
  }

  get endOffset(): Offset {
    return this.#end.endOffset;
  }

  /** The end of the records up to and including `index`. */
  endOffsetAt(index: LogIndex): Offset {
    const head = this.#entries[index - 1]?.head;
    return (head === undefined ? 0 : head.offset + head.count) as Offset;
  }

  /** A copy of all heads, in order. */
  get heads(): EntryHead[] {
    return this.#entries.map(({ head }) => head);
  }

  at(index: LogIndex): EntryHead | null {
    return this.#entries[index - 1]?.head ?? null;
  }

  /** For example `records 7@2 ..., committed by n1 in term 2`. */
  describe(index: LogIndex): string {
    const entry = this.#entries[index - 1];
    if (entry === undefined) return `nothing is committed at index ${index}`;
    return `${printOf(entry.head)}, committed by ${entry.by} in term ${entry.inTerm}`;
  }

  /** The last index that a leader of an earlier term than `term` committed. */
  lastIndexBefore(term: Term): LogIndex {
    let index = this.#entries.length;
    while (index > 0 && (this.#entries[index - 1]?.inTerm ?? 0) >= term) index--;
    return index as LogIndex;
  }

  /** A leader committed the next entry. */
  extend(head: EntryHead, by: NodeId, inTerm: Term): void {
    const broken = brokenLink(this.#end, head);
    if (broken !== null) {
      const last = this.describe(this.#end.index);
      const facts = [last, `${by} committed after it ${printOf(head)}: ${broken}`] as const;
      const isBack = broken === "timestamp went back";
      const property = isBack ? "log-time-monotonic" : "state-machine-safety";
      this.#report({ property, facts, node: by });
      return;
    }
    this.#entries.push({ head, by, inTerm });
    this.#end = pointAfter(head);
    if (head.producerId !== 0 && !isMarker(head)) this.#checkSequence(head, by);
    if (head.kind === "clock") this.#setBack(head);
    // state/expiries.ts checks whether they may be forgotten.
    for (const { id, partition } of head.control?.kind === "expiry" ? head.control.producers : [])
      this.#forgotten.add(`${id}/${partition}`);
  }

  /**
   * Log time was set back. A producer whose last append has a later time counts as last active at
   * the new time.
   */
  #setBack({ timestamp }: EntryHead): void {
    this.hasSetBack = true;
    for (const [producer, last] of this.#lastOf) {
      if (last.timestamp > timestamp) this.#lastOf.set(producer, { ...last, timestamp });
    }
  }

  /** A node says that its entry at a committed index has this term. */
  compare(index: LogIndex, term: Term, node: NodeId): void {
    const own = this.#entries[index - 1]?.head;
    if (own === undefined || own.term === term) return;
    const facts = [
      this.describe(index),
      `${node} regards its own entry of term ${term} at index ${index} as committed`,
    ] as const;
    this.#report({ property: "state-machine-safety", facts, node });
  }

  #checkSequence(head: EntryHead, by: NodeId): void {
    const pair = `${head.producerId}/${head.partition?.id ?? 0}`;
    const producer = `${pair}/${head.epoch}`;
    const isForgotten = this.#forgotten.delete(pair);
    const last = this.#lastOf.get(producer);
    const expected = last === undefined ? 0 : last.sequence + recordCount(last);
    this.#lastOf.set(producer, head);
    if (head.sequence === expected || (isForgotten && head.sequence === 0)) return;
    // The node may have forgotten a producer that was silent for long. It then starts anew.
    const silence = head.timestamp - (last?.timestamp ?? 0);
    if (head.sequence === 0 && silence >= PRODUCER_IDLE_MS) return;
    const property = head.sequence < expected ? "duplicate" : "nonmonotonic-send";
    const facts = [
      `producer ${head.producerId} epoch ${head.epoch} has committed all sequences below ${expected}`,
      `${by} committed ${printOf(head)}`,
    ] as const;
    this.#report({ property, facts, node: by });
  }
}
