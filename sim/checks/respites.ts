// Checks that members catch up without help. Healing restarts each node whose disk was damaged, and
// that would hide a repair or a refill that never ends.

import type { Computer, Observer, Stage } from "../observe/observer.ts";

/** Many times as long as the repairs of a drill take. */
export const RESPITE_MS_MAX = 3000;

export class Respites implements Observer {
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  respiteOverdue({ name }: Computer): void {
    const facts = [
      `no fault has struck for ${RESPITE_MS_MAX} ms`,
      `${name} has not caught up with the entries from before, or has not repaired its log`,
    ];
    this.#stage?.report({ property: "respite-ends", facts, node: name, at: this.#stage.now });
  }
}
