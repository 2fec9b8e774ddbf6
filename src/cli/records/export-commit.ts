// Commits the offsets of an export, but only if the group's are still those that the export began with.
//
// The export joins the group, compares the offsets, commits as that member, and leaves. While it owns the
// partitions, the log refuses every other commit for them. All exports have one instance name, so a
// later one replaces an earlier one, whose commit the log then refuses. A killed one blocks no other.

import { setTimeout as sleep } from "node:timers/promises";
import type { TopicDescription } from "../../api/proto/rpc-messages.ts";
import { RPC } from "../../api/proto/rpcs.ts";
import { callOf } from "../../client/calls.ts";
import { CairnError } from "../../client/client.ts";
import type { GroupMemberId } from "../../client/groups/member-ports.ts";
import {
  findGroup,
  type GroupClient,
  LEADER,
  offsetsIn,
  RemoteGroup,
} from "../../client/groups/remote-group.ts";
import { CommandError } from "../../terminal/exit.ts";
import { EXPORT_INSTANCE, listReaders } from "./group-members.ts";

/** What an export found when it began. */
export interface ExportStart {
  readonly group: string;
  readonly topic: TopicDescription;
  /** By partition. */
  readonly offsets: readonly (number | undefined)[];
}

const TIMEOUTS = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 };
const WAIT_MS = 1000;
const ATTEMPTS_MAX = 5;
/** Long enough for the export that replaced this one to finish. */
const PAUSE_MS = 500;
const LEAVE_MS = 5000;
/** The member has lost its place to another export, or through a change of the leader. */
const FENCED: ReadonlySet<string> = new Set([
  "instance-replaced",
  "unknown-member",
  "old-generation",
  "partition-not-owned",
]);
/** A commit is not interrupted, because a script must learn whether to keep the output. */
const NEVER = new AbortController().signal;

export class ExportCommit {
  readonly #client: GroupClient;
  readonly #start: ExportStart;
  readonly #calls: RemoteGroup;
  readonly #id: GroupMemberId;

  constructor(client: GroupClient, start: ExportStart) {
    const { group } = start;
    this.#client = client;
    this.#start = start;
    this.#calls = new RemoteGroup(client, group, "export", {});
    const member = `${EXPORT_INSTANCE}-${crypto.randomUUID()}`;
    this.#id = { group, member, instance: EXPORT_INSTANCE };
  }

  /** `next` has the new offset of each partition. Throws a CommandError if the group has changed. */
  async run(next: readonly number[]): Promise<void> {
    // Looks first, because a join would disturb the members of a program.
    await this.#compare();
    try {
      for (let attempt = 1; ; attempt++) {
        try {
          return await this.#commitAsMember(next);
        } catch (error) {
          const isFenced = error instanceof CairnError && FENCED.has(error.code);
          if (!isFenced || attempt === ATTEMPTS_MAX) throw error;
        }
        await sleep(PAUSE_MS * (1 + Math.random()));
        if ((await this.#compare()) === "committed") return;
      }
    } finally {
      // If this fails, the member's session ends by itself.
      await this.#calls.leave(this.#id, AbortSignal.timeout(LEAVE_MS)).catch(() => undefined);
    }
  }

  async #commitAsMember(next: readonly number[]): Promise<void> {
    const { group, member } = this.#id;
    const topics = [this.#start.topic.name];
    let owned = await this.#calls.join({ ...this.#id, ...TIMEOUTS, topics }, NEVER);
    // The last comparison follows the answer that gave this member all partitions.
    while ((await this.#compare()) === "unchanged") {
      const { generation, version, partitions } = owned;
      const offsets = partitions.flatMap((place) => {
        const offset = next[place.partition];
        // The metadata lets a retry tell its own commit from that of another export.
        return offset === undefined
          ? []
          : { partition: { ...place, topic: "" }, offset, metadata: member };
      });
      if (offsets.length === next.length) {
        const commit = { group, member, generation, offsets, forwardOnly: true };
        return this.#client.call(callOf(RPC.CommitOffsets, commit, { ...LEADER, signal: NEVER }));
      }
      const beat = { ...this.#id, generation, version, released: [], waitMs: WAIT_MS };
      owned = await this.#calls.heartbeat(beat, NEVER);
    }
  }

  /** Throws unless the group is as it was at the start, or has this export's commit. */
  async #compare(): Promise<"unchanged" | "committed"> {
    const { group: name, topic, offsets: before } = this.#start;
    const group = await findGroup(this.#client, name);
    if (group?.offsets.some(({ metadata }) => metadata === this.#id.member)) return "committed";
    if (listReaders(group).length > 0) throw refuse(`a member has joined the group ${name}`);
    if ((await this.#client.topics.describe(topic.name, {})).id !== topic.id)
      throw refuse(`the topic ${topic.name} was deleted and created again`);
    const now = offsetsIn(group?.offsets ?? [], topic.name);
    if (topic.partitions.some((_, partition) => now[partition] !== before[partition]))
      throw refuse(`another export or a reset has moved the group ${name}`);
    return "unchanged";
  }
}

function refuse(what: string): CommandError {
  return new CommandError(`${what} during this export, so it committed nothing: drop its output`);
}
