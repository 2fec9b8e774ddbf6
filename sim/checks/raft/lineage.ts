// All entries that were ever seen on a disk or in a message, by index and term. Checks log matching
// [5.3]. The entries of one leader are one run, so the log of any term follows from where its run
// begins and which term comes before; no log has to be copied.

import { plural } from "../../../src/core/base/encoding/counts.ts";
import { type LogIndex, NO_TERM, type NodeId, type Term } from "../../../src/core/base/ids.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import type { ReportViolation } from "../violation.ts";

/** Where the entries of a term begin, and the entry before them. */
interface TermStart {
  readonly firstIndex: LogIndex;
  readonly prevTerm: Term;
  readonly node: NodeId;
  readonly act: Act;
}

interface Seen {
  readonly head: EntryHead;
  readonly node: NodeId;
  readonly act: Act;
}

/** How the entry was seen. */
export type Act = "wrote to its disk" | "sent";

export class Lineage {
  readonly #report: ReportViolation;
  /** By index, then by term. There are only a few terms per index. */
  readonly #seen: Map<Term, Seen>[] = [];
  readonly #starts = new Map<Term, TermStart>();

  constructor(report: ReportViolation) {
    this.#report = report;
  }

  /** An entry was seen. Reports a contradiction to earlier ones. */
  see(head: EntryHead, node: NodeId, act: Act): void {
    const terms = this.#termsAt(head.index);
    const before = terms.get(head.term);
    if (before !== undefined) {
      if (!isSameHead(before.head, head)) this.#conflict(before, { head, node, act });
      return;
    }
    terms.set(head.term, { head, node, act });
    if (head.prevTerm > head.term) {
      const first = `${node} ${act} ${printOf(head)}`;
      const facts = [first, `the entry before it has the later term ${head.prevTerm}`] as const;
      this.#report({ property: "log-matching", facts, node });
    } else if (head.prevTerm !== head.term) this.#seeStart(head, node, act);
  }

  #seeStart({ term, index, prevTerm }: EntryHead, node: NodeId, act: Act): void {
    const start = this.#starts.get(term);
    if (start === undefined) {
      this.#starts.set(term, { firstIndex: index, prevTerm, node, act });
      return;
    }
    const facts = [
      `${start.node} ${start.act} the first entry of term ${term} at index ${start.firstIndex}, after term ${start.prevTerm}`,
      `${node} ${act} another first entry of that term at index ${index}, after term ${prevTerm}`,
    ] as const;
    this.#report({ property: "log-matching", facts, node });
  }

  #conflict(before: Seen, now: Seen): void {
    const [first, second] = [before, now].map(({ head, node, act }) => {
      return `${node} ${act} ${printOf(head)}`;
    }) as [string, string];
    this.#report({ property: "log-matching", facts: [first, second], node: now.node });
  }

  /**
   * The term of the entry at `index` in a log that contains an entry of `lastTerm` at or after it;
   * null if that is not known yet.
   */
  termAt(index: LogIndex, lastTerm: Term): Term | null {
    let term = lastTerm;
    while (index > 0) {
      if (term === NO_TERM) return null;
      const start = this.#starts.get(term);
      if (start === undefined) return null;
      if (index >= start.firstIndex) return term;
      term = start.prevTerm;
    }
    return NO_TERM;
  }

  /** The first index of `term`; null if no entry of it was seen. */
  firstIndexOf(term: Term): LogIndex | null {
    return this.#starts.get(term)?.firstIndex ?? null;
  }

  /** The entry with this index and term; null if it was never seen. */
  find(index: LogIndex, term: Term): EntryHead | null {
    return this.#seen[index]?.get(term)?.head ?? null;
  }

  #termsAt(index: LogIndex): Map<Term, Seen> {
    let terms = this.#seen[index];
    if (terms === undefined) {
      terms = new Map();
      this.#seen[index] = terms;
    }
    return terms;
  }
}

/** Whether two heads are equal. They include the checksum of the body. */
export function isSameHead(a: EntryHead, b: EntryHead): boolean {
  return (
    a.index === b.index &&
    a.term === b.term &&
    a.prevTerm === b.prevTerm &&
    a.kind === b.kind &&
    a.offset === b.offset &&
    a.count === b.count &&
    // A node that has cleaned its log may have a shorter body.
    (a.isCompacted === true || b.isCompacted === true || isSameLength(a, b)) &&
    a.bodyCrc === b.bodyCrc &&
    a.transaction === b.transaction &&
    a.timestamp === b.timestamp &&
    a.codec === b.codec &&
    a.critical === b.critical &&
    a.producerId === b.producerId &&
    a.epoch === b.epoch &&
    a.sequence === b.sequence &&
    a.partition?.id === b.partition?.id &&
    a.partition?.offset === b.partition?.offset &&
    a.partition?.count === b.partition?.count
  );
}

function isSameLength(a: EntryHead, b: EntryHead): boolean {
  return a.bodyLength === b.bodyLength && a.rawLength === b.rawLength;
}

/**
 * For example `entry 7@2 (2 records at offset 24, 90 bytes with checksum 5c1f, after an entry of
 * term 2, log time 2.339 s)`. Log time counts from the start of the run.
 */
export function printOf(head: EntryHead): string {
  const { kind, count, partition, producerId, bodyLength } = head;
  const where = partition === undefined ? "" : ` of partition ${partition.id}`;
  const records = `${plural(partition?.count ?? count, "record")} at offset ${partition?.offset ?? head.offset}${where}`;
  const parts = [
    (partition?.count ?? count) > 0 ? records : `of the kind ${kind}, at offset ${head.offset}`,
    producerId === 0
      ? ""
      : `sequence ${head.sequence} of producer ${producerId} in epoch ${head.epoch}`,
    bodyLength === 0
      ? ""
      : `${plural(bodyLength, "byte")} with checksum ${head.bodyCrc.toString(16)}`,
    `after an entry of term ${head.prevTerm}`,
    `log time ${(head.timestamp - WALL_AT_START_MS) / 1000} s`,
  ];
  return `entry ${head.index}@${head.term} (${parts.filter((part) => part !== "").join(", ")})`;
}
