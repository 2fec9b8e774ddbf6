// Checks that a leader aborts no transaction before its timeout. Writers survive an early abort, so
// no checker of their records notices one. A later leader can only estimate the age of a transaction
// from the clocks, so only aborts in the term of its first entry are checked.

import type { Instant } from "../../../src/core/base/ids.ts";
import type { EntryHead } from "../../../src/core/entries/entry.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { TransactionModel } from "./transaction-model.ts";

/** The fastest clock of a plan gains a tenth. */
const SHARE_MIN = 0.85;

export class TransactionTimeouts extends Checker {
  readonly #truth: GroundTruth;
  /** By index: when any log first had such an entry, and when it was committed. */
  readonly #appendedAt: Instant[] = [];
  readonly #committedAt: Instant[] = [];

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
  }

  raftChanged(_node: Computer, { lastIndex, commitIndex }: RaftStatus): void {
    const { now } = this.stage;
    while (this.#appendedAt.length <= lastIndex) this.#appendedAt.push(now);
    while (this.#committedAt.length <= commitIndex) this.#committedAt.push(now);
  }

  atEnd(): void {
    const { heads } = this.#truth.committed;
    if (!heads.some((head) => changeOf(head)?.kind === "timeout")) return;
    const model = new TransactionModel();
    /** The shortest that any producer of each id has asked for. */
    const timeouts = new Map<string, number>();
    for (const head of heads) {
      const change = changeOf(head);
      if (change?.kind === "init")
        timeouts.set(change.id, Math.min(change.timeoutMs, timeouts.get(change.id) ?? Infinity));
      if (change?.kind === "timeout") {
        const first = heads[openedAt(model, change.id, head.index) - 1];
        if (first?.term === head.term) this.#check(change.id, first, head, timeouts.get(change.id));
      }
      model.apply(head);
    }
  }

  #check(id: string, first: EntryHead, abort: EntryHead, timeoutMs = 0): void {
    const abortedAt = this.#committedAt[abort.index] ?? this.stage.now;
    const ageMs = Math.round((abortedAt - (this.#appendedAt[first.index] ?? 0)) / 1000);
    if (ageMs >= SHARE_MIN * timeoutMs) return;
    this.fail(
      "transaction-stays",
      null,
      `entry ${abort.index} aborts the transaction of ${id} after ${ageMs} ms`,
      `it began with entry ${first.index}, and has a timeout of ${timeoutMs} ms`,
    );
  }
}

function changeOf({ control }: EntryHead) {
  return control?.kind === "transaction" ? control.change : null;
}

/** The first entry of the transaction that is open before `index`. */
function openedAt(model: TransactionModel, id: string, index: number): number {
  const isOpenAfter = (at: number): boolean =>
    model.holdersAt(at).some((holder) => holder.id === id && holder.phase === "open");
  let first = index;
  while (isOpenAfter(first - 1)) first--;
  return first;
}
