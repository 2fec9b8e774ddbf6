// `npm run bench -- state`: how the state ages (bench/ageing), and the steps that grow with topics and
// partitions, at their limits. Nothing else runs during a step, so each must stay well below an election timeout.

import { soloGate } from "../sim/fuzzers/solo-log.ts";
import type { KafkaCall } from "../src/api/kafka/broker/handler.ts";
import { METADATA_HANDLERS } from "../src/api/kafka/broker/metadata.ts";
import { StatusHistory } from "../src/api/kafka/broker/status-history.ts";
import { Metadata } from "../src/api/kafka/protocol/cluster-apis.ts";
import { encodeResponse } from "../src/api/kafka/protocol/messages.ts";
import { type Api, NO_UUID } from "../src/api/kafka/protocol/schema.ts";
import { TopicRequests } from "../src/api/service/requests/topics.ts";
import { Slices } from "../src/api/service/slices.ts";
import type { Instant, LogIndex, Offset, PartitionId, Term, WallMs } from "../src/core/base/ids.ts";
import { controlDraft, draftIn, trimOf } from "../src/core/entries/control.ts";
import { type Draft, headOf } from "../src/core/entries/entry.ts";
import { draftOf } from "../src/core/entries/record-batch.ts";
import {
  ALL_PARTITIONS_MAX,
  PARTITIONS_MAX,
  TOPIC_SETTINGS,
  type TopicChange,
} from "../src/core/entries/topics.ts";
import { topicsAnswer } from "../src/core/node/requests/group-reads.ts";
import { TopicRetention } from "../src/core/node/retention/topic-retention.ts";
import type { ClientRequest } from "../src/core/ports/client-requests.ts";
import { PRODUCER_IDLE_MS, TOPIC_PRODUCERS_MAX } from "../src/core/state/producers.ts";
import { State } from "../src/core/state/state.ts";
import { runFullTables } from "./ageing/full-tables.ts";
import { runMonth } from "./ageing/month.ts";
import { type Row, row, type Size } from "./row.ts";
import { checkpointStepMs, StepTimer, withLongestInBlock } from "./steps.ts";

const RECORD = draftOf([{ value: Uint8Array.of(1) }], 0 as WallMs);
const REPEATS = 100;

export const STATE_PARTS = {
  month: runMonth,
  tables: (isQuick: boolean): readonly Row[] =>
    withLongestInBlock("tables", runFullTables(isQuick)),
  async topics(isQuick: boolean): Promise<readonly Row[]> {
    const partitions = isQuick ? 2000 : ALL_PARTITIONS_MAX;
    return [
      ...(await measure(partitions, 1)),
      ...(await measure(partitions / PARTITIONS_MAX, PARTITIONS_MAX)),
    ];
  },
};

export async function runStateBench(
  size: Size,
  only: readonly string[] | null = null,
  flags: { readonly plot?: string } = {},
): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for (const [name, run] of Object.entries(STATE_PARTS))
    if (only?.includes(name) !== false) rows.push(...(await run(size === "quick", flags.plot)));
  return rows;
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
async function measure(topics: number, size: number): Promise<Row[]> {
  const state = State.empty(1);
  const settings = { ...TOPIC_SETTINGS, retentionMs: 1000 };
  for (let nth = 0; nth < topics; nth++)
    change(state, { kind: "create", name: `t${nth}`, partitions: size, settings });
  for (let id = 1; id <= topics * size; id++)
    produce(state, id, { producerId: Number(id <= TOPIC_PRODUCERS_MAX) });
  const rowOf = (what: string, ms: number) =>
    row("state", `${topics} topics of ${size}: ${what}`, ms, "ms");
  const time = (what: string, repeats: number, work: (nth: number) => unknown): Row => {
    const timer = new StepTimer();
    for (let nth = 1; nth <= repeats; nth++) work(nth);
    return rowOf(what, timer.lap() / repeats);
  };
  const raft = { role: "leader", term: 1 as Term } as const;
  const retention = new TopicRetention(
    { state, findExcess() {} },
    soloGate({ state, raft, propose: () => true }),
  );
  const timestamp = PRODUCER_IDLE_MS as WallMs;
  return [
    rowOf("checkpoint, everything changed", checkpointStepMs(state)),
    time("checkpoint, one partition changed", 3, () => {
      produce(state, 1, {});
      state.encodeCommitted();
    }),
    time("first step of retention", 1, () =>
      retention.advance(0 as Instant, true, timestamp, (ms) => ms),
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
    rowOf("Kafka's Metadata of all topics", await metadataStepMs(state, null)),
    rowOf(
      "Kafka's Metadata of 200 named topics",
      await metadataStepMs(state, state.topics.all.slice(0, 200)),
    ),
  ];
}

/** The real handler and encoder, in front of the state alone. */
async function metadataStepMs(
  state: State,
  named: readonly { name: string }[] | null,
): Promise<number> {
  const ask = async (_: unknown, request: ClientRequest) =>
    request.kind === "read-topics" ? topicsAnswer(state, request) : { kind: "tail" };
  const access = { decide: () => "allowed", maySee: () => true, refusal: () => null };
  const members = [1, 2, 3].map((nth) => ({
    id: `n${nth}`,
    isUp: true,
    kafkaAddress: `n${nth}:9092`,
  }));
  const status = () => ({ founding: null, clusterId: NO_UUID, members, leader: "n1", term: 1 });
  const timer = new StepTimer();
  const slices = new Slices({ now: () => (1000 * performance.now()) as Instant }, (task) => {
    timer.lap();
    setImmediate(task);
  });
  const node = { ask, slices };
  const topics = new TopicRequests(node as never, access as never, {} as never);
  const service = { node, access, status, slices, topics };
  const header = { version: Metadata.versions[1], correlationId: 0 };
  const clock = { now: () => 0 };
  const call = {
    ...header,
    service,
    caller: {},
    software: "",
    clock,
    history: new StatusHistory({ service, clock } as never),
  } as unknown as KafkaCall;
  const asked = named?.map(({ name }) => ({ name, topicId: NO_UUID })) ?? null;
  encodeResponse<Api>(
    Metadata,
    header,
    await METADATA_HANDLERS[0]?.handle({ topics: asked }, call),
  );
  return timer.lap();
}
