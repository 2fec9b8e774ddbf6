// Has plans run in a worker, by the engine as it is or with one of the page's bugs in it.

import type { RunRequest, RunResult } from "../engine.ts";
import type { Timeline } from "../timeline.ts";
import { byId } from "./dom.ts";

/** A bug that the page can put into the engine: its text from `at` on is replaced. */
export interface Bug {
  readonly name: string;
  readonly breaks: string;
  readonly at: number;
  readonly length: number;
  readonly text: string;
}

export class EngineClient {
  readonly bugs: readonly Bug[] = JSON.parse(byId("bugs").textContent ?? "[]");
  readonly #received: (timeline: Timeline) => void;
  readonly #failed: (why: string) => void;
  #worker: Worker | null = null;
  #bug: string | null = null;
  #lastId = 0;
  #found: (plan: string) => void = () => undefined;

  constructor(received: (timeline: Timeline) => void, failed: (why: string) => void) {
    this.#received = received;
    this.#failed = failed;
  }

  /** Only the answer to the last order counts. */
  order(order: Omit<RunRequest, "id">, bug: string | null): void {
    this.#post(order, bug);
  }

  /** Calls `found` with the text of a small plan that fails with this bug. */
  search(bug: string, found: (plan: string) => void): void {
    this.#found = found;
    this.#post({}, bug);
  }

  #post(order: object, bug: string | null): void {
    if (this.#worker === null || bug !== this.#bug) {
      this.#worker?.terminate();
      this.#worker = this.#makeWorker(bug);
      this.#bug = bug;
    }
    this.#lastId++;
    this.#worker.postMessage({ ...order, id: this.#lastId });
  }

  #makeWorker(name: string | null): Worker {
    let engine = byId("engine").textContent ?? "";
    const bug = this.bugs.find((known) => known.name === name);
    if (bug !== undefined)
      engine = engine.slice(0, bug.at) + bug.text + engine.slice(bug.at + bug.length);
    const address = URL.createObjectURL(new Blob([engine], { type: "text/javascript" }));
    const worker = new Worker(address);
    worker.onmessage = ({ data }: MessageEvent<RunResult>) => {
      if (data.id !== this.#lastId) return;
      if ("timeline" in data) this.#received(data.timeline);
      else if ("plan" in data) this.#found(data.plan);
      else this.#failed(data.error);
    };
    worker.onerror = ({ message }) => this.#failed(message || "the browser started no worker");
    return worker;
  }
}
