// What a restore to a time could not bring back exactly.

import type { Control } from "../../core/entries/entry.ts";

/** The offsets from the first to the last record that a partition lacks. */
export interface LostOffsets {
  readonly topic: string;
  readonly partition: number;
  readonly startOffset: number;
  /** Infinite if it is unknown, because the topic was deleted. */
  readonly endOffset: number;
}

export interface RewindLosses {
  /** Trimmed, deleted or offloaded after the cut. */
  readonly missing: LostOffsets[];
  /** Like `missing`, but these records may also have been written after the cut. */
  readonly doubtful: LostOffsets[];
  /** Compacted, either before or after the cut: the log does not say when. */
  readonly compacted: LostOffsets[];
  /** Restored as aborted, although their transactions may have been committed before the cut. */
  readonly hidden: LostOffsets[];
  /** The cursors and groups that are restored to an earlier position. */
  readonly rewound: string[];
  /** The topics whose settings of that time are unknown. They have later ones. */
  readonly reconfigured: string[];
  /** A transaction counts as ended by a timeout that its producer had at another time. */
  assumesTimeout?: true;
  /** Topics of that time may have been deleted so long ago that the backup lacks even their names. */
  mayLackTopics?: true;
  /** The last time before the cut at which consumers and transactions are known exactly. */
  exactUntil?: string;
  /** Trims that let the partitions begin after `missing`, since readers would wait for those records. */
  readonly trims: Control[];
}

export function describeGap({ topic, partition, startOffset, endOffset }: LostOffsets): string {
  const last = endOffset - 1;
  const some = last === startOffset ? `offset ${last}` : `offsets ${startOffset} to ${last}`;
  const offsets = endOffset === Infinity ? `any from offset ${startOffset}` : some;
  return `  topic ${topic}, partition ${partition}: ${offsets}`;
}

/** Each kind of difference from the log of that time: a heading, and one line for each place. */
export function describeLosses(losses: Omit<RewindLosses, "trims">): [string, ...string[]][] {
  const { missing, doubtful, compacted, hidden, rewound, reconfigured } = losses;
  const indented = (name: string) => `  ${name}`;
  const all: [string, ...string[]][] = [
    [
      "these records are missing, because they were removed from the disks or the object store:",
      ...missing.map(describeGap),
    ],
    [
      "these records are in no backup, and may be from before that time:",
      ...doubtful.map(describeGap),
    ],
    [
      "some of these records are restored as aborted, although they may have been committed by then; " +
        "the markers of their transactions are gone:",
      ...hidden.map(describeGap),
    ],
    [
      "compaction may have removed values or tombstones of that time:",
      ...compacted.map(describeGap),
    ],
    ["these consumers are restored to an earlier position:", ...rewound.map(indented)],
    ["these topics have the settings of a later time:", ...reconfigured.map(indented)],
  ];
  const found = all.filter(({ length }) => length > 1);
  if (losses.assumesTimeout)
    found.push([
      "a transaction whose markers are gone is taken as ended by then, by its producer's usual timeout",
    ]);
  if (losses.mayLackTopics)
    found.push([
      "topics that were deleted over seven days before the backup may be missing; an older backup may have them",
    ]);
  return found;
}

/** Names an earlier time at which transactions and consumers are known, if they are not at this one. */
export function adviseTime(losses: Omit<RewindLosses, "trims">): string[] {
  const { hidden, rewound, assumesTimeout, exactUntil } = losses;
  const isUnknown = hidden.length + rewound.length > 0 || assumesTimeout === true;
  if (!isUnknown || exactUntil === undefined) return [];
  return [`all transactions and consumers are known with --exact --until ${exactUntil}`];
}

export function noLosses(): RewindLosses {
  const gaps = { missing: [], doubtful: [], compacted: [], hidden: [] };
  return { ...gaps, rewound: [], reconfigured: [], trims: [] };
}
