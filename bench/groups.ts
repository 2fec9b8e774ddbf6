// `npm run bench -- groups`: the leader's steps that grow with groups and members, at their limits.
// Nothing else runs during a step, so each must stay far below an election timeout.

import type {
  Instant,
  LogIndex,
  Offset,
  PartitionId,
  RequestId,
  Term,
  WallMs,
} from "../src/core/base/ids.ts";
import { CLUSTER_SETTINGS } from "../src/core/entries/cluster-settings.ts";
import { controlDraft } from "../src/core/entries/control.ts";
import { type Control, headOf } from "../src/core/entries/entry.ts";
import { TOPIC_SETTINGS } from "../src/core/entries/topics.ts";
import { assignPartitions } from "../src/core/groups/assignment.ts";
import { Groups } from "../src/core/groups/groups.ts";
import { groupsAnswer } from "../src/core/node/requests/group-reads.ts";
import { topicMetrics } from "../src/core/node/topic-metrics.ts";
import { State } from "../src/core/state/state.ts";
import { type Row, row } from "./row.ts";
import { checkpointStepMs, StepTimer, withLongestInBlock } from "./steps.ts";

const PARTITIONS = 100;

export async function runGroupsBench(quick: boolean): Promise<readonly Row[]> {
  const rows = [
    ...measureAssignment(200, 1000, 1),
    ...measureAssignment(200, 1000, 10),
    ...measureAssignment(200, 10, 1000),
    ...(quick ? [] : measureAssignment(1000, 1000, 200)),
    ...measureGroups(quick ? 1000 : CLUSTER_SETTINGS["groups-max"].standard),
  ];
  return withLongestInBlock("steps", rows);
}

const numbers = (length: number): number[] => Array.from({ length }, (_, nth) => nth);

function msOf(work: () => unknown): number {
  const timer = new StepTimer();
  work();
  return timer.lap();
}

function medianMsOf(work: () => unknown): number {
  return numbers(5)
    .map(() => msOf(work))
    .sort((a, b) => a - b)[2] as number;
}

/** One member owns everything, and the others have just joined. */
function measureAssignment(memberCount: number, topicCount: number, size: number): Row[] {
  const idsOf = (topic: number) => numbers(size).map((at) => (topic * size + at) as PartitionId);
  const topics = new Map(numbers(topicCount).map((topic) => [`t${topic}`, idsOf(topic)]));
  const names = [...topics.keys()];
  return ["equal", "mixed"].map((kind) => {
    const members = numbers(memberCount).map((nth) => {
      const some = names.filter((_, topic) => (nth * topic) % 7 < 4);
      return { id: `m${nth}`, topics: kind === "equal" ? names : some };
    });
    const assign = () =>
      assignPartitions(
        members,
        (name) => topics.get(name) ?? [],
        () => members[0] ?? null,
      );
    const what = `${memberCount} members, ${topicCount} topics of ${size}, ${kind} subscriptions`;
    return row("groups", `assignment: ${what}`, medianMsOf(assign), "ms");
  });
}

/** Each group has one member, and offsets in all partitions of one topic. */
function measureGroups(count: number): Row[] {
  const state = State.empty(1);
  const append = (control: Control) => {
    const index = (state.end.index + 1) as LogIndex;
    state.append(headOf(controlDraft(control, 0 as WallMs), index, 1 as Term, state.end));
    state.commit(index, () => undefined);
    state.release(index);
  };
  append({
    kind: "topic",
    change: { kind: "create", name: "t", partitions: PARTITIONS, settings: TOPIC_SETTINGS },
  });
  const partitions = state.topics.partitionsOf("t");
  const timeouts = { sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 30_000 };
  const member = { id: "m", instance: null, since: 1, topics: ["t"], partitions, ...timeouts };
  const generation = { number: 1, protocol: null, members: [member] };
  const groups = numbers(count).map((nth) => ({ name: `g${nth}`, generation }));
  const add = (group: string) => {
    const offsets = partitions.map((partition) => ({
      partition,
      offset: 0 as Offset,
      metadata: "",
    }));
    append({ kind: "group", change: { kind: "commit", group, by: null, offsets } });
    append({ kind: "group", change: { kind: "generation", group, generation } });
  };
  const leader = new Groups({ partitionsOf: () => partitions, generationOf: () => 1 });
  const longestAlarm = () => {
    let longest = 0;
    while (leader.deadline < 60e6) {
      longest = Math.max(
        longest,
        msOf(() => leader.step(leader.deadline, { kind: "deadline" })),
      );
      leader.takeOutput();
    }
    return longest;
  };
  const steps = {
    "the last group is created": groups.map(({ name }) => msOf(() => add(name))).at(-1) ?? 0,
    "a new leader takes over": msOf(() =>
      leader.step(0 as Instant, { kind: "lead", term: 1 as Term, groups }),
    ),
    "longest alarm while all load, plan and expire": longestAlarm(),
    "a topic changes": msOf(() => leader.step(60e6 as Instant, { kind: "topics-changed" })),
    "metrics are collected": medianMsOf(() => topicMetrics(state)),
    "a page of the list": medianMsOf(() =>
      groupsAnswer(state, { kind: "read-groups", requestId: 1 as RequestId, names: null }),
    ),
    "a checkpoint after all have changed": checkpointStepMs(state),
    "the next checkpoint": checkpointStepMs(state),
    "their topic is deleted": msOf(() =>
      append({ kind: "topic", change: { kind: "delete", name: "t" } }),
    ),
  };
  const of = `${count} groups, ${count * PARTITIONS} offsets`;
  return Object.entries(steps).map(([what, ms]) => row("groups", `${of}: ${what}`, ms, "ms"));
}
