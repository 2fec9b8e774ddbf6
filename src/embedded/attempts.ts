// Starts the attempts of a task, one at a time. The next begins just before the node's turn, so that it
// includes all calls of this tick. After a failure it waits for a backoff, or for another leader.

import type { OwnNode } from "./own-node.ts";

const BACKOFF_MS_MIN = 5;
const BACKOFF_MS_MAX = 500;

export class RequestAttempts {
  /** Why the last attempt has failed; null if it has not. */
  #failure: string | null = null;
  readonly #node: OwnNode;
  readonly #attempt: () => void;
  #isScheduled = false;
  #backoffMs = BACKOFF_MS_MIN;
  #timer: ReturnType<typeof setTimeout> | null = null;

  /** `attempt` does nothing if there is no work, or while the previous attempt runs. */
  constructor(node: OwnNode, attempt: () => void) {
    this.#node = node;
    this.#attempt = attempt;
  }

  /** Why the work waits, for the message of an error. Empty if nothing is known to be wrong. */
  get obstacle(): string {
    if (this.#node.progress().leader === null) return ": this member knows no leader";
    return this.#failure === null ? "" : `: ${this.#failure}`;
  }

  schedule(): void {
    if (this.#isScheduled || this.#timer !== null) return;
    this.#isScheduled = true;
    this.#node.beforeTurn(this.#begin);
  }

  readonly #begin = (): void => {
    this.#isScheduled = false;
    if (this.#timer === null && this.#node.progress().leader !== null) this.#attempt();
  };

  succeeded(): void {
    this.#failure = null;
    this.#backoffMs = BACKOFF_MS_MIN;
  }

  failed(why: string): void {
    this.#failure = why;
    this.#timer ??= setTimeout(() => this.endBackoff(), this.#backoffMs);
    this.#backoffMs = Math.min(2 * this.#backoffMs, BACKOFF_MS_MAX);
  }

  endBackoff(): void {
    this.stop();
    this.schedule();
  }

  stop(): void {
    clearTimeout(this.#timer ?? undefined);
    this.#timer = null;
  }
}
