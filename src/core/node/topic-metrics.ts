// What metrics say about topics, consumer groups and transactions.

import { parseRetryTopic } from "../base/dead-letters.ts";
import type { GroupStall } from "../base/group-stalls.ts";
import type { GroupView } from "../state/groups.ts";
import type { State } from "../state/state.ts";
import { type ProgressSource, topicsOf } from "./requests/group-reads.ts";

/** Where a group is in a retry topic, by partition. */
export interface RetryProgress {
  /** Empty if the topic has outlived its group. */
  readonly group: string;
  readonly topic: string;
  readonly topicId: number;
  readonly delayMs: number;
  readonly nextOffsets: readonly number[];
  readonly endOffsets: readonly number[];
}

export interface TopicMetrics {
  /** Without the default topic; none if there are more than TOPICS_MAX. */
  readonly topics: readonly {
    readonly name: string;
    /** Appended since the topic was created. */
    readonly appended: number;
    /** Records that readers can get, and gaps that compaction has left. */
    readonly records: number;
    readonly offloadedBytes: number;
  }[];
  readonly groups: readonly {
    readonly name: string;
    readonly members: number;
    /** The records of each topic that the group has not processed. */
    readonly behind: ReadonlyMap<string, number>;
    readonly stall: GroupStall | undefined;
  }[];
  readonly groupsOmitted: number;
  readonly retries: readonly RetryProgress[];
  /** The open ones, and the log time at which the oldest began; Infinity if there is none. */
  readonly transactions: { readonly count: number; readonly oldestMs: number };
}

/** More series would overload Prometheus, and each reading would take too long. */
const TOPICS_MAX = 1000;
/** A scrape blocks the leader's event loop, so it must stay far below an election timeout. */
const GROUP_SERIES_MAX = 4000;
const GROUP_PARTITIONS_MAX = 50_000;

/** Of the committed entries. */
export function topicMetrics(state: State, progress?: ProgressSource): TopicMetrics {
  const infos = state.topics.count > TOPICS_MAX ? [] : state.topics.infos(null);
  const { open } = state.transactions;
  const oldestMs = open.reduce((oldest, { timestamp }) => Math.min(oldest, timestamp), Infinity);
  const { groups, groupsOmitted, retries } = groupMetrics(state, progress);
  const owned = new Set(retries.map(({ topic }) => topic));
  const others = groupsOmitted > 0 ? [] : infos.filter(({ name }) => !owned.has(name));
  return {
    transactions: { count: open.length, oldestMs },
    topics: infos.map(({ name, id, partitions }) => {
      const appended = partitions.reduce((sum, { endOffset }) => sum + endOffset, 0);
      const trimmed = partitions.reduce((sum, { startOffset }) => sum + startOffset, 0);
      const offloadedBytes = state.topics.offload.topic(id)?.bytes ?? 0;
      return { name, appended, records: appended - trimmed, offloadedBytes };
    }),
    groups,
    groupsOmitted,
    retries: [...retries, ...others.flatMap(({ name }) => retryProgress(state, null, name) ?? [])],
  };
}

/** Groups with members come first. One that does not fit into the limits is left out whole. */
function groupMetrics(
  state: State,
  progress?: ProgressSource,
): Omit<TopicMetrics, "topics" | "transactions"> {
  const all = state.groups.live(state.committed.timestamp);
  const isIdle = ({ group }: GroupView) => group.generation.members.length === 0;
  const groups: TopicMetrics["groups"][number][] = [];
  const retries: RetryProgress[] = [];
  let seriesLeft = GROUP_SERIES_MAX;
  let partitionsLeft = GROUP_PARTITIONS_MAX;
  for (const view of [...all.filter((each) => !isIdle(each)), ...all.filter(isIdle)]) {
    if (seriesLeft === 0) break;
    const { members } = view.group.generation;
    if (view.offsetCount > partitionsLeft) continue;
    const topics = topicsOf(state, view);
    const partitions = topics.reduce(
      (sum, name) => sum + state.topics.partitionsOf(name).length,
      0,
    );
    const fits = partitions <= partitionsLeft && 1 + topics.length <= seriesLeft;
    // Finding the topics of a group that is left out was work, too.
    partitionsLeft -= fits ? partitions : view.offsetCount + topics.length;
    if (!fits) continue;
    seriesLeft -= 1 + topics.length;
    const behind = new Map(topics.map((topic) => [topic, behindOf(state, view, topic)]));
    const stall = progress?.findStall(view);
    groups.push({ name: view.group.name, members: members.length, behind, stall });
    retries.push(...topics.flatMap((topic) => retryProgress(state, view, topic) ?? []));
  }
  return { groups, groupsOmitted: all.length - groups.length, retries };
}

/** Null for any other topic. */
function retryProgress(
  { topics }: State,
  view: GroupView | null,
  topic: string,
): RetryProgress | null {
  const delayMs = parseRetryTopic(topic)?.delayMs;
  if (delayMs === undefined) return null;
  const ids = topics.partitionsOf(topic);
  return {
    group: view?.group.name ?? "",
    topic,
    topicId: ids[0] ?? 0,
    delayMs,
    nextOffsets: ids.map((id) => Math.max(view?.offsetOf(id) ?? 0, topics.infoOf(id).startOffset)),
    endOffsets: ids.map((id) => topics.infoOf(id).endOffset),
  };
}

function behindOf({ topics }: State, view: GroupView, topic: string): number {
  let behind = 0;
  for (const id of topics.partitionsOf(topic)) {
    const { startOffset, endOffset } = topics.infoOf(id);
    behind += Math.max(0, endOffset - Math.max(view.offsetOf(id) ?? 0, startOffset));
  }
  return behind;
}
