// Readers of `default` cannot pass a gap, so a salvaged log keeps one run of its records: the longest.
// Every frame has the end offset of `default` in its header, and these must ascend. So a run that
// ends early takes all later frames with it, and is no choice if other topics need one of them.

import { DEFAULT_PARTITION, type Offset } from "../../../core/base/ids.ts";
import type { PartitionSpan } from "../../../core/entries/entry.ts";
import type { State } from "../../../core/state/state.ts";

export interface DefaultRun {
  readonly startOffset: Offset;
  readonly endOffset: Offset;
}

/** Of equal runs it takes the last, with which consumers continue. None ends before `endMin`. */
export function longestRun(
  state: State,
  gaps: readonly PartitionSpan[],
  endMin: Offset,
): DefaultRun {
  const runs: DefaultRun[] = [];
  let { startOffset } = state;
  for (const { id, offset, count } of gaps) {
    if (id !== DEFAULT_PARTITION) continue;
    if (offset >= endMin) runs.push({ startOffset, endOffset: offset });
    startOffset = (offset + count) as Offset;
  }
  runs.push({ startOffset, endOffset: state.end.endOffset });
  return runs.reduce((best, run) => (recordsIn(run) >= recordsIn(best) ? run : best));
}

function recordsIn({ startOffset, endOffset }: DefaultRun): number {
  return endOffset - startOffset;
}
