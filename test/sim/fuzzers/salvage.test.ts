// The salvage fuzzer reaches its situations, and its checker refuses losses that are nearly excused.

import { describe, expect, test } from "vitest";
import { Audit, type SalvageReport } from "../../../sim/fuzzers/salvage/audit.ts";
import { planFor } from "../../../sim/fuzzers/salvage/command.ts";
import { framesIn, type PlacedFrame } from "../../../sim/fuzzers/salvage/damage.ts";
import { Model, type SalvagePartition } from "../../../sim/fuzzers/salvage/model.ts";
import { checkUndamaged, SalvageRun } from "../../../sim/fuzzers/salvage/salvage-run.ts";
import { type SalvageSituation, SITUATIONS } from "../../../sim/fuzzers/salvage/situations.ts";
import { drawOptions, SoleNode } from "../../../sim/fuzzers/salvage/sole-node.ts";
import { Survivors } from "../../../sim/fuzzers/salvage/survivors.ts";
import { appendOf, SalvageWorkload } from "../../../sim/fuzzers/salvage/workload.ts";
import { runSolo } from "../../../sim/fuzzers/solo-runs.ts";
import type { DiskImage } from "../../../sim/world/disk-view.ts";
import { millis, type Offset } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { type Draft, FRAME_HEADER_BYTES, spanOf } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { ARCHIVE_MANIFESTS } from "../../../src/core/log/format/file-names.ts";
import { SEGMENT_HEADER_BYTES } from "../../../src/core/log/format/segment-header.ts";

test("seeds pass, and reach every situation", () => {
  const reached = new Set<SalvageSituation>();
  for (let seed = 1; seed <= 40 && reached.size < SITUATIONS.length; seed++) {
    const fuzzer = ["the salvage", (prng: Prng) => new SalvageRun(prng, reached)] as const;
    expect(runSolo(`${seed}`, 400, [fuzzer]), `seed ${seed}`).toBeNull();
  }
  expect(SITUATIONS.filter((each) => !reached.has(each))).toEqual([]);
}, 120_000);

test.each(["a checkpoint", "an earlier marker"])(
  "without the manifest, the segment's header and its index, %s identifies the markers",
  (source) => {
    const [prng, model] = [new Prng("markers"), new Model()];
    const options = { ...drawOptions(prng), segmentBytesMax: 1 << 20, cleanAfter: millis(60_000) };
    const node = new SoleNode(prng, options);
    const workload = new SalvageWorkload(prng, node, model, 0);
    for (let left = 10; left > 0; left--) workload.produce();
    const image = node.stop("process");
    const frames = framesIn(image);
    const { file, position } = frames.find(({ head }) => spanOf(head)) as PlacedFrame;
    const hasCheckpoint = source === "a checkpoint";
    const store = Uint8Array.from(image.get(file) ?? []).fill(0xff, position, position + 8);
    store.fill(0xff, 0, hasCheckpoint ? frames[1]?.position : SEGMENT_HEADER_BYTES);
    const kept = [...image].filter(([name]) => hasCheckpoint && name.endsWith(".checkpoint"));
    expect(planFor(new Map(kept).set(file, store), null)).toMatchObject({
      base: { at: { index: expect.toSatisfy((last) => last >= (frames.at(-1)?.head.index ?? 0)) } },
    });
  },
);

