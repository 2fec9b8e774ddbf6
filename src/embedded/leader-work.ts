// Runs a program's work during each term in which its member leads.

import { abortWith, untilAborted } from "../client/abort-signals.ts";
import { CairnError } from "../client/errors.ts";
import type { OwnNode } from "./own-node.ts";
import type { MachineReads } from "./reads.ts";

/** The signal is aborted when the member no longer leads `term`. */
export type LeaderWork = (signal: AbortSignal, term: number) => unknown;

/** One term in which this member leads. */
interface LedTerm {
  readonly term: number;
  readonly end: AbortController;
}

export class LeaderWorks {
  readonly #node: OwnNode;
  readonly #reads: MachineReads;
  readonly #stop = new AbortController();
  readonly #sleepers = new Set<() => void>();
  #led: LedTerm | null = null;

  constructor(node: OwnNode, reads: MachineReads) {
    this.#node = node;
    this.#reads = reads;
  }

  /** Follows the node's role. */
  advance(): void {
    const { isLeading: hasRole, isRemoved, term } = this.#node.progress();
    // A leader that has removed itself keeps its role until it has handed over.
    const isLeading = hasRole && !isRemoved;
    if ((isLeading ? term : undefined) === this.#led?.term || this.#stop.signal.aborted) return;
    this.#led?.end.abort(new CairnError("not-leader", "this member no longer leads"));
    this.#led = isLeading ? { term, end: new AbortController() } : null;
    for (const wake of this.#sleepers) wake();
  }

  stop(reason: CairnError): void {
    this.#stop.abort(reason);
    this.#led?.end.abort(reason);
  }

  /** A run begins only after the previous one has ended, and once in each term. */
  async run(work: LeaderWork, given: AbortSignal | undefined): Promise<void> {
    const ends = given === undefined ? [this.#stop.signal] : [this.#stop.signal, given];
    for (let last: LedTerm | null = null; !ends.some(({ aborted }) => aborted);) {
      if (this.#led === null || this.#led === last) await this.#untilChange(ends);
      else {
        last = this.#led;
        await this.#runOnce(work, last, given);
      }
    }
  }

  #untilChange(ends: readonly AbortSignal[]): Promise<void> {
    return untilAborted(ends, (wake) => {
      this.#sleepers.add(wake);
      return () => this.#sleepers.delete(wake);
    });
  }

  async #runOnce(work: LeaderWork, { term, end }: LedTerm, given?: AbortSignal): Promise<void> {
    const run = new AbortController();
    const { signal } = run;
    const unlinks = [end.signal, given].flatMap((cause) => (cause ? abortWith(cause, run) : []));
    try {
      // The work sees all that earlier leaders have committed.
      await this.#reads.read(() => undefined, { signal, timeoutMs: Infinity });
      signal.throwIfAborted();
      await work(signal, term);
      // What the work has started may still depend on the signal.
      await untilAborted([signal], () => () => undefined);
    } catch (error) {
      const isAbort = error === signal.reason || (error as Error)?.name === "AbortError";
      if (signal.aborted && (isAbort || error instanceof CairnError)) return;
      run.abort(error);
      throw error;
    } finally {
      for (const unlink of unlinks) unlink();
    }
  }
}
