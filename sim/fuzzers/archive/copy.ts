// One copy of the log in the archive's fuzzer, with the checks of what it serves.

import { EMPTY_BYTES, equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import { BASE_LEVEL } from "../../../src/core/base/features.ts";
import type {
  LogIndex,
  Offset,
  PartitionId,
  Term,
  WallMs,
  WriteId,
} from "../../../src/core/base/ids.ts";
import { NO_INDEX } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import {
  type Entry,
  type LogWrite,
  type PartitionSpan,
  spanOf,
} from "../../../src/core/entries/entry.ts";
import type { FetchedBatch } from "../../../src/core/entries/joining/joined-batch.ts";
import type { Compression, CompressionOf } from "../../../src/core/entries/topics.ts";
import { HARD_STATE_FILE } from "../../../src/core/log/format/file-names.ts";
import { decodeHardState } from "../../../src/core/log/format/hard-state.ts";
import type { Log } from "../../../src/core/log/log.ts";
import type {
  LogBase,
  LogEvent,
  LogOutput,
  LogRead,
  ReadFrom,
} from "../../../src/core/log/protocol.ts";
import { findBrokenBound, findDifference } from "../../checks/answers/joined-batches.ts";
import { SIM_PACKING } from "../../clients/sim-packing.ts";
import { splitJoined } from "../../cluster/requests.ts";
import { demand, demandSame } from "../expectations.ts";
import { bytesOf, decodeState, hardStateOf } from "../log/log-model.ts";
import { SlowLog } from "../log/slow-log.ts";
import { ALL_PARTITIONS, type ArchiveHistory, COMPACTED, valuesIn } from "./history.ts";

type Question<Event = LogEvent> = Event extends { readId: number } ? Omit<Event, "readId"> : never;

const JOINS = [undefined, "kafka", "cairn", "stored"] as const;
const COMPRESSIONS: readonly Compression[] = ["producer", "producer", "uncompressed", "codec"];

export class Copy {
  readonly host: SlowLog;
  readonly #history: ArchiveHistory;
  readonly #prng: Prng;
  readonly #answers = new Map<number, LogRead<FetchedBatch> | LogBase>();
  #lastId = 0;
  /** A restart must not go back behind this entry. */
  promised = NO_INDEX;
  /** Whether archive files were harmed, so that reads may be refused. */
  isHarmed = false;
  hasCheckpoint = false;
  /** Each start draws it anew. Null: no packs are written, as below their feature level. */
  packPolicy: CompressionOf | null = null;

  constructor(history: ArchiveHistory, prng: Prng) {
    this.#history = history;
    this.#prng = prng;
    this.host = new SlowLog(prng, (outputs) => this.#stepped(outputs));
    this.host.overrides = {
      startsIn: (state) => history.startsAt(decodeState(state).index),
      incomingBytesMax: 1024,
      codecs: SIM_PACKING,
      packPolicy: () => this.packPolicy,
    };
  }

  get log(): Log {
    return this.host.log;
  }

  get end(): LogIndex {
    return this.log.status().end.index;
  }

  #stepped(outputs: readonly LogOutput[]): void {
    for (const { refused, poisoned, reads, joinedReads, bases, received, persisted } of outputs) {
      demand((refused ?? poisoned) === null, "the log keeps working", { refused, poisoned });
      for (const answer of [...reads, ...joinedReads, ...bases])
        this.#answers.set(answer.readId, answer);
      if (received.some(({ kind }) => kind === "whole")) this.hasCheckpoint = true;
      if (persisted !== null) this.promised = this.log.durableIndex;
    }
  }

  open(): void {
    const types = ALL_PARTITIONS.map(() => this.#prng.pick(COMPRESSIONS));
    const policy: CompressionOf = (id) => types[ALL_PARTITIONS.indexOf(id)] as Compression;
    this.packPolicy = this.#prng.chance(5, 6) ? policy : null;
    this.host.start(this.#prng);
    this.host.drain();
    demand(this.end >= this.promised, "durable entries survive", {
      end: this.end,
      promised: this.promised,
    });
    if (this.log.status().archive.files === 0) return;
    const stored = decodeHardState(
      this.host.disk.durableImage().get(HARD_STATE_FILE) ?? EMPTY_BYTES,
    );
    const isMarked = "state" in stored && stored.state.featureLevel === BASE_LEVEL;
    demand(isMarked, "an older release refuses a directory with an archive");
  }

  write(parts: Partial<LogWrite>): void {
    const empty = { hardState: hardStateOf(1 as Term), truncateFrom: null, entries: [] };
    this.host.step({
      kind: "write",
      write: { writeId: ++this.#lastId as WriteId, ...empty, ...parts },
    });
  }

  /** Other work of the log goes on until the answer comes. */
  ask(question: Question): LogRead<FetchedBatch> | LogBase {
    const readId = ++this.#lastId;
    this.host.step({ ...question, readId });
    while (!this.#answers.has(readId) && this.host.disk.isBusy) this.host.work(1);
    if (!this.#answers.has(readId)) this.host.settle();
    const answer = this.#answers.get(readId);
    demand(answer !== undefined, "every request is answered", { questionKind: question.kind });
    this.#answers.delete(readId);
    return answer;
  }

  /** Null if damage prevents the read. Joined batches are checked, and replaced with their entries. */
  read(
    from: ReadFrom,
    lastIndex: LogIndex = this.end,
  ): Extract<LogRead, { kind: "entries" }> | null {
    const bytesMax = this.#prng.pick([1, 900, 1e6, 1e6]);
    const joins = from.kind === "partition" ? this.#prng.pick(JOINS) : undefined;
    const answer = this.ask({ kind: "read", from, lastIndex, bytesMax, joins });
    demand(answer.kind === "entries" || this.isHarmed, "a read of intact files succeeds", {
      from,
      answer,
    });
    if (answer.kind !== "entries") return null;
    for (const batch of answer.entries) {
      if (batch.kind !== "joined") continue;
      const hasCodec = this.packPolicy?.(batch.partition.id) === "codec";
      const wrong = findDifference(batch) ?? findBrokenBound(batch, hasCodec || joins === "stored");
      demand(wrong === null, "a joined batch is like its entries", { wrong });
    }
    const read = { ...answer, entries: splitJoined(answer.entries) };
    const fits =
      from.kind !== "partition" || read.entries.length < 2 || bytesOf(read.entries) <= bytesMax;
    demand(fits, "a read keeps its limit", { bytes: bytesOf(read.entries), bytesMax });
    for (const { index, frame } of read.entries) {
      demand(index <= lastIndex, "a read ends at its last index", { index, lastIndex });
      demand(
        equalBytes(frame, (this.#history.entries[index - 1] as Entry).frame),
        "a frame is unchanged",
        { index },
      );
    }
    return read;
  }

  checkAll(): void {
    const entries: Entry[] = [];
    for (let after = NO_INDEX; after < this.end;) {
      const read = this.read({ kind: "kept", after });
      if (read === null) return;
      demand(read.through !== undefined && read.through > after, "a read makes progress", {
        after,
      });
      entries.push(...read.entries);
      after = read.through;
    }
    for (const id of ALL_PARTITIONS) this.#compare(id, entries);
  }

  checkPartition(partition: PartitionId): void {
    const entries: Entry[] = [];
    const last = spanOf(this.#history.keptOf(partition, this.end).at(-1) ?? ({} as Entry));
    let offset = this.#history.startsAt(this.end)(partition) as Offset;
    while (last !== null && offset < last.offset + last.count) {
      const read = this.read({ kind: "partition", partition, offset, since: NO_INDEX });
      if (read === null) return;
      const span = read.entries.map(spanOf).findLast((each) => each?.id === partition);
      if (span == null) break;
      entries.push(...read.entries);
      offset = (span.offset + span.count) as Offset;
    }
    this.#compare(partition, entries);
  }

  /** Reads once from each batch on, also beside damage. A read may end early, but leaves nothing out. */
  checkGapless(partition: PartitionId): void {
    const kept = this.#history.keptOf(partition, this.end);
    for (const [nth, entry] of kept.entries()) {
      const { offset } = spanOf(entry) as PartitionSpan;
      const lastIndex = this.#prng.chance(1, 4)
        ? this.#prng.between(entry.index - 1, this.end)
        : this.end;
      const read = this.read(
        { kind: "partition", partition, offset, since: NO_INDEX },
        lastIndex as LogIndex,
      );
      const own = read?.entries.filter((each) => spanOf(each)?.id === partition) ?? [];
      const [got, due] = [own, kept.slice(nth, nth + own.length)].map((all) =>
        all.map(({ index }) => index),
      );
      demandSame("the entries of one read", got, due);
    }
  }

  checkTime(partition: PartitionId): void {
    const kept = this.#history.keptOf(partition, this.end);
    if (kept[0] === undefined) return;
    const at = (this.#prng.pick(kept).timestamp + this.#prng.below(2)) as WallMs;
    const older = this.#history.entries
      .slice(0, this.end)
      .findLast(({ timestamp }) => timestamp < at);
    const read = this.read({ kind: "partition-time", partition, at, since: kept[0].index });
    const due = kept.find(({ index }) => index > (older?.index ?? 0));
    if (read !== null)
      demandSame("the first entry of a time", read.entries[0]?.index ?? 0, due?.index ?? 0);
  }

  /** No record is missing, and no deleted key is back. */
  #compare(id: PartitionId, entries: readonly Entry[]): void {
    const [own, due] = [entries, this.#history.entries].map((all) => {
      const kept = this.#history.keptOf(id, this.end, all);
      return (id === COMPACTED ? valuesIn(kept) : kept.map(({ index }) => index)).join();
    });
    demand(own === due, "a partition has exactly its records", { id, own, due });
  }
}
