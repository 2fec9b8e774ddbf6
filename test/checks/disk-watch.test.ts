// The observer of a disk, with a simulated disk that really loses what was not synced.

import { beforeEach, describe, expect, it } from "vitest";
import { DiskWatch } from "../../sim/checks/disk/disk-watch.ts";
import type { DiskProfile } from "../../sim/plan/plan.ts";
import { SimDisk } from "../../sim/world/sim-disk.ts";
import { Timeline } from "../../sim/world/timeline.ts";
import { EMPTY_BYTES } from "../../src/base/bytes.ts";
import type { DiskOperation } from "../../src/base/disk.ts";
import {
  type Entry,
  type EntryHead,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../src/base/entry.ts";
import type { LogIndex, MemberId, Offset, OpId, Position, Term } from "../../src/base/ids.ts";
import { Prng } from "../../src/base/prng.ts";
import { encodeCheckpoint } from "../../src/log/checkpoint.ts";
import {
  checkpointFile,
  HARD_STATE_FILE,
  installFile,
  storeFile,
} from "../../src/log/file-names.ts";
import { encodeSlot, HARD_STATE_FILE_BYTES, SLOT_POSITIONS } from "../../src/log/hard-state.ts";
import { encodeSegmentHeader, SEGMENT_HEADER_BYTES } from "../../src/log/segment-header.ts";
import { entry, first } from "./cluster.ts";
import { FRAME_BYTES, frameOf } from "./frames.ts";

const PROFILE: DiskProfile = {
  operationMeanMicros: 10,
  syncMeanMicros: 10,
  slowPerMille: 0,
  capacityBytes: 0,
};
const STORE = storeFile(1 as LogIndex);
const N2 = "n2" as MemberId;

/** A disk under watch; operations complete one after another, at once. */
class Bench {
  readonly timeline = new Timeline();
  readonly seen: EntryHead[] = [];
  /** What became of files, one word each. */
  readonly reported: string[] = [];
  /** The indexes of entries that a crash or a fault took. */
  readonly destroyed: number[] = [];
  readonly disk: SimDisk;
  readonly watch: DiskWatch;
  /** Whether the last operation took away what was certain. */
  hasLost = false;
  #opId = 0;

  constructor() {
    const witness = {
      submitted: () => undefined,
      reached: () => true,
      applied: (operation: DiskOperation) => {
        this.hasLost = this.watch.completed(operation);
        return true;
      },
    };
    this.disk = new SimDisk(this.timeline, PROFILE, new Prng("bench"), witness);
    this.disk.attach({ diskDone: () => undefined });
    this.watch = new DiskWatch(this.disk, {
      wrote: (head) => void this.seen.push(head),
      checkpointed: ({ at }, isInstall) => {
        this.reported.push(`${isInstall ? "installs" : "checkpoint"} ${at.index}`);
      },
      leaves: ({ index }) => void this.reported.push(`leaves ${index}`),
      destroyed: ({ index }) => void this.destroyed.push(index),
      trimmed: ({ index }) => void this.reported.push(`trimmed to ${index}`),
      outlived: (index, older) => void this.reported.push(`${older} outlives ${index}`),
      vanished: (_file, { index }) => void this.reported.push(`vanished with ${index}`),
    });
  }

  do(text: OperationWords): void {
    this.disk.submit({ ...text, opId: this.#opId++ as OpId } as DiskOperation);
    this.timeline.advance();
  }

  write(file: string, position: number, ...parts: Uint8Array[]): void {
    this.do({ kind: "write-at", file, position: position as Position, parts });
  }

  sync(file: string): void {
    this.do({ kind: "sync", file });
  }

  /** A store file with its header, and a hard state, all durable. */
  begin(): void {
    this.do({ kind: "create", file: STORE });
    const [clusterId, instanceId] = ["0".repeat(32), "1".repeat(32)];
    this.write(STORE, 0, encodeSegmentHeader({ before: LOG_START, clusterId, instanceId }));
    this.sync(STORE);
    this.do({ kind: "create", file: HARD_STATE_FILE });
    this.write(HARD_STATE_FILE, 0, new Uint8Array(HARD_STATE_FILE_BYTES));
    this.sync(HARD_STATE_FILE);
    this.do({ kind: "sync-dir" });
  }

  /** Entries one after another from `position` on; returns where they end. */
  append(position: number, ...entries: Entry[]): number {
    const frames = entries.map(frameOf);
    this.write(STORE, position, ...frames);
    return position + frames.reduce((length, frame) => length + frame.length, 0);
  }

  vote(
    slot: 0 | 1,
    sequence: number,
    term: number,
    vote: MemberId | null,
    cut: number | null = null,
  ) {
    const bytes = encodeSlot({
      hardState: { term: term as Term, votedFor: vote },
      founding: null,
      sequence,
      truncateFrom: cut as LogIndex | null,
      durableIndex: 0 as LogIndex,
    });
    this.write(HARD_STATE_FILE, SLOT_POSITIONS[slot], bytes);
  }

  /** Another store that begins after `before`, with this one entry, all durable. */
  beginStore(before: LogPoint, ...entries: Entry[]): void {
    const file = storeFile((before.index + 1) as LogIndex);
    const header = { before, clusterId: "0".repeat(32), instanceId: "1".repeat(32) };
    this.do({ kind: "create", file });
    this.write(file, 0, encodeSegmentHeader(header), ...entries.map(frameOf));
    this.sync(file);
    this.do({ kind: "sync-dir" });
  }

  /** A checkpoint after that entry, written aside; under its name, but not durably so. */
  checkpoint(at: LogPoint, to = checkpointFile(at.index)): void {
    const file = `${to}.tmp`;
    this.do({ kind: "create", file });
    this.write(file, 0, ...encodeCheckpoint({ at, state: EMPTY_BYTES }));
    this.sync(file);
    this.do({ kind: "rename", from: file, to });
  }

  unlink(file: string): void {
    this.do({ kind: "unlink", file });
  }

  term(index: number): number | null {
    return this.watch.certainTermAt(index as LogIndex);
  }
}

type OperationWords = DiskOperation extends infer Operation
  ? Operation extends DiskOperation
    ? Omit<Operation, "opId">
    : never
  : never;

let bench: Bench;
beforeEach(() => {
  bench = new Bench();
  bench.begin();
});

describe("the observer of a disk", () => {
  it("counts an entry as durable only after the sync that covers it", () => {
    bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0), entry(2, 3));
    expect(bench.seen.map(({ index }) => index)).toEqual([1, 2]);
    expect(bench.term(1)).toBeNull();
    bench.sync(STORE);
    expect(bench.term(1)).toBe(3);
    expect(bench.term(2)).toBe(3);
    expect(bench.term(3)).toBeNull();
  });

  it("counts nothing as durable in a file whose name is not durable", () => {
    const second = storeFile(2 as LogIndex);
    bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0));
    bench.sync(STORE);
    bench.do({ kind: "create", file: second });
    const before = { ...LOG_START, index: 1 as LogIndex, term: 3 as Term, endOffset: 1 as never };
    const header = { before, clusterId: "0".repeat(32), instanceId: "1".repeat(32) };
    bench.write(second, 0, encodeSegmentHeader(header), frameOf(entry(2, 3)));
    bench.sync(second);
    expect(bench.term(2)).toBeNull();
    bench.do({ kind: "sync-dir" });
    expect(bench.term(2)).toBe(3);
  });

  it("drops what is overwritten, and reports that it was durable", () => {
    const end = bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0), entry(2, 3));
    bench.sync(STORE);
    expect(bench.term(2)).toBe(3);
    bench.write(STORE, SEGMENT_HEADER_BYTES + FRAME_BYTES, new Uint8Array(end));
    expect(bench.hasLost).toBe(true);
    expect(bench.term(2)).toBeNull();
    expect(bench.term(1)).toBe(3);
    bench.append(SEGMENT_HEADER_BYTES + FRAME_BYTES, first(2, 4, 3));
    bench.sync(STORE);
    expect(bench.term(2)).toBe(4);
  });

  it("keeps what is written again with the same bytes", () => {
    bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0));
    bench.sync(STORE);
    expect(bench.term(1)).toBe(3);
    bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0));
    expect(bench.hasLost).toBe(false);
    expect(bench.term(1)).toBe(3);
  });

  it("does not count an entry that does not follow the one before", () => {
    bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0), entry(3, 3));
    bench.sync(STORE);
    expect(bench.term(1)).toBe(3);
    expect(bench.term(3)).toBeNull();
  });

  it("counts an entry as lost when a truncation that covers it is recorded", () => {
    bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0), entry(2, 3));
    bench.sync(STORE);
    bench.vote(0, 1, 5, null, 2);
    expect(bench.term(2)).toBeNull();
    expect(bench.term(1)).toBe(3);
    bench.sync(HARD_STATE_FILE);
    bench.vote(1, 2, 5, null);
    expect(bench.term(2)).toBeNull();
    bench.sync(HARD_STATE_FILE);
    expect(bench.term(2)).toBe(3);
  });

  it("checks that a truncation removed its entries durably before it is reported as done", () => {
    const cutAt = SEGMENT_HEADER_BYTES + FRAME_BYTES;
    const begin = () => {
      bench = new Bench();
      bench.begin();
      bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0), entry(2, 3), entry(3, 3));
      bench.sync(STORE);
      bench.vote(0, 1, 5, null, 2);
      bench.sync(HARD_STATE_FILE);
    };
    begin();
    bench.write(STORE, cutAt, new Uint8Array(2 * FRAME_BYTES));
    bench.sync(STORE);
    bench.vote(1, 2, 5, null);
    expect(bench.watch.takeLeftover()).toBeNull();

    begin();
    bench.vote(1, 2, 5, null);
    expect(bench.watch.takeLeftover()).toBe(`entry 2@3 is still in ${STORE}`);

    begin();
    bench.write(STORE, cutAt, new Uint8Array(2 * FRAME_BYTES));
    bench.vote(1, 2, 5, null);
    expect(bench.watch.takeLeftover()).toBe(
      `a power loss now could bring back bytes ${cutAt} to ${cutAt + 2 * FRAME_BYTES} of ${STORE}`,
    );
    expect(bench.watch.takeLeftover()).toBeNull();
  });

  it("has the hard state that a power loss would leave", () => {
    expect(bench.watch.hardState).toEqual({ term: 0, votedFor: null });
    bench.vote(0, 1, 5, N2);
    expect(bench.watch.hardState.term).toBe(0);
    bench.sync(HARD_STATE_FILE);
    expect(bench.watch.hardState).toEqual({ term: 5, votedFor: "n2" });
    bench.vote(1, 2, 6, null);
    expect(bench.watch.hardState).toEqual({ term: 5, votedFor: "n2" });
    bench.sync(HARD_STATE_FILE);
    expect(bench.watch.hardState).toEqual({ term: 6, votedFor: null });
  });

  it("reports after a crash what was durable and still exists", () => {
    const end = bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0), entry(2, 3));
    bench.sync(STORE);
    bench.append(end, entry(3, 3));
    bench.disk.crash("process");
    expect(bench.watch.reload()).toEqual({ index: 2, term: 3 });
    // The page cache has the third still, and a sync makes it certain.
    expect(bench.term(3)).toBeNull();
    bench.disk.attach({ diskDone: () => undefined });
    bench.sync(STORE);
    expect(bench.term(3)).toBe(3);
    bench.disk.crash("power");
    expect(bench.watch.reload()).toEqual({ index: 3, term: 3 });
  });

  it("reads the entries with their bytes, in order", () => {
    bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0), entry(2, 3));
    const read = [...bench.watch.entries()];
    expect(read.map(({ head }) => head.index)).toEqual([1, 2]);
    expect(read.map(({ frame }) => frame.length)).toEqual([FRAME_BYTES, FRAME_BYTES]);
  });
});

