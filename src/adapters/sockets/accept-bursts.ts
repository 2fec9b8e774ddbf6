// Lets a busy node accept a crowd. libuv accepts one connection in each round of the event loop, and
// under load a round serves every busy client. So while each round brings a connection, answers are
// held back. The busy clients then send nothing, and rounds become short. Peers are not affected.

/** Answers are held for at most this long, and then not again for as long as they were held. */
const HOLD_MS_MAX = 250;
/** Shorter rounds accept connections fast enough. */
const ROUND_MS_MIN = 2;

export class AcceptBursts {
  #held: (() => void)[] | null = null;
  #heldSinceMs = 0;
  #restUntilMs = 0;
  /** When the last connection was accepted; null if the last round had none. */
  #acceptedMs: number | null = null;
  #hasAccepted = false;

  get isHolding(): boolean {
    return this.#held !== null;
  }

  readonly accepted = (): void => {
    if (this.#hasAccepted) return;
    const [nowMs, lastMs] = [performance.now(), this.#acceptedMs];
    this.#hasAccepted = true;
    this.#acceptedMs = nowMs;
    if (lastMs === null) setImmediate(this.#roundEnded);
    else if (!this.isHolding && nowMs - lastMs >= ROUND_MS_MIN && nowMs >= this.#restUntilMs) {
      this.#held = [];
      this.#heldSinceMs = nowMs;
    }
  };

  /** Runs `answer` when the burst is over, after those that were held before. */
  hold(answer: () => void): void {
    if (this.#held === null) answer();
    else this.#held.push(answer);
  }

  release(): void {
    const held = this.#held;
    if (held === null) return;
    this.#held = null;
    this.#restUntilMs = 2 * performance.now() - this.#heldSinceMs;
    for (const answer of held) answer();
  }

  readonly #roundEnded = (): void => {
    const goesOn = this.#hasAccepted;
    this.#hasAccepted = false;
    if (goesOn) setImmediate(this.#roundEnded);
    else this.#acceptedMs = null;
    if (!goesOn || performance.now() - this.#heldSinceMs >= HOLD_MS_MAX) this.release();
  };
}

/** All listeners of a process share its event loop. */
export const ACCEPT_BURSTS: AcceptBursts = new AcceptBursts();
