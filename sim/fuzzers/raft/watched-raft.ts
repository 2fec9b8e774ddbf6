// A Raft that is checked against its contract after each step and each output. The checks see what
// its host sees, and nothing of other servers; oracle.ts checks the cluster as a whole.

import type { Instant } from "../../../src/core/base/ids.ts";
import type {
  RaftEvent,
  RaftOptions,
  RaftOutput,
  RaftRestored,
} from "../../../src/core/raft/protocol.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import { BrokenPromise, demand } from "../expectations.ts";
import { describeEvent, describeServer } from "./describe.ts";
import { LeaderWatch } from "./leader-watch.ts";
import { LogWatch } from "./log-watch.ts";
import { ReadWatch } from "./read-watch.ts";
import { ServerWatch } from "./server-watch.ts";

/** A leader that steps down may need a second deadline event for the reads that it kept. */
const BUSY_TURNS_MAX = 2;

export class WatchedRaft extends Raft {
  readonly #server: ServerWatch;
  readonly #leader: LeaderWatch;
  readonly #log: LogWatch;
  readonly #reads: ReadWatch;
  #event: RaftEvent | null = null;
  #now: Instant;
  #hasStepped = false;
  #busyTurns = 0;
  /** The last output, and how many sends and answers it had. */
  #last: readonly [output: RaftOutput | null, count: number] = [null, 0];

  constructor(options: RaftOptions, restored: RaftRestored, now: Instant) {
    super(options, restored, now);
    this.#now = now;
    this.#server = new ServerWatch(this, options);
    this.#leader = new LeaderWatch(this, options, restored);
    this.#log = new LogWatch(this, restored);
    this.#reads = new ReadWatch(this);
  }

  override step(now: Instant, event: RaftEvent): void {
    this.#explained(() => this.#step(now, event));
  }

  override takeOutput(): RaftOutput | null {
    return this.#explained(() => this.#takeOutput());
  }

  /** Adds the last event and the status to a failed check. */
  #explained<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (error) {
      if (error instanceof BrokenPromise && this.#event !== null)
        error.message += `\nits last event was: ${describeEvent(this.#event)}\n${describeServer(this.status())}`;
      throw error;
    }
  }

  #step(now: Instant, event: RaftEvent): void {
    const before = this.status();
    const at = event.kind === "snapshot-received" ? event.snapshot.at : null;
    const agreesFrom = at !== null && this.termAt(at.index) === at.term ? this.startIndex : null;
    super.step(now, event);
    this.#event = event;
    if (agreesFrom !== null) {
      const isKept = this.startIndex === agreesFrom && this.lastIndex === before.lastIndex;
      demand(isKept, "a snapshot never replaces a log that agrees with it");
    }
    this.#now = now;
    this.#hasStepped = true;
    this.#server.afterStep(now, event, before);
    this.#leader.afterStep(now, event, before);
    this.#log.afterStep(event, before);
    this.#reads.afterStep(event, before);
  }

  #takeOutput(): RaftOutput | null {
    demand(countItems(this.#last[0]) === this.#last[1], "later steps do not change an output");
    const output = super.takeOutput();
    if (output !== null) this.#last = [output, countItems(output)];
    if (output === null && !this.#hasStepped) return null;
    this.#hasStepped = false;
    this.check();
    const isBusy = this.#event?.kind === "deadline" && this.deadline <= this.#now;
    this.#busyTurns = isBusy ? this.#busyTurns + 1 : 0;
    demand(this.#busyTurns <= BUSY_TURNS_MAX, "a deadline event moves the deadline");
    this.#server.afterOutput(this.#now, output);
    this.#leader.afterOutput(this.#now, output);
    this.#log.afterOutput(output);
    if (output !== null) this.#reads.afterOutput(output);
    return output;
  }
}

function countItems(output: RaftOutput | null): number {
  if (output === null) return 0;
  return (
    output.sends.length + output.verdicts.length + output.reads.length + output.transfers.length
  );
}
