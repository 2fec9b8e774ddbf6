// Finds where the last records of a topic's partitions begin. Offsets alone do not tell, because
// transactions and compaction leave some without a record.

import type { CairnClient, TopicDescription } from "../client.ts";

/** How many more offsets than records are searched at most. */
const GAPS_MAX = 100_000;

/** By partition. It counts only the records before an open transaction. */
export async function startsOfLast(
  client: CairnClient,
  { name, partitions }: TopicDescription,
  count: number,
  options: { readonly signal?: AbortSignal; readonly partition?: number } = {},
): Promise<number[]> {
  const starts = partitions.map(({ endOffset }) => endOffset);
  const open = new Set(options.partition === undefined ? partitions.keys() : [options.partition]);
  for (let gaps = 0; open.size > 0 && gaps <= GAPS_MAX; gaps = 4 * gaps + 16) {
    const from = partitions.map(({ startOffset, endOffset }, nth) =>
      open.has(nth) ? Math.max(startOffset, endOffset - count - gaps) : endOffset,
    );
    const found = partitions.map((): number[] => []);
    const read = client
      .topic(name)
      .read({ ...options, from, ifTrimmed: "earliest", ifHeld: "end" });
    for await (const { partition, offset } of read)
      if (offset < (partitions[partition]?.endOffset ?? 0)) found[partition]?.push(offset);
    for (const nth of open) {
      const offsets = found[nth] ?? [];
      starts[nth] = offsets.at(-count) ?? (from[nth] as number);
      if (offsets.length >= count || from[nth] === partitions[nth]?.startOffset) open.delete(nth);
    }
  }
  return starts;
}
