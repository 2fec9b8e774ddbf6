// Checks that a restored cluster gives no offset of a named partition to a second record, which a reader
// with that offset would skip. The gap that this takes must move no group.

import type { LogIndex } from "../../../src/core/base/ids.ts";
import { type EntryHead, isMarker } from "../../../src/core/entries/entry.ts";
import type { ShortRequest } from "../../cluster/requests.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { printOf } from "../raft/lineage.ts";
import { type CheckFinding, violated } from "../violation.ts";

/** The restore has written the entries of `restored` up to `lastIndex`. */
export function findReusedOffset(
  lost: GroundTruth,
  restored: GroundTruth,
  lastIndex: LogIndex,
): CheckFinding | null {
  const topics = restored.topics.topicsAt(lastIndex);
  const inherited = new Set(topics.flatMap(({ partitions }) => partitions.map(({ id }) => id)));
  const lastOf = new Map(recordsIn(lost.committed.heads).map((each) => [each.id, each]));
  for (const { id, offset, head } of recordsIn(restored.committed.heads.slice(lastIndex))) {
    const last = lastOf.get(id);
    if (!inherited.has(id) || last === undefined || offset >= last.offset + last.count) continue;
    const first = `the lost cluster has committed partition number ${id} up to offset ${last.offset + last.count - 1}`;
    return violated(
      "offset-given-once",
      first,
      `the restored one gives offset ${offset} to ${printOf(head)}`,
    );
  }
  return null;
}

export function findMisplacedGroup(
  { committed, groups, topics }: GroundTruth,
  lastIndex: LogIndex,
): CheckFinding | null {
  const written = committed.heads.slice(0, lastIndex);
  const recovered = written.findLast(({ kind }) => kind === "recovered");
  if (recovered === undefined || written.length < lastIndex) return null;
  for (const { name, offsets } of groups.allAt(recovered.index)) {
    for (const partition of topics.topicsAt(lastIndex).flatMap(({ partitions }) => partitions)) {
      const before = offsets.get(partition.id);
      if (before === undefined) continue;
      const after = groups.at(name, lastIndex)?.offsets.get(partition.id) ?? 0;
      if (after === before) continue;
      const first = `the backup has the group ${name} at offset ${before} of partition number ${partition.id}`;
      const second = `the restore leaves it at ${after}`;
      return violated("restore-keeps-groups", first, second);
    }
  }
  return null;
}

/** The offsets that clients have asked to commit, by group. */
export class RequestedCommits {
  readonly #requested = new Set<string>();

  offered(request: ShortRequest): void {
    const control = request.kind === "append" ? request.draft.control : null;
    if (control?.kind !== "group" || control.change.kind !== "commit") return;
    const { group, offsets } = control.change;
    for (const { partition, offset } of offsets)
      this.#requested.add(`${partition} ${offset} ${group}`);
  }

  /** Finds a commit after the restore that no client has asked for, and that passes a record. */
  findSkip({ committed, groups }: GroundTruth, lastIndex: LogIndex): CheckFinding | null {
    const batches = recordsIn(committed.heads);
    for (const { control, index } of committed.heads.slice(lastIndex)) {
      if (control?.kind !== "group" || control.change.kind !== "commit") continue;
      const { group, offsets } = control.change;
      for (const { partition, offset: to } of offsets) {
        if (this.#requested.has(`${partition} ${to} ${group}`)) continue;
        const from = groups.at(group, index - 1)?.offsets.get(partition) ?? 0;
        const skipped = batches.find(
          ({ id, offset, count }) => id === partition && offset + count > from && offset < to,
        );
        if (skipped === undefined) continue;
        const first = `entry ${index} moves the group ${group} from offset ${from} to ${to}, unasked`;
        return violated("restore-keeps-groups", first, `that skips ${printOf(skipped.head)}`);
      }
    }
    return null;
  }
}

function recordsIn(heads: readonly EntryHead[]) {
  return heads.flatMap((head) =>
    head.kind === "topic-records" && head.partition !== undefined && !isMarker(head)
      ? { ...head.partition, head }
      : [],
  );
}