describe("the observer of a disk that is trimmed", () => {
  const [one, two, three] = [first(1, 3, 0), entry(2, 3), entry(3, 3)];
  const [afterOne, afterTwo] = [pointAfter(one), pointAfter(two)];

  beforeEach(() => {
    bench.append(SEGMENT_HEADER_BYTES, one);
    bench.sync(STORE);
    bench.beginStore(afterOne, two, three);
    expect(bench.term(3)).toBe(3);
  });

  it("accepts the removal of a store that a durable checkpoint covers, and has that checkpoint", () => {
    bench.checkpoint(afterTwo);
    bench.do({ kind: "sync-dir" });
    bench.unlink(STORE);
    expect(bench.reported).toEqual(["checkpoint 2", "leaves 1", "trimmed to 1"]);
    expect([bench.hasLost, bench.term(3), bench.term(2)]).toEqual([false, 3, 3]);
    // Of what is gone only a log with this entry can tell the term.
    expect(bench.term(1)).toBeNull();
    const before = (index: LogIndex, lastTerm: Term) => (index + 10 * lastTerm) as Term;
    expect(bench.watch.certainTermAt(1 as LogIndex, before)).toBe(31);
    expect(bench.watch.base).toEqual(afterTwo);
    bench.disk.crash("power");
    expect(bench.watch.reload()).toEqual({ index: 3, term: 3 });
    expect(bench.term(3)).toBe(3);
  });

  it("knows a store that could go, and the newest checkpoint", () => {
    const { endOffset } = afterOne;
    expect(bench.watch.needlessStore(endOffset)).toBeNull();
    bench.checkpoint(afterOne);
    expect(bench.watch.needlessStore((endOffset - 1) as Offset)).toBeNull();
    expect(bench.watch.needlessStore(endOffset)).toBe(STORE);
    bench.checkpoint(afterTwo);
    bench.unlink(checkpointFile(afterOne.index));
    expect(bench.reported.at(-1)).toBe("checkpoint 2");
    bench.checkpoint(pointAfter(three));
    bench.unlink(checkpointFile(3 as LogIndex));
    expect(bench.reported.at(-1)).toBe("2 outlives 3");
  });

  it("reports the log as lost when no checkpoint covers a removed store", () => {
    bench.unlink(STORE);
    expect(bench.reported).toEqual(["leaves 1", "vanished with 1"]);
    expect([bench.hasLost, bench.term(3)]).toEqual([true, null]);
  });

  it("ignores a checkpoint whose name is not durable", () => {
    bench.checkpoint(afterTwo);
    bench.unlink(STORE);
    expect(bench.reported.at(-1)).toBe("vanished with 1");
    expect(bench.term(3)).toBeNull();
  });

  it("ignores a checkpoint from before the end of the store", () => {
    bench.beginStore(pointAfter(three), entry(4, 3));
    bench.checkpoint(afterOne);
    bench.do({ kind: "sync-dir" });
    bench.unlink(STORE);
    expect(bench.reported.at(-1)).toBe("trimmed to 1");
    bench.unlink(storeFile(2 as LogIndex));
    expect(bench.reported.at(-1)).toBe("vanished with 3");
  });

  it("accepts the removal of a store before a loss when a checkpoint covers both", () => {
    bench.beginStore(pointAfter(three), entry(4, 3));
    bench.checkpoint(pointAfter(three));
    bench.do({ kind: "sync-dir" });
    bench.unlink(storeFile(2 as LogIndex));
    expect(bench.reported.at(-1)).toBe("trimmed to 3");
    expect(bench.watch.keptTermAt(4 as LogIndex)).toBe(3);
    bench.unlink(STORE);
    expect([bench.reported.at(-1), bench.term(4)]).toEqual(["trimmed to 1", 3]);
  });

  it("does not count an entry as lost that the next store also has", () => {
    bench.beginStore(afterTwo, three);
    bench.checkpoint(pointAfter(three));
    bench.do({ kind: "sync-dir" });
    bench.unlink(STORE);
    bench.unlink(storeFile(2 as LogIndex));
    expect(bench.reported.at(-1)).toBe("trimmed to 2");
  });

  it("counts everything as lost with the checkpoint with which the log begins", () => {
    bench.checkpoint(afterTwo);
    bench.do({ kind: "sync-dir" });
    bench.unlink(STORE);
    bench.unlink(checkpointFile(afterTwo.index));
    expect([bench.hasLost, bench.term(3)]).toEqual([true, null]);
  });

  it("accepts the removal of a store at the end", () => {
    bench.vote(0, 1, 5, null, 2);
    bench.sync(HARD_STATE_FILE);
    bench.unlink(storeFile(2 as LogIndex));
    expect(bench.reported).toEqual(["leaves 2", "leaves 3"]);
    expect(bench.term(1)).toBe(3);
  });
});

