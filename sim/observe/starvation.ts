// Tells a process that is starved of CPU from one that is paused. A run shows both as pauses, but a
// starved one has hundreds, and goes on working between them.

/** A process that pauses again so soon is starved. */
const SAME_PAUSE_MICROS = 1000;

export class Starvation {
  readonly #resumedAt = new Map<string, number>();

  resumed(node: string, now: number): void {
    this.#resumedAt.set(node, now);
  }

  /** Whether a pause that begins now continues the last one. */
  continues(node: string, now: number): boolean {
    return now - (this.#resumedAt.get(node) ?? Number.NEGATIVE_INFINITY) < SAME_PAUSE_MICROS;
  }
}
