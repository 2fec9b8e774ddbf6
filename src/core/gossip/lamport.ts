// Serf's Lamport clock. It refuses absurd jumps, so that one message cannot use up the range of the
// clock.

/** How far another clock may be ahead of ours. */
export const LAMPORT_JUMP_MAX = 0x1_0000_0000;

export class LamportClock {
  #time = 1;

  /** The time of the next message that we send; starts at 1. */
  get time(): number {
    return this.#time;
  }

  /** Returns the time for a message of ours and advances the clock. */
  tick(): number {
    const taken = this.#time;
    this.#time += 1;
    return taken;
  }

  /** False for a time that no correct member can have reached. */
  isCredible(time: number): boolean {
    return Number.isSafeInteger(time) && time >= 1 && time <= this.#time + LAMPORT_JUMP_MAX;
  }

  /** Advances the clock past a time used by another member; false when it is not credible. */
  maybeWitness(time: number): boolean {
    if (!this.isCredible(time)) return false;
    if (time >= this.#time) this.#time = time + 1;
    return true;
  }
}