describe("the observer of a disk on which a snapshot is installed", () => {
  const at = pointAfter(entry(9, 4));
  const INSTALL = installFile(at.index);

  beforeEach(() => {
    bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0), entry(2, 3));
    bench.sync(STORE);
    expect(bench.term(2)).toBe(3);
    bench.checkpoint(at, INSTALL);
  });

  it("has the old log until the snapshot's name is durable", () => {
    expect(bench.reported).toEqual(["installs 9"]);
    expect([bench.term(2), bench.term(9)]).toEqual([3, null]);
    bench.do({ kind: "sync-dir" });
    expect([bench.term(2), bench.term(9), bench.term(10)]).toEqual([null, 4, null]);
  });

  it("accepts the removal of the old log, and counts only the snapshot", () => {
    bench.do({ kind: "sync-dir" });
    bench.unlink(STORE);
    expect(bench.reported.slice(1)).toEqual(["leaves 1", "leaves 2"]);
    bench.beginStore(at, first(10, 5, 4));
    expect([bench.term(9), bench.term(10)]).toEqual([4, null]);
    bench.do({ kind: "rename", from: INSTALL, to: checkpointFile(at.index) });
    expect([bench.term(9), bench.term(10)]).toEqual([4, null]);
    bench.do({ kind: "sync-dir" });
    expect([bench.term(9), bench.term(10)]).toEqual([4, 5]);
  });

  it("has only the snapshot after a crash in between", () => {
    bench.disk.crash("process");
    // Under its name, if only in the cache: the next life begins with it.
    expect(bench.watch.reload()).toMatchObject({ index: 9, term: 4 });
    expect(bench.term(2)).toBe(3);
    bench.disk.attach({ diskDone: () => undefined });
    bench.do({ kind: "sync-dir" });
    bench.unlink(STORE);
    bench.beginStore(at);
    bench.do({ kind: "rename", from: INSTALL, to: checkpointFile(at.index) });
    bench.disk.crash("process");
    expect(bench.watch.reload()).toMatchObject({ index: 9, term: 4 });
    expect(bench.term(9)).toBe(4);
  });
});

