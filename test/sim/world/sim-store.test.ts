// The faults of the simulated object store. test/adapters/contract has what it does without them.

import { expect, test } from "vitest";
import { SimStore } from "../../../sim/world/sim-store.ts";
import { Timeline } from "../../../sim/world/timeline.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import type { StoreOperation, StoreResult } from "../../../src/core/ports/object-store.ts";

const PUT = { kind: "put", prefix: "a/", parts: [new Uint8Array(100)] } as const;
const CALM = { refusedPerMille: 0, lostAnswerPerMille: 0, latePerMille: 0, shortReadPerMille: 0 };

function storeWith(rates: Partial<typeof CALM>) {
  const timeline = new Timeline();
  const profile = { meanMicros: 5000, timeoutMs: 300, lateMsMax: 2000, ...CALM, ...rates };
  const store = new SimStore(timeline, profile, new Prng("store"));
  const perform = (operation: StoreOperation, name = "n0") => {
    const results: StoreResult[] = [];
    const port = store.plug({ name: name as NodeId, deliver: (arrive) => arrive() });
    port.attach({ storeDone: (_, result) => results.push(result) });
    port.submit({ storeId: 1, operation });
    while (results.length === 0) timeline.advance();
    return results[0] as StoreResult;
  };
  return { store, timeline, perform };
}

test.each([
  ["refusedPerMille", 0, 0],
  ["lostAnswerPerMille", 1, 1],
  ["latePerMille", 0, 1],
])("with %s a write fails; the store has %i objects then, and %i later", (rate, then, later) => {
  const { store, timeline, perform } = storeWith({ [rate]: 1000 });
  expect(perform(PUT)).toMatchObject({ reason: "unavailable" });
  expect(store.objects.size).toBe(then);
  store.calm();
  timeline.advanceTo(10_000_000);
  expect(store.objects.size).toBe(later);
  expect(perform(PUT).kind).toBe("stored");
});

test("a read may be short", () => {
  const { store, perform } = storeWith({ shortReadPerMille: 1000 });
  perform(PUT);
  const [name = ""] = store.objects.keys();
  const result = perform({ kind: "get", name, keyId: "", position: 0, length: 50 });
  expect(result.kind === "read" && result.bytes.length < 50).toBe(true);
});

test("an outage may strike one node only, and ends", () => {
  const { store, timeline, perform } = storeWith({});
  store.goAway(1000, "n1" as NodeId);
  expect([perform(PUT, "n1").kind, perform(PUT, "n0").kind]).toEqual(["failed", "stored"]);
  timeline.advanceTo(1_000_000);
  expect(perform(PUT, "n1").kind).toBe("stored");
});
