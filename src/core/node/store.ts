// The node's side of the object store: numbers each operation, and passes its result to the caller.

import { assert, assertAtMost } from "../base/assert.ts";
import type { Instant } from "../base/ids.ts";
import type { StoreOperation, StoreResult } from "../ports/object-store.ts";
import type { OutputDraft } from "./output.ts";
import type { Then } from "./replica/pending.ts";

export class Store {
  readonly #output: Pick<OutputDraft, "store">;
  readonly #waiting = new Map<number, Then<StoreResult>>();
  #lastId = 0;

  constructor(output: Pick<OutputDraft, "store">) {
    this.#output = output;
  }

  submit(operation: StoreOperation, then: Then<StoreResult>): void {
    const storeId = ++this.#lastId;
    this.#waiting.set(storeId, then);
    this.#output.store({ storeId, operation });
  }

  done(now: Instant, storeId: number, result: StoreResult): void {
    const then = this.#waiting.get(storeId);
    assert(then !== undefined, "an operation of the store completes exactly once", storeId);
    this.#waiting.delete(storeId);
    then(result, now);
  }

  checkBounds(max: number): void {
    assertAtMost("operations of the store", this.#waiting, max);
  }
}
