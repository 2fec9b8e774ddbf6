// Compares what a running node keeps in memory with its disk, and its parts with each other. A
// stale value or a job that never ends does harm only if a rare situation follows before the next
// crash. This check needs no such luck.

import type { EntryHead } from "../../src/base/entry.ts";
import type { LogIndex } from "../../src/base/ids.ts";
import { checkpointFile } from "../../src/log/file-names.ts";
import { paddedLength } from "../../src/log/frame.ts";
import type { LogMemory } from "../../src/log/memory.ts";
import { isTrimmed, knownTrim, lesser, mayDrop } from "../../src/log/trimmed.ts";
import type { NodeMemory } from "../../src/node/memory.ts";
import { keptFromIn, startOffsetIn } from "../../src/state/checkpoint.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { DiskWatch } from "./disk-watch.ts";
import type { Property, Report } from "./violation.ts";
import type { WatchedFile } from "./watched-file.ts";

/** PERF: a wrong value usually stays, so few turns are checked. */
const TURNS_A_LOOK = 150;
/** After an unusual event it may be overwritten soon. */
const TURNS_AFTER_EVENT = 6;

type Segment = LogMemory["segments"][number];
type WatchedDisk = Pick<DiskWatch, "file" | "noted">;
/** What is compared, its value in one place, and its value in the other. */
type Comparison = readonly [what: string, own: unknown, expected: unknown];

export class MemoryWatch {
  /** Recovery may write corrupt bytes again, and the watch of a store then ends before them. */
  readonly #mayRot: boolean;
  readonly #report: Report;
  /** By place: the turns until the next look. */
  readonly #turnsLeft: number[] = [];

  constructor({ mishaps }: Pick<Plan, "mishaps">, report: Report) {
    this.#mayRot = mishaps.some(({ kind }) => kind === "bit-rot");
    this.#report = report;
  }

  /** Something unusual happened, such as an error of the disk or a truncation. */
  lookSoon({ place }: Computer): void {
    this.#turnsLeft[place] = Math.min(this.#turnsLeft[place] ?? 0, TURNS_AFTER_EVENT);
  }

  /** Looks after the next turn, whether the disk is busy or not. */
  failed({ place }: Computer): void {
    this.#turnsLeft[place] = 1;
  }

  afterTurn(node: Computer, disk: WatchedDisk): void {
    const left = (this.#turnsLeft[node.place] ?? 0) - 1;
    this.#turnsLeft[node.place] = left;
    if (left === 0 || (left < 0 && !node.disk.isBusy)) this.look(node, disk);
  }

  look(node: Computer, disk: WatchedDisk): void {
    const { host, name } = node;
    const memory = host?.memory() ?? null;
    if (host === null || memory === null) return;
    this.#compare(node, "memory-agrees", partsOf(memory));
    if (node.disk.isBusy || host.mail().disk > 0) return;
    this.#turnsLeft[node.place] = TURNS_A_LOOK;
    const { room, isReserved } = host.log();
    // A disk is full for a short time, and much happens then.
    if (room === "full") this.lookSoon(node);
    const forgotten = findForgotten(memory.log, room === "full", disk);
    if (forgotten !== null)
      this.#report({
        property: forgotten.property,
        facts: [`the disk of ${name} is idle`, forgotten.fact],
        node: name,
      });
    if (room === "full" || !isReserved) return;
    const [unfinished] = unfinishedIn(memory);
    if (unfinished !== undefined) {
      const facts = [`the disk of ${name} is idle and has room`, unfinished] as const;
      this.#report({ property: "work-ends", facts, node: name });
    } else if (!node.disk.hasLied && !node.disk.hasMisread)
      this.#compare(
        node,
        "memory-true",
        filesOf(memory.log, disk, new Set(node.disk.files), this.#mayRot),
      );
  }

  #compare({ name }: Computer, property: Property, all: readonly Comparison[]): void {
    const wrong = all.find(([, own, expected]) => own !== expected);
    if (wrong === undefined) return;
    const [what, own, expected] = wrong;
    const where = property === "memory-true" ? "on its disk" : "in its log";
    const first = `${name} remembers ${what} as ${own}`;
    this.#report({ property, facts: [first, `${where} it is ${expected}`], node: name });
  }
}

/** Raft and the state against the log. They agree after each turn. */
function partsOf({ log, raft, end, committed }: NodeMemory): Comparison[] {
  const { lastIndex, lastTerm, endOffset, commitIndex } = raft.status();
  const active = log.segments.at(-1) as Segment;
  const all: Comparison[] = [
    ["Raft's start", raft.startIndex, log.start.index],
    ["Raft's last index", lastIndex, log.end.index],
    ["Raft's last term", lastTerm, log.end.term],
    ["Raft's end offset", endOffset, log.end.endOffset],
    ["the state's last index", end.index, log.end.index],
    ["the state's last term", end.term, log.end.term],
    ["the state's end offset", end.endOffset, log.end.endOffset],
    ["the state's commit index", committed.index, commitIndex],
    // Zeros ahead are written from there.
    ["the active store's size", active.storeFileBytes, Math.max(active.storeFileBytes, active.end)],
  ];
  for (const [nth, { term, firstIndex }] of log.termRuns.entries()) {
    const last = (log.termRuns[nth + 1]?.firstIndex ?? log.end.index + 1) - 1;
    if (last <= log.start.index) continue;
    for (const index of [Math.max(firstIndex, log.start.index + 1), last] as LogIndex[]) {
      const known = raft.termAt(index);
      if (known !== term) all.push([`Raft's term of entry ${index}`, known, term]);
    }
  }
  return all;
}

