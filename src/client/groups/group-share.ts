// Follows the server's answers and decides which partitions a member of a consumer group works on.
// It makes no calls itself: clients of the library and of the simulator share it.

/** What a member owns, as the server answers (Assigned in src/core/groups/group-requests.ts). */
export interface ShareAnswer<P> {
  readonly generation: number;
  readonly since: number | null;
  readonly version: number;
  readonly partitions: readonly P[];
  readonly givesUp: readonly P[];
}

export interface ShareChange<P> {
  /** Work on these begins, at the committed offset. */
  readonly begins: readonly P[];
  /** Work on these ends with a commit. Then call `ended`. */
  readonly ends: readonly P[];
  /** Others own these already: their offsets cannot be committed any more. */
  readonly lost: readonly P[];
}

export class GroupShare<P extends string | number> {
  #generation = 0;
  #version = 0;
  #since: number | null = null;
  #givesUp: ReadonlySet<P> = new Set();
  readonly #working = new Set<P>();

  /** The generation and version of the last answer, for the next heartbeat and commit. */
  get generation(): number {
    return this.#generation;
  }

  get version(): number {
    return this.#version;
  }

  get working(): ReadonlySet<P> {
    return this.#working;
  }

  /** The partitions that the next heartbeat gives up. */
  get released(): readonly P[] {
    return [...this.#givesUp].filter((partition) => !this.#working.has(partition));
  }

  /** Takes an answer to a join or heartbeat. One of an earlier generation changes nothing. */
  accept(answer: ShareAnswer<P>): ShareChange<P> {
    const { generation, since, version, partitions, givesUp } = answer;
    if (generation < this.#generation) return { begins: [], ends: [], lost: [] };
    // If the member was removed in between, others may have owned the same partitions since.
    const wasRemoved = this.#since !== null && since !== this.#since;
    const owned = new Set(partitions);
    const lost = [...this.#working].filter((each) => wasRemoved || !owned.has(each));
    for (const partition of lost) this.#working.delete(partition);
    const ending = new Set(givesUp);
    const begins = partitions.filter((each) => !ending.has(each) && !this.#working.has(each));
    for (const partition of begins) this.#working.add(partition);
    this.#generation = generation;
    this.#version = version;
    this.#since = since;
    this.#givesUp = ending;
    return { begins, ends: givesUp.filter((each) => this.#working.has(each)), lost };
  }

  /** Whether the member works on a partition that others wait for. */
  isAsked(partition: P): boolean {
    return this.#working.has(partition) && this.#givesUp.has(partition);
  }

  /** The member has ended its work on a partition that it was asked to give up. */
  ended(partition: P): void {
    this.#working.delete(partition);
  }
}
