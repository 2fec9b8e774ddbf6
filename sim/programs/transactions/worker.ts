// One role of a pipeline, which a series of processes plays. It decides what each transaction writes
// and which fault strikes in its middle, and it keeps the history. A process adds the protocol.

import { NEVER } from "../../../src/core/base/ids.ts";
import { describeRecords } from "../../checks/history/client-log.ts";
import { nameOf } from "../../clients/client-topics.ts";
import type { ClientTransaction, RecordId } from "../../clients/history.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import { type ProgramEnvironment, sleep } from "../program-host.ts";
import { ProgramSend } from "../send.ts";
import type { ServedRecords } from "../served-records.ts";

/** A leader notices a timeout this much later. */
const LATE_MS = 700;
/** Longer than the session of a copier. */
const CUT_MS = 1400;

export type SessionArrival = "at once" | "late" | "never";

/** What a process does for a transaction. */
export interface WorkerSession {
  /** False if the transaction has to be aborted. */
  append(send: ProgramSend): Promise<boolean>;
  /** Copies of the previous transaction's requests arrive now. */
  repeatRequests(): void;
  /** The requests that end this transaction get no answer. They arrive at this time. */
  interceptEnd?(arrival: SessionArrival): void;
  /** No message of the process arrives for this long. */
  cut?(ms: number): void;
  /** Whether another process has started with the same transactional id. */
  isFenced(): boolean;
}

export type SessionEnding = "commit" | "abort" | "crash";

export class TransactionWorker {
  readonly environment: ProgramEnvironment;
  readonly planned: ProgramOf<"transactions">;
  readonly name: string;
  /** The group in which it consumes the input. Null: it writes the input. */
  readonly group: string | null;
  /** Aborted when its work is done. */
  readonly done: AbortController = new AbortController();
  /** The number of the last process that has got a transactional id. */
  newest = 0;
  readonly #client: number;
  readonly #served: ServedRecords;
  readonly #processes: Promise<void>[] = [];
  #count = 0;
  #startNext: () => void = () => undefined;

  constructor(
    environment: ProgramEnvironment,
    planned: ProgramOf<"transactions">,
    served: ServedRecords,
    { name, group, client }: { name: string; group: string | null; client: number },
  ) {
    this.environment = environment;
    this.planned = planned;
    this.name = name;
    this.group = group;
    this.#client = client;
    this.#served = served;
  }

  /** Starts a process whenever the last one has ended, or seems dead. */
  async run(start: (worker: TransactionWorker, nth: number) => Promise<void>): Promise<void> {
    const processes = this.#processes;
    while (await this.hasWork()) {
      const seemsDead = new Promise<void>((resolve) => {
        this.#startNext = resolve;
      });
      processes.push(start(this, processes.length + 1));
      await Promise.race([processes.at(-1), seemsDead]);
    }
    await Promise.all(processes);
  }

  isReplaced(nth: number): boolean {
    return nth < this.#processes.length;
  }

  /** After healing it is long enough for the slowest disk, so that a copier can finish. */
  get timeoutMs(): number {
    return this.environment.context.isClosing ? 5000 : this.planned.timeoutMs;
  }

  /** Pauses between two transactions. */
  async hasWork(): Promise<boolean> {
    const { context, prng, stage } = this.environment;
    const { everyMs, times, lastAtMs = 0 } = this.planned;
    const restMs = this.#count === times - 1 ? Math.max(0, lastAtMs - stage.now / 1000) : 0;
    await sleep(restMs + prng.between(5, 5 + everyMs));
    if (this.group === null && (context.isClosing || this.#count >= this.planned.times))
      this.done.abort(null);
    return !this.done.signal.aborted;
  }

  begin(consumed: readonly RecordId[]): ClientTransaction {
    const { history } = this.environment.context;
    const transaction: ClientTransaction = {
      producer: this.name,
      records: [],
      consumed,
      outcome: "aborted",
      commitAt: NEVER,
      fencedAfter: null,
    };
    this.#count++;
    history.transactions.push(transaction);
    // The cluster may have been restored since the last one.
    history.beginAnew(this.#client);
    this.note(transaction, "begins");
    return transaction;
  }

  /** Adds a step of a transaction to the events of the run. */
  note({ records }: ClientTransaction, what: string): void {
    const { note } = this.environment;
    if (note === undefined) return;
    const content = records.length === 0 ? "" : ` with ${describeRecords(records)}`;
    note(`the transaction of ${this.name}${content} ${what}`);
  }

  /** Appends twice to two topics, with a fault in between. Returns how the transaction must end. */
  async fill(transaction: ClientTransaction, session: WorkerSession): Promise<SessionEnding> {
    const { context, prng, stage } = this.environment;
    const { faults, timeoutMs } = this.planned;
    if (!(await this.#append(transaction, session))) return "abort";
    const fault = context.isClosing ? "none" : prng.pick(faults);
    if (fault !== "none") this.note(transaction, `meets the fault "${fault}"`);
    if (fault === "crash") return "crash";
    if (fault === "late-requests") session.repeatRequests();
    if (fault === "late-commit") session.interceptEnd?.("late");
    if (fault === "lost-abort") session.interceptEnd?.("never");
    if (fault === "lost-answer") session.interceptEnd?.("at once");
    if (fault === "cut") session.cut?.(CUT_MS);
    if (fault === "zombie") this.#startNext();
    if (fault !== "none") await sleep(prng.between(10, fault === "zombie" ? 500 : 60));
    if (fault === "stall") await sleep(prng.below(timeoutMs + LATE_MS));
    if (prng.chance(2, 3) && !(await this.#append(transaction, session))) return "abort";
    if (fault === "abort" || fault === "lost-abort") return "abort";
    if (session.isFenced()) transaction.fencedAfter ??= transaction.records.length;
    transaction.outcome = "unknown";
    transaction.commitAt = stage.now;
    return "commit";
  }

  async #append(transaction: ClientTransaction, session: WorkerSession): Promise<boolean> {
    const { environment } = this;
    const { topic: input, output, shared, partitions, bytes } = this.planned;
    if (session.isFenced()) transaction.fencedAfter ??= transaction.records.length;
    const appends = [this.group === null ? input : output, shared].map(async (topic) => {
      const send = new ProgramSend(environment, this.#served, this.#client, {
        topic: nameOf(topic),
        partition: environment.prng.below(partitions),
        count: environment.prng.between(1, 3),
        bytes,
      });
      transaction.records.push(...send.ids);
      const isStored = await session.append(send);
      if (!isStored) send.failed("unknown");
      return isStored;
    });
    return !(await Promise.all(appends)).includes(false);
  }
}
