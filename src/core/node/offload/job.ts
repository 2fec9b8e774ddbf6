// One kind of a node's work on objects. It runs in rounds, and a round that meets a problem is
// repeated after a growing pause. Each round begins from the committed state, so a new leader needs
// nothing from the last one.

import { after, earlier, type Instant, type Micros, millis, NEVER } from "../../base/ids.ts";
import type { NodeContext } from "../context.ts";
import { type Task, TaskRunner } from "../task.ts";
import { Problem } from "./problem.ts";

/** The longest pause after a problem, in election timeouts. */
const BACKOFF_MAX = 16;
/** A problem that lasts is logged this often. */
const WARN_AGAIN = millis(60_000);

/** Returns when the next round is due, unless something changes before. */
export type Round = () => Task<Instant>;

export class OffloadJob {
  readonly #context: NodeContext;
  readonly #name: string;
  readonly #round: Round;
  readonly #runner: TaskRunner;
  #dueAt: Instant = NEVER;
  #backoff = 1;
  #problem: string | null = null;
  #warnAt = 0 as Instant;

  constructor(context: NodeContext, name: string, round: Round) {
    this.#context = context;
    this.#name = name;
    this.#round = round;
    this.#runner = new TaskRunner(context);
  }

  get deadline(): Instant {
    return this.#runner.isIdle ? this.#dueAt : this.#runner.deadline;
  }

  /** Whether it has nothing to do until it is scheduled. */
  get isResting(): boolean {
    return this.#runner.isIdle && this.#dueAt === NEVER;
  }

  /** What ended the last round; null if it was finished. */
  get problem(): string | null {
    return this.#problem;
  }

  /** A round begins no later than this, or after the present one. */
  schedule(at: Instant): void {
    this.#dueAt = earlier(this.#dueAt, at);
  }

  cancel(): void {
    this.#runner.cancel();
    this.#dueAt = NEVER;
    this.#backoff = 1;
    this.#problem = null;
  }

  advance(now: Instant): void {
    if (this.#runner.isIdle && now >= this.#dueAt) {
      this.#dueAt = NEVER;
      this.#runner.start(now, this.#run());
    }
    this.#runner.advance(now);
  }

  *#run(): Task<void> {
    const { options, output, replica, now } = this.#context;
    try {
      this.schedule(yield* this.#round());
      if (this.#problem !== null) output.notice("info", "offload-resumed", { job: this.#name });
      this.#problem = null;
      this.#backoff = 1;
    } catch (error) {
      if (!(error instanceof Problem)) throw error;
      // A leader takes no entries while it hands over, which is nothing to warn of.
      if (replica.raft?.status().transferTo != null) {
        this.schedule(after(now(), options.electionTimeoutMax));
        return;
      }
      if (this.#problem === null || now() >= this.#warnAt) {
        output.notice("warn", "offload-held", { job: this.#name, why: error.message });
        this.#warnAt = after(now(), WARN_AGAIN);
      }
      this.#problem = error.message;
      this.schedule(after(now(), (this.#backoff * options.electionTimeoutMax) as Micros));
      this.#backoff = Math.min(2 * this.#backoff, BACKOFF_MAX);
    }
  }
}
