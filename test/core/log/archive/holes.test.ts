// Three copies of an archive, each with its own bounds of runs and packs, repair each other's holes.

import { expect, test } from "vitest";
import { framesIn, isArchiveFile } from "../../../../sim/checks/disk/archived-frames.ts";
import { Copy } from "../../../../sim/fuzzers/archive/copy.ts";
import {
  ALL_PARTITIONS,
  ArchiveHistory,
  COMPACTED,
} from "../../../../sim/fuzzers/archive/history.ts";
import { pointAt } from "../../../../sim/fuzzers/log/log-model.ts";
import { crc32c } from "../../../../src/core/base/encoding/crc32c.ts";
import { type LogIndex, NO_INDEX, type WallMs } from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { spanOf } from "../../../../src/core/entries/entry.ts";
import type { ArchiveGap } from "../../../../src/core/log/archive/gaps.ts";
import { listedAs } from "../../../../src/core/log/archive/table.ts";
import type { LogEvent } from "../../../../src/core/log/protocol.ts";

const PLAIN = ALL_PARTITIONS.find((id) => id !== COMPACTED && id !== 0);

/** A pack or a plain frame on a disk. */
interface Unit {
  readonly file: string;
  readonly position: number;
  readonly end: number;
  readonly id: number | undefined;
  readonly indexes: readonly number[];
  readonly endOffset: number;
}

class Member {
  readonly copy: Copy;
  readonly #history: ArchiveHistory;

  constructor(history: ArchiveHistory, prng: Prng, runBytes: number, isPacked: boolean) {
    this.#history = history;
    this.copy = new Copy(history, prng);
    const { host } = this.copy;
    const sizes = { scanChunkBytes: runBytes, packedFramesMin: 2 };
    const files = { segmentBytesMax: 1 << 20, indexEntriesMax: 1024, reserveBytes: 0, sizes };
    host.overrides = { ...host.overrides, ...files };
    this.#open();
    this.copy.write({ entries: history.entries });
    host.settle();
    this.run({ kind: "roll" });
    this.checkpoint();
    this.run({ kind: "adopt", upTo: this.copy.end });
    if (isPacked) this.merge();
  }

  get gaps(): readonly ArchiveGap[] {
    return this.copy.log.archiveGaps;
  }

  get files(): Map<string, Uint8Array> {
    return new Map([...this.copy.host.disk.readImage()].filter(([file]) => isArchiveFile(file)));
  }

  get checksums(): string[] {
    return [...this.files].map(([file, bytes]) => `${file} ${crc32c(bytes)}`);
  }

  /** The intact ones that the archive keeps. */
  get units(): Unit[] {
    return [...this.files].flatMap(([file, bytes]) => {
      const units = new Map<number, Unit>();
      for (const { head, position, end } of framesIn(file, bytes)) {
        if (listedAs(head) === null) continue;
        const indexes = [...(units.get(position)?.indexes ?? []), head.index];
        const { id, offset = 0, count = 0 } = spanOf(head) ?? {};
        units.set(position, { file, position, end, id, indexes, endOffset: offset + count });
      }
      return [...units.values()];
    });
  }

  #open(): void {
    this.copy.open();
    this.copy.packPolicy = () => "producer";
  }

  run(event: LogEvent): void {
    this.copy.host.step(event);
    this.copy.host.drain();
  }

  checkpoint(): void {
    const [{ entries }, index] = [this.#history, this.copy.end];
    this.run({
      kind: "checkpoint",
      at: pointAt(entries, index),
      state: this.#history.stateAt(index),
    });
  }

  merge(more: Partial<Extract<LogEvent, { kind: "merge" }>> = {}): void {
    const packs = { coldMs: 0, codecIndex: NO_INDEX };
    const { generation } = this.copy.log.merges;
    this.run({ kind: "merge", generation, time: 1 as WallMs, deadMsMax: 0, packs, ...more });
  }

  /** It also drops the tombstones before `before`. */
  compact(before = NO_INDEX): void {
    const compaction = this.#history.compactionUpTo(this.copy.log.start.index, before);
    this.merge({ compaction, deletionsBefore: new Map([[COMPACTED, before]]) });
  }

  /** Changes the files while the log is closed, and lets a scrub find that. */
  change(edit: (image: Map<string, Uint8Array>) => void): void {
    const { disk } = this.copy.host;
    disk.crash("power");
    const image = new Map([...disk.readImage()].map(([file, bytes]) => [file, bytes.slice()]));
    edit(image);
    disk.replace(image);
    this.copy.isHarmed = true;
    this.#open();
    this.run({ kind: "check-sizes" });
    this.run({ kind: "scrub", bytesMax: 1e9 });
  }

  erase(units: readonly Unit[]): void {
    this.change((image) => {
      for (const { file, position, end } of units) image.get(file)?.fill(0xee, position, end);
    });
  }

  /** Asks a peer for each gap, as a node does. */
  askOf(peer: Member, { commitIndex = this.copy.end } = {}): void {
    const { copy } = this;
    for (const range of copy.log.wantedGaps) {
      const target = { kind: "repair", range, commitIndex } as const;
      let answer = copy.ask({ kind: "begin-frames", target, summary: peer.copy.log.summary });
      while (answer.kind === "frames" && answer.wanted !== null) {
        const { after, last } = answer.wanted;
        const read = peer.copy.read({ kind: "kept", after, only: range.only }, last);
        if (read?.through === undefined) break;
        answer = copy.ask({ kind: "frames", after, through: read.through, entries: read.entries });
      }
    }
    this.run({ kind: "mend-archive" });
  }

  expectWhole(): void {
    this.run({ kind: "scrub", bytesMax: 1e9 });
    expect(this.gaps).toEqual([]);
    this.copy.isHarmed = false;
    this.copy.checkAll();
    for (const id of ALL_PARTITIONS) this.copy.checkPartition(id);
  }
}

