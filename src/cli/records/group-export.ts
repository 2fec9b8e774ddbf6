// `cairn consume --group --until`: reads what is new to a group, and ends. It does not read as a member,
// because a member cannot tell when the partitions of others are done.

import type { CairnClient, LogRecord } from "../../client/client.ts";
import { helpersOf } from "../../client/groups/group-helpers.ts";
import { findGroup, type GroupClient, offsetsIn } from "../../client/groups/remote-group.ts";
import { readPlan } from "../../client/reads/log-reads.ts";
import type { PartitionRead } from "../../client/reads/partition-reader.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { CommandError } from "../../terminal/exit.ts";
import { printNote } from "../../terminal/terminal.ts";
import { ExportCommit, type ExportStart } from "./export-commit.ts";
import { listReaders } from "./group-members.ts";
import { isBefore, type SelectionEnd } from "./selection.ts";

export class GroupExport {
  readonly #client: GroupClient;
  readonly #start: ExportStart;
  /** By partition: the next offset to print. */
  readonly #next: number[];
  /** By partition: the first offset that was appended at the time of `--until` or later. */
  readonly #firstLate = new Map<number, Promise<number>>();

  private constructor(client: GroupClient, start: ExportStart, next: number[]) {
    this.#client = client;
    this.#start = start;
    this.#next = next;
  }

  static async begin(
    owner: CairnClient,
    name: string,
    topicName: string,
    signal: AbortSignal,
  ): Promise<GroupExport> {
    const { client } = helpersOf(owner);
    const group = await findGroup(client, name, signal);
    if (listReaders(group).length > 0)
      throw new CommandError(
        `--until: the group ${name} has members, which may be reading the same records: stop them, or use another group`,
      );
    const topic = await owner.describeTopic(topicName, { signal });
    const offsets = offsetsIn(group?.offsets ?? [], topicName);
    const next = topic.partitions.map(({ startOffset, endOffset }, partition) => {
      const offset = offsets[partition] ?? startOffset;
      const place = `${topicName}/${partition}`;
      if (offset > endOffset)
        throw new CommandError(
          `the group ${name} is at ${offset}, but ${place} ends at ${endOffset}: move it with \`cairn groups reset\``,
        );
      if (offset < startOffset)
        printNote(
          `warning: ${grouped(startOffset - offset)} offsets of ${place} were deleted before the group read them`,
        );
      return Math.max(offset, startOffset);
    });
    return new GroupExport(client, { group: name, topic, offsets }, next);
  }

  get partitionCount(): number {
    return this.#next.length;
  }

  /**
   * Yields the new records. Each partition stops at its first record at or after `until`, or at an open
   * transaction, so the group skips none.
   */
  async *read(
    until: SelectionEnd,
    count: number | null,
    signal: AbortSignal,
  ): AsyncGenerator<LogRecord> {
    const next = this.#next;
    const { name: topic, id: topicId, partitions } = this.#start.topic;
    const reads = partitions
      .map(({ endOffset: end }, partition) => {
        const from = next[partition] as number;
        return { id: partition, topic, topicId, partition, from, end };
      })
      .filter(({ from, end }) => from < end);
    /** The partitions that have not stopped, with the offset up to which they can be read. */
    const open = new Map(reads.map(({ partition, end }) => [partition, end]));
    let left = count ?? Infinity;
    if (left === 0 || open.size === 0) return;
    const onHeld = ({ partition }: PartitionRead, offset: number): void => {
      if (open.has(partition)) open.set(partition, offset);
    };
    const plan = { ...readPlan({ ifHeld: "end" }), onHeld };
    for await (const block of this.#client.reads.blocks(plan, reads, signal)) {
      for (const record of block) {
        const { partition = 0, offset } = record;
        if (!open.has(partition)) break;
        if (isBefore(record, until) || (await this.#isDueAnyway(record, until, signal))) {
          yield record;
          next[partition] = offset + 1;
          left--;
        } else open.delete(partition);
        if (left === 0 || open.size === 0) return;
      }
    }
    for (const [partition, end] of open) {
      // Only markers and aborted records remain, which would show as lag.
      next[partition] = end;
      if (end !== partitions[partition]?.endOffset)
        printNote(
          `warning: an open transaction holds back ${topic}/${partition} at offset ${end}; a later export gets the records from there on`,
        );
    }
  }

  /**
   * Judges a record from the future by the time of its append. Otherwise one producer with a wrong clock
   * would stop every export until that time has come.
   */
  async #isDueAnyway(
    record: LogRecord,
    until: SelectionEnd,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { partition = 0, offset, timestampMs } = record;
    if (!(until instanceof Date) || timestampMs <= Date.now()) return false;
    const firstLate = this.#firstLate.getOrInsertComputed(partition, async () => {
      const topic = this.#client.topics.get(this.#start.topic.name);
      const options = { partition, fromTime: until, limit: 1, ifHeld: "end", signal } as const;
      const [first] = await Array.fromAsync(topic.read(options));
      return first?.offset ?? Infinity;
    });
    return offset < (await firstLate);
  }

  /** Call it once all records of `read` are written. */
  commit(): Promise<void> {
    return new ExportCommit(this.#client, this.#start).run(this.#next);
  }
}
