// The names of the partitions in a log. Entries have only their numbers, which are assigned in the
// order in which topics are created; the newest checkpoint knows the topics that exist.

import { DEFAULT_PARTITION, type PartitionId } from "../../core/base/ids.ts";
import type { EntryHead } from "../../core/entries/entry.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { decodeCheckpoint } from "../../core/log/format/checkpoint.ts";
import { indexOfCheckpoint } from "../../core/log/format/file-names.ts";
import { PRODUCERS_MAX } from "../../core/state/producers.ts";
import { State } from "../../core/state/state.ts";
import type { LogFiles } from "./log-files.ts";

export interface PartitionName {
  readonly topic: string;
  /** From 0. */
  readonly partition: number;
}

export class PartitionNames {
  readonly #names = new Map<PartitionId, PartitionName>([
    [DEFAULT_PARTITION, { topic: DEFAULT_TOPIC, partition: 0 }],
  ]);
  /** The number of partitions of each topic that an entry created. */
  readonly #counts = new Map<string, number>();
  /** The number of the next partition; null if the log's first entries are missing. */
  #next: number | null = null;

  /** Null if the topic was deleted and the entry that created it is missing. */
  get(id: PartitionId): PartitionName | null {
    return this.#names.get(id) ?? null;
  }

  /** Call it with all entries, in order. */
  add({ index, control }: EntryHead): void {
    if (index === 1) this.#next = 1;
    if (control?.kind !== "topic") return;
    const { name: topic, kind } = control.change;
    if (kind === "delete") {
      this.#counts.delete(topic);
      return;
    }
    const before = this.#counts.get(topic) ?? 0;
    const count = control.change.partitions ?? before;
    this.#counts.set(topic, count);
    if (this.#next === null) return;
    for (let partition = before; partition < count; partition++) {
      this.#names.set(this.#next++ as PartitionId, { topic, partition });
    }
  }

  static async of(files: LogFiles): Promise<PartitionNames> {
    const names = new PartitionNames();
    for (const { name: topic, partitions } of (await newestState(files))?.topics.all ?? []) {
      for (const [partition, id] of partitions.entries())
        names.#names.set(id, { topic, partition });
    }
    return names;
  }
}

/** The state in the newest checkpoint that can be read. */
export async function newestState(files: LogFiles): Promise<State | null> {
  const names = [...files.sizes.keys()].filter((file) => indexOfCheckpoint(file) !== null);
  for (const name of names.sort().reverse()) {
    const checkpoint = decodeCheckpoint(await files.readWhole(name));
    const state = checkpoint && State.restore(PRODUCERS_MAX, checkpoint.at, checkpoint.state);
    if (state !== null) return state;
  }
  return null;
}
