// Checks nodes that know they lost durable entries. Until such a node has recovered them all it
// must not vote, so its lost copies still count for commits. A node may only give up entries that
// its disk really lost, has to say so to its peers, and must have everything again when it says
// that it does.

import type { LogIndex, NodeId, Term } from "../../../src/core/base/ids.ts";
import type { LogPoint } from "../../../src/core/entries/entry.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import type { DiskWatch } from "../disk/disk-watch.ts";
import type { Property, ReportViolation } from "../violation.ts";
import type { CommittedLog } from "./committed-log.ts";

interface Owed {
  /** The number of the loss in the hard state; 0: nothing is missing. */
  loss: number;
  readonly terms: Map<LogIndex, Term>;
  /** Where the log began. Its checkpoint replaced all entries before that point. */
  base: LogPoint | null;
}

type TermBefore = (index: LogIndex, lastTerm: Term) => Term | null;

export class LostEntries {
  readonly #committed: CommittedLog;
  readonly #termBefore: TermBefore;
  readonly #report: ReportViolation;
  readonly #owed = new Map<NodeId, Owed>();
  /** What the originals of a copy had, until the copy has caught up. */
  readonly #forgotten = new Map<NodeId, Owed[]>();
  /**
   * The latest checked loss of each node. After a crash its record in the hard state can appear
   * again.
   */
  readonly #judged = new Map<NodeId, number>();

  constructor(committed: CommittedLog, termBefore: TermBefore, report: ReportViolation) {
    this.#committed = committed;
    this.#termBefore = termBefore;
    this.#report = report;
  }

  /** Whether the original of a copy had this entry. */
  hasForgotten(node: NodeId, index: LogIndex, term: Term): boolean {
    const originals = this.#forgotten.get(node) ?? [];
    return originals.some((owed) => termIn(owed, index, this.#termBefore) === term);
  }

  /** The term of an entry that the node lost at this index; null if it lost none there. */
  owedTermAt(node: NodeId, index: LogIndex, termBefore: TermBefore = () => null): Term | null {
    const owed = this.#owed.get(node);
    return owed === undefined ? null : termIn(owed, index, termBefore);
  }

  /** An operator is removing part of the disk's data. The node has to recover it like any loss. */
  tampered(node: NodeId, disk: DiskWatch): void {
    const owed = this.#owed.get(node) ?? { loss: 0, terms: new Map(), base: null };
    for (const { index, term } of disk.certainHeads()) owed.terms.set(index, term);
    owed.base = disk.base;
    this.#owed.set(node, owed);
  }

  /** The node has another disk. What it had is gone, unless that disk is a copy of `original`. */
  replaced(node: NodeId, original: DiskWatch | null = null): void {
    if (original === null) this.#forgotten.delete(node);
    else {
      this.tampered(node, original);
      const owed = this.#owed.get(node) as Owed;
      this.#forgotten.set(node, [...(this.#forgotten.get(node) ?? []), owed]);
    }
    this.#owed.delete(node);
    this.#judged.delete(node);
  }

  /** A copy gives up its mark. It must have every committed entry that its originals had. */
  caughtUp(node: NodeId, disk: DiskWatch): void {
    for (const owed of this.#forgotten.get(node) ?? []) this.#checkWhole(node, disk, owed);
    this.#forgotten.delete(node);
  }

  /** The hard state on the disk has changed. */
  noted(node: Computer, disk: DiskWatch): void {
    // Without a readable hard state the node reports nothing: its log does not open.
    if (disk.noted === null) return;
    const loss = disk.noted.hardState.loss ?? 0;
    const owed = this.#owed.get(node.name) ?? { loss: 0, terms: new Map(), base: null };
    if (loss > owed.loss) this.#begins(node, disk, owed, loss);
    else if (loss === 0 && owed.loss > 0) this.#ends(node.name, disk, owed);
  }

  /**
   * A crash may leave the record of a loss in the hard state before any entry was removed. That is
   * no violation, because an older image of the disk may also have had it.
   */
  wentDown(node: Computer, disk: DiskWatch): void {
    const loss = disk.noted?.hardState.loss ?? 0;
    // A loss has the number of the write that records it. If the disk is back before that write,
    // the crash undid it, and the node has not reported a recovery. It still owes the entries.
    const owed = this.#owed.get(node.name);
    if (owed !== undefined && disk.noted !== null && disk.noted.sequence < owed.loss)
      owed.loss = loss;
    if (loss === 0) return;
    this.#judged.set(node.name, Math.max(loss, this.#judged.get(node.name) ?? 0));
    this.noted(node, disk);
  }

  #begins(node: Computer, disk: DiskWatch, owed: Owed, loss: number): void {
    const isNew = loss > (this.#judged.get(node.name) ?? 0);
    this.#judged.set(node.name, loss);
    if (isNew && !node.disk.isDamaged && !node.disk.hasLied) {
      const first = `${node.name} reports that it has lost the entries from ${disk.noted?.truncateFrom} on`;
      this.#found("loss-real", node.name, first, "its disk still has everything that was written");
    }
    // Needed even if this loss was checked before: a power loss may have undone its first record,
    // and nothing was removed.
    for (const { index, term } of disk.certainHeads()) owed.terms.set(index, term);
    this.#owed.set(node.name, { loss, terms: owed.terms, base: owed.base });
  }

  #ends(node: NodeId, disk: DiskWatch, owed: Owed): void {
    this.#owed.delete(node);
    this.#checkWhole(node, disk, owed);
  }

  #checkWhole(node: NodeId, disk: DiskWatch, { terms }: Owed): void {
    for (const [index, term] of terms) {
      if (this.#committed.at(index)?.term !== term || (disk.base?.index ?? 0) >= index) continue;
      // A node may vote while it refills the start of its log: a checkpoint covers those entries.
      const has = disk.keptTermAt(index, this.#termBefore);
      if (has === term) continue;
      const first = `${node} reports that it has recovered all lost entries`;
      const second = `its disk surely has only ${has ?? "nothing"} of ${this.#committed.describe(index)}`;
      this.#found("mended-whole", node, first, second);
      return;
    }
  }

  /** The node sends a message. A copy gives its loss a number of its own. */
  sent(node: NodeId, to: NodeId, message: RaftMessage, isCopy = false): void {
    const loss = this.#owed.get(node)?.loss ?? 0;
    if (loss === 0) return;
    const first = `${node} has lost entries and does not report that it has recovered them`;
    const isVote = message.kind === "vote-reply" && message.granted;
    if (isVote || message.kind === "vote-request")
      this.#found("mender-silent", node, first, `it sends ${to} a ${message.kind}`);
    else if (message.kind === "append-reply" && (isCopy ? !message.loss : message.loss !== loss))
      this.#found("mender-silent", node, first, `it answers ${to} without reporting this`);
  }

  #found(property: Property, node: NodeId, first: string, second: string): void {
    this.#report({ property, facts: [first, second], node });
  }
}

function termIn({ base, terms }: Owed, index: LogIndex, termBefore: TermBefore): Term | null {
  if (base === null || index > base.index) return terms.get(index) ?? null;
  return index === base.index ? base.term : termBefore(index, base.term);
}
