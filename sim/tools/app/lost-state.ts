// Finds state that a machine's snapshot loses. Snapshots cannot show that, because all of them lack
// it. So a new machine gets the run's records again, and its fields are compared with those of a
// machine that was restored from it. The program reads neither, so a cache that reads fill stays empty.

import { type StateMachine, takeSnapshot } from "../../../src/core/state/state-machine.ts";
import { CommandMachine } from "../../../src/embedded/commands/command-machine.ts";
import { type AppliedStep, type MachineClock, STEP_MS, sampleOf } from "./machine-clock.ts";
import { fieldsOf, type MachineField } from "./machine-fields.ts";
import { copyPieces, joinPieces, restorePieces } from "./machine-snapshots.ts";

export interface LossParts {
  make(): StateMachine;
  readonly clock: MachineClock;
  readonly log: readonly AppliedStep[];
  /** The fields that need not be restored. */
  readonly caches: readonly string[];
}

interface Loss {
  readonly path: string;
  readonly records: string;
  readonly kept: MachineField;
  readonly restored: MachineField | undefined;
  readonly snapshot: Uint8Array;
}

/** PERF: once the snapshots add up to this, only the entries 1, 2, 4 and so on and the last are compared. */
const DENSE_BYTES_MAX = 64 * 1024;
/** A small snapshot counts as this much, because it may have lost a large state. */
const ENTRY_BYTES_MIN = 1024;

/** Describes the first lost field. Call it inside the run. Null if nothing is lost, or if the machine throws: the nodes report that. */
export function findLostState(parts: LossParts): string | null {
  try {
    return parts.clock.run(() => replay(parts));
  } catch {
    return null;
  }
}

function replay({ make, clock, log, caches }: LossParts): string | null {
  const [machine, later] = [make(), clock.run(make, STEP_MS)];
  const empty = ownFields(machine);
  const isCache = (path: string): boolean =>
    caches.some((name) => path === name || path.startsWith(`${name}.`));
  let bytes = 0;
  for (const [nth, { args, records }] of log.entries()) {
    machine.apply(...args);
    clock.run(() => later.apply(...args), STEP_MS);
    const isRare = Number.isInteger(Math.log2(nth + 1)) || nth === log.length - 1;
    if (bytes > DENSE_BYTES_MAX && !isRare) continue;
    const pieces = copyPieces(takeSnapshot(machine));
    const snapshot = joinPieces(machine instanceof CommandMachine ? pieces.slice(1) : pieces);
    bytes += Math.max(snapshot.length, ENTRY_BYTES_MIN);
    const copy = make();
    restorePieces(copy, pieces);
    // `snapshot` may change a machine, as when it keeps its result.
    for (const each of [copy, later]) each.snapshot();
    const copied = ownFields(copy);
    let laterFields: ReadonlyMap<string, MachineField> | undefined;
    for (const [path, kept] of ownFields(machine)) {
      const restored = copied.get(path);
      if (isCache(path) || [restored?.text, empty.get(path)?.text].includes(kept.text)) continue;
      // What the records do not determine is a measurement, such as the time of the last call.
      laterFields ??= ownFields(later);
      if (laterFields.get(path)?.text !== kept.text) continue;
      return describe({ path, records, kept, restored, snapshot });
    }
  }
  return null;
}

/** The fields that the user has written. */
function ownFields(machine: StateMachine): Map<string, MachineField> {
  return fieldsOf(machine instanceof CommandMachine ? machine.state : machine);
}

function describe({ path, records, kept, restored, snapshot }: Loss): string {
  const [outermost] = path.split(".");
  return [
    `The snapshot of the state machine loses its field \`${path}\`. After ${records}:`,
    `  never restored: ${kept.show()}`,
    `  restored: ${restored?.show() ?? "nothing"}`,
    `  the snapshot: ${sampleOf(snapshot).excerpt}`,
    `Save and restore that field. If it is only a cache, pass { caches: ["${outermost}"] }.`,
  ].join("\n");
}
