// Tells `cairn log dump` what became of a transaction's records. A later entry decides that, so the
// log after the newest checkpoint is read ahead, once, when the first such record is printed.

import type { EntryHead } from "../base/entry.ts";
import { PRODUCERS_MAX } from "../state/producers.ts";
import { State } from "../state/state.ts";
import type { LogFiles } from "./log-files.ts";
import { newestState } from "./partition-names.ts";

/** "unknown": the records are trimmed, or come after a corrupt entry. Their marker may tell. */
export type TransactionLabel =
  | "committed"
  | "aborted"
  | "open"
  | "unknown"
  | "commit-marker"
  | "abort-marker";

export class TransactionOutcomes {
  readonly #files: LogFiles;
  #state: State | null = null;

  constructor(files: LogFiles) {
    this.#files = files;
  }

  /** Undefined outside a transaction. */
  async of(head: EntryHead): Promise<TransactionLabel | undefined> {
    const { transaction, partition, producerId, index } = head;
    if (transaction === undefined || partition === undefined) return undefined;
    if (transaction !== "records") return `${transaction}-marker`;
    this.#state ??= await lastState(this.#files);
    const { committed, topics } = this.#state;
    if (index > committed.index || !topics.isKept(partition)) return "unknown";
    if (topics.ranges.isAborted(head)) return "aborted";
    const isOpen = topics.ranges
      .openIn(partition.id)
      .some((open) => open.producerId === producerId && open.index <= index);
    return isOpen ? "open" : "committed";
  }
}

async function lastState(files: LogFiles): Promise<State> {
  const state = (await newestState(files)) ?? State.empty(PRODUCERS_MAX);
  const visit = (head: EntryHead, _position: number, isCorrupt: boolean) => {
    if (isCorrupt || head.index !== state.end.index + 1) return;
    state.append(head);
    state.commit(head.index, () => undefined);
    state.release(head.index);
  };
  const { bases } = files;
  for (const [nth, base] of bases.entries()) {
    if ((bases[nth + 1] ?? Infinity) <= state.end.index) continue;
    const header = await files.header(base);
    if (header !== null)
      await files.scan(base, header, { truncateFrom: null, visit, passed: async () => undefined });
  }
  return state;
}
