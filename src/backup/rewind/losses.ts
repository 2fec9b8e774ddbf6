// What a restore to a time could not bring back exactly.

import type { Control } from "../../entries/entry.ts";

/** The offsets from the first to the last record that a partition lacks. */
export interface Gap {
  readonly topic: string;
  readonly partition: number;
  readonly startOffset: number;
  /** Infinite if it is unknown, because the topic was deleted. */
  readonly endOffset: number;
}

export interface Losses {
  /** Trimmed, deleted or offloaded after the cut. */
  readonly missing: Gap[];
  /** The same, but they may also have been written after the cut. */
  readonly doubtful: Gap[];
  /** Compacted, either before or after the cut: the log does not say when. */
  readonly compacted: Gap[];
  /** Restored as aborted, although their transactions may have been committed before the cut. */
  readonly hidden: Gap[];
  /** The cursors and groups that are restored to an earlier position. */
  readonly rewound: string[];
  /** The topics whose settings of that time are unknown. They have later ones. */
  readonly reconfigured: string[];
  /** The last time before the cut at which consumers and transactions are known exactly. */
  exactUntil?: string;
  /** They let the partitions begin after `missing`, since readers would wait for those records. */
  readonly trims: Control[];
}

export function describeGap({ topic, partition, startOffset, endOffset }: Gap): string {
  const last = endOffset - 1;
  const some = last === startOffset ? `offset ${last}` : `offsets ${startOffset} to ${last}`;
  const offsets = endOffset === Infinity ? `any from offset ${startOffset}` : some;
  return `  topic ${topic}, partition ${partition}: ${offsets}`;
}

export function noLosses(): Losses {
  const gaps = { missing: [], doubtful: [], compacted: [], hidden: [] };
  return { ...gaps, rewound: [], reconfigured: [], trims: [] };
}
