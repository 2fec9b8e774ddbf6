// Has plans run in a worker, by the engine as it is or with one of the page's bugs in it.

import type { Engine, EngineCall, EngineMessage, EngineMethod, RunOrder } from "../engine.ts";
import { byId } from "./dom.ts";

/** A bug that the page can put into the engine: its text from `at` on is replaced. */
export interface Bug {
  readonly name: string;
  readonly breaks: string;
  readonly at: number;
  readonly length: number;
  readonly text: string;
}

export const BUGS: readonly Bug[] = JSON.parse(byId("bugs").textContent ?? "[]");

/** A call that has run for longer is not waited for. A new worker is slow at first. */
const PATIENCE_MS = 1000;

interface Call extends EngineCall, Pick<PromiseWithResolvers<unknown>, "resolve" | "reject"> {
  readonly bug: string | null;
}

export class EngineClient {
  readonly #progress: (what: string) => void;
  #worker: { readonly thread: Worker; readonly bug: string | null } | null = null;
  #running: { readonly call: Call; readonly since: number } | null = null;
  #latest: Call | null = null;

  constructor(progress: (what: string) => void) {
    this.#progress = progress;
  }

  /** Only the latest call counts. The promise of an earlier one never settles. */
  call<Method extends EngineMethod>(
    method: Method,
    bug: string | null,
    order?: RunOrder,
  ): Promise<ReturnType<Engine[Method]>> {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    this.#latest = { method, order, bug, resolve, reject };
    this.#next();
    return promise as Promise<ReturnType<Engine[Method]>>;
  }

  /** Ends the worker, and with it all calls. */
  stop(): void {
    this.#worker?.thread.terminate();
    [this.#worker, this.#running] = [null, null];
  }

  /** Begins the latest call, unless it should wait for an earlier one. */
  #next(): void {
    const [call, running] = [this.#latest, this.#running];
    if (call === null || call === running?.call) return;
    const isStale = running !== null && performance.now() - running.since > PATIENCE_MS;
    if (isStale || call.bug !== this.#worker?.bug) this.stop();
    if (this.#running !== null) return;
    this.#worker ??= { thread: this.#startWorker(call.bug), bug: call.bug };
    this.#running = { call, since: performance.now() };
    this.#worker.thread.postMessage({ method: call.method, order: call.order });
  }

  #receive(message: EngineMessage): void {
    const call = this.#running?.call;
    const isLatest = call !== undefined && call === this.#latest;
    if ("progress" in message) this.#progress(message.progress);
    else {
      this.#running = null;
      if (isLatest) this.#latest = null;
      if (isLatest && "result" in message) call.resolve(message.result);
      if (isLatest && "error" in message) call.reject(new Error(message.error));
    }
    this.#next();
  }

  #startWorker(name: string | null): Worker {
    let engine = byId("engine").textContent ?? "";
    const bug = BUGS.find((known) => known.name === name);
    if (bug !== undefined)
      engine = engine.slice(0, bug.at) + bug.text + engine.slice(bug.at + bug.length);
    const address = URL.createObjectURL(new Blob([engine], { type: "text/javascript" }));
    const worker = new Worker(address);
    URL.revokeObjectURL(address);
    worker.onmessage = ({ data }: MessageEvent<EngineMessage>) => this.#receive(data);
    worker.onerror = ({ message }) => {
      worker.terminate();
      this.#worker = null;
      this.#receive({ error: message || "the browser started no worker" });
    };
    return worker;
  }
}