it("has the checkpoint that covers lost files (seed 1300508)", () => {
  const bench = new Bench();
  bench.begin();
  bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0));
  bench.sync(STORE);
  const at = pointAfter(entry(9, 4));
  const kept = (index: number) => bench.watch.keptTermAt(index as LogIndex, () => 3 as Term);
  // Entries 2 to 9 were in files that are gone, some lost and some trimmed.
  bench.beginStore(at);
  expect([kept(1), kept(8), kept(9)]).toEqual([3, null, null]);
  bench.checkpoint(at);
  expect(kept(9)).toBeNull();
  bench.do({ kind: "sync-dir" });
  expect([kept(1), kept(8), kept(9), kept(10)]).toEqual([3, 3, 4, null]);
});

it("has the checkpoint behind a second gap", () => {
  const bench = new Bench();
  bench.begin();
  const [middle, at] = [pointAfter(entry(4, 3)), pointAfter(entry(9, 4))];
  const kept = () => bench.watch.keptTermAt(2 as LogIndex, () => 3 as Term);
  bench.beginStore(middle, first(5, 3, 3));
  bench.checkpoint(at);
  bench.do({ kind: "sync-dir" });
  expect(kept()).toBeNull();
  bench.beginStore(at);
  bench.do({ kind: "sync-dir" });
  expect(kept()).toBe(3);
});

