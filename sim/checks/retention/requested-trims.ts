// Trims and deletions of topics that clients have requested, and trims that leaders have proposed
// because of retention or compaction. A leader may announce them to nodes with full disks before
// they are committed, and other nodes may get their logs from those.

import type { ClientRequest } from "../../../src/base/client-requests.ts";
import type { EntryHead } from "../../../src/base/entry.ts";
import { type LogIndex, NO_INDEX, type Offset, type PartitionId } from "../../../src/base/ids.ts";
import type { CommittedLog } from "../raft/committed-log.ts";
import type { TopicModel } from "../state/topic-model.ts";

const EVERYTHING = Number.POSITIVE_INFINITY as Offset;
const NOTHING = 0 as Offset;

export class RequestedTrims {
  readonly #model: TopicModel;
  readonly #committed: CommittedLog;
  readonly #starts = new Map<PartitionId, Offset>();
  /** The highest index that a leader has announced as the first entry that topics need. */
  #announced = NO_INDEX;

  constructor(model: TopicModel, committed: CommittedLog) {
    this.#model = model;
    this.#committed = committed;
  }

  offered(request: ClientRequest): void {
    if (request.kind !== "append") return;
    const { topic, draft } = request;
    const { control } = draft;
    const { lastIndex } = this.#committed;
    if (control?.kind === "topic" && control.change.kind === "delete") {
      const deleted = this.#model.topicAt(control.change.name, lastIndex);
      for (const { id } of deleted?.partitions ?? []) this.#starts.set(id, EVERYTHING);
    }
    if (control?.kind !== "trim" || topic === undefined) return;
    const id = this.#model.topicAt(topic.name, lastIndex)?.partitions[topic.partition ?? 0]?.id;
    if (id !== undefined) this.#trims(id, control.startOffset);
  }

  /** An entry was sent or written for the first time, committed or not. */
  seen({ control }: EntryHead): void {
    if (control?.kind !== "trim" || control.partition === undefined) return;
    this.#trims(control.partition.id, control.startOffset);
  }

  #trims(id: PartitionId, startOffset: Offset): void {
    if (startOffset > (this.#starts.get(id) ?? NOTHING)) this.#starts.set(id, startOffset);
  }

  announced(keptFrom: LogIndex): void {
    if (keptFrom > this.#announced) this.#announced = keptFrom;
  }

  /** Full members may have removed the entries before this one. */
  get announcedFrom(): LogIndex {
    return this.#announced;
  }

  /** Records before this offset may be missing from disks without the entries up to `index`. */
  startFor(id: PartitionId, index: LogIndex): Offset {
    return index < this.#announced ? (this.#starts.get(id) ?? NOTHING) : NOTHING;
  }
}
