// A user's state machine on the log, with crashes, partitions and elections: on every node it gets
// every committed record once, in order, and ends in the same state.

import { expect, test } from "vitest";

import { drawUnmixedPlan } from "../../sim/plan/swarm.ts";
import { World } from "../../sim/world.ts";
import type { FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../src/core/base/encoding/crc32c.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import { decodeBatch } from "../../src/core/entries/record-batch.ts";
import type { StateMachine } from "../../src/core/state/state-machine.ts";

/** Counts records and chains their bytes: any loss, repetition or swap changes it for good. */
class Chain implements StateMachine {
  nextOffset = 0;
  chain = 0;

  apply(head: EntryHead, body: FrozenBytes): void {
    expect(head.offset).toBe(this.nextOffset);
    const records = decodeBatch(body) ?? [];
    expect(records.length).toBe(head.count);
    for (const { value } of records) this.chain = crc32c(value, this.chain);
    this.nextOffset += head.count;
  }

  snapshot(): Uint8Array {
    return new TextEncoder().encode(JSON.stringify([this.nextOffset, this.chain]));
  }

  restore(snapshot: FrozenBytes): void {
    const [nextOffset, chain] = JSON.parse(new TextDecoder().decode(snapshot)) as number[];
    this.nextOffset = nextOffset ?? 0;
    this.chain = chain ?? 0;
  }
}

test.each(["42", "16"])("seed %s: the machines of all nodes end up equal", (seed) => {
  const living = new Map<string, Chain>();
  let lives = 0;
  const world = new World(drawUnmixedPlan(seed, "quick"), [], (name) => {
    const machine = new Chain();
    living.set(name, machine);
    lives++;
    return machine;
  });
  expect(world.run()).toEqual({ kind: "pass" });
  const running = world.nodes.filter(({ host, isLost, isOutside }) => {
    return host !== null && !isLost && !isOutside;
  });
  // Whoever was removed keeps what it had then.
  const known = running.map(({ host }) => host?.status());
  const best = known.toSorted((a, b) => (b?.commitIndex ?? 0) - (a?.commitIndex ?? 0))[0];
  const members = new Set(best?.members.map(({ id }) => id));
  const up = running.filter(({ name }) => members.has(name));
  const machines = up.map(({ name }) => living.get(name));
  const [first] = machines;
  expect(up.length).toBeGreaterThan(1);
  expect(lives).toBeGreaterThan(world.nodes.length);
  expect(first?.nextOffset).toBeGreaterThan(15);
  expect(machines.map((machine) => machine?.nextOffset)).toEqual(
    up.map(({ host }) => host?.status().endOffset),
  );
  for (const machine of machines) expect(machine).toEqual(first);
});
