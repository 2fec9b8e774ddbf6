// Remembers the nodes that were refused lately and should not run at all, for `cairn doctor`. Such a
// node dials again and again, so it is forgotten soon after it stops.

import { assertAtMost } from "../../base/assert.ts";
import { type Instant, millis, type NodeId } from "../../base/ids.ts";

const KEPT = millis(10_000);
const STRAYS_MAX = 32;

export interface Stray {
  /** A second process of a member, or a member of a cluster from which this one was restored or recovered. */
  readonly kind: "clone" | "ancestor";
  readonly name: NodeId;
  readonly address: string;
}

export class Strays {
  readonly #seen = new Map<string, { readonly stray: Stray; readonly at: Instant }>();

  note(now: Instant, stray: Stray): void {
    for (const [key, { at }] of this.#seen) if (now - at > KEPT) this.#seen.delete(key);
    if (this.#seen.size < STRAYS_MAX)
      this.#seen.set(`${stray.kind} ${stray.name}`, { stray, at: now });
  }

  recent(now: Instant): Stray[] {
    return [...this.#seen.values()].flatMap(({ stray, at }) => (now - at > KEPT ? [] : stray));
  }

  checkBounds(): void {
    assertAtMost("strays", this.#seen, STRAYS_MAX);
  }
}
