// Runs transactions on a log in memory, with the readers of one partition. Producers interleave,
// trims cut through their records, and abort lists take over their outcomes. Readers must get exactly
// the committed records before the first open transaction, and groups the last offset of each commit.

import type { Offset, PartitionId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { abortListDraft } from "../../../src/core/entries/abort-list.ts";
import { controlDraft, draftIn, trimOf } from "../../../src/core/entries/control.ts";
import {
  type Draft,
  type Entry,
  isMarker,
  LOG_START,
  type PartitionSpan,
} from "../../../src/core/entries/entry.ts";
import { onlyEntries } from "../../../src/core/entries/joining/joined-batch.ts";
import { markerDraft } from "../../../src/core/entries/transaction-marker.ts";
import type { TransactionChange } from "../../../src/core/entries/transactions.ts";
import { Outcomes } from "../../../src/core/node/replica/outcomes.ts";
import { type FetchSource, PartitionScan } from "../../../src/core/node/replica/partition-scan.ts";
import type { FoundPartition } from "../../../src/core/state/topic-state.ts";
import {
  type TransactionDecision,
  TransactionModel,
} from "../../checks/state/transaction-model.ts";
import { demand, demandAll, demandSame } from "../expectations.ts";
import { SoloLog } from "../solo-log.ts";
import { recordsDraft } from "./state-proposals.ts";

const IDS = ["a", "b", "c"];
const TOPIC = { name: "x", partition: 0 };
const PARTITION = 1 as PartitionId;
const GROUP = "g";

/** A batch or a marker in the committed log. Plain records have no decision. */
interface Batch extends PartitionSpan {
  readonly entry: Entry;
  readonly decision: TransactionDecision | null;
}

export class TransactionsRun {
  readonly #prng: Prng;
  readonly #log = new SoloLog();
  readonly #source: FetchSource;
  readonly #outcomes: Outcomes;
  /** By producer id and epoch. */
  readonly #sequences = new Map<string, number>();
  /** These follow the committed entries. */
  readonly #model = new TransactionModel();
  readonly #batches: Batch[] = [];
  #groupOffset: number | undefined;

  constructor(prng: Prng) {
    const { state } = this.#log;
    const read: FetchSource["read"] = (now, { from, lastIndex }, then) => {
      demand(from.kind === "partition", "these readers name an offset");
      const entries = this.#log
        .entriesOf(from.partition, lastIndex)
        .filter(({ partition }) => endOf(partition as PartitionSpan) > from.offset);
      then({ kind: "entries", readId: 0, entries: entries.slice(0, prng.pick([1, 3, 20])) }, now);
    };
    this.#prng = prng;
    this.#source = { state, read, isBehind: false, log: { origin: LOG_START } };
    this.#outcomes = new Outcomes(this.#source);
    this.#log.changeTopic(TOPIC.name, 1, {});
    this.#commit(this.#log.entries.length);
  }

  step(): void {
    const [prng, log] = [this.#prng, this.#log];
    const { topics, transactions, committed } = log.state;
    const what = prng.below(20);
    if (what < 13) this.#act(prng.pick(IDS));
    else if (what === 13) log.appendTo(TOPIC.name, 0, recordsDraft(log.time, {}));
    else if (what === 14) {
      const { startOffset, endOffset, keptFrom } = topics.committedRecords(PARTITION);
      const offset = prng.between(startOffset, endOffset) as Offset;
      log.append(controlDraft(trimOf(PARTITION, offset, keptFrom), log.time));
    } else if (what === 15) {
      const list = topics.ranges.nextList(
        PARTITION,
        topics.recordsAt(PARTITION),
        prng.between(1, 3),
      );
      if (list !== null && prng.chance(1, 2)) log.append(abortListDraft(list));
    }
    for (const marker of prng.chance(2, 3) ? transactions.owedMarkers() : [])
      log.append(markerDraft(marker, topics.recordsAt(PARTITION).endOffset, log.time));
    this.#commit(prng.between(committed.index, log.entries.length));
    this.#read();
  }

  end(): void {
    for (const id of IDS) if (this.#isOpen(id)) this.#change({ kind: "timeout", id });
    this.#commit(this.#log.entries.length);
    const { stableOffset, endOffset } = this.#found;
    demandSame("the stable offset without transactions", stableOffset, endOffset);
  }

  get #found(): FoundPartition {
    return this.#log.state.topics.committedPartition(TOPIC) as FoundPartition;
  }

  #isOpen(id: string): boolean {
    return this.#log.state.transactions.latest(id)?.phase === "open";
  }

  /** The producer with this id takes its next step. */
  #act(id: string): void {
    const prng = this.#prng;
    const holder = this.#log.state.transactions.latest(id);
    const what = prng.below(16);
    if (holder === null || what === 0) {
      const newProducerId = prng.between(1, 2 ** 30);
      this.#change({ kind: "init", id, by: null, timeoutMs: 1000, newProducerId });
      return;
    }
    const by = { producerId: holder.producerId, epoch: holder.epoch };
    if (what < 8) this.#appendRecords(id, by);
    else if (what < 11) {
      const offsets = [{ partition: PARTITION, offset: prng.below(1000) as Offset, metadata: "" }];
      const commit = { kind: "commit", group: GROUP, by: null, offsets } as const;
      this.#change({ kind: "offsets", id, by, commit });
    } else if (what < 15) {
      const outcome = prng.pick(["commit", "abort"] as const);
      this.#change({ kind: "end", id, by, outcome, raisesEpoch: prng.chance(1, 2), commits: [] });
    } else if (this.#isOpen(id)) {
      this.#change({ kind: "timeout", id });
      demand(!this.#appendRecords(id, by), "a timeout fences its producer");
    }
  }

  #appendRecords(id: string, by: { producerId: number; epoch: number }): boolean {
    const key = `${by.producerId}/${by.epoch}`;
    const [sequence, count] = [this.#sequences.get(key) ?? 0, this.#prng.between(1, 3)];
    const { endOffset, keptFrom } = this.#log.state.topics.recordsAt(PARTITION);
    const draft = recordsDraft(this.#log.time, { ...by, sequence, count, transaction: "records" });
    const isAdmitted = this.#offer(id, draftIn(draft, PARTITION, endOffset, keptFrom));
    if (isAdmitted) this.#sequences.set(key, sequence + count);
    return isAdmitted;
  }

  #change(change: TransactionChange): void {
    const draft = controlDraft({ kind: "transaction", change }, this.#log.time);
    if (change.kind === "timeout") this.#log.append(draft);
    else this.#offer(change.id, draft);
  }

  #offer(id: string, draft: Draft): boolean {
    const conditions = { expectedEndOffset: null, transaction: { id, isImplicit: true } };
    const isNew = this.#log.state.admit(draft, conditions).kind === "new";
    if (isNew) this.#log.append(draft);
    return isNew;
  }

  #commit(index: number): void {
    const { state, entries } = this.#log;
    for (const entry of entries.slice(state.committed.index, index)) {
      const { partition, transaction, producerId } = entry;
      for (const { offsets } of this.#model.apply(entry)) this.#groupOffset = offsets[0]?.offset;
      const decision = transaction === "records" ? this.#model.decisionOf(producerId) : null;
      if (partition?.id === PARTITION) this.#batches.push({ ...partition, entry, decision });
    }
    this.#log.commit(index);
    const group = state.groups.get(GROUP, state.committed.timestamp);
    demand(group?.offsets[0]?.offset === this.#groupOffset, "a group has the last offset", {
      group,
    });
  }

  /** One read of committed records, from any offset that is kept. */
  #read(): void {
    const found = this.#found;
    const { startOffset, endOffset } = found;
    const open = this.#batches.find(({ decision }) => decision?.index === Infinity);
    const stableOffset = Math.max(startOffset, open?.offset ?? endOffset);
    demandSame("the stable offset", found.stableOffset, stableOffset);
    if (startOffset === stableOffset) return;
    const from = this.#prng.between(startOffset, stableOffset - 1) as Offset;
    const part = { topic: TOPIC, from, bytesMax: Infinity, wait: false };
    const scan = new PartitionScan(this.#source, this.#outcomes, part);
    scan.read(this.#log.instant, found, Infinity, (result) => {
      demand(typeof result === "object" && "entries" in result, "decided records are read", {
        result,
      });
      const next = result.nextOffset ?? endOf(result.entries.at(-1)?.partition as PartitionSpan);
      demandAll(
        { advances: from < next, isStable: next <= stableOffset },
        "a read ends by the stable offset",
        {
          from,
          next,
        },
      );
      const visible = this.#batches.filter(
        (each) =>
          endOf(each) > from &&
          each.offset < next &&
          !isMarker(each.entry) &&
          each.decision?.isCommit !== false,
      );
      demandSame(
        `the entries of a read from ${from}`,
        onlyEntries(result.entries).map(({ index }) => index),
        visible.map(({ entry }) => entry.index),
      );
    });
  }
}

function endOf({ offset, count }: PartitionSpan): number {
  return offset + count;
}
