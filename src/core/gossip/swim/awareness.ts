// Lifeguard's local health (arXiv 1707.00788, section IV-A): how much this member can trust its own
// judgement of others. 0 is healthy; each point makes a probe wait one interval longer.

import type { Micros } from "../../base/ids.ts";
import { scaledByHealth } from "../formulas.ts";

export class Awareness {
  readonly #scoreMax: number;
  #score = 0;

  /** The score stays below `multiplierMax`. */
  constructor(multiplierMax: number) {
    this.#scoreMax = Math.max(0, multiplierMax - 1);
  }

  get score(): number {
    return this.#score;
  }

  probeSucceeded(): void {
    this.#move(-1);
  }

  /**
   * A helper that sends a nack proves that we receive messages. So only missing nacks count against
   * us, or one point when no helper could have sent one.
   */
  probeFailed(nacksExpected: number, nacksReceived: number): void {
    this.#move(nacksExpected > 0 ? Math.max(0, nacksExpected - nacksReceived) : 1);
  }

  /** Others suspected us, so we have been too slow. */
  refuted(): void {
    this.#move(1);
  }

  /** We woke at least one probe interval late. */
  wokeLate(): void {
    this.#move(1);
  }

  scale(span: Micros): Micros {
    return scaledByHealth(span, this.#score);
  }

  #move(delta: number): void {
    this.#score = Math.min(this.#scoreMax, Math.max(0, this.#score + delta));
  }
}
