// Where a leader epoch ends in a partition (KIP-320). A leader epoch is a Raft term, and each batch
// has its own. Consumers never see uncommitted records, so only a restore or a recovery can take
// records from under their position:
//
//   old cluster   | epoch 5 | epoch 5, lost |
//                                           ^ a consumer at (20, epoch 5)
//   restored      | epoch 5 | epoch 62,000,000            |
//                           ^ 10: the end of epoch 5, to which it returns

import { type Fault, isFault } from "../../../../core/base/faults.ts";
import type { Offset } from "../../../../core/base/ids.ts";
import { type Entry, spanOf } from "../../../../core/entries/entry.ts";
import { firstTermOf } from "../../../../core/entries/founding.ts";
import type { PartitionInfo, TopicPlace } from "../../../../core/entries/topics.ts";
import type { KafkaCall } from "../handler.ts";

/**
 * The offset of the first record of a later epoch, or else the end of the partition. For an epoch
 * of the present cluster it is always the end: that is as safe, and an election causes no reads.
 */
export async function endOfEpoch(
  { service, caller }: Pick<KafkaCall, "service" | "caller">,
  topic: TopicPlace,
  { id: partition, startOffset, endOffset }: PartitionInfo,
  epoch: number,
): Promise<number | Fault> {
  const founding = service.status()?.founding ?? null;
  if (founding === null || epoch >= firstTermOf(founding)) return endOffset;
  const part = { topic, partition, bytesMax: 1, isolation: "uncommitted", wait: false } as const;
  let end: number = endOffset;
  // Records before `low` are of this epoch or earlier. The first one from `high` on is at `end`.
  for (let [low, high]: [number, number] = [startOffset, endOffset]; low < high;) {
    const from = Math.floor((low + high) / 2) as Offset;
    const answer = await service.node.read(caller, { ...part, from });
    if (!isFault(answer)) {
      const entry = answer.entries[0] as Entry;
      const { offset, count } = spanOf(entry) ?? entry;
      if (entry.term <= epoch) low = offset + count;
      else [high, end] = [Math.min(from, offset), Math.min(end, Math.max(offset, startOffset))];
      continue;
    }
    if (answer.code !== "offset-out-of-range") return answer;
    // A trim has removed the records at `from`, or compaction all from there on.
    if (from < answer.startOffset) low = answer.startOffset;
    else high = from;
  }
  return end;
}
