// Tests of what src/core/ports/object-store.ts promises, for real and simulated stores.

import { describe, expect, test } from "vitest";
import { concat, equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import type {
  ListedObject,
  ObjectStorePort,
  StoreOperation,
  StoreResult,
} from "../../../src/core/ports/object-store.ts";

export interface StoreUnderTest {
  readonly port: ObjectStorePort;
  /** One step of virtual time, or one round of the event loop. */
  drive(): Promise<void>;
  /** The store's clock. */
  nowMs(): number;
  /** Makes the store unreachable. */
  goAway(): Promise<void>;
}

/** Returns a function that performs an operation, and expects one result that comes later. */
function attach({ port, drive }: StoreUnderTest) {
  const results = new Map<number, StoreResult>();
  let lastId = 0;
  port.attach({
    storeDone: (storeId, result) => {
      expect(results.has(storeId)).toBe(false);
      results.set(storeId, result);
    },
  });
  return async <Kind extends StoreResult["kind"]>(kind: Kind, operation: StoreOperation) => {
    const storeId = ++lastId;
    port.submit({ storeId, operation });
    expect(results.has(storeId)).toBe(false);
    while (!results.has(storeId)) await drive();
    const result = results.get(storeId) as StoreResult;
    expect(result.kind, "what" in result ? result.what : "").toBe(kind);
    return result as Extract<StoreResult, { kind: Kind }>;
  };
}

const K = 1024;
const CONTENT = new Prng("store contract").bytes(400 * K);
const put = (prefix: string, ...parts: Uint8Array[]) => ({ kind: "put", prefix, parts }) as const;
const get = ({ name, keyId }: { name: string; keyId: string }, position = 0, length = 1) =>
  ({ kind: "get", name, keyId, position, length }) as const;

export function storeContract(name: string, make: () => Promise<StoreUnderTest>): void {
  describe(`the object store ${name}`, () => {
    test("reads any range of what it has stored, and less only at the end", async () => {
      const perform = attach(await make());
      const cuts = [0, 0, 1, 200, 64 * K, 340 * K, 400 * K];
      const parts = cuts.slice(1).map((end, nth) => CONTENT.subarray(cuts[nth], end));
      const stored = await perform("stored", put("a/b/1-", ...parts));
      for (const position of [0, 1, 64 * K - 1, 64 * K, 400 * K - 1, 400 * K, 500 * K]) {
        for (const length of [0, 1, 64 * K, 500 * K]) {
          const { bytes } = await perform("read", get(stored, position, length));
          const expected = CONTENT.subarray(position, position + length);
          expect(equalBytes(bytes, expected), `${length} at ${position}`).toBe(true);
        }
      }
    });

    test("names an object by its prefix and its content", async () => {
      const perform = attach(await make());
      const [a, b] = [CONTENT.subarray(0, 70 * K), CONTENT.subarray(70 * K, 80 * K)];
      const first = await perform("stored", put("a/1-", a, b));
      expect(first.name).toMatch(/^a\/1-[0-9a-f]{16,32}$/);
      expect(await perform("stored", put("a/1-", concat([a, b])))).toEqual(first);
      expect((await perform("stored", put("a/1-", b, a))).name).not.toBe(first.name);
      const { bytes } = await perform("read", get(first, 0, 80 * K));
      expect(equalBytes(bytes, concat([a, b]))).toBe(true);
    });

    test("lists the objects with a prefix, with its own times", async () => {
      const store = await make();
      const perform = attach(store);
      const names = [];
      for (const prefix of ["a/1", "a/12", "a/1/x", "a/13", "a/14", "a/15", "a/16", "a/2", "b/1"])
        names.push((await perform("stored", put(prefix, CONTENT.subarray(0, 9)))).name);
      const list = async (prefix: string) => {
        const objects: ListedObject[] = [];
        for (let token: string | null = null, isFirst = true; isFirst || token !== null;) {
          const operation: StoreOperation = { kind: "list", prefix, token };
          const page: Extract<StoreResult, { kind: "listed" }> = await perform("listed", operation);
          objects.push(...page.objects);
          [token, isFirst] = [page.next, false];
        }
        return objects;
      };
      const found = await list("a/1");
      expect(found.map(({ name }) => name).sort()).toEqual(names.slice(0, 7).sort());
      for (const { bytes, writtenMs } of found) {
        expect(bytes).toBeGreaterThanOrEqual(9);
        expect(writtenMs / 1e6).toBeCloseTo(store.nowMs() / 1e6, 0);
      }
      expect(await list("")).toHaveLength(9);
      expect(await list("c/")).toEqual([]);
    });

    test("deletes an object, also twice, and then reports it as missing", async () => {
      const perform = attach(await make());
      const stored = await perform("stored", put("a/1-", CONTENT.subarray(0, 9)));
      for (const name of [stored.name, stored.name, "never/written"])
        await perform("deleted", { kind: "delete", name });
      const failure = await perform("failed", get(stored));
      expect(failure).toMatchObject({
        reason: "missing",
        what: expect.stringMatching(stored.name),
      });
    });

    test("does not take an outage for a missing object, an empty list or a deletion", async () => {
      const store = await make();
      const perform = attach(store);
      const stored = await perform("stored", put("a/1-", CONTENT.subarray(0, 9)));
      await store.goAway();
      const others = [
        { kind: "list", prefix: "a/", token: null },
        { kind: "delete", name: stored.name },
      ] as const;
      for (const operation of [get(stored), put("a/2-", CONTENT), ...others])
        expect((await perform("failed", operation)).reason).toBe("unavailable");
    });
  });
}