function clusterOf(seed: string, arePacked: readonly boolean[] = [true, true, true]) {
  const [history, prng] = [new ArchiveHistory(), new Prng(seed)];
  while (history.entries.length < 300) history.extend(prng);
  history.startsAt = () => () => 0 as never;
  const members = [6000, 9000, 14_000].map(
    (runBytes, nth) => new Member(history, prng.fork(`${nth}`), runBytes, arePacked[nth] === true),
  );
  return { history, prng, members: members as [Member, Member, Member] };
}

function repair(members: readonly Member[], rounds = 8): void {
  for (let round = 0; round < rounds; round++)
    for (const member of members)
      for (const peer of members) if (peer !== member) member.askOf(peer);
}

const packsOf = (member: Member, id = PLAIN) =>
  member.units.filter((unit) => unit.id === id && unit.indexes.length > 1);

/** Erases as much as leaves each entry intact on one member. Returns the number of holes. */
function eraseAllButOneCopy(members: readonly Member[], prng: Prng): number {
  const all = members.flatMap((member) => member.units.map((unit) => ({ member, unit })));
  const copies = new Map<number, number>();
  for (const index of all.flatMap(({ unit }) => unit.indexes))
    copies.set(index, (copies.get(index) ?? 0) + 1);
  const chosen = prng.shuffled(all).filter(({ unit: { indexes } }) => {
    if (indexes.some((index) => copies.get(index) === 1)) return false;
    for (const index of indexes) copies.set(index, (copies.get(index) as number) - 1);
    return true;
  });
  for (const member of members)
    member.erase(chosen.flatMap((each) => (each.member === member ? each.unit : [])));
  return chosen.length;
}

test.each([
  ["packed files", [true, true, true]],
  ["adopted segments", [false, false, false]],
  ["both", [true, false, true]],
])("every member gets each entry that is intact on only one: %s", (name, arePacked) => {
  const { members, prng } = clusterOf(name, arePacked);
  // Without packs, that is more than a file lists at a time.
  expect(eraseAllButOneCopy(members, prng)).toBeGreaterThan(arePacked[1] ? 100 : 3 * 64);
  repair(members);
  for (const member of members) member.expectWhole();
});

test("a pack comes in parts from two members, of which neither has all of it", () => {
  const [a, b, c] = clusterOf("parts").members;
  const meets = (one: Unit, other: Unit) =>
    one.indexes.some((each) => other.indexes.includes(each));
  const [ofA, ofB] = [a.units, b.units];
  const [pack, first, second] = packsOf(c)
    .flatMap((own) => ofA.flatMap((one) => ofB.map((other) => [own, one, other] as const)))
    .find(([own, one, other]) => meets(own, one) && meets(own, other) && !meets(one, other)) as [
    Unit,
    Unit,
    Unit,
  ];
  const before = c.checksums;
  a.erase([first]);
  b.erase([second]);
  c.erase([pack]);
  for (const peer of [a, b, a]) c.askOf(peer);
  c.expectWhole();
  expect(c.checksums).toEqual(before);
});

