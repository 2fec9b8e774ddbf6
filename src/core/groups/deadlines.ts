// The deadlines of all groups in a heap, so that an alarm visits only the groups that are due.

import { assert, assertAtMost, assertOnlyLive } from "../base/assert.ts";
import { type Instant, NEVER } from "../base/ids.ts";

interface Alarm {
  readonly name: string;
  at: Instant;
  slot: number;
}

export class Deadlines {
  readonly #heap: Alarm[] = [];
  readonly #byName = new Map<string, Alarm>();

  get first(): Instant {
    return this.#heap[0]?.at ?? NEVER;
  }

  /** The name with the earliest deadline, if that has come. */
  findDue(now: Instant): string | null {
    return this.first <= now ? (this.#heap[0]?.name ?? null) : null;
  }

  /** NEVER removes the name. */
  set(name: string, at: Instant): void {
    const heap = this.#heap;
    const alarm = this.#byName.get(name) ?? { name, at, slot: heap.length };
    alarm.at = at;
    heap[alarm.slot] = alarm;
    if (at !== NEVER) {
      this.#byName.set(name, alarm);
      this.#settle(alarm);
      return;
    }
    const last = heap.at(-1) as Alarm;
    this.#swap(alarm, last);
    heap.pop();
    this.#byName.delete(name);
    assert(heap.length === this.#byName.size, "the heap has one alarm for each name");
    if (last !== alarm) this.#settle(last);
  }

  /** Moves an alarm up or down to its place. */
  #settle(alarm: Alarm): void {
    const heap = this.#heap;
    for (;;) {
      const parent = alarm.slot === 0 ? alarm : (heap[(alarm.slot - 1) >> 1] as Alarm);
      const left = heap[2 * alarm.slot + 1] ?? alarm;
      const right = heap[2 * alarm.slot + 2] ?? alarm;
      const child = right.at < left.at ? right : left;
      if (alarm.at < parent.at) this.#swap(alarm, parent);
      else if (child.at < alarm.at) this.#swap(alarm, child);
      else return;
    }
  }

  #swap(a: Alarm, b: Alarm): void {
    [a.slot, b.slot] = [b.slot, a.slot];
    this.#heap[a.slot] = a;
    this.#heap[b.slot] = b;
  }

  checkBounds(isLive: (name: string) => boolean): void {
    assertOnlyLive("deadlines", this.#byName.keys(), isLive);
    assertAtMost("alarms", this.#heap, this.#byName.size);
  }
}
