// The memory for large requests that all connections share. Connections get it in the order in
// which they asked, and are not read meanwhile. A request above the whole budget runs alone.

export class Budget {
  readonly #bytesMax: number;
  readonly #waiting = new Set<() => void>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** If it returns false, `retry` is called when it is worth asking again. */
  maybeTake(bytes: number, retry: () => void): boolean {
    const [first = retry] = this.#waiting;
    if (first !== retry || (this.#bytes > 0 && this.#bytes + bytes > this.#bytesMax)) {
      this.#waiting.add(retry);
      return false;
    }
    this.#waiting.delete(retry);
    this.#bytes += bytes;
    return true;
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
    for (const retry of this.#waiting) {
      retry();
      if (this.#waiting.has(retry)) return;
    }
  }

  withdraw(retry: () => void): void {
    if (this.#waiting.delete(retry)) this.release(0);
  }
}