it("has the checkpoint that covers a refilled store until the name of that is durable", () => {
  const bench = new Bench();
  bench.begin();
  const at = pointAfter(entry(9, 4));
  const kept = () => bench.watch.keptTermAt(1 as LogIndex, () => 3 as Term);
  bench.beginStore(at);
  bench.checkpoint(at);
  bench.do({ kind: "sync-dir" });
  const copy = `${STORE}.tmp`;
  const [clusterId, instanceId] = ["0".repeat(32), "1".repeat(32)];
  const header = encodeSegmentHeader({ before: LOG_START, clusterId, instanceId });
  bench.do({ kind: "create", file: copy });
  bench.write(copy, 0, header, frameOf(first(1, 3, 0)));
  bench.do({ kind: "rename", from: copy, to: STORE });
  expect(kept()).toBe(3);
  // From now on the store itself counts, and it was never synced.
  bench.do({ kind: "sync-dir" });
  expect(kept()).toBeNull();
  bench.sync(STORE);
  expect(kept()).toBe(3);
});

it("lists the durable entries behind lost files, which a node owes if it cuts them", () => {
  const bench = new Bench();
  bench.begin();
  bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0));
  bench.sync(STORE);
  const at = pointAfter(entry(9, 4));
  const certain = () => [...bench.watch.certainHeads()].map(({ index }) => index);
  bench.beginStore(at, first(10, 5, 4));
  // Without a checkpoint the log cannot open behind the loss.
  expect(certain()).toEqual([1]);
  bench.checkpoint(at);
  bench.do({ kind: "sync-dir" });
  expect(certain()).toEqual([1, 10]);
});

