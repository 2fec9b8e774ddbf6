// Which entries decide transactions, as docs/formats.md describes it. The models of topics, groups and
// checkpoints each follow the log with one of these. It shares no code with src/state.

import type { EntryHead } from "../../../src/entries/entry.ts";
import type { GroupCommit } from "../../../src/entries/groups.ts";
import type { TransactionChange } from "../../../src/entries/transactions.ts";

/** How a transaction ended. Its batches share this object. */
export interface Decision {
  /** The entry that decided; Infinity while the transaction is open. */
  index: number;
  isCommit: boolean;
}

interface Holder {
  readonly producerId: number;
  decision: Decision;
  pending: GroupCommit[];
  /** The last epoch that an end has raised. Another end of that epoch is a retry. */
  endedEpoch: number;
}

export class TransactionModel {
  /** By transactional id. */
  readonly #holders = new Map<string, Holder>();

  /** Of the transaction to which the producer appends now. */
  decisionOf(producerId: number): Decision {
    const holder = [...this.#holders.values()].find((each) => each.producerId === producerId);
    return holder?.decision ?? undecided();
  }

  /** Returns the offsets that the entry commits for groups. */
  apply({ kind, control, index }: EntryHead): readonly GroupCommit[] {
    if (kind === "recovered")
      for (const id of this.#holders.keys()) this.#change({ kind: "expire", id }, index);
    return control?.kind === "transaction" ? this.#change(control.change, index) : [];
  }

  #change(change: TransactionChange, index: number): readonly GroupCommit[] {
    const holder = this.#holders.get(change.id);
    if (holder === undefined) {
      const fresh = { decision: undecided(), pending: [], endedEpoch: -1 };
      if (change.kind === "init")
        this.#holders.set(change.id, { producerId: change.newProducerId, ...fresh });
      return [];
    }
    switch (change.kind) {
      case "init":
        return change.newProducerId === holder.producerId ? [] : decide(holder, index, false);
      case "add":
        return [];
      case "offsets":
        holder.pending.push(change.commit);
        return [];
      case "end":
        if (change.by.epoch <= holder.endedEpoch) return [];
        if (change.raisesEpoch) holder.endedEpoch = change.by.epoch;
        holder.pending.push(...change.commits);
        return decide(holder, index, change.outcome === "commit");
      default:
        if (change.kind === "expire") this.#holders.delete(change.id);
        return decide(holder, index, false);
    }
  }
}

function undecided(): Decision {
  return { index: Infinity, isCommit: false };
}

function decide(holder: Holder, index: number, isCommit: boolean): readonly GroupCommit[] {
  const commits = holder.pending.splice(0);
  Object.assign(holder.decision, { index, isCommit });
  holder.decision = undecided();
  return isCommit ? commits : [];
}
