// Moves running Kafka groups past the gap of a restore (src/backup/offline/offset-gaps.ts). kafkajs and
// franz-go commit only what follows a record, so a quiet partition would show millions of offsets of lag.
// The leader commits in the name of the partition's owner, and passes nothing but markers.

import { assertAtMost } from "../../base/assert.ts";
import { type Instant, millis, type Offset, type PartitionId } from "../../base/ids.ts";
import { controlDraft } from "../../entries/control.ts";
import { type EntryHead, isMarker, type PartitionSpan } from "../../entries/entry.ts";
import type { GroupMember, GroupOffset } from "../../entries/groups.ts";
import type { LogRead } from "../../log/protocol.ts";
import type { GroupView } from "../../state/groups.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Live } from "../live.ts";
import { pause, resultOf, type Task, TaskRunner } from "../task.ts";

/** How long the leader waits before it commits. Most clients commit by themselves within this time. */
const DELAY = millis(1000);
const GROUP_PAUSE = millis(1);
/** The search for a gap's start goes back over at most this many markers. */
const MARKERS_MAX = 1024;
/** The most offsets in one commit. They fit even with the longest metadata. */
const COMMIT_OFFSETS = 200;

/** A range of offsets that contains only markers. */
interface Gap {
  readonly start: Offset;
  readonly end: Offset;
}

export class GapCommits implements Duty {
  readonly #context: NodeContext;
  readonly #runner: TaskRunner;
  /** The groups that have changed since they were last checked; null unless this node leads a restored cluster. */
  #changed: Set<string> | null = null;
  /** Caches each partition's gap, or null if it has none. Only a restore writes one. */
  readonly #gaps = new Map<PartitionId, Gap | null>();

  constructor(context: NodeContext) {
    this.#context = context;
    this.#runner = new TaskRunner(context);
  }

  get deadline(): Instant {
    return this.#runner.deadline;
  }

  onControlEntry({ control }: EntryHead): void {
    if (control?.kind === "group") this.#changed?.add(control.change.group);
    if (control?.kind === "topic" && control.change.kind === "delete") this.#gaps.clear();
  }

  onLeadershipLost(): void {
    this.#runner.cancel();
    this.#changed = null;
    this.#gaps.clear();
  }

  advance(now: Instant): void {
    const { replica, gate } = this.#context;
    const { groups, committedMembership } = replica.state;
    if (!gate.isLeading || (committedMembership.founding?.madeOf ?? null) === null) return;
    this.#changed ??= new Set(groups.inUse().map(({ name }) => name));
    if (this.#runner.isIdle && this.#changed.size > 0)
      this.#runner.start(now, this.#visitGroups(this.#changed));
    this.#runner.advance(now);
  }

  *#visitGroups(changed: Set<string>): Task<void> {
    while (changed.size > 0) {
      yield* pause(DELAY);
      for (const name of [...changed]) {
        changed.delete(name);
        if (!(yield* this.#visitGroup(name))) changed.add(name);
        yield* pause(GROUP_PAUSE);
      }
    }
  }

  /** Moves the group past the gaps that it has reached. Returns false if it must be tried again. */
  *#visitGroup(name: string): Task<boolean> {
    for (const { offset, partition } of this.#findKafkaOffsets(name).flatMap(([, own]) => own)) {
      const { endOffset } = this.#context.replica.state.topics.committedRecords(partition);
      if (endOffset - offset > 1 && !this.#gaps.has(partition)) yield* this.#findGap(partition);
    }
    // The group may have changed during the reads.
    for (const [member, own] of this.#findKafkaOffsets(name)) {
      const moved = own.flatMap(({ partition, offset, metadata, negative }) => {
        const gap = negative === undefined ? this.#gaps.get(partition) : null;
        // Omits the leader epoch, because the old one ends before the gap.
        return gap && gap.start <= offset && offset < gap.end
          ? { partition, offset: gap.end, metadata }
          : [];
      });
      // Commits one chunk. Its entry changes the group, which triggers the visit for the next.
      if (moved.length > 0) return this.#commit(name, member, moved.slice(0, COMMIT_OFFSETS));
    }
    return true;
  }

  #view(name: string): GroupView | null {
    const { groups, committed } = this.#context.replica.state;
    return groups.view(name, committed.timestamp);
  }

  /** The committed offsets of each member's partitions. Cairn's own clients commit past markers. */
  #findKafkaOffsets(name: string): [GroupMember, GroupOffset[]][] {
    const view = this.#view(name);
    const members = view?.group.generation.members.filter((each) => each.classic ?? each.consumer);
    if (view === null || !members?.length) return [];
    const offsets = new Map(view.offsets.map((each) => [each.partition, each]));
    return members.map((each) => [each, each.partitions.flatMap((id) => offsets.get(id) ?? [])]);
  }

  #commit(group: string, { id: member }: GroupMember, offsets: GroupOffset[]): boolean {
    const { replica, gate, now } = this.#context;
    const leadership = gate.enter();
    const { groups, end } = replica.state;
    // Waits for uncommitted changes, in which a member may just have gone back to an earlier offset.
    if (leadership === null || groups.hasUncommittedChange(group)) return false;
    const by = { member, generation: groups.generationOf(group) };
    const change = { kind: "commit", group, by, offsets } as const;
    if (groups.check(change, end.timestamp) !== null) return true;
    return leadership.propose(now(), controlDraft({ kind: "group", change }, end.timestamp));
  }

  *#findGap(id: PartitionId): Task<void> {
    const { replica } = this.#context;
    const { endOffset: end } = replica.state.topics.committedRecords(id);
    let [start, markers] = [end, 0];
    for (; markers < MARKERS_MAX; markers++) {
      const marker = yield* this.#readMarker(id, (start - 1) as Offset);
      if (marker === null || (markers === 0 && marker.count === 1)) break;
      start = marker.offset;
    }
    if (replica.state.topics.placeOf(id) !== null)
      this.#gaps.set(id, markers === 0 ? null : { start, end });
  }

  /** Null unless a marker has this offset, and can be read. */
  *#readMarker(partition: PartitionId, offset: Offset): Task<PartitionSpan | null> {
    const { replica } = this.#context;
    const { topics, committed } = replica.state;
    const { startOffset, endOffset, keptFrom: since } = topics.committedRecords(partition);
    if (offset < startOffset || offset >= endOffset) return null;
    const from = { kind: "partition", partition, offset, since } as const;
    const place = { from, lastIndex: committed.index, bytesMax: 1 };
    const read = yield* resultOf<LogRead>((now, then) => replica.read(now, place, then));
    const [entry] = read.kind === "entries" ? read.entries : [];
    const span = entry !== undefined && isMarker(entry) ? entry.partition : undefined;
    // Compaction may have removed the entry with this offset.
    return span && span.offset <= offset && offset < span.offset + span.count ? span : null;
  }

  checkBounds(live: Live): void {
    assertAtMost("gaps of restores", this.#gaps, live.isLeading ? live.partitionCount : 0);
  }
}
