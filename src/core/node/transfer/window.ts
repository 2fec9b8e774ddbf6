// How many parts of a checkpoint or of an upload may be unacknowledged. As in TCP, the window grows
// quickly until the first loss. Each loss halves it, and it then grows slowly.

import { WINDOW_PARTS } from "../wire/snapshot-wire.ts";

/** After a loss, this many complete windows must arrive for the window to grow by one part. */
const WINDOWS_A_STEP = 8;

export class Window {
  /** A fraction counts up to the next part. */
  #size: number;
  #hasLost = false;

  constructor(parts: number) {
    this.#size = parts;
  }

  /** From 1 to WINDOW_PARTS. */
  get parts(): number {
    return Math.floor(this.#size);
  }

  acknowledged(): void {
    const step = this.#hasLost ? 1 / (WINDOWS_A_STEP * this.#size) : 1;
    this.#size = Math.min(WINDOW_PARTS, this.#size + step);
  }

  lost(): void {
    this.#hasLost = true;
    this.#size = Math.max(1, this.#size / 2);
  }
}
