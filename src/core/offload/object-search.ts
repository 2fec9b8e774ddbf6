// Finds the object with an offset or a time. The state lists a topic's objects but not their
// offsets, so a search reads directories: each says whether to look before it, in it or after it.
// A search keeps no state. It starts anew from the cached directories whenever it is asked.

import { type Fault, isFault } from "../base/faults.ts";
import { after, type Instant, millis, type Offset } from "../base/ids.ts";
import { NO_REACH, type Reach, reaches } from "../entries/offload.ts";
import type { ObjectRow, OffloadedPartition, OffloadedTopic } from "../state/offload-checkpoint.ts";
import {
  type BadObject,
  type CachedDirectory,
  countBefore,
  type ObjectDirectories,
} from "./object-directories.ts";
import { withOffsets } from "./object-reads.ts";

/** Between damaged objects, a search asks this many others at once. */
const PROBES_AT_ONCE = 8;
/** A search that has failed asks one more object after each such pause. */
const RETRY_EVERY = millis(1500);

export interface Sought {
  readonly topic: OffloadedTopic;
  readonly partition: OffloadedPartition;
}

interface FoundObject {
  readonly nth: number;
  readonly directory: CachedDirectory;
}

/** The object is one of those from `low` to `high`, whose reaches lie between the two given. */
interface Range {
  low: number;
  high: number;
  below: Reach;
  above: Reach;
}

export class ObjectSearch {
  readonly #directories: ObjectDirectories;
  readonly #probesAtOnce: number;

  constructor(directories: ObjectDirectories, probesAtOnce: number = PROBES_AT_ONCE) {
    this.#probesAtOnce = probesAtOnce;
    this.#directories = directories;
  }

  find(now: Instant, sought: Sought, wanted: Reach): FoundObject | Fault | "loading" {
    const { topic, partition } = sought;
    const range = this.#narrow(sought, wanted);
    const probe = probeIn(range, topic.objects, wanted);
    const bad = within(range, topic.objects, this.#directories.badObjects(now, topic.id));
    const detours =
      bad.length === 0 ? [] : detoursIn(range, topic.objects, bad, this.#probesAtOnce);
    for (const nth of detours) {
      const directory = this.#directories.get(now, topic, nth, partition.id);
      if (directory !== "loading" && !isFault(directory)) return { nth, directory };
    }
    if (detours.length > 0) return "loading";
    const directory = this.#directories.get(now, topic, probe, partition.id);
    if (directory === "loading") return directory;
    if (!isFault(directory)) return { nth: probe, directory };
    this.#retryOne(now, topic, range, bad);
    // The records count as damaged only if every object that may have them is.
    const fault = bad.find((each) => each.fault.code !== "damaged")?.fault ?? directory;
    const firstOffset = Math.max(range.below.endOffset, partition.startOffset) as Offset;
    return withOffsets(fault, { firstOffset, endOffset: range.above.endOffset });
  }

  /** Asks an object that was never asked, or else the one that failed longest ago. */
  #retryOne(now: Instant, topic: OffloadedTopic, range: Range, bad: readonly BadObject[]): void {
    if (bad.some(({ failedAt }) => now < after(failedAt, RETRY_EVERY))) return;
    const oldest = bad.reduce((a, b) => (b.failedAt < a.failedAt ? b : a));
    const [nth = countBefore(topic.objects, oldest.index)] = untriedIn(
      range,
      topic.objects,
      bad,
      1,
    );
    this.#directories.get(now, topic, nth, null);
  }

  /** What the cached directories leave open. One of them is in the range only if it is the answer. */
  #narrow({ topic, partition }: Sought, wanted: Reach): Range {
    // The directories of dropped objects may still be cached, and have the offsets of later ones.
    const oldest: number = (topic.objects[0] as ObjectRow).index;
    let low = { name: "", index: oldest, reach: { ...NO_REACH, endOffset: partition.startOffset } };
    let high = { name: "", index: Number.MAX_SAFE_INTEGER, reach: partition as Reach };
    for (const [name, { topicId, index, partitions }] of this.#directories.cached) {
      if (topicId !== topic.id || index < low.index || index > high.index) continue;
      const { before = NO_REACH, after = NO_REACH } = partitions.get(partition.id) ?? {};
      if (!reaches(after, wanted)) low = { name, index: index + 1, reach: after };
      else if (reaches(before, wanted)) high = { name, index: index - 1, reach: before };
      else low = high = { name, index, reach: after };
    }
    this.#directories.touch(low.name);
    this.#directories.touch(high.name);
    const first = Math.min(countBefore(topic.objects, low.index), topic.objects.length - 1);
    const last = Math.max(first, countBefore(topic.objects, high.index + 1) - 1);
    return { low: first, high: last, below: low.reach, above: high.reach };
  }
}

function within(
  { low, high }: Range,
  objects: readonly ObjectRow[],
  bad: readonly BadObject[],
): BadObject[] {
  const [first, last] = [objects[low] as ObjectRow, objects[high] as ObjectRow];
  return bad.slice(countBefore(bad, first.index), countBefore(bad, last.index + 1));
}

/**
 * The objects to ask in place of bad ones. Those mostly form one run, so the search halves what lies
 * on each side of them. If the store is away, the two ends of the range show that in one round.
 */
function detoursIn(
  range: Range,
  objects: readonly ObjectRow[],
  bad: readonly BadObject[],
  countMax: number,
): number[] {
  const { low, high } = range;
  const first = countBefore(objects, (bad[0] as BadObject).index);
  const last = countBefore(objects, (bad.at(-1) as BadObject).index);
  const beside = [
    ...(last < high ? [high, (last + high + 1) >>> 1] : []),
    ...(first > low ? [low, (low + first) >>> 1] : []),
  ];
  if (beside.length > 0) return beside;
  const damaged = bad.filter(({ fault }) => fault.code === "damaged");
  const mayBeAway = 2 * damaged.length < bad.length && high - low > countMax;
  return mayBeAway ? [] : untriedIn(range, objects, bad, countMax);
}

/** The first few. */
function untriedIn(
  { low, high }: Range,
  objects: readonly ObjectRow[],
  bad: readonly BadObject[],
  countMax: number,
): number[] {
  const untried: number[] = [];
  for (let nth = low; nth <= high && untried.length < countMax; nth++)
    if (objects[nth]?.index !== bad[nth - low - untried.length]?.index) untried.push(nth);
  return untried;
}

/**
 * Guesses as if records arrived at an even rate, which mostly hits within three probes. One range in
 * three is halved instead, so that uneven rates cost a logarithm at worst.
 */
function probeIn(range: Range, objects: readonly ObjectRow[], wanted: Reach): number {
  const { low, high, below, above } = range;
  const isFirst = high - low + 1 === objects.length;
  if (!isFirst && (low + 2 * high) % 3 === 0) return Math.floor((low + high) / 2);
  const by = wanted.logTime > 0 ? "logTime" : wanted.recordTime > 0 ? "recordTime" : "endOffset";
  const from = by === "endOffset" ? below[by] : below[by] || (objects[low] as ObjectRow).newestAt;
  const part = (wanted[by] - 1 - from) / Math.max(1, above[by] - from);
  return Math.max(low, Math.min(high, low + Math.floor(part * (high - low + 1))));
}
