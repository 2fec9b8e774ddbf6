// Tells the operator which records a damaged archive cannot serve, and what brings them back.

import { DEFAULT_PARTITION } from "../../base/ids.ts";
import type { PartitionSpan } from "../../entries/entry.ts";
import { describeSpan, placeSpans } from "../../state/placed-spans.ts";
import type { Replica } from "../replica.ts";
import { hasOtherVoters } from "./repairable.ts";

const NAMED_MAX = 8;

const WITH_PEERS =
  "each is repaired from any member that has it, so start those that are down; if none has them, stop " +
  "all members and run `cairn recover` on their directories, which keeps the intact records, or trim " +
  "them, which also deletes all earlier records of their partitions";

const ALONE =
  "to recover the log, stop the node and run `cairn recover DIR --in-place`, with " +
  "--backup if you have one; it lists what is lost before it asks";

/** Null if the archive has no damage, or only in records that were trimmed or deleted since. */
export function describeLostRecords({
  log,
  state,
  self,
}: Pick<Replica, "log" | "state" | "self">): string | null {
  if (log.archiveLosses.length === 0) return null;
  const isKept = (span: PartitionSpan) =>
    span.id === DEFAULT_PARTITION
      ? span.offset + span.count > state.startOffset
      : state.topics.isKept(span);
  const losses = log.archiveLosses.filter(
    ({ spans, isWholeFile }) => isWholeFile || spans.length === 0 || spans.some(isKept),
  );
  if (losses.length === 0) return null;
  const named = losses.flatMap(({ spans, isWholeFile }) =>
    placeSpans(state, spans.filter(isKept)).map(
      (span) => `${describeSpan(span)}${isWholeFile ? ", or some of them" : ""}`,
    ),
  );
  const more = named.length > NAMED_MAX ? [`and ${named.length - NAMED_MAX} more`] : [];
  const which = named.length > 0 ? ` (${[...named.slice(0, NAMED_MAX), ...more].join("; ")})` : "";
  const remedy = hasOtherVoters(state.membership, self) ? WITH_PEERS : ALONE;
  return `archive files are lost or corrupt, so records cannot be read here${which}; ${remedy}`;
}
