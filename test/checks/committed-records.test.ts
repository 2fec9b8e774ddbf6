// The committed records at the end of a run, from disks that begin at different entries.

import { expect, test } from "vitest";
import { MISSING } from "../../sim/checks/history/client-log.ts";
import { CommittedRecords, type KeptLog } from "../../sim/checks/history/committed-records.ts";
import { CommittedLog } from "../../sim/checks/raft/committed-log.ts";
import { PLAIN_VALUES } from "../../sim/clients/sim-record.ts";
import { type EntryHead, FRAME_HEADER_BYTES } from "../../src/base/entry.ts";
import type { LogIndex, Term, WallMs } from "../../src/base/ids.ts";
import { encodeBatch } from "../../src/base/record-batch.ts";
import { headsOf, NODE } from "./entries.ts";

const VALUE_BYTES = 20;

const HEADS = headsOf(
  { time: 1, count: 2 },
  { time: 2 },
  { time: 3, count: 1 },
  { time: 4, count: 2 },
);

/** Record ids are offsets. */
function frameOf({ offset, count }: EntryHead): Uint8Array {
  const values = Array.from({ length: count }, (_, at) => ({
    value: PLAIN_VALUES.encode(offset + at, VALUE_BYTES),
  }));
  return encodeBatch(values, FRAME_HEADER_BYTES);
}

/** A disk whose log begins behind the entry at `base`. */
function diskFrom(base: number): KeptLog {
  return {
    *entries() {
      for (const head of HEADS.slice(base)) yield { head, frame: frameOf(head) };
    },
  };
}

function archive(...left: readonly number[]): CommittedRecords {
  const committed = new CommittedLog(() => expect.unreachable("the log is in order"));
  for (const head of HEADS) committed.extend(head, NODE, 1 as Term);
  const archive = new CommittedRecords(committed, PLAIN_VALUES);
  for (const index of left) {
    const head = HEADS[index - 1];
    if (head !== undefined) archive.leaves(head, frameOf(head));
  }
  return archive;
}

function logOf(of: CommittedRecords, disks: readonly KeptLog[], behind: readonly KeptLog[] = []) {
  return of.clientLog(of.byIndex(disks, behind));
}

test("The archive reads the disk that begins first, wherever it is in the list", () => {
  const whole = { records: [0, 1, 2, 3, 4], batchEnds: [2, 3, 5] };
  expect(logOf(archive(), [diskFrom(3), diskFrom(0), diskFrom(1)])).toEqual(whole);
  expect(logOf(archive(1), [diskFrom(3), diskFrom(1), diskFrom(2)])).toEqual(whole);
});

test("The archive has what was removed from a disk, and misses what was never seen", () => {
  expect(logOf(archive(1, 3), [diskFrom(3)]).records).toEqual([0, 1, 2, 3, 4]);
  expect(logOf(archive(3), [diskFrom(3)]).records).toEqual([MISSING, MISSING, 2, 3, 4]);
  expect(logOf(archive(), [diskFrom(3)], [diskFrom(0)]).records).toEqual([0, 1, 2, 3, 4]);
  expect(logOf(archive(), [], [diskFrom(1), diskFrom(0)]).records).toEqual([0, 1, 2, 3, 4]);
  expect(logOf(archive(), []).records).toEqual(Array.from({ length: 5 }, () => MISSING));
});

test("Records that a fault destroyed are missing, unless their entry was trimmed", () => {
  const records = archive();
  for (const { head, frame } of diskFrom(0).entries()) records.destroyed(head, frame);
  expect(logOf(records, []).records).toEqual(Array.from({ length: 5 }, () => MISSING));
  records.trimmed(1 as LogIndex);
  expect(logOf(records, [diskFrom(3)]).records).toEqual([0, 1, MISSING, 3, 4]);
  records.trimmed(3 as LogIndex);
  expect(logOf(records, [diskFrom(3)]).records).toEqual([0, 1, 2, 3, 4]);
});

test("A destroyed entry of another history does not stand for the committed one", () => {
  const records = archive();
  for (const { head, frame } of diskFrom(0).entries())
    records.destroyed({ ...head, timestamp: 9 as WallMs }, frame);
  records.trimmed(3 as LogIndex);
  expect(logOf(records, [diskFrom(3)]).records).toEqual([MISSING, MISSING, MISSING, 3, 4]);
});

test("The archive takes no records of another history with the same terms", () => {
  const other: KeptLog = {
    *entries() {
      for (const head of HEADS)
        yield { head: { ...head, timestamp: 9 as WallMs }, frame: frameOf(head) };
    },
  };
  expect(logOf(archive(), [other]).records).toEqual(Array.from({ length: 5 }, () => MISSING));
});
