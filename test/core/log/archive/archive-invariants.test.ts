// Each assertion of the archive gets a change that it must refuse.

import { describe, expect, it } from "vitest";
import type { LogIndex, Offset, PartitionId } from "../../../../src/core/base/ids.ts";
import { type EntryHead, LOG_START } from "../../../../src/core/entries/entry.ts";
import type { FileReader } from "../../../../src/core/log/archive/file-reader.ts";
import type { FileWriter } from "../../../../src/core/log/archive/file-writer.ts";
import {
  assertChange,
  assertDeadSegment,
  proveCopied,
  proveDead,
  type RemovalReason,
} from "../../../../src/core/log/archive/invariants.ts";
import {
  type ArchiveFile,
  type ArchiveManifest,
  NO_ARCHIVE,
} from "../../../../src/core/log/archive/manifest.ts";
import { EMPTY_SUMMARY, type Starts } from "../../../../src/core/log/archive/summary.ts";
import { type ArchivedRow, TableBuilder } from "../../../../src/core/log/archive/table.ts";
import type { Flow } from "../../../../src/core/log/flow.ts";

const ID = 7 as PartitionId;
const index = (n: number) => n as LogIndex;
const point = (n: number) => ({ ...LOG_START, index: index(n) });
const file = (id: number, after: number, last: number) =>
  ({ id, after, last: point(last) }) as ArchiveFile;

describe("a change of the manifest", () => {
  const [first, second, copy] = [file(1, 0, 10), file(2, 10, 20), file(3, 4, 18)];
  const mark = { id: ID, cleanTo: index(9), purgedTo: index(9) };
  const summary = { ...EMPTY_SUMMARY, asOf: index(20), marks: [mark] };
  const old = { ...NO_ARCHIVE, end: point(20), summary, files: [first, second] };
  const merged: RemovalReason = {
    kind: "counted",
    files: old.files,
    copy: [copy],
    asOf: index(20),
  };
  const repaired = (to: number): RemovalReason => ({
    kind: "repaired",
    after: index(0),
    through: index(to),
  });
  const trimmedTo = (to: number) => ({
    files: [second],
    summary: { ...summary, origin: point(to) },
  });
  const change =
    (changes: Partial<ArchiveManifest>, removal?: RemovalReason, isFrozen = false) =>
    () =>
      assertChange(old, { ...old, ...changes }, removal ? [removal] : [], isFrozen);

  it.each([
    ["a trim", change(trimmedTo(10))],
    ["a merge", change({ files: [copy] }, merged)],
    ["a repair", change({ files: [copy] }, repaired(20))],
    ["a snapshot", change(NO_ARCHIVE, { kind: "snapshot", index: index(30) }, true)],
  ])("may remove files for %s", (_, commit) => expect(commit).not.toThrow());

  it.each([
    ["is in another", change({ files: [second] })],
    ["is in another", change(trimmedTo(9))],
    ["is in another", change({ files: [copy] }, { ...merged, files: [first] })],
    ["is in another", change({ files: [copy] }, repaired(19))],
    ["lists the copy", change({ files: [] }, merged)],
    ["admits what was removed", change({ files: [copy] }, { ...merged, asOf: index(21) })],
    ["frozen", change({ files: [copy] }, merged, true)],
    ["a snapshot covers", change(NO_ARCHIVE, { kind: "snapshot", index: index(19) })],
    ["do not overlap", change({ files: [first, copy, second] })],
    ["do not overlap", change({ files: [first, second, file(3, 20, 21)] })],
    ["listed twice", change({ end: point(30), files: [first, second, file(2, 20, 30)] })],
    ["end never falls", change({ ...trimmedTo(20), files: [], end: point(19) })],
    ["forgets no removal", change({ summary: { ...summary, asOf: index(19) } })],
    ["tombstone", change({ summary: { ...summary, marks: [{ ...mark, purgedTo: index(8) }] } })],
  ])("is refused (%#): %s", (message, commit) => expect(commit).toThrow(message));
});

describe("the count of live frames", () => {
  // The old file has three frames, with the offsets 0-1, 2-3 and 4-5.
  const old = file(1, 0, 3);
  const rows = [2, 4, 6].map((endOffset) => ({ endOffset }) as ArchivedRow);
  const done = <Value>(value: Value) => ({
    [Symbol.iterator]: () => ({ next: () => ({ done: true, value }) }),
  });
  const reader = {
    extents: () => done([{ id: ID, offset: 0, endOffset: 6, rows: 3 }]),
    firstRow: (_: unknown, __: unknown, holds: (row: ArchivedRow) => boolean) =>
      done({ nth: rows.findIndex(holds) }),
  } as unknown as FileReader;
  const from = (start: number | null, at = 3): Starts => ({
    at: index(at),
    startOf: () => start as Offset | null,
  });
  const run = (flow: Flow<RemovalReason>) => flow.next().value;

  function tableOf(...offsets: number[]): TableBuilder {
    const table = new TableBuilder();
    for (const offset of offsets) {
      const head = { partition: { id: ID, offset, count: 2 }, bodyLength: 0 } as EntryHead;
      table.add(head, 0, new Uint8Array(12), 0);
    }
    return table;
  }

  function merge(offsets: number[], removed: number, finished: ArchiveFile[] | null = []) {
    const writer = { table: tableOf(...offsets), finished } as unknown as FileWriter;
    return () => run(proveCopied(reader, [old], writer, from(3), new Map([[ID, removed]])));
  }

  it("lets a file or segment go only with its last record", () => {
    for (const starts of [from(6), from(null)]) {
      expect(run(proveDead(reader, old, starts))).toMatchObject({ files: [old], copy: [] });
      assertDeadSegment(tableOf(0, 2, 4), index(3), starts);
    }
    expect(() => run(proveDead(reader, old, from(5)))).toThrow("no live record");
    expect(() => assertDeadSegment(tableOf(0, 2, 4), index(3), from(5))).toThrow("no live record");
  });

  it("refuses a state that is older than the file", () => {
    expect(() => run(proveDead(reader, old, from(null, 2)))).toThrow("has applied");
  });

  it("demands a durable copy of every frame that compaction has not removed", () => {
    expect(merge([2, 4], 0)).not.toThrow();
    expect(merge([4], 1)).not.toThrow();
    expect(merge([4], 0)).toThrow("every live frame");
    expect(merge([0, 4], 0)).toThrow("every live frame");
    expect(merge([2, 4], 0, null)).toThrow("durable");
  });
});
