// When a log packs its archive, and how it lives with packs.

import { expect, test } from "vitest";
import { packedFramesIn } from "../../../../sim/checks/disk/archived-frames.ts";
import { Copy } from "../../../../sim/fuzzers/archive/copy.ts";
import { ArchiveHistory } from "../../../../sim/fuzzers/archive/history.ts";
import { PARTITIONS, pointAt } from "../../../../sim/fuzzers/log/log-model.ts";
import { type LogIndex, NO_INDEX, type WallMs } from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import type { Compression } from "../../../../src/core/entries/topics.ts";
import type { LogEvent, LogExcess } from "../../../../src/core/log/protocol.ts";

const HOUR = 3_600_000;

/** A log whose archive has 600 entries in adopted segments. Nothing is trimmed. */
function archived() {
  const [history, prng] = [new ArchiveHistory(), new Prng("packs")];
  while (history.entries.length < 600) history.extend(prng);
  history.startsAt = () => () => 0 as never;
  const copy = new Copy(history, prng);
  const { host } = copy;
  const sizes = { segmentBytesMax: 65_536, indexEntriesMax: 1024, reserveBytes: 0, sizes: {} };
  host.overrides = { ...host.overrides, ...sizes };
  const run = (event: LogEvent) => {
    host.step(event);
    host.drain();
  };
  const open = (compression: Compression | null) => {
    copy.open();
    copy.packPolicy = compression && (() => compression);
  };
  open("producer");
  copy.write({ entries: history.entries });
  host.settle();
  const index = copy.end;
  run({ kind: "roll" });
  run({ kind: "checkpoint", at: pointAt(history.entries, index), state: history.stateAt(index) });
  run({ kind: "adopt", upTo: index });
  const merge = (ageMs: number, codecIndex = 0) => {
    const time = (pointAt(history.entries).timestamp + ageMs) as WallMs;
    const packs = { coldMs: HOUR, codecIndex: codecIndex as LogIndex };
    run({ kind: "merge", generation: 0, time, deadMsMax: 24 * HOUR, packs });
    return copy.log.status().archive;
  };
  const packed = () =>
    [...host.disk.writtenImage()].flatMap(([file, bytes]) =>
      packedFramesIn(file, bytes).map((frame) => ({ ...frame, file })),
    );
  return { history, copy, host, open, merge, packed };
}

test("files are packed once they are cold, and only once", () => {
  const { history, copy, host, open, merge } = archived();
  const before = merge(HOUR / 2);
  expect(before).toMatchObject({ savedBytes: 0, copiedBytes: 0 });
  const waitMs = copy.log.merges.packsDueAt - pointAt(history.entries).timestamp;
  expect(Math.round(waitMs / (HOUR / 10))).toBe(10);

  const after = merge(2 * HOUR);
  expect(after.bytes).toBeLessThan(before.bytes / 2);
  expect(copy.log.merges.packsDueAt).toBe(Infinity);
  copy.checkAll();

  host.disk.crash("power");
  open("producer");
  expect(merge(3 * HOUR)).toEqual({ ...after, copiedBytes: 0 });
});

test("nothing is packed below the feature level, and existing files are when it has risen", () => {
  const { copy, merge } = archived();
  copy.packPolicy = null;
  expect(merge(2 * HOUR).savedBytes).toBe(0);
  copy.packPolicy = () => "producer";
  expect(merge(2 * HOUR).savedBytes).toBeGreaterThan(0);
});

test("a file from the far future does not wait for that time", () => {
  expect(archived().merge(-1000 * HOUR).savedBytes).toBeGreaterThan(0);
});

test("a codec that is set later packs the large batches of existing files, once", () => {
  const { copy, host, open, merge, packed } = archived();
  const hasLarge = () => packed().some(({ head }) => head.frame.length > 2048);
  const before = merge(2 * HOUR);
  expect(hasLarge()).toBe(false);

  copy.packPolicy = () => "codec";
  const after = merge(2 * HOUR, 7);
  expect(hasLarge()).toBe(true);
  expect(after.bytes).toBeLessThan(before.bytes);
  copy.checkAll();

  host.disk.crash("power");
  open("codec");
  expect(merge(2 * HOUR, 8).copiedBytes).toBe(0);
  // Taking the codec back copies nothing, which could fill the disk.
  copy.packPolicy = () => "uncompressed";
  expect(merge(2 * HOUR, 0).copiedBytes).toBe(0);
});

test("a full disk only delays packing", () => {
  const { copy, host, merge } = archived();
  host.fill(2000);
  expect(merge(2 * HOUR).savedBytes).toBe(0);
  expect(copy.log.merges.takeFault()).toEqual({ code: "disk-full" });
  copy.checkAll();
  host.settle();
  expect(merge(2 * HOUR).savedBytes).toBeGreaterThan(0);
  copy.checkAll();
});

test("a limit that ends in a damaged pack does not stop the retention of other partitions", () => {
  const { history, copy, host, open, merge, packed } = archived();
  merge(2 * HOUR);
  const [damaged, other] = PARTITIONS;
  const frames = packed().filter(({ head }) => head.partition?.id === damaged);
  const { file, position, head } = frames[3] as (typeof frames)[number];
  host.disk.crash("power");
  const image = new Map(host.disk.readImage());
  host.disk.replace(image.set(file, image.get(file)?.with(position + 9, 0xaa) as Uint8Array));
  open("producer");

  const limitsOf = (partition = damaged) => {
    const newer = history.entries.filter(
      (each) => each.index > head.index && each.partition?.id === partition,
    );
    const bytesMax = newer.reduce((sum, { frame }) => sum + frame.length, 0);
    return { partition, startOffset: 0, since: NO_INDEX, ageMsMax: null, bytesMax };
  };
  const excess: LogExcess[] = [];
  const takeOutput = copy.log.takeOutput.bind(copy.log);
  copy.log.takeOutput = () => {
    const output = takeOutput();
    excess.push(...(output?.excess ?? []));
    return output;
  };
  const partitions = [limitsOf(), limitsOf(other)];
  host.step({ kind: "retain", readId: 1, partitions, now: 1 } as unknown as LogEvent);
  host.drain();
  expect(excess).toMatchObject([{ trims: [{ partition: other }] }]);
  expect(copy.log.archiveGaps).toHaveLength(1);
});
