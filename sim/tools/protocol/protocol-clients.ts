// The clients of a protocol's run. Each begins a job whenever the plan says so, unless it is still busy
// with the last one. A job is one request, or a generator that waits for each answer.

import type { Timeline } from "../../world/timeline.ts";
import type { ProcessHost } from "./process-host.ts";
import type { ClientJob, ClientStep, ProtocolCall } from "./protocol.ts";

export interface ProtocolClientParts {
  readonly timeline: Timeline;
  readonly hosts: readonly ProcessHost[];
  makeJob(nth: number): ClientStep | ClientJob;
  asked(id: number, call: ProtocolCall): void;
}

const DELAY_MICROS = 300;
const TIMEOUT_MS = 1000;

export class ProtocolClients {
  readonly calls: ProtocolCall[] = [];
  readonly #parts: ProtocolClientParts;
  /** Continues the job that waits for each request. */
  readonly #waiting = new Map<number, (answer: unknown) => void>();
  readonly #busy = new Set<number>();
  #jobs = 0;
  #isStopped = false;

  constructor(parts: ProtocolClientParts) {
    this.#parts = parts;
  }

  begin(client: number): void {
    if (this.#isStopped || this.#busy.has(client)) return;
    const job = this.#parts.makeJob(this.#jobs++);
    if (Symbol.asyncIterator in Object(job) || "then" in Object(job))
      throw new TypeError("`request` cannot be async. Write `*request`, and `yield` each request.");
    if (Symbol.iterator in Object(job)) {
      this.#busy.add(client);
      this.#resume(client, job as ClientJob, undefined);
    } else this.#ask(client, job as ClientStep);
  }

  /** No request is sent after this. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Only the first answer counts. Returns its call. */
  answered(id: number, answer: unknown): ProtocolCall {
    const { timeline } = this.#parts;
    const call = this.calls[id];
    if (call === undefined) throw new Error(`nobody asked request ${id}, which was answered`);
    if (call.answeredAt !== null) return call;
    // The process may change what it has answered with, which a real client would not see.
    call.answer = structuredClone(answer);
    call.answeredAt = timeline.now / 1000;
    if (this.#waiting.has(id))
      timeline.after(DELAY_MICROS, () => this.#settle(id, structuredClone(call.answer)));
    return call;
  }

  #resume(client: number, job: ClientJob, answer: unknown): void {
    if (this.#isStopped) return;
    const { done, value: step } = job.next(answer);
    if (done) {
      this.#busy.delete(client);
      return;
    }
    const resume = (next?: unknown): void => this.#resume(client, job, next);
    if ("sleepMs" in Object(step)) {
      this.#after("sleepMs", (step as { sleepMs: number }).sleepMs, resume);
      return;
    }
    const id = this.#ask(client, step as ClientStep);
    this.#waiting.set(id, resume);
    this.#after("timeoutMs", (step as ClientStep).timeoutMs ?? TIMEOUT_MS, () =>
      this.#settle(id, undefined),
    );
  }

  #settle(id: number, answer: unknown): void {
    const resume = this.#waiting.get(id);
    this.#waiting.delete(id);
    resume?.(answer);
  }

  #ask(client: number, step: ClientStep): number {
    const { timeline, hosts, asked } = this.#parts;
    const id = this.calls.length;
    const host = hosts.find(({ name }) => name === step?.to);
    if (host === undefined)
      throw new Error(`request ${id} is for ${step?.to}, which does not exist`);
    const { to, request } = step;
    const call = {
      client,
      to,
      request,
      askedAt: timeline.now / 1000,
      answer: null,
      answeredAt: null,
    };
    this.calls.push(call);
    asked(id, call);
    timeline.after(DELAY_MICROS, () => host.ask(id, structuredClone(request)));
    return id;
  }

  /** It takes at least a millisecond, so that a loop cannot stop the time. */
  #after(name: string, ms: number, task: () => void): void {
    if (!Number.isFinite(ms) || ms < 0)
      throw new RangeError(`a client's ${name} must be a finite number from 0 on, not ${ms}`);
    this.#parts.timeline.after(Math.ceil(Math.max(1, ms) * 1000), task);
  }
}
