// What the cluster of an earlier build had committed before a run starts from its files. The checkers
// begin with these entries, so they treat the old records like any others.

import { crc32c } from "../../src/core/base/encoding/crc32c.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import { baseOfStore } from "../../src/core/log/format/file-names.ts";
import { recordsIn } from "../clients/sim-packing.ts";
import type { RecordValues } from "../clients/sim-record.ts";
import { copyOldFolder } from "../cluster/old-data.ts";
import type { OldClusterName } from "../plan/old-clusters.ts";
import type { Plan } from "../plan/plan.ts";
import { framesIn } from "./disk/archived-frames.ts";

export interface OldEntry {
  readonly head: EntryHead;
  readonly frame: Uint8Array;
}

/** Higher than the id of any record that a client of the run writes. */
const OLD_RECORDS = 2 ** 43;

interface OldHistory {
  readonly committed: readonly OldEntry[];
  /** The log times of all entries, also of those that only n0 has. */
  readonly times: ReadonlySet<number>;
}

const histories = new Map<OldClusterName, OldHistory>();

function load(name: OldClusterName): OldHistory {
  const known = histories.get(name);
  if (known !== undefined) return known;
  const all = readStores(name, "history");
  const committed = all.slice(0, readStores(name, "n1").at(-1)?.head.index);
  const history = { committed, times: new Set(all.map(({ head }) => head.timestamp)) };
  histories.set(name, history);
  return history;
}

/** The committed entries from the first one on, as they were written: those that n0 and n1 have. */
export function readOldHistory({ oldData }: Pick<Plan, "oldData">): readonly OldEntry[] {
  return oldData === undefined ? [] : load(oldData.name).committed;
}

/** Whether a clock of the old cluster gave an entry this time. */
export function isOldTime({ oldData }: Plan, timestamp: number): boolean {
  return oldData !== undefined && load(oldData.name).times.has(timestamp);
}

function readStores(name: OldClusterName, folder: string): OldEntry[] {
  const stores = [...copyOldFolder(name, folder)].filter(([file]) => baseOfStore(file) !== null);
  return stores.flatMap(([file, bytes]) =>
    framesIn(file, bytes).map(({ head, position, end }) => {
      return { head, frame: bytes.subarray(position, end) };
    }),
  );
}

/** Also recognizes the values of the old records, by their checksums. */
export function withOldValues(values: RecordValues, plan: Plan): RecordValues {
  const batches = readOldHistory(plan).filter(({ head }) => head.kind.endsWith("records"));
  if (batches.length === 0) return values;
  const records = batches.flatMap(({ head, frame }) => recordsIn(frame, head.codec));
  const checksums = new Set(records.map(({ value }) => crc32c(value)));
  const decodeOld = (value: Uint8Array) =>
    checksums.has(crc32c(value)) ? OLD_RECORDS + crc32c(value) : null;
  return { encode: values.encode, decode: (value) => values.decode(value) ?? decodeOld(value) };
}
