// Finds the offsets at which the last N records of a topic's partitions begin. Subtracting from the end
// does not work, because transactions, compaction and restores leave offsets without a record.

import type { CairnClient, TopicDescription } from "../client.ts";

/** The most empty offsets that are scanned. Beyond that, a binary search takes over. */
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
  const lacking = partitions.map(() => count);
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
      lacking[nth] = count - offsets.length;
      if (offsets.length >= count || from[nth] === partitions[nth]?.startOffset) open.delete(nth);
    }
  }
  for (const partition of open) {
    const end = starts[partition] as number;
    const wanted = lacking[partition] as number;
    const hasEnough = async (from: number): Promise<boolean> => {
      const place = { ...options, partition, from, limit: wanted };
      const read = client.topic(name).read({ ...place, ifTrimmed: "earliest", ifHeld: "end" });
      let found = 0;
      for await (const { offset } of read) if (offset < end) found++;
      return found === wanted;
    };
    starts[partition] = await findLast(partitions[partition]?.startOffset ?? 0, end, hasEnough);
  }
  return starts;
}

/** The last offset from `start` to before `end` that passes the test, or else `start`. */
async function findLast(
  start: number,
  end: number,
  passes: (offset: number) => Promise<boolean>,
): Promise<number> {
  let [low, high] = [start, end];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (await passes(middle)) low = middle;
    else high = middle;
  }
  return low;
}
