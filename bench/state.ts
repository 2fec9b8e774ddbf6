// `npm run bench -- state`: the steps that grow with topics, partitions and producers, at their
// limits. Nothing else runs during a step, so each must stay well below an election timeout.

import { controlDraft, draftIn, trimOf } from "../src/base/control.ts";
import { type Draft, headOf } from "../src/base/entry.ts";
import type { Instant, LogIndex, Offset, PartitionId, Term, WallMs } from "../src/base/ids.ts";
import { draftOf } from "../src/base/record-batch.ts";
import {
  ALL_PARTITIONS_MAX,
  PARTITIONS_MAX,
  TOPIC_SETTINGS,
  type TopicChange,
} from "../src/base/topics.ts";
import { TopicRetention } from "../src/node/duties/topic-retention.ts";
import { PRODUCER_IDLE_MS, TOPIC_PRODUCERS_MAX } from "../src/state/producers.ts";
import { State } from "../src/state/state.ts";
import { type Row, row } from "./row.ts";

const RECORD = draftOf([{ value: Uint8Array.of(1) }], 0 as WallMs);
const REPEATS = 100;

export async function runStateBench(quick: boolean): Promise<readonly Row[]> {
  const partitions = quick ? 2000 : ALL_PARTITIONS_MAX;
  return [1, PARTITIONS_MAX].flatMap((size) => measure(partitions / size, size));
}

function append(state: State, draft: Draft): void {
  const index = (state.end.index + 1) as LogIndex;
  state.append(headOf(draft, index, 1 as Term, state.end));
  state.commit(index, () => undefined);
  state.release(index);
}

function produce(state: State, id: number, more: Partial<Draft>): void {
  const { endOffset, keptFrom } = state.topics.recordsAt(id as PartitionId);
  append(state, draftIn({ ...RECORD, ...more }, id as PartitionId, endOffset, keptFrom));
}

function change(state: State, change: TopicChange): void {
  append(state, controlDraft({ kind: "topic", change }, 0 as WallMs));
}

/** Every partition has a record, and the table of producers is full. */
function measure(topics: number, size: number): Row[] {
  const state = State.empty(1);
  const settings = { ...TOPIC_SETTINGS, retentionMs: 1000 };
  for (let nth = 0; nth < topics; nth++)
    change(state, { kind: "create", name: `t${nth}`, partitions: size, settings });
  for (let id = 1; id <= topics * size; id++)
    produce(state, id, { producerId: Number(id <= TOPIC_PRODUCERS_MAX) });
  const time = (what: string, repeats: number, work: (nth: number) => unknown): Row => {
    const began = process.cpuUsage();
    for (let nth = 1; nth <= repeats; nth++) work(nth);
    const { user, system } = process.cpuUsage(began);
    return row(
      "state",
      `${topics} topics of ${size}: ${what}`,
      (user + system) / 1000 / repeats,
      "ms",
    );
  };
  const raft = { role: "leader", term: 1 as Term } as const;
  const retention = new TopicRetention({ state, raft, stepLog() {}, propose() {} });
  const timestamp = PRODUCER_IDLE_MS as WallMs;
  return [
    time("checkpoint, everything changed", 1, () => state.encodeCommitted()),
    time("checkpoint, one partition changed", 3, () => {
      produce(state, 1, {});
      state.encodeCommitted();
    }),
    time("first step of retention", 1, () =>
      retention.advance(0 as Instant, true, timestamp, () => true),
    ),
    time("trim of the oldest record", REPEATS, (id) => {
      append(
        state,
        controlDraft(trimOf(id as PartitionId, 1 as Offset, state.end.index), timestamp),
      );
      return state.topics.keptFrom;
    }),
    time("first new producer in a full table", 1, () =>
      produce(state, 1, { producerId: 2, timestamp }),
    ),
    time("each further one", REPEATS, (id) => produce(state, id, { producerId: 3, timestamp })),
    time("deletion of a topic", 1, () => {
      change(state, { kind: "delete", name: "t1" });
      return [state.topics.placeOf(1 as PartitionId), state.topics.compacted];
    }),
    time("list of all topics, before it is encoded in slices", 1, () => state.topics.infos(null)),
  ];
}
