// Counts the appends of a client that have not settled, for `flush`. PERF: appends between two flushes
// share one counter, so an append allocates nothing here.

export class AppendCount {
  open = 0;
  onSettled: (() => void) | undefined;

  end(): void {
    if (--this.open === 0) this.onSettled?.();
  }
}

export class OpenAppends {
  #current = new AppendCount();
  #earlier: Promise<void> = Promise.resolve();
  /** How many earlier counters still have appends in flight. */
  #earlierOpen = 0;

  get hasOpen(): boolean {
    return this.#current.open > 0 || this.#earlierOpen > 0;
  }

  /** Call `end` of the result when the append has settled. */
  begin(): AppendCount {
    this.#current.open++;
    return this.#current;
  }

  async during<Result>(append: () => Promise<Result>): Promise<Result> {
    const count = this.begin();
    try {
      return await append();
    } finally {
      count.end();
    }
  }

  /** Resolves when all appends that have begun are settled. Later ones do not delay it. */
  settled(): Promise<void> {
    const count = this.#current;
    if (count.open === 0) return this.#earlier;
    this.#current = new AppendCount();
    this.#earlierOpen++;
    const settled = new Promise<void>((resolve) => {
      count.onSettled = () => {
        this.#earlierOpen--;
        resolve();
      };
    });
    this.#earlier = this.#earlier.then(() => settled);
    return this.#earlier;
  }
}
