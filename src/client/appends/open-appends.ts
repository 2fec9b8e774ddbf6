// Counts the appends of a client that have not settled, for `flush`. PERF: appends between two flushes
// share one counter, so an append allocates nothing here.

import { CALL_SITES_MAX } from "../caller.ts";
import type { ClientTime } from "../client-time.ts";
import { callSite } from "../errors.ts";

/** So many appends in each second remember their line. PERF: that is an eighth of an append's cost. */
const SITES_PER_SECOND = 100;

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
  /** The second in which the last line was remembered, and how many more it may have. */
  #siteSecond = 0;
  #sitesLeft = SITES_PER_SECOND;
  readonly #time: Pick<ClientTime, "now">;

  constructor(time: Pick<ClientTime, "now">) {
    this.#time = time;
  }

  /** The line that calls an append. Null under load: an error then names the line that awaits the append. */
  maybeCallSite(): ReturnType<typeof callSite> | null {
    if (this.#current.open >= CALL_SITES_MAX) return null;
    const second = Math.floor(this.#time.now() / 1000);
    if (second !== this.#siteSecond) this.#sitesLeft = SITES_PER_SECOND;
    this.#siteSecond = second;
    return this.#sitesLeft-- > 0 ? callSite() : null;
  }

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