test("a pack that every member has lost keeps no other one from its repair, until it is trimmed", () => {
  const { history, members } = clusterOf("lost");
  const index = packsOf(members[2])[0]?.indexes[0] as number;
  const lost = members.map(
    ({ units }) => units.find((unit) => unit.indexes.includes(index)) as Unit,
  );
  const others = members.map((member, nth) => packsOf(member).at(-1 - 2 * nth) as Unit);
  for (const [nth, member] of members.entries())
    member.erase([lost[nth] as Unit, others[nth] as Unit]);
  repair(members, 2);
  const isOfIndex = ({ after, last }: ArchiveGap) => after < index && index <= last;
  for (const { gaps } of members) expect(gaps.map(isOfIndex)).toEqual([true]);

  const start = Math.max(...lost.map(({ endOffset }) => endOffset));
  history.startsAt = () => (id) => (id === PLAIN ? start : 0) as never;
  history.extend(new Prng("more"));
  for (const member of members) {
    member.copy.write({ entries: history.entries.slice(member.copy.end) });
    member.copy.host.settle();
    member.checkpoint();
    member.run({ kind: "mend-archive" });
    member.expectWhole();
    expect(member.copy.log.summary.asOf).toBe(member.copy.end);
  }
});

test("members that have compacted differently mix their frames in new files", () => {
  const { members } = clusterOf("compacted");
  const [a, b, c] = members;
  b.compact();
  const kept = new Set(b.units.flatMap(({ indexes }) => indexes));
  const shrunk = packsOf(a, COMPACTED).find(
    ({ indexes }) => !indexes.every((each) => kept.has(each)),
  );
  a.erase([shrunk as Unit]);
  b.erase([packsOf(b)[0] as Unit]);
  const [names, { generation }] = [[...a.files.keys()], a.copy.log.merges];
  a.askOf(b);
  expect([...a.files.keys()]).not.toEqual(names);
  // A compaction that was planned before knows nothing of the new frames.
  expect(a.copy.log.merges.generation).toBeGreaterThan(generation);
  b.askOf(c);
  for (const member of members) member.expectWhole();
});

test("no frames are taken that were compacted by entries that do not count here yet", () => {
  const [a, b] = clusterOf("ahead").members;
  b.compact();
  a.erase(packsOf(a, COMPACTED).slice(0, 1));
  a.askOf(b, { commitIndex: (a.copy.end - 1) as LogIndex });
  expect(a.copy.log.wantedGaps).toMatchObject([{ only: COMPACTED }]);
  a.askOf(b);
  a.expectWhole();
});

test("a pack that has lost its tombstones is not mixed with older values", () => {
  const [a, b] = clusterOf("tombstones").members;
  b.compact(b.copy.end);
  a.erase(packsOf(a, COMPACTED).slice(1));
  a.askOf(b);
  expect(a.gaps.filter(({ isUnsound }) => isUnsound)).not.toEqual([]);
  a.askOf(b);
  a.expectWhole();
});

test("a pinned log fills a hole, but copies no file until the pin is gone", () => {
  const [a, b] = clusterOf("pinned").members;
  b.compact();
  a.erase([packsOf(a)[0] as Unit, ...packsOf(a, COMPACTED)]);
  a.run({ kind: "pin", from: 1 as LogIndex });
  a.askOf(b);
  expect(new Set(a.gaps.map(({ only }) => only))).toEqual(new Set([COMPACTED]));
  expect([a.copy.log.wantedGaps, a.copy.log.isRepairCopyDue]).toEqual([[], true]);
  a.run({ kind: "pin", from: null });
  a.run({ kind: "mend-archive" });
  a.expectWhole();
});

test("a file that is cut short gets its end from members whose files have holes", () => {
  const { members } = clusterOf("short");
  const [a, b, c] = members;
  a.change((image) => {
    for (const [file, bytes] of a.files) image.set(file, bytes.slice(0, bytes.length >> 1));
  });
  b.erase(packsOf(b).slice(-1));
  c.erase(packsOf(c, COMPACTED).slice(-1));
  for (let round = 0; round < 8; round++) for (const peer of [b, c]) a.askOf(peer);
  a.expectWhole();
});

test("damage between the kept frames of an adopted segment needs no peer", () => {
  const [a] = clusterOf("between", [false]).members;
  const [[file, bytes]] = [...a.files] as [[string, Uint8Array]];
  const first = a.units[0]?.position as number;
  const ignored = framesIn(file, bytes).find(
    ({ head, position }) => listedAs(head) === null && position > first,
  );
  a.change((image) => image.get(file)?.fill(0xee, ignored?.position, ignored?.end));
  expect(a.gaps).toMatchObject([{ isUnsound: true }]);
  a.copy.isHarmed = false;
  a.copy.checkAll();
  a.run({ kind: "mend-archive" });
  a.expectWhole();
});
