// Tells `cairn log dump` what became of a transaction's records. A later entry decides that, so the
// log after the newest checkpoint is read ahead, once, when the first such record is printed. The abort
// lists are collected in the same way, for the first record that needs one.

import type { PartitionId, Position } from "../../core/base/ids.ts";
import {
  type AbortList,
  decodeAbortList,
  findRange,
  listedSpanOf,
  listOffsetOf,
} from "../../core/entries/abort-list.ts";
import { bodyOf, type EntryHead, type PartitionSpan } from "../../core/entries/entry.ts";
import { PRODUCERS_MAX } from "../../core/state/producers.ts";
import { State } from "../../core/state/state.ts";
import { archivedFrames } from "./archived-frames.ts";
import type { LogFiles } from "./log-files.ts";
import { newestState } from "./partition-names.ts";

/** "unknown": the records are trimmed, or a corrupt entry hides the outcome. Their marker may tell. */
export type TransactionLabel =
  "committed" | "aborted" | "open" | "unknown" | "commit-marker" | "abort-marker";

/** Only the list that was last needed is decoded, which takes several times the memory. */
interface PartitionLists {
  readonly encoded: (PartitionSpan & { readonly decode: () => AbortList | null })[];
  last: AbortList | null;
}

export class TransactionOutcomes {
  readonly #files: LogFiles;
  #state: State | null = null;
  #lists: ReadonlyMap<PartitionId, PartitionLists> | null = null;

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
    if (topics.ranges.abortedRangeOf(head) !== null) return "aborted";
    if (topics.ranges.isListed(partition)) return this.#listed(partition, producerId);
    const open = topics.ranges.findOpen(partition.id, producerId);
    return open !== null && open.index <= index ? "open" : "committed";
  }

  async #listed(span: PartitionSpan, producerId: number): Promise<TransactionLabel> {
    this.#lists ??= await listsIn(this.#files);
    const lists = this.#lists.get(span.id) ?? { encoded: [], last: null };
    const wanted = listOffsetOf(span);
    const isWanted = ({ offset, count }: PartitionSpan) =>
      offset <= wanted && wanted < offset + count;
    if (lists.last === null || !isWanted(lists.last))
      lists.last = lists.encoded.find(isWanted)?.decode() ?? null;
    if (lists.last === null) return "unknown";
    return findRange(lists.last.ranges, producerId, span.offset) === null ? "committed" : "aborted";
  }
}

async function listsIn(files: LogFiles): Promise<ReadonlyMap<PartitionId, PartitionLists>> {
  const all = new Map<PartitionId, PartitionLists>();
  const add = (head: EntryHead, view: Uint8Array) => {
    const span = listedSpanOf(head) as PartitionSpan;
    const lists = all.get(span.id) ?? { encoded: [], last: null };
    // A view would keep the whole buffer that it was read into.
    const body = Uint8Array.from(view);
    lists.encoded.push({ ...span, decode: () => decodeAbortList(head, body) });
    all.set(span.id, lists);
  };
  for await (const { entries } of archivedFrames(files)) {
    for (const entry of entries.filter(({ kind }) => kind === "abort-list")) {
      const { frame: _, ...head } = entry;
      add(head, bodyOf(entry));
    }
  }
  for (const base of files.bases) {
    const header = await files.header(base);
    if (header === null) continue;
    const found: [EntryHead, Position][] = [];
    const visit = (head: EntryHead, position: Position, isCorrupt: boolean) => {
      if (head.kind === "abort-list" && !isCorrupt) found.push([head, position]);
    };
    await files.scan(base, header, { truncateFrom: null, visit, passed: async () => undefined });
    for (const [head, position] of found) add(head, await files.body(base, position, head));
  }
  return all;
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
