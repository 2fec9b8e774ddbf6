// A worker's work on one partition, for as long as it owns it. The runner admits records to its window
// when they are due, offers those that may run, and commits the finished prefix. At a stop or a
// handover it briefly closes the gaps, and keeps a note about those that remain.

import { assert } from "../../core/base/assert.ts";
import { onAbort, untilAborted } from "../abort-signals.ts";
import type { LentBatch } from "../groups/group-member.ts";
import { LEASE_SHARE } from "../groups/group-session.ts";
import type { GroupPartition } from "../groups/member-ports.ts";
import type { LogRecord } from "../reads/reader.ts";
import { CrashWatch, type WatchPorts } from "./crash-watch.ts";
import type { HandlerCall } from "./handler-call.ts";
import { type Job, JobWindow } from "./job-window.ts";
import { OffsetNote } from "./offset-note.ts";
import type { RetryTopics } from "./retry-topics.ts";
import type { WorkerStatus } from "./worker-status.ts";

export interface PartitionRunnerPorts extends WatchPorts {
  readonly retries: RetryTopics | null;
  readonly rebalanceTimeoutMs: number;
  readonly status: Pick<WorkerStatus, "state">;
  readonly stop: AbortSignal;
  /** What all runners of the worker hold. */
  readonly held: { bytes: number; readonly runners: Set<PartitionRunner> };
  hasFailed(): boolean;
  fail(error: unknown): void;
  /** The runner may have a job to run, or has returned its batch. */
  changed(runner: PartitionRunner): void;
}

/** The limits on records and bytes in flight. A partition takes another batch while it is within both. */
const WINDOW_RECORDS = 1000;
const WINDOW_BYTES = 16 * 1024 * 1024;
/** About what a decoded record and its job need besides the record's bytes. */
const JOB_BYTES = 300;
/** A key with a long queue could otherwise delay a stop for the whole window. */
const CLOSING_MS = 2000;
/** A partition that waits longer than this for a retry is not read meanwhile. */
const LONG_WAIT_MS = 1000;

export class PartitionRunner {
  readonly place: GroupPartition;
  readonly crashes: CrashWatch;
  /** The calls of the handler that are running. */
  readonly calls: Set<HandlerCall> = new Set();
  readonly #ports: PartitionRunnerPorts;
  readonly #note: OffsetNote;
  readonly #window = new JobWindow();
  readonly #ending = new AbortController();
  /** Undefined unless the partition belongs to a retry topic. */
  readonly #delayMs: number | undefined;
  #batch: Omit<LentBatch<LogRecord>, "records"> | null = null;
  #bytes = 0;
  #isAdmitting = false;
  /** Jobs that were taken and are not settled. */
  #taken = 0;
  #highestTaken = -1;
  /** While it is closing, only jobs in gaps begin. */
  #state: "open" | "closing" | "closed" = "open";
  #cancelHandover: (() => void) | undefined;
  readonly #forgetStop: () => void;
  /** Whether a record was finished since `#storeFinished`. */
  #hasFinishedMore = false;