/** Work that could go on only if the disk completed something. */
function unfinishedIn(memory: NodeMemory): string[] {
  const { log, raft, isBackingUp, appliedIndex, committed, checkpointAwaits, readsAgain } = memory;
  const isBehind = appliedIndex !== null && appliedIndex < committed.index && !readsAgain;
  const isWaiting = checkpointAwaits !== null && !readsAgain;
  const work = Object.keys(log.work).filter((name) => log.work[name]);
  return [
    ...work.map((name) => `its log has unfinished work: ${name}`),
    ...(isBehind ? [`its state machine is at entry ${appliedIndex} of ${committed.index}`] : []),
    ...(isWaiting ? [`a checkpoint waits at entry ${checkpointAwaits}`] : []),
    ...(raft.isDiskStuck ? ["Raft regards it as hung"] : []),
    ...(log.isPinned && !isBackingUp ? ["files are kept for a backup that has ended"] : []),
    ...(!log.isPinned && isBackingUp ? ["no files are kept for a backup"] : []),
  ];
}

/** Work that a log could begin now, on a full disk too. No later event may come to remind it. */
function findForgotten(
  log: LogMemory,
  isFull: boolean,
  disk: WatchedDisk,
): { readonly property: Property; readonly fact: string } | null {
  const { space, work, segments } = log;
  if (isFull && !space.hasWaiters && !space.lacksReserve)
    return { property: "work-ends", fact: "it counts as full, but nothing waits for room" };
  if (space.wantsReserve && !work["writing"])
    return {
      property: "work-ends",
      fact: "there may be room for its reserve, but it does not try",
    };
  if (log.isPinned || work["lock"] || work["installation"] || segments.length < 2) return null;
  const read = (index: LogIndex) => disk.file(checkpointFile(index))?.checkpoint ?? null;
  const first = segments[0] as Segment;
  const index = log.checkpoints.find((each) => each >= Math.max(first.lastIndex, log.start.index));
  const base = index === undefined ? null : read(index);
  if (base === null || !mayDrop(log.trimmed, base.at)) return null;
  // Files go once the next start would know of the trim.
  const newest = read(log.checkpoints.at(-1) as LogIndex)?.state ?? null;
  const known = knownTrim({ startOffsetIn, keptFromIn }, newest, (isFull && disk.noted) || {});
  const removable = lesser(log.trimmed, known);
  if (!isTrimmed(removable) || !mayDrop(removable, base.at)) return null;
  const fact = `it keeps ${first.store}, but the log could begin at its checkpoint ${index}`;
  return { property: "trim-applied", fact };
}

function filesOf(
  log: LogMemory,
  disk: WatchedDisk,
  files: ReadonlySet<string>,
  mayRot: boolean,
): Comparison[] {
  const { term = 0, votedFor = null } = disk.noted?.hardState ?? {};
  const all: Comparison[] = [
    ["its term", log.hardState.term, term],
    ["its vote", log.hardState.votedFor, votedFor],
    ["the last written entry", log.end.index, log.segments.at(-1)?.lastIndex],
  ];
  const exists = (file: string) => {
    if (disk.file(file) === null) all.push([file, "a file", "missing"]);
  };
  if (log.segments.at(-1)?.isSealed) all.push(["the active segment", "sealed", "written to"]);
  for (const { head, segment } of log.corruptEntries)
    if (!log.segments.includes(segment)) all.push([`entry ${head.index}`, "corrupt", "replaced"]);
  for (const index of log.checkpoints) exists(checkpointFile(index));
  for (const segment of log.segments) {
    exists(segment.store);
    if (segment.hasTopicFile) exists(segment.topicName);
    const corrupt = log.corruptEntries.filter((entry) => entry.segment === segment);
    all.push([`the corrupt entries of ${segment.store}`, segment.corruptCount, corrupt.length]);
    all.push([segment.indexName, segment.hasIndexFile, files.has(segment.indexName)]);
    all.push([segment.seal, segment.isSealed, files.has(segment.seal)]);
    const store = disk.file(segment.store);
    // An operator may have cut a store that the node has not read since its start.
    if (store === null || segment.isUnread) continue;
    const isCorrupt = mayRot && store.frames.length < segment.count;
    const wrong = isCorrupt ? null : differenceOf(segment, store);
    if (wrong !== null) all.push([`${wrong[0]} of ${segment.store}`, wrong[1], wrong[2]]);
  }
  return all;
}

function differenceOf(segment: Segment, { frames }: WatchedFile): Comparison | null {
  const [first, last] = [frames[0], frames.at(-1)];
  if (segment.count !== frames.length) return ["the entries", segment.count, frames.length];
  if (first === undefined || last === undefined) return null;
  const end = last.position + paddedLength(last.end - last.position);
  if (segment.end < end) return ["the end", segment.end, end];
  if (segment.baseOffset !== first.head.offset)
    return ["the first offset", segment.baseOffset, first.head.offset];
  // A seal does not say whether its segment sets time back.
  const setBackTo = segment.isReleased && segment.setBackTo === null ? null : setBackBy(last.head);
  if (segment.setBackTo !== setBackTo) return ["the new log time", segment.setBackTo, setBackTo];
  if (segment.isReleased) return null;
  const { index, offset } = last.head;
  const all: Comparison[] = [
    ["the first time", segment.firstTimestamp, first.head.timestamp],
    ["the last position", segment.positionOf(index), last.position],
    ["the last offset", segment.offsetOf(index), offset],
    ["records of topics", segment.hasTopics, frames.some(({ head }) => "partition" in head)],
  ];
  return all.find(([, own, expected]) => own !== expected) ?? null;
}

function setBackBy({ kind, timestamp }: EntryHead): number | null {
  return kind === "clock" ? timestamp : null;
}
