// Checks that after healing no member lacks records that the committed entries keep. A full member
// may remove records for a trim that is lost afterwards. Clients that read elsewhere do not notice.

import type { LogIndex, MemberId, Offset } from "../../../src/base/ids.ts";
import type { Computer } from "../../observe/observer.ts";
import type { TopicAnswers } from "../answers/topic-answers.ts";
import { describePartition, type TopicModel } from "../state/topic-model.ts";
import type { Finding } from "../violation.ts";

/** What the committed entries say. */
interface Committed {
  readonly lastIndex: LogIndex;
  readonly members: readonly MemberId[];
  readonly startOffset: Offset;
}

export function findUnheld(
  nodes: readonly Computer[],
  { lastIndex, members, startOffset }: Committed,
  topics: Pick<TopicModel, "findKept"> | null,
  answers: Pick<TopicAnswers, "isReplaced"> | null,
): Finding | null {
  // A trim names the first entry to keep. If the leader has compacted the records at the new start
  // offset, the trim names a later entry, and members may remove the entries before it.
  const isGone: TopicAnswers["isReplaced"] = (partition, batch) =>
    batch.index < partition.keptFrom && answers?.isReplaced(partition, batch) === true;
  const inside = nodes.filter(({ isOutside }) => !isOutside);
  // Retention may have proposed a trim a moment ago.
  if (inside.some(({ raft }) => raft?.role === "leader" && raft.lastIndex > lastIndex)) return null;
  for (const { name, host, raft } of inside) {
    // Files that are lost are the matter of lost-files.ts.
    if (host === null || raft === null || raft.isHoled || !members.includes(raft.self)) continue;
    const log = host.log();
    const before = (log.startIndex - 1) as LogIndex;
    const kept = topics?.findKept(before, lastIndex, fromStart, isGone) ?? null;
    if (kept === null && log.startOffset <= startOffset) continue;
    const what =
      kept === null
        ? `the records from offset ${startOffset} on`
        : `entry ${kept.batch.index} with records of ${describePartition(kept.in)}`;
    const begins = `the log of ${name} begins at entry ${log.startIndex}, offset ${log.startOffset}`;
    return { property: "records-held", facts: [`the cluster keeps ${what}`, begins], node: name };
  }
  return null;
}

const fromStart = (): Offset => 0 as Offset;
