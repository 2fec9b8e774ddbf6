// Keeps the complete copy of the topic (topic-copy.ts) that a table serves. An outdated copy keeps
// serving while its replacement loads, and the table then switches atomically.

import type { TopicDescription } from "../../api/proto/rpc-messages.ts";
import { aborted, isAborted, onAbort, unlessAborted, within } from "../abort-signals.ts";
import { isThenable } from "../arguments.ts";
import type { ClientTime } from "../client-time.ts";
import { CairnError, errorFor } from "../errors.ts";
import { memberClock } from "../groups/remote-group.ts";
import { SparseWarnings } from "../process-warning.ts";
import type { LogReads } from "../reads/log-reads.ts";
import type { RecordCodecs } from "../record-codecs.ts";
import type { Topics } from "../topics.ts";
import { errorText } from "../workers/error-texts.ts";
import type { PartitionRange } from "./read-progress.ts";
import type { RowListener, Rows } from "./rows.ts";
import { type CopyPorts, isFinal, OUTDATED, TopicCopy } from "./topic-copy.ts";

/**
 * Whether a table follows its topic. It is "stale" while it loads again, and when it has not caught up
 * for 15 s, for example because the cluster is out of reach. After "failed", every read throws.
 */
export type TableState = "current" | "stale" | "closed" | "failed";

/** How a table uses the client. */
export interface TablePorts {
  readonly topics: Topics;
  readonly reads: LogReads;
  readonly time: ClientTime;
  readonly timeoutMs: number;
}

/** After this many outdated loads in a row, the table serves the next one even if it may have missed a tombstone. */
const STRICT_LOADS = 2;
const LOAD_PAUSE_MS = 100;
/** The bounds of the exponential backoff after which such a doubtful copy is reloaded. */
const DOUBTFUL_MS_MIN = 5000;
const DOUBTFUL_MS_MAX = 3_600_000;

export class TableCopies {
  readonly name: string;
  readonly ended: Promise<void>;
  readonly #ports: TablePorts;
  readonly #copyPorts: CopyPorts;
  /** Aborted with the error that has ended the table. */
  readonly #over = new AbortController();
  readonly #warnings = new SparseWarnings();
  #topicId: number | null = null;
  /** The copy that the table serves. Null during the first load. */
  #shown: TopicCopy | null = null;
  /** Resolves when the next copy is shown, or the table ends. */
  #switched = Promise.withResolvers<void>();
  #listener: RowListener | null = null;
  #failure: { readonly error: unknown } | null = null;

  constructor(codecs: RecordCodecs, ports: TablePorts, onInvalid?: CopyPorts["onInvalid"]) {
    this.name = codecs.topic;
    this.#ports = ports;
    this.#copyPorts = {
      codecs,
      reads: ports.reads,
      clock: memberClock(ports.time),
      wallNow: () => ports.time.wallNow?.() ?? 0,
      describe: (signal) => this.#describe(signal),
      dropsInvalid: onInvalid !== undefined,
      onInvalid: (error, record) => {
        if (onInvalid === undefined)
          return this.emitWarning("CAIRN_INVALID_RECORD", `cannot use ${error.message}`);
        const result: unknown = onInvalid(error, record);
        if (isThenable(result)) result.then(undefined, (failure) => this.#over.abort(failure));
      },
    };
    this.ended = this.#run();
    // Prevents an unhandled rejection, because a program need not await `ended`.
    this.ended.catch(() => undefined);
  }

