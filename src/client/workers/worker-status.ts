// What a program sees of its worker: the state, which it can set to "paused", and counts. Both are also
// metrics of OpenTelemetry, if the program has an SDK.

import { type Attributes, type Counter, metrics, type UpDownCounter } from "@opentelemetry/api";
import { REPORTED_ERROR_LENGTH_MAX, type WorkerCondition } from "../../core/base/group-stalls.ts";
import { summarizeError } from "./error-texts.ts";
import type { Outage } from "./outage-watch.ts";

/**
 * What a worker is doing. In an "outage" it holds failing records back, because their error says that a
 * dependency is out of reach, or because many fail and none succeeds. A worker that is paused in an outage is "paused".
 */
export type WorkerState = "running" | "paused" | "outage" | "stopped";

/** What a worker has done since it started. */
export interface WorkerCounts {
  /** Records that the handler has finished. */
  readonly done: number;
  /** Calls of the handler that have thrown or timed out. */
  readonly failed: number;
  /** Records that were moved to a retry topic. */
  readonly delayed: number;
  /** Records that became dead letters. */
  readonly dead: number;
}

export class WorkerStatus {
  isReady: () => boolean = () => false;
  /** Called at each change of the state. `error` is the failure that has begun an outage. */
  changed: (state: WorkerState, error: unknown) => void = () => undefined;
  readonly #group: Attributes;
  readonly #workers: UpDownCounter;
  readonly #outcomes: Counter;
  readonly #counts = { done: 0, failed: 0, delayed: 0, dead: 0 };
  readonly #byOutcome: Readonly<Record<keyof WorkerCounts, Attributes>>;
  #state: WorkerState = "running";
  #isPaused = false;
  #hasFailed = false;
  #lastError: { readonly error: unknown; readonly topic: string } | null = null;
  /** The record of the last error, until it is finished. */
  #failing: object | null = null;
  /** An error may name an outage, and counting may find one. */
  readonly #outages: Record<"named" | "counted", Outage | null> = { named: null, counted: null };

  constructor(group: string) {
    const meter = metrics.getMeter("cairnlog");
    this.#group = { group };
    this.#workers = meter.createUpDownCounter("cairn.workers", {
      description: "Workers of this process, by their state.",
    });
    this.#outcomes = meter.createCounter("cairn.worker.outcomes", {
      description: "Records that are done, delayed or dead, and calls that have failed.",
    });
    const by = (outcome: keyof WorkerCounts) => ({ group, outcome });
    this.#byOutcome = {
      done: by("done"),
      failed: by("failed"),
      delayed: by("delayed"),
      dead: by("dead"),
    };
    this.#countWorker(1);
  }

  get state(): WorkerState {
    return this.#state;
  }

  get counts(): WorkerCounts {
    return { ...this.#counts };
  }

  count(outcome: keyof WorkerCounts): void {
    this.#counts[outcome]++;
    this.#outcomes.add(1, this.#byOutcome[outcome]);
  }

  /** What the worker tells its group's leader. */
  get report(): WorkerCondition {
    const usual = this.#state === "running" && this.#failing !== null ? "retrying" : this.#state;
    const last = this.#lastError;
    return {
      state: this.#hasFailed ? "stopped" : usual,
      error: last === null ? "" : summarizeError(last.error, REPORTED_ERROR_LENGTH_MAX),
      errorTopic: last?.topic ?? "",
    };
  }

  recordFailed(record: object, error: unknown, topic: string): void {
    this.#lastError = { error, topic };
    this.#failing = record;
  }

  recordFinished(record: object): void {
    if (this.#failing === record) this.#failing = null;
  }

  /** An error ends the worker. Its text is sent only if it concerns a record, whose topic says who may see it. */
  workerFailed(error: unknown): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    if (this.#lastError?.error !== error) this.#lastError = null;
  }

  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#update();
  }

  setOutage(kind: "named" | "counted", outage: Outage | null): void {
    this.#outages[kind] = outage;
    this.#update();
  }

  stopped(): void {
    this.#enter("stopped");
  }

  get #outage(): Outage | null {
    return this.#outages.named ?? this.#outages.counted;
  }

  #update(): void {
    if (this.#isPaused) this.#enter("paused");
    else this.#enter(this.#outage === null ? "running" : "outage");
  }

  #enter(state: WorkerState): void {
    if (this.#state === state || this.#state === "stopped") return;
    this.#countWorker(-1);
    this.#state = state;
    if (state !== "stopped") this.#countWorker(1);
    this.changed(state, state === "outage" ? this.#outage?.error : undefined);
  }

  #countWorker(change: number): void {
    this.#workers.add(change, { ...this.#group, state: this.#state });
  }
}
