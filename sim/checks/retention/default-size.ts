// Checks that the size limit of `default` counts only its own records, once the cluster has had another
// topic. Their records share its files, also after those topics are deleted.

import { ARCHIVE_LEVEL } from "../../../src/core/base/features.ts";
import { type EntryHead, FRAME_HEADER_BYTES } from "../../../src/core/entries/entry.ts";
import { type CheckFinding, violated } from "../violation.ts";

/** Finds a committed trim that leaves less than the limit. Clients may have asked for those up to `requested`. */
export function findShortDefault(
  heads: readonly EntryHead[],
  limitBytes: number,
  requested: number,
): CheckFinding | null {
  let [hasHadTopics, hasArchive, startOffset] = [false, false, requested];
  for (const { control, index } of heads) {
    hasHadTopics ||= control?.kind === "topic";
    hasArchive ||= control?.kind === "feature-level" && control.level >= ARCHIVE_LEVEL;
    if (
      control?.kind !== "trim" ||
      control.partition !== undefined ||
      control.startOffset <= startOffset
    )
      continue;
    startOffset = control.startOffset;
    const bytes = heads
      .filter(
        (head) =>
          head.index < index && head.kind === "records" && head.offset + head.count > startOffset,
      )
      .reduce((sum, { bodyLength }) => sum + FRAME_HEADER_BYTES + bodyLength, 0);
    if (!hasHadTopics || !hasArchive || bytes >= limitBytes) continue;
    const second = `entry ${index} trims it to offset ${startOffset}: ${bytes} bytes stay`;
    return violated("topic-retention-keeps", `default may keep ${limitBytes} bytes`, second);
  }
  return null;
}