  /** Throws if the table has failed, because nothing else would show that its rows are stale. */
  get rows(): Rows {
    if (this.#failure !== null) throw errorFor(null, this.#failure.error);
    return (this.#shown as TopicCopy).rows;
  }

  get state(): TableState {
    if (this.#failure !== null) return "failed";
    if (this.#over.signal.aborted) return "closed";
    return this.#shown?.isCurrent ? "current" : "stale";
  }

  /** Waits for the first load. Closes the table if that fails. */
  async awaitFirst(signal: AbortSignal | undefined): Promise<void> {
    try {
      await unlessAborted(this.#switched.promise, signal);
      this.#over.signal.throwIfAborted();
    } catch (error) {
      this.close();
      throw errorFor(null, error);
    }
  }

  /** Waits until the served copy has these records, or with null all acknowledged ones. */
  async waitFor(ranges: readonly PartitionRange[] | null, given?: AbortSignal): Promise<void> {
    const { timeoutMs } = this.#ports;
    await within(timeoutMs, given, async (signal) => {
      for (;;) {
        this.#over.signal.throwIfAborted();
        const [copy, switched] = [this.#shown as TopicCopy, this.#switched.promise];
        try {
          return await (ranges === null ? copy.catchUp(signal) : copy.waitFor(ranges, signal));
        } catch (error) {
          if (copy.over.aborted) await unlessAborted(switched, signal).catch(() => undefined);
          else if (!signal.aborted) throw errorFor(null, error);
        }
        if (given !== undefined && isAborted(given)) throw aborted(given);
        if (!signal.aborted) continue;
        const what = `the table of ${this.name} has not caught up within ${timeoutMs} ms`;
        throw new CairnError("deadline-exceeded", what);
      }
    });
  }

  listen(listener: RowListener | null): void {
    this.#listener = listener;
    (this.#shown as TopicCopy).rows.changed = listener;
  }

  emitWarning(code: string, what: string): void {
    this.#warnings.emit(code, `the table of ${this.name} ${what}`);
  }

  close(): void {
    this.#over.abort(new CairnError("closed", `the table of ${this.name} was closed`));
  }

  /** Loads a copy, serves it until it is outdated, and repeats until the table ends. */
  async #run(): Promise<void> {
    const { signal } = this.#over;
    try {
      for (let doubtfulMs = DOUBTFUL_MS_MIN; ;) {
        const copy = await this.#load();
        this.#show(copy);
        doubtfulMs = copy.isDoubtful ? Math.min(2 * doubtfulMs, DOUBTFUL_MS_MAX) : DOUBTFUL_MS_MIN;
        const cancel = copy.isDoubtful ? this.#distrust(copy, doubtfulMs) : undefined;
        await copy.watch();
        cancel?.();
        if (copy.over.reason !== OUTDATED) throw copy.over.reason;
      }
    } catch (error) {
      this.#over.abort(error);
    }
    this.#switched.resolve();
    const error: unknown = signal.reason;
    if (error instanceof CairnError && error.code === "closed") return;
    this.#failure = { error };
    if (this.#shown !== null)
      this.emitWarning("CAIRN_TABLE_ENDED", `has ended: ${errorText(error)}`);
    throw error;
  }

  /** Returns a complete copy. Only the first load gives up when the cluster is out of reach. */
  async #load(): Promise<TopicCopy> {
    const { signal } = this.#over;
    for (let outdated = this.#shown?.isDoubtful ? STRICT_LOADS : 0; ;) {
      signal.throwIfAborted();
      const copy = new TopicCopy(this.#copyPorts);
      onAbort(
        copy.over,
        onAbort(signal, () => copy.end(signal.reason)),
      );
      copy.isTolerant = outdated >= STRICT_LOADS;
      try {
        await copy.catchUp(copy.over);
        copy.isTolerant = copy.isDoubtful;
        return copy;
      } catch (error) {
        copy.end(error);
      }
      const { reason } = copy.over;
      if (reason === OUTDATED) outdated++;
      else if (this.#shown === null || isFinal(reason)) throw reason;
      await unlessAborted(this.#ports.time.pause(LOAD_PAUSE_MS), signal);
    }
  }

  #show(copy: TopicCopy): void {
    const [earlier, switched] = [this.#shown, this.#switched];
    this.#shown = copy;
    this.#switched = Promise.withResolvers();
    copy.rows.changed = this.#listener;
    if (earlier !== null) copy.rows.reportChangesSince(earlier.rows);
    switched.resolve();
  }

  /** Warns of a doubtful copy, and reloads it after `ms`. The returned function cancels that. */
  #distrust(copy: TopicCopy, ms: number): () => void {
    const what =
      "takes more than half of the topic's tombstoneMs to load, so it may miss deletions";
    const remedy = `run: cairn topics configure ${this.name} --tombstones 1d`;
    this.emitWarning("CAIRN_TOPIC_SETTING", `${what} until its next load; ${remedy}`);
    return this.#copyPorts.clock.alarm(ms, () => copy.end(OUTDATED));
  }

  async #describe(signal: AbortSignal): Promise<TopicDescription> {
    const { name } = this;
    const deleted = () =>
      new CairnError("topic-deleted", `the topic ${name} was deleted`, { facts: { topic: name } });
    const topic = await this.#ports.topics.describe(name, { signal }).catch((error: CairnError) => {
      throw error.code === "unknown-topic" && this.#topicId !== null ? deleted() : error;
    });
    if (this.#topicId === null && topic.settings.cleanup === "delete") {
      const remedy = 'create it with settings: { cleanup: "compact" }';
      throw new CairnError("malformed", `table: the topic ${name} is not compacted; ${remedy}`);
    }
    this.#topicId ??= topic.id;
    if (topic.id !== this.#topicId) throw deleted();
    return topic;
  }
}