  /** The signals of a batch stay the same for as long as the member owns its partition. */
  constructor(
    { place, lost, recalled, note, annotate }: LentBatch<LogRecord>,
    ports: PartitionRunnerPorts,
  ) {
    const { clock, stop } = ports;
    this.place = place;
    this.#ports = ports;
    this.#delayMs = ports.retries?.delayOf(place.topic);
    this.#note = new OffsetNote({ note, annotate });
    const name = `${place.topic}/${place.partition}`;
    this.crashes = new CrashWatch(name, this.#note, this.#window, ports);
    this.#forgetStop = onAbort(stop, () => {
      this.#end();
      this.#endWatch();
    });
    onAbort(lost, () => {
      this.#endWatch();
      for (const call of this.calls) call.partitionLost();
    });
    onAbort(recalled, () => {
      this.#end();
      if (this.#batch === null) return;
      // The cluster removes a member that keeps a partition for the whole timeout.
      this.#cancelHandover = clock.alarm(LEASE_SHARE * ports.rebalanceTimeoutMs, () => {
        for (const call of this.calls)
          call.interrupt("rebalanceTimeoutMs, and its partition has to move");
      });
    });
    if (stop.aborted || recalled.aborted) this.#end();
  }

  /** Aborted at a stop, a handover or the loss of the partition. */
  get ending(): AbortSignal {
    return this.#ending.signal;
  }

  get batch(): Omit<LentBatch<LogRecord>, "records"> {
    assert(this.#batch !== null, "a runner with jobs has a batch");
    return this.#batch;
  }

  get hasJob(): boolean {
    const job = this.#window.nextReady;
    return job !== undefined && this.#mayRun(job);
  }

  #mayRun({ offset }: Job): boolean {
    if (this.#batch === null) return false;
    if (this.crashes.isSearching) return this.#state === "open" && !this.crashes.holdsBack(offset);
    if (this.#state === "open") return true;
    if (this.#batch.lost.aborted || this.#ports.hasFailed()) return false;
    const isClosingGaps = this.#state === "closing" && this.#ports.status.state === "running";
    return isClosingGaps && offset < this.#highestTaken;
  }

  begin({ records, ...batch }: LentBatch<LogRecord>): void {
    this.#batch = batch;
    this.#ports.held.runners.add(this);
    void this.#admit(records);
  }

  /** A job that is taken must be settled. */
  take(isProbe: boolean): Job | null {
    if (!this.hasJob) {
      this.#update();
      return null;
    }
    const job = isProbe
      ? this.#window.takeProbe((each) => this.#mayRun(each))
      : (this.#window.takeReady() as Job);
    this.#taken++;
    this.#highestTaken = Math.max(this.#highestTaken, job.offset);
    return job;
  }

  /** A job is "moved" to another topic, or "left" to the partition's next owner. */
  settle(job: Job, outcome: "finished" | "moved" | "again" | "left"): void {
    this.#taken--;
    if (outcome === "finished" || outcome === "moved") {
      this.#count(-bytesOf(job.record as LogRecord));
      this.#window.finish(job);
      this.#hasFinishedMore = true;
      this.crashes.finished(job);
    } else if (outcome === "again") this.#window.makeReady(job);
    else assert(this.ending.aborted, "only a runner that ends leaves a record");
    this.#update();
    // Each crash would otherwise make another copy, and each copy has its own retries.
    if (outcome === "moved") this.#storeFinished();
  }

  /** Ends early when the runner ends. */
  async pause(ms: number): Promise<void> {
    const { clock } = this.#ports;
    // One timer of Node.js takes at most 24 days.
    for (const end = clock.now() + ms; clock.now() < end && !this.ending.aborted;)
      await untilAborted([this.ending], (wake) => clock.alarm(Math.ceil(end - clock.now()), wake));
  }

  /** Waits for a promise that never rejects. Ends early when the runner ends, or after `timeoutMs`. */
  until(promise: Promise<unknown>, timeoutMs?: number): Promise<void> {
    return untilAborted([this.ending], (wake) => {
      void promise.then(wake);
      return timeoutMs === undefined ? () => undefined : this.#ports.clock.alarm(timeoutMs, wake);
    });
  }

  async #admit(records: readonly LogRecord[]): Promise<void> {
    const { clock, policy, retries } = this.#ports;
    this.#isAdmitting = true;
    for (const record of records) this.#count(bytesOf(record));
    try {
      const commit = () => this.until(this.#note.store());
      const dueAt = this.#delayMs
        ? await retries?.dueTimes(this.#delayMs, commit, this.ending)
        : null;
      for (const record of records) {
        const isFinished = this.#note.isFinished(record.offset);
        const dueMs = dueAt ? dueAt(record) - clock.now() : 0;
        const waitMs = isFinished
          ? 0
          : Math.max(dueMs, this.crashes.beginGracePeriod(record.offset));
        if (waitMs > LONG_WAIT_MS) this.batch.pause();
        if (waitMs > 0) {
          this.#passMarkersBefore(record.offset);
          this.#update();
          await this.pause(waitMs);
        }
        if (dueAt && retries) await this.until(retries.checkSource(this.place.topic));
        const counted = this.crashes.begin();
        if (counted !== null) await this.until(counted);
        if (this.#state !== "open") break;
        const key = policy.order === "key" ? keyOf(record) : "";
        if (this.crashes.isSearching && !isFinished)
          this.crashes.admitted(record.offset, !this.#window.hasKey(key));
        this.#window.add(record.offset, isFinished ? null : record, key);
        if (isFinished) this.#count(-bytesOf(record));
      }
    } catch (error) {
      if (!this.ending.aborted) this.#ports.fail(error);
    }
    this.#isAdmitting = false;
    this.#update();
  }

  /** Otherwise the marker of a finished retry would count as overdue while the next retry waits. */
  #passMarkersBefore(offset: number): void {
    const isPassed = this.batch.isFinished(offset - 1) || this.#window.last?.offset === offset - 1;
    if (!isPassed) this.#window.add(offset - 1, null, null);
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    // Retries that wait for hours must leave room for other partitions.
    if (this.#delayMs === undefined) this.#ports.held.bytes += bytes;
  }

  #end(): void {
    const { clock, rebalanceTimeoutMs } = this.#ports;
    if (this.#state !== "open") return;
    this.#state = "closing";
    if (this.#window.size > 0)
      clock.alarm(Math.min(CLOSING_MS, rebalanceTimeoutMs / 4), () => {
        this.#state = "closed";
        this.#update();
      });
    this.#ending.abort(null);
    this.#storeFinished();
    // Calls go on during a handover, and one of them may still kill the process.
    if (this.#batch === null) this.#endWatch();
    // The other runners must end, too, before the worker looks for a job.
    void Promise.resolve().then(() => this.#update());
  }

  #endWatch(): void {
    this.#forgetStop();
    this.crashes.end(this.#ports.stop.aborted);
  }

  /** Waits for no call and no commit interval: a process that is slow to stop gets killed. */
  #storeFinished(): void {
    if (!this.#hasFinishedMore) return;
    this.#hasFinishedMore = false;
    const ranges = this.#window.finishedRanges();
    this.#note.addFinished(ranges);
    if (ranges.length > 0 || this.#ports.policy.commitIntervalMs > 0) void this.#note.store();
  }

  #update(): void {
    const [batch, window] = [this.#batch, this.#window];
    if (batch === null) return;
    const next = window.slide();
    if (next !== null) {
      batch.advance(next);
      this.#note.passed(next);
      this.crashes.progressed(next);
    }
    if (this.#state !== "open") this.#storeFinished();
    if (!this.#isAdmitting) {
      if (this.#taken === 0 && !this.hasJob) this.#release();
      else if (this.#hasRoom) batch.more((records) => void this.#admit(records));
    }
    this.#ports.changed(this);
  }

  get #hasRoom(): boolean {
    const { order, concurrency } = this.#ports.policy;
    if (order !== "key" || this.#state !== "open") return false;
    const { size } = this.#window;
    const isNarrow = size <= Math.max(WINDOW_RECORDS, 2 * concurrency);
    return isNarrow && this.#bytes + size * JOB_BYTES < WINDOW_BYTES;
  }

  #release(): void {
    const { batch } = this;
    assert(this.#window.size === 0 || this.ending.aborted, "a runner that goes on skips no record");
    this.#batch = null;
    this.#count(-this.#bytes);
    this.#ports.held.runners.delete(this);
    this.#cancelHandover?.();
    if (this.ending.aborted) this.#endWatch();
    batch.release();
  }
}

function keyOf({ key }: LogRecord): string | null {
  if (key === undefined) return null;
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
}

function bytesOf({ value, key, headers }: LogRecord): number {
  let bytes = JOB_BYTES + value.length + (key?.length ?? 0);
  if (headers !== undefined) for (const header of headers) bytes += JOB_BYTES + header.value.length;
  return bytes;
}
