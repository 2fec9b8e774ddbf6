// What metrics say about topics and consumer groups.

import type { GroupView } from "../state/groups.ts";
import type { State } from "../state/state.ts";

export interface TopicMetrics {
  /** Without the default topic; none if there are more than TOPICS_MAX. */
  readonly topics: readonly {
    readonly name: string;
    /** Appended since the topic was created. */
    readonly appended: number;
    /** Records that readers can get, and gaps that compaction has left. */
    readonly records: number;
  }[];
  readonly groups: readonly {
    readonly name: string;
    readonly members: number;
    /** The records of each topic that the group has not processed. */
    readonly behind: ReadonlyMap<string, number>;
  }[];
  readonly groupsOmitted: number;
}

/** More series would overload Prometheus, and each reading would take too long. */
const TOPICS_MAX = 1000;
/** A scrape blocks the leader's event loop, so it must stay far below an election timeout. */
const GROUP_SERIES_MAX = 4000;
const GROUP_PARTITIONS_MAX = 50_000;

/** Of the committed entries. */
export function topicMetrics(state: State): TopicMetrics {
  const infos = state.topics.count > TOPICS_MAX ? [] : state.topics.infos(null);
  return {
    topics: infos.map(({ name, partitions }) => {
      const appended = partitions.reduce((sum, { endOffset }) => sum + endOffset, 0);
      const trimmed = partitions.reduce((sum, { startOffset }) => sum + startOffset, 0);
      return { name, appended, records: appended - trimmed };
    }),
    ...groupMetrics(state),
  };
}

/** Groups with members come first. One that does not fit into the limits is left out whole. */
function groupMetrics(state: State): Omit<TopicMetrics, "topics"> {
  const all = state.topics.groupViews(state.committed.timestamp);
  const isIdle = ({ group }: GroupView) => group.generation.members.length === 0;
  const groups: TopicMetrics["groups"][number][] = [];
  let seriesLeft = GROUP_SERIES_MAX;
  let partitionsLeft = GROUP_PARTITIONS_MAX;
  for (const view of [...all.filter((each) => !isIdle(each)), ...all.filter(isIdle)]) {
    if (seriesLeft === 0) break;
    const { members } = view.group.generation;
    const owned = members.reduce((sum, { partitions }) => sum + partitions.length, 0);
    const partitions = Math.max(owned, view.offsets.size);
    if (partitions > partitionsLeft) continue;
    partitionsLeft -= partitions;
    const behind = behindOf(state, view);
    if (1 + behind.size > seriesLeft) continue;
    seriesLeft -= 1 + behind.size;
    groups.push({ name: view.group.name, members: members.length, behind });
  }
  return { groups, groupsOmitted: all.length - groups.length };
}

function behindOf(state: State, { group, offsets }: GroupView): Map<string, number> {
  const { topics, committed } = state;
  const defaultTopic = { startOffset: state.startOffset, endOffset: committed.endOffset };
  const owned = group.generation.members.flatMap(({ partitions }) => partitions);
  const behind = new Map<string, number>();
  for (const id of new Set([...owned, ...offsets.keys()])) {
    const topic = topics.placeOf(id)?.topic;
    if (topic === undefined) continue;
    const { startOffset, endOffset } = id === 0 ? defaultTopic : topics.committedRecords(id);
    const records = Math.max(0, endOffset - Math.max(offsets.get(id)?.offset ?? 0, startOffset));
    behind.set(topic, (behind.get(topic) ?? 0) + records);
  }
  return behind;
}
