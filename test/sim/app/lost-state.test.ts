// A snapshot that loses a field fails the run, although all nodes have the same snapshots.

import { expect, test } from "vitest";
import { type App, type AppOptions, type EntryHead, simulateApp } from "../../../sim/sim.ts";
import { CALM, failureOf, ONCE, watchWarnings } from "./helpers.ts";

const write: App = async ({ connect }) => {
  const client = connect();
  for (const value of "abc") await client.append([{ value }]);
};

const run = (machine: NonNullable<AppOptions["machine"]>, options: AppOptions = {}, app = write) =>
  simulateApp(CALM, app, { ...ONCE, ...options, machine });
const encode = (state: unknown): Uint8Array => Buffer.from(JSON.stringify(state));
const decode = (snapshot: Uint8Array) => JSON.parse(Buffer.from(snapshot).toString());

class Locks {
  owners = new Map<string, string>();

  apply({ offset }: EntryHead): void {
    this.owners.set(`lock ${9 - offset}`, "ann");
  }

  snapshot(): Uint8Array {
    return encode([...this.owners].sort());
  }

  restore(snapshot: Uint8Array): void {
    this.owners = new Map(decode(snapshot));
  }
}

class EmptySnapshots extends Locks {
  override snapshot(): Uint8Array {
    return encode(Object.entries(this.owners));
  }
}

class Counting extends Locks {
  totals = { taken: 0 };

  override apply(head: EntryHead): void {
    super.apply(head);
    this.totals.taken++;
  }
}

test("a Map that is saved as nothing is named, with its values", async () => {
  const { code, message } = await failureOf(run(() => new EmptySnapshots()));
  expect(code).toBe("machine");
  expect(message).toContain("loses its field `owners`. After offset 0 of default/0");
  expect(message).toContain("never restored: Map(1) { 'lock 9' => 'ann' }\n  restored: Map(0) {}");
});

test("the field is also named if the program or a later snapshot notices the loss first", async () => {
  const check: App = async (tools) => {
    await write(tools);
    for (const { owners } of (await tools.machines()) as Locks[]) expect(owners.size).toBe(3);
  };
  const threw = await failureOf(run(() => new EmptySnapshots(), {}, check));
  expect([threw.code, threw.message]).toEqual(["threw", expect.stringContaining("`owners`")]);
  class Numbering extends Counting {
    override apply(head: EntryHead): void {
      super.apply(head);
      this.owners.set("last", `${this.totals.taken}`);
    }
  }
  await expect(run(() => new Numbering())).rejects.toThrow(/Two snapshots.*`totals.taken`/s);
});

test("a field that is left out fails, unless it is declared as a cache", async () => {
  await expect(run(() => new Counting())).rejects.toThrow('pass { caches: ["totals"] }');
  await run(() => new Counting(), { caches: ["totals"] });
  await expect(run(() => new EmptySnapshots(), { caches: ["totals"] })).rejects.toThrow(
    /`owners`.*,"caches":\["totals"\]\}\)$/s,
  );
  await expect(run(() => new Locks(), { caches: "totals" as never })).rejects.toThrow("a list");
});

test("another order, a cache that reads fill, and measurements pass without a word", async () => {
  const warnings = watchWarnings();
  class Busy extends Locks {
    found = new Map<string, boolean>();
    appliedAt = 0;
    restores = 0;

    has(name: string): void {
      this.found.set(name, this.owners.has(name));
    }

    override apply(head: EntryHead): void {
      super.apply(head);
      this.found.clear();
      this.appliedAt = Date.now();
    }

    override restore(snapshot: Uint8Array): void {
      super.restore(snapshot);
      this.restores++;
    }
  }
  await run(
    () => new Busy(),
    {},
    async (tools) => {
      await write(tools);
      for (const machine of await tools.machines()) (machine as Busy).has("lock 9");
    },
  );
  expect(warnings()).toBe("");
});

test("a private field fails if it is meant to be saved, or if nothing is saved", async () => {
  class Hidden {
    #owners = new Map<number, string>();
    #count = 0;

    apply({ offset }: EntryHead): void {
      this.#owners.set(offset, "ann");
      this.#count++;
    }

    snapshot(): Uint8Array {
      return encode({ owners: this.#owners, count: this.#count });
    }

    restore(snapshot: Uint8Array): void {
      this.#count = decode(snapshot).count;
    }
  }
  await expect(run(() => new Hidden())).rejects.toThrow("loses its field `#owners`");
  const nothing = { snapshot: () => encode({ count: 0 }) };
  await expect(run(() => Object.assign(new Hidden(), nothing))).rejects.toThrow("`#owners`");
});

test("another private field fails too, unless it is declared as a cache", async () => {
  const warnings = watchWarnings();
  class Remembering extends Locks {
    #recent: number[] = [];

    override apply(head: EntryHead): void {
      super.apply(head);
      this.#recent.push(head.offset);
    }
  }
  await run(() => new Remembering(), { caches: ["#recent"] });
  expect(warnings()).toBe("");
  await expect(run(() => new Remembering())).rejects.toThrow('{ caches: ["#recent"] }');
});
