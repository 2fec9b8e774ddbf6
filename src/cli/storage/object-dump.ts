// `cairn log dump` for one offloaded object, in a file or a bucket. It prints the entries partition by
// partition. A damaged block is named and skipped, so the rest of the object can still be saved.

import path from "node:path";
import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import type { OffloadStore } from "../../adapters/object-store/offload-store.ts";
import { awaited, finish } from "../../backup/offline/procedure.ts";
import { readBlocks, readDirectory } from "../../backup/offline/stored-objects.ts";
import type { TransactionLabel } from "../../backup/offline/transaction-outcomes.ts";
import { abortedRangeIn } from "../../core/entries/abort-list.ts";
import { bodyOf, type Entry } from "../../core/entries/entry.ts";
import type { BlockRecords, Directory } from "../../core/offload/object-format.ts";
import { describeOffsets } from "../../core/state/placed-spans.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { Output } from "../../terminal/terminal.ts";
import { type DumpFlags, placeIn, printEntry, rangeOf } from "./entry-lines.ts";
import { openStore } from "./offloaded.ts";

export async function dumpObject(given: string, flags: DumpFlags): Promise<void> {
  const { dirname, basename } = isBucketAddress(given) ? path.posix : path;
  using store = await openStore(dirname(given), given, flags);
  const damage = await printObject(store, basename(given), flags);
  if (damage.length > 0) throw new CommandError(damage.map((what) => `${given}: ${what}`));
}

/** Returns what could not be read. */
async function printObject(store: OffloadStore, name: string, flags: DumpFlags): Promise<string[]> {
  const { from, count } = rangeOf(flags);
  const { keyId, directory } = await findKey(store, name);
  const output = new Output();
  const damage: string[] = [];
  let left = count;
  const reading = readBlocks(store, { name, keyId }, directory.blocks, function* (block, records) {
    const partition = directory.partitions.get(block.partition)?.ordinal ?? 0;
    if ("reason" in records) {
      const offsets = describeOffsets(block.firstOffset, block.endOffset);
      damage.push(`${offsets} of partition ${partition} cannot be read: ${records.what}`);
      return true;
    }
    for (const head of records.entries.filter(({ index }) => index >= from).slice(0, left)) {
      const found = { head, position: null, body: async () => bodyOf(head), isCorrupt: false };
      const place = placeIn(head, () => ({ topic: directory.topic, partition }));
      const more = { place, transaction: outcomeOf(head, records), home: "offloaded" };
      yield* awaited(printEntry(output, flags, found, more));
      left--;
    }
    return left > 0;
  });
  await finish(reading).finally(() => output.flush());
  return damage;
}

/** An object does not say which key encrypts it, so each is tried. */
async function findKey(
  store: OffloadStore,
  name: string,
): Promise<{ readonly keyId: string; readonly directory: Directory }> {
  const named = `${store.name}/${name}`;
  const problems: string[] = [];
  for (const keyId of ["", ...store.keyIds]) {
    const directory = await finish(readDirectory(store, { name, keyId }));
    if (!("reason" in directory)) return { keyId, directory };
    if (directory.reason === "missing")
      throw new CommandError(`${named} does not exist`, EXIT.usage);
    problems.push(
      keyId === ""
        ? `without a key: ${directory.what}`
        : `with the key ${keyId}: ${directory.what}`,
    );
  }
  throw new CommandError([
    `${named} is neither a data directory nor a readable offloaded object`,
    ...problems.map((problem) => `  ${problem}`),
    "an encrypted object needs its key in --offload-key-file, and the file name that it has in the store",
  ]);
}

/** An object has only decided transactions. */
function outcomeOf(entry: Entry, records: BlockRecords): TransactionLabel | undefined {
  const { transaction } = entry;
  if (transaction !== "records") return transaction && `${transaction}-marker`;
  return abortedRangeIn(records, entry) === null ? "committed" : "aborted";
}