it("still has a corrupt entry after its file was cut short behind it", () => {
  const bench = new Bench();
  bench.begin();
  const end = bench.append(SEGMENT_HEADER_BYTES, first(1, 3, 0));
  bench.append(end, entry(2, 3));
  bench.sync(STORE);
  bench.disk.forge(STORE, SEGMENT_HEADER_BYTES, Uint8Array.of(0xee));
  bench.disk.crash("process");
  bench.disk.tamper(STORE, end, false);
  bench.watch.reload();
  expect([bench.term(1), bench.term(2)]).toEqual([3, null]);
});

it("has the snapshot that covers files from before a loss (seed 1300680)", () => {
  const bench = new Bench();
  bench.begin();
  const [at, installed] = [pointAfter(entry(4, 3)), pointAfter(entry(9, 4))];
  const old = storeFile(5 as LogIndex);
  bench.beginStore(at, first(5, 3, 3));
  bench.unlink(STORE);
  const install = installFile(installed.index);
  bench.checkpoint(installed, install);
  bench.do({ kind: "sync-dir" });
  bench.beginStore(installed);
  bench.do({ kind: "rename", from: install, to: checkpointFile(installed.index) });
  bench.do({ kind: "sync-dir" });
  expect(bench.watch.find(5 as LogIndex)).not.toBeNull();
  expect(bench.watch.keptTermAt(9 as LogIndex)).toBe(4);
  bench.unlink(old);
  expect(bench.watch.keptTermAt(9 as LogIndex)).toBe(4);
});

it("expects nothing of a file that the disk lost (seed 900019)", () => {
  const [one, two, three] = [first(1, 3, 0), entry(2, 3), entry(3, 3)];
  const second = storeFile(2 as LogIndex);
  const leftoverOf = (isLost: boolean) => {
    const bench = new Bench();
    bench.begin();
    bench.append(SEGMENT_HEADER_BYTES, one);
    bench.sync(STORE);
    bench.disk.losses.mayLose = () => isLost;
    bench.disk.losses.arm("names", 1);
    bench.beginStore(pointAfter(one), two);
    bench.beginStore(pointAfter(two), three);
    bench.disk.crash("power");
    bench.watch.reload();
    bench.disk.attach({ diskDone: () => undefined });
    expect(bench.disk.has(second)).toBe(!isLost);
    // The node cuts its log where the second file began.
    bench.vote(0, 1, 5, null, 2);
    bench.unlink(storeFile(3 as LogIndex));
    bench.do({ kind: "sync-dir" });
    bench.vote(1, 2, 5, null);
    return bench.watch.takeLeftover();
  };
  expect(leftoverOf(true)).toBeNull();
  expect(leftoverOf(false)).toBe(`entry 2@3 is still in ${second}`);
});

it("reports the entries of a disk that was emptied, and none that a crash has left", () => {
  const own = new Bench();
  own.begin();
  own.append(SEGMENT_HEADER_BYTES, first(1, 3, 0));
  own.sync(STORE);
  own.disk.crash("power");
  own.watch.reload();
  expect(own.destroyed).toEqual([]);
  own.disk.replace(new Map());
  own.watch.reload();
  expect(own.destroyed).toEqual([1]);
});
