// `cairn consume --group --until`: reads what is new to a group, and ends. It does not join the group,
// because a member cannot tell when the partitions of others are done.

import {
  type CairnClient,
  CairnError,
  type ReadOptions,
  type TopicRecord,
} from "../../client/client.ts";
import { CommandError } from "../../terminal/exit.ts";
import { grouped, printNote } from "../../terminal/terminal.ts";
import { isBefore, type Until } from "./selection.ts";

export class GroupExport {
  readonly #client: CairnClient;
  readonly #group: string;
  readonly #topic: string;
  /** By partition: the next offset to print, and the end when the export began. */
  readonly #next: number[];
  readonly #ends: readonly number[];

  private constructor(
    client: CairnClient,
    group: string,
    topic: string,
    next: number[],
    ends: readonly number[],
  ) {
    this.#client = client;
    this.#group = group;
    this.#topic = topic;
    this.#next = next;
    this.#ends = ends;
  }

  static async begin(
    client: CairnClient,
    name: string,
    topic: string,
    signal: AbortSignal,
  ): Promise<GroupExport> {
    const group = client.group(name);
    const described = await group.describe({ signal }).catch((error: unknown) => {
      if (!(error instanceof CairnError) || error.code !== "group-not-found") throw error;
    });
    if (described?.members.length)
      throw new CommandError(
        `--until: the group ${name} has members, which may be reading the same records: stop them, or use another group`,
      );
    const { partitions } = await client.describeTopic(topic, { signal });
    const own = described?.positions.filter((position) => position.topic === topic) ?? [];
    const next = partitions.map(({ startOffset, endOffset }, partition) => {
      const offset = own[partition]?.offset ?? startOffset;
      const place = `${topic}/${partition}`;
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
    return new GroupExport(
      client,
      name,
      topic,
      next,
      partitions.map(({ endOffset }) => endOffset),
    );
  }

  get partitionCount(): number {
    return this.#ends.length;
  }

  /** Yields the new records. Each partition stops at its first record at or after `until`, so the group skips none. */
  async *read(
    until: Until,
    count: number | null,
    options: Pick<ReadOptions, "signal">,
  ): AsyncGenerator<TopicRecord> {
    const [next, ends] = [this.#next, this.#ends];
    const open = new Set(ends.keys().filter((partition) => next[partition] !== ends[partition]));
    let left = count ?? Infinity;
    if (left === 0 || open.size === 0) return;
    for await (const record of this.#client
      .topic(this.#topic)
      .read({ ...options, from: [...next] })) {
      const { partition, offset } = record;
      if (!open.has(partition)) continue;
      if (offset < (ends[partition] as number) && isBefore(record, until)) {
        yield record;
        next[partition] = offset + 1;
        left--;
      } else open.delete(partition);
      if (left === 0 || open.size === 0) return;
    }
    // Only markers and aborted records remain, which would show as lag.
    for (const partition of open) next[partition] = ends[partition] as number;
  }

  /** Call it once all records of `read` are written. */
  commit(): Promise<void> {
    return this.#client.group(this.#group).commit(this.#topic, this.#next);
  }
}
