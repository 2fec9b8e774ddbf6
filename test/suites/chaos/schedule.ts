// Decides from the seed which faults a run has, and in which order.

import type { Prng } from "../../../src/core/base/prng.ts";
import { FAULTS, type Fault, UPGRADE } from "./faults/table.ts";
import type { Options } from "./options.ts";

type Choice = Pick<Options, "nodes" | "disks" | "upgradeFrom" | "only" | "first">;

export interface Schedule {
  /** These come first, however long they take. */
  readonly script: readonly Fault[];
  /** These are drawn until the time is over. */
  readonly pool: readonly Fault[];
}

/** Throws if the options name a fault that the run cannot have. */
export function scheduleOf({ nodes, disks, upgradeFrom, only, first }: Choice): Schedule {
  const possible = FAULTS.filter(
    ({ kind, needsPeers }) =>
      (nodes > 1 || !needsPeers) &&
      (kind !== "disks" || disks) &&
      (kind !== "upgrade" || upgradeFrom !== undefined),
  );
  const named = (word: string) => possible.filter(({ name }) => name === word);
  const drawable = possible.filter(({ kind }) => kind !== "upgrade");
  const matching = (word: string) =>
    drawable.filter(({ name, kind }) => [name, kind].includes(word));
  const impossible =
    first?.find((word) => named(word).length === 0) ??
    only?.find((word) => matching(word).length === 0);
  if (impossible !== undefined) {
    const names = possible.map(({ name }) => name).join(", ");
    throw new Error(`this run cannot have "${impossible}". Its faults are ${names}`);
  }
  return {
    script: (first ?? (upgradeFrom === undefined ? [] : UPGRADE)).flatMap(named),
    pool: only === undefined ? drawable : [...new Set(only.flatMap(matching))],
  };
}

/** Each fault once. One of each row comes first, so that a short run fills the table of pauses. */
export function shuffle(pool: readonly Fault[], prng: Prng): Fault[] {
  const faults = prng.shuffled(pool);
  const isFirstOfRow = (fault: Fault) => faults.find(({ row }) => row === fault.row) === fault;
  return [...faults.filter(isFirstOfRow), ...faults.filter((fault) => !isFirstOfRow(fault))];
}
