// Collects the records that were committed and read during a run. At its end, compares the calls
// of all clients with them.

import type { Offset, PartitionId, RequestId } from "../../../src/core/base/ids.ts";
import { type Entry, isMarker } from "../../../src/core/entries/entry.ts";
import type { SeenRecord } from "../../clients/history.ts";
import { recordsIn } from "../../clients/sim-packing.ts";
import { type RecordValues, recordIdOf } from "../../clients/sim-record.ts";
import type { ShortAnswer, ShortFetch, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { mayFoundAgain } from "../../plan/plan.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import { byPartition } from "../answers/fetch-parts.ts";
import { checkGroupWork } from "../answers/groups.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { readOldHistory } from "../old-history.ts";
import { boundsAt, valueAt } from "../state/topic-model.ts";
import { checkBackups } from "./backups.ts";
import { type PartitionLog, UNREADABLE } from "./client-log.ts";
import { type CommittedBatches, CommittedRecords } from "./committed-records.ts";
import { checkCursors } from "./cursors.ts";
import { checkFences } from "./fences.ts";
import { checkHistory, type Poll } from "./history.ts";
import { checkRestores } from "./restores.ts";
import { checkSeeks } from "./seeks.ts";

/** docs/internals/formats.md: an archive knows of a deleted topic for so long. Old data goes back further. */
const DELETIONS_KEPT_MS = 7 * 24 * 3_600_000;

export class ClientHistory extends Checker {
  readonly #truth: GroundTruth;
  readonly #values: RecordValues;
  readonly #records: CommittedRecords;
  /** Reads of topics are taken from the answers of nodes, because only those name the partition. */
  readonly #polls: Poll[] = [];
  readonly #fetches = new Map<RequestId, ShortRequest>();
  /** PERF: an entry is read many times. By its index, checksum and length. */
  readonly #decoded = new Map<string, SeenRecord[]>();

  /** When the committed log had each of its lengths, ascending. */
  readonly #commits: { readonly at: number; readonly index: number }[] = [];

  constructor(truth: GroundTruth, values: RecordValues) {
    super();
    this.#truth = truth;
    this.#values = values;
    this.#records = new CommittedRecords(truth.committed, values);
    truth.listen(() => this.#records);
  }

  /** The committed records so far. A cluster that is restored from this one inherits them. */
  batches(): CommittedBatches {
    const { committed, disks } = this.#truth;
    const { lastIndex: last } = committed;
    const whole = disks.filter((disk) => disk.certainTermAt(last) === committed.at(last)?.term);
    return this.#records.byIndex(whole, disks);
  }

  inherit(batches: CommittedBatches): void {
    this.#records.inherit(batches);
  }

  afterTurn(): void {
    const { lastIndex: index } = this.#truth.committed;
    if (index > (this.#commits.at(-1)?.index ?? 0))
      this.#commits.push({ at: this.stage.now, index });
  }

  /** A restored log begins with all that was committed before. */
  #committedAt(time: number): number {
    return (this.#commits.findLast(({ at }) => at <= time) ?? this.#commits[0])?.index ?? 0;
  }

  offered(_node: Computer, request: ShortRequest): void {
    if (request.kind === "fetch" || request.kind === "fetch-partitions")
      this.#fetches.set(request.requestId, request);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const request = this.#fetches.get(answer.requestId);
    if (request === undefined) return;
    this.#fetches.delete(answer.requestId);
    for (const [fetch, part] of byPartition(request, answer))
      if (fetch.kind === "fetch") this.#fetched(node, fetch, part);
  }

  #fetched({ name: node }: Computer, fetch: ShortFetch, answer: ShortAnswer): void {
    if (answer.kind !== "fetched" || answer.startOffset === undefined) return;
    const partition = answer.entries[0]?.partition?.id;
    if (partition === undefined) return;
    // topic-answers.ts checks where a search by log time begins.
    const from =
      fetch.notBefore === undefined
        ? this.#firstWanted(partition, fetch, answer.entries[0] as Entry)
        : null;
    const records = answer.entries.flatMap((entry) =>
      isMarker(entry) ? [] : this.#recordsOf(entry),
    );
    this.#polls.push({ partition, node, from, records, at: this.stage.now });
  }

  /** A search by record time may pass over older records, and no others. */
  #firstWanted(id: PartitionId, { from, recordTime = 0 }: ShortFetch, first: Entry): Offset {
    const [partition, began] = [this.#truth.topics.partition(id), first.partition?.offset ?? 0];
    if (recordTime === 0 || partition === null || began <= from) return from;
    const wanted = this.#truth.contents.firstAt(partition, recordTime, from);
    return Math.min(wanted, began) as Offset;
  }

  #recordsOf({ index, bodyCrc, frame, codec, partition }: Entry): SeenRecord[] {
    const key = `${index} ${bodyCrc} ${frame.length}`;
    const records =
      this.#decoded.get(key) ??
      recordsIn(frame, codec).map((view) => ({
        offset: ((partition?.offset ?? 0) + view.offsetDelta) as Offset,
        record: recordIdOf(this.#values, view) ?? UNREADABLE,
      }));
    this.#decoded.set(key, records);
    return records;
  }

  atEnd(): void {
    const { committed, state, groups, topicAnswers } = this.#truth;
    const [{ heads }, { calls }] = [committed, this.stage.history];
    const { producersMax } = this.stage.plan.options;
    // All are reported, because lost data may explain one and not the next.
    [
      ...checkHistory(this.stage.history, this.#partitions(), this.#polls),
      checkSeeks(calls, heads, state.furthestStart),
      checkBackups(calls, {
        committed: heads,
        producersMax,
        hasOthers: mayFoundAgain(this.stage.plan),
        applied: state.applied.bind(state),
      }),
      checkRestores(calls, {
        committed: heads,
        producersMax,
        store: this.stage.store ?? null,
        ...(this.stage.plan.oldData && { earliestMs: WALL_AT_START_MS - DELETIONS_KEPT_MS }),
      }),
      topicAnswers.findWrongBackup(calls),
      checkCursors(calls, heads, readOldHistory(this.stage.plan).at(-1)?.head.term),
      checkFences(calls, this.#truth.topics.default.fences),
      checkGroupWork(calls, groups.renumbered),
    ].forEach(this.report);
  }

  #partitions(): PartitionLog[] {
    const { committed, topics } = this.#truth;
    const [{ lastIndex }, byIndex] = [committed, this.batches()];
    return [topics.default, ...topics.partitions].map((partition) => ({
      ...partition,
      records: partition.batches.flatMap(({ index }) => byIndex.get(index) ?? []),
      isCompacted: topics.compactionOf(partition, lastIndex) !== null,
      startOffset: topics.startOf(partition.id),
      oldEnd: boundsAt(partition, readOldHistory(this.stage.plan).length).endOffset,
      startAt: (time) => valueAt(partition.starts, this.#committedAt(time)) ?? 0,
    }));
  }
}
