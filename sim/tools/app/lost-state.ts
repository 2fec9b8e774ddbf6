// Finds state that a machine's snapshot loses. Snapshots cannot show that, because all of them lack
// it. So a new machine gets the run's records again, and its fields are compared with those of a
// machine that was restored from it. The program reads neither, so a cache that reads fill stays empty.

import { freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import { type Applied, type MachineClock, STEP_MS, sampleOf } from "./machine-clock.ts";
import { type Field, fieldsOf } from "./machine-fields.ts";

export interface LostState {
  readonly field: string;
  /** In words, with its values. */
  readonly text: string;
  /** False for a private field that the machine does not try to save. It may well be a cache. */
  readonly isCertain: boolean;
}

export interface LossParts {
  make(): StateMachine;
  readonly clock: MachineClock;
  readonly log: readonly Applied[];
  /** The fields that need not be restored. */
  readonly caches: readonly string[];
}

interface Loss {
  readonly path: string;
  readonly records: string;
  readonly kept: Field;
  readonly restored: Field | undefined;
  readonly snapshot: Uint8Array;
}

/** PERF: once the snapshots add up to this, only the entries 1, 2, 4 and so on and the last are compared. */
const DENSE_BYTES_MAX = 64 * 1024;
/** A small snapshot counts as this much, because it may have lost a large state. */
const ENTRY_BYTES_MIN = 1024;

/** Call it inside the run. Null if nothing is lost, or if the machine throws: the nodes report that. */
export function findLostState(parts: LossParts): LostState | null {
  try {
    return parts.clock.run(() => replay(parts));
  } catch {
    return null;
  }
}

function replay({ make, clock, log, caches }: LossParts): LostState | null {
  const [machine, later] = [make(), clock.run(make, STEP_MS)];
  const empty = fieldsOf(machine);
  const snapshots = new Set([sampleOf(machine.snapshot()).crc]);
  const source = `${machine.snapshot}`;
  const isSaved = ({ path }: Loss): boolean =>
    (path.match(/#[\w$]+/g) ?? []).every((name) => source.includes(name));
  const isCache = (path: string): boolean =>
    caches.some((name) => path === name || path.startsWith(`${name}.`));
  let doubtful: LostState | null = null;
  let bytes = 0;
  for (const [nth, { args, records }] of log.entries()) {
    machine.apply(...args);
    clock.run(() => later.apply(...args), STEP_MS);
    const isRare = Number.isInteger(Math.log2(nth + 1)) || nth === log.length - 1;
    if (bytes > DENSE_BYTES_MAX && !isRare) continue;
    const snapshot = freeze(new Uint8Array(machine.snapshot()));
    bytes += Math.max(snapshot.length, ENTRY_BYTES_MIN);
    snapshots.add(sampleOf(snapshot).crc);
    const copy = make();
    copy.restore(snapshot);
    // `snapshot` may change a machine, as when it keeps its result.
    for (const each of [copy, later]) each.snapshot();
    const copied = fieldsOf(copy);
    let laterFields: ReadonlyMap<string, Field> | undefined;
    for (const [path, kept] of fieldsOf(machine)) {
      const restored = copied.get(path);
      if (isCache(path) || [restored?.text, empty.get(path)?.text].includes(kept.text)) continue;
      // What the records do not determine is a measurement, such as the time of the last call.
      laterFields ??= fieldsOf(later);
      if (laterFields.get(path)?.text !== kept.text) continue;
      const loss = { path, records, kept, restored, snapshot };
      if (isSaved(loss)) return describe(loss, true);
      doubtful ??= describe(loss, false);
    }
  }
  // A snapshot that never changes saves nothing.
  return doubtful && { ...doubtful, isCertain: snapshots.size === 1 };
}

function describe(
  { path, records, kept, restored, snapshot }: Loss,
  isCertain: boolean,
): LostState {
  const text = [
    `The snapshot of the state machine loses its field \`${path}\`. After ${records}:`,
    `  never restored: ${kept.show()}`,
    `  restored: ${restored?.show() ?? "nothing"}`,
    `  the snapshot: ${sampleOf(snapshot).excerpt}`,
    adviceFor(path),
  ].join("\n");
  return { field: path, text, isCertain };
}

export function adviceFor(path: string): string {
  const [outermost] = path.split(".");
  return `Save and restore that field. If it is only a cache, pass { caches: ["${outermost}"] }.`;
}