describe("the checker", () => {
  type Harm = "body" | "header" | "header and index";

  /** Damages the `nth` batch of a partition. `check` pretends that a node lacks the batches `lacking`. */
  function damaged(how: "clean" | "process", nth: number, harm: Harm) {
    const [prng, model] = [new Prng("checker"), new Model()];
    const options = { ...drawOptions(prng), segmentBytesMax: 1 << 20, cleanAfter: millis(60_000) };
    const node = new SoleNode(prng, options);
    const workload = new SalvageWorkload(prng, node, model, 0);
    const partition = model.partitions[0] as SalvagePartition;
    const indexes = () => [...new Set(partition.records.map(({ index }) => index))];
    while (indexes().length < 5) workload.produce();
    for (let left = 3; left > 0; left--) workload.commit();
    const before = node.stop(how);
    const frames = framesIn(before);
    const frame = frames.find(({ head }) => head.index === indexes()[nth] && head.partition);
    const { file = "", position = 0 } = frame ?? {};
    const from = position + (harm === "body" ? 96 : 0);
    const bytes = Uint8Array.from(before.get(file) ?? []).fill(0xee, from, from + 4);
    const after = new Map(before).set(file, bytes);
    if (harm === "header and index") after.delete(file.replace("store", "index"));
    const wreck = { before, after, frames, isCleanStop: how === "clean" };
    const survivors = new Survivors({ ...wreck, backupIndex: 0, baseIndex: 0 });
    return (lacking: number[], { isListed = true, endOffset = partition.end } = {}) => {
      const lost = partition.records.filter(({ index }) =>
        lacking.includes(indexes().indexOf(index)),
      );
      const { id } = partition;
      const gaps = lost.map(({ offset }) => ({ id, offset: offset as Offset, count: 1 }));
      const report: SalvageReport = {
        gaps: isListed ? gaps : [],
        hidden: [],
        notes: [],
        lastIndex: 0,
      };
      new Audit(node, survivors, report, new Set()).checkRecords(partition, {
        startOffset: 0 as Offset,
        endOffset: endOffset as Offset,
        records: partition.records.filter((record) => !lost.includes(record)),
      });
    };
  }

  test.each(["body", "header", "header and index"] as const)(
    "lets a damaged %s cost no later write",
    (harm) => {
      damaged("clean", 1, harm)([1]);
      expect(() => damaged("clean", 1, harm)([1, 2])).toThrow("an intact record is kept");
    },
  );

  test("demands that a loss is listed, also after a crash", () => {
    const check = damaged("process", 4, "header");
    expect(() => check([4], { isListed: false })).toThrow("a lost record is in a listed gap");
  });

  test("lets a crash excuse only a torn end of the newest store", () => {
    const prng = new Prng("checker");
    const options = { ...drawOptions(prng), segmentBytesMax: 4096, cleanAfter: millis(60_000) };
    const node = new SoleNode(prng, options);
    const workload = new SalvageWorkload(prng, node, new Model(), 0);
    for (let left = 30; left > 0; left--) workload.produce();
    node.wait(millis(20));
    const image = node.stop("process");
    const frames = framesIn(image).filter(({ head }) => spanOf(head));
    const cutIn = ({ file, position }: PlacedFrame) =>
      new Map(image).set(file, Uint8Array.from(image.get(file) ?? []).slice(0, position + 100));
    const [oldest, newest] = [frames[0], frames.at(-1)] as [PlacedFrame, PlacedFrame];
    checkUndamaged(cutIn(newest));
    expect(() => checkUndamaged(cutIn(oldest))).toThrow("is not replaced");
    const from = SEGMENT_HEADER_BYTES;
    const store = Uint8Array.from(image.get(newest.file) ?? []).fill(0xee, from, from + 8);
    const damaged = new Map(image).set(newest.file, store);
    expect(() => checkUndamaged(damaged)).toThrow("is not replaced");
  });

  test("excuses a lost marker only in the last write", () => {
    const prng = new Prng("checker");
    const options = { ...drawOptions(prng), segmentBytesMax: 1 << 20, cleanAfter: millis(60_000) };
    const node = new SoleNode(prng, options);
    const workload = new SalvageWorkload(prng, node, new Model(), 0);
    for (let left = 5; left > 0; left--) workload.produce();
    const image = node.stop("process");
    const frames = framesIn(image);
    const last = frames.findLast(({ head }) => spanOf(head)) as PlacedFrame;
    const end = last.position + FRAME_HEADER_BYTES + last.head.bodyLength;
    const markers = frames.filter(
      ({ head, position }) => head.kind === "marker" && position < last.position,
    );
    const without = ({ file, position }: PlacedFrame) => {
      const store = Uint8Array.from(image.get(file) ?? []).slice(0, end);
      const kept = [...image].filter(([name]) => !name.endsWith(".index"));
      return new Map(kept).set(file, store.fill(0, position, position + 24));
    };
    const torn = without(markers.at(-1) as PlacedFrame);
    expect(planFor(torn, null)).toMatchObject({ damagedFiles: [last.file] });
    checkUndamaged(torn);
    expect(() => checkUndamaged(without(markers.at(-2) as PlacedFrame))).toThrow("is not replaced");
  });

  test("excuses a corrupt checkpoint, but no other file that a recovery replaces", () => {
    const prng = new Prng("checker");
    const node = new SoleNode(prng, { ...drawOptions(prng), segmentBytesMax: 4096 });
    const append = (draft: Draft) => node.get("appended", appendOf(draft));
    for (let left = 30; left > 0; left--)
      append(draftOf([{ key: new Uint8Array(), value: new Uint8Array(500) }], node.now));
    append(controlDraft({ kind: "trim", startOffset: 20 as Offset }, node.now));
    node.wait(millis(5000));
    const image = node.stop("clean");
    const start = [...image.keys()].sort().find((name) => name.endsWith(".checkpoint")) as string;
    const corrupt = new Map(image).set(start, new Uint8Array(64));
    expect(planFor(corrupt, null)).toMatchObject({ damagedFiles: [start] });
    checkUndamaged(corrupt);
    const missing = new Map([...image].filter(([name]) => name !== start));
    expect(() => checkUndamaged(missing)).toThrow("is not replaced");
    const { file, position } = framesIn(image).find(({ head }) => spanOf(head)) as PlacedFrame;
    corrupt.set(file, Uint8Array.from(image.get(file) ?? []).fill(0xee, position, position + 8));
    expect(() => checkUndamaged(corrupt)).toThrow("is not replaced");
  });

  test("excuses a removed record only if the entry that removed it may be lost", () => {
    const prng = new Prng("checker");
    const options = { ...drawOptions(prng), segmentBytesMax: 1 << 20, cleanAfter: millis(60_000) };
    const node = new SoleNode(prng, options);
    const workload = new SalvageWorkload(prng, node, new Model(), 0);
    for (let left = 3; left > 0; left--) workload.produce();
    for (let left = 3; left > 0; left--) workload.commit();
    const before = new Map(
      [...node.stop("clean")].filter(([name]) => !name.endsWith(".checkpoint")),
    );
    const all = framesIn(before);
    const [removed, kept] = all.filter(({ head }) => spanOf(head)) as [PlacedFrame, PlacedFrame];
    const { file, position } = all.findLast(({ head }) => head.kind === "group") as PlacedFrame;
    const store = Uint8Array.from(before.get(file) ?? []).fill(0xee, position, position + 8);
    const excusedIn = (after: DiskImage) => {
      const frames = all.filter((frame) => frame !== removed);
      const wreck = { before, after, frames, isCleanStop: true, baseIndex: 0 };
      const survivors = new Survivors({ ...wreck, backupIndex: kept.head.index });
      return [removed, kept].map(({ head }) => survivors.hasLostRemovalOf(head.index));
    };
    expect(excusedIn(before)).toEqual([false, false]);
    expect(excusedIn(new Map(before).set(file, store))).toEqual([true, false]);
  });

  test("excuses an unknown owner only if every file that names it is lost", () => {
    const prng = new Prng("checker");
    const node = new SoleNode(prng, drawOptions(prng));
    new SalvageWorkload(prng, node, new Model(), 0).produce();
    const before = node.stop("clean");
    const knowsOwnerWith = (ending: string) => {
      const after = new Map([...before].filter(([name]) => name.endsWith(ending)));
      const wreck = { before, after, frames: framesIn(before), isCleanStop: true };
      return new Survivors({ ...wreck, backupIndex: 0, baseIndex: 0 }).knowsOwner;
    };
    const endings = ["manifest", ".store", ".checkpoint", "hard-state"];
    expect(endings.map(knowsOwnerWith)).toEqual([true, true, true, false]);
  });

  test("trusts what compaction says of every entry since the last recovery", () => {
    const image = new Map(ARCHIVE_MANIFESTS.map((name) => [name, new Uint8Array(8)]));
    const wreck = { before: image, after: image, frames: [], isCleanStop: true };
    const survivors = new Survivors({ ...wreck, backupIndex: 0, baseIndex: 5 });
    expect([5, 6].map((index) => survivors.knowsCompactionOf(index))).toEqual([false, true]);
  });

  test("lets `default` end early only at a lost record, and only to keep more", () => {
    const endAt =
      (earlyEnd: number, lost: number, supplied = -1) =>
      () => {
        const partition = new Model().default;
        for (let offset = 0; offset < 9; offset++)
          partition.add({ index: offset, offset }, [{ key: "", value: "" }]);
        const isWhole = (index: number) => index !== lost && index !== supplied;
        const hasLostRemovalOf = (_: number) => false;
        const survivors = { isWhole, hasLostRemovalOf, tornIndex: Infinity, backupIndex: supplied };
        const gaps = [{ id: partition.id, offset: lost as Offset, count: 1 }];
        const report = { gaps, hidden: [], notes: [], lastIndex: 0, earlyEnd };
        new Audit({} as never, survivors as Survivors, report, new Set()).checkEarlyEnd(partition);
      };
    endAt(5, 5)();
    expect(endAt(4, 5)).toThrow("default ends at a lost record");
    expect(endAt(4, 4)).toThrow("default keeps its longer run");
    // A damaged record that the backup supplies does not end a run.
    endAt(5, 5, 3)();
    expect(endAt(3, 5, 3)).toThrow("default ends at a lost record");
    expect(endAt(4, 4, 3)).toThrow("default keeps its longer run");
  });

  test("takes only the last write before a crash for torn", () => {
    const check = damaged("process", 4, "header");
    expect(() => check([4], { endOffset: 4 })).toThrow("no offset is used twice");
  });
});
