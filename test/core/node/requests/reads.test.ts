// Linearizable reads that wait for an index: Raft returns it, the node's own log reaches it, or the
// deadline passes.

import { expect, test } from "vitest";
import type { Fault } from "../../../../src/core/base/faults.ts";
import {
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
  type Offset,
  type PartitionId,
  type RequestId,
} from "../../../../src/core/base/ids.ts";
import type { TopicPlace } from "../../../../src/core/entries/topics.ts";
import { OutputDraft } from "../../../../src/core/node/output.ts";
import { Reads } from "../../../../src/core/node/requests/reads.ts";
import type { State } from "../../../../src/core/state/state.ts";
import { Asked } from "../asked.ts";

const at = (micros: number) => micros as Instant;
const index = (place: number) => place as LogIndex;
const end = 40 as Offset;
const requestId = 7 as RequestId;
const self = "n1/1" as MemberId;
const NOT_LEADER = { code: "not-leader", leader: null, address: null } as const;

let raft: Asked;
let output: OutputDraft;
const answers = () => output.take()?.answers ?? [];

/** The one partition that this member has. */
const PARTITION = {
  id: 1 as PartitionId,
  startOffset: 0 as Offset,
  endOffset: 3 as Offset,
  keptFrom: index(1),
  commitIndex: index(10),
  isCompacted: false,
  isGapless: true,
};

function asked(within?: number, topic?: TopicPlace): Reads {
  raft = new Asked();
  output = new OutputDraft();
  const committedPartition = ({ name }: TopicPlace) =>
    ({ orders: PARTITION, default: { endOffset: end } })[name] ??
    ({ code: "unknown-topic", topic: name } as Fault);
  const state = { topics: { committedPartition } } as unknown as State;
  const replica = { findReadIndex: raft.findReadIndex, self, state };
  const reads = new Reads(replica, output, () => NOT_LEADER);
  const time = within === undefined ? {} : { within: within as Micros };
  const of = topic === undefined ? {} : { topic };
  reads.request(at(100), { kind: "check-tail", requestId, ...time, ...of });
  const deadline = within === undefined ? NEVER : at(100 + within);
  expect(raft.indexes).toMatchObject([{ deadline }]);
  return reads;
}

function found(readIndex: number): void {
  raft.indexes[0]?.then({ kind: "ready", readId: 0, readIndex: index(readIndex) }, at(100));
}

test("a read is answered once this member has committed as far as it must", () => {
  const reads = asked(1000);
  reads.committed(index(9));
  expect(answers()).toEqual([]);
  found(10);
  reads.committed(index(9));
  expect(answers()).toEqual([]);
  reads.committed(index(10));
  reads.committed(index(11));
  expect(answers()).toEqual([{ kind: "tail", requestId, endOffset: end }]);
});

test("the end of a partition is answered no sooner", () => {
  const reads = asked(1000, { name: "orders", partition: 0 });
  found(10);
  reads.committed(index(9));
  expect(answers()).toEqual([]);
  reads.committed(index(10));
  expect(answers()).toEqual([{ kind: "tail", requestId, endOffset: PARTITION.endOffset }]);
});

test.each([
  ["the leader itself, because too many wait", self, { code: "overloaded", what: "reads" }],
  ["a member that does not lead", null, NOT_LEADER],
])("a read is refused once by %s", (_, leader, fault) => {
  asked();
  raft.indexes[0]?.then({ kind: "refused", readId: 0, leader }, at(100));
  raft.indexes[0]?.then({ kind: "refused", readId: 0, leader }, at(100));
  expect(answers()).toMatchObject([{ kind: "fault", requestId, fault }]);
});

test("a read whose index is never reached here ends at its deadline", () => {
  const reads = asked(1000);
  found(10);
  expect(reads.dueAt).toBe(1100);
  reads.alarm(at(1099));
  expect(answers()).toEqual([]);
  reads.alarm(at(1100));
  const fault = { code: "deadline-exceeded" };
  expect(answers()).toEqual([{ kind: "fault", requestId, fault }]);
});

test("a compacted entry from a peer refuses the backups that have not begun, and no read", () => {
  const reads = asked(1000);
  const [waiting, confirmed] = [8, 9] as [RequestId, RequestId];
  for (const id of [waiting, confirmed]) {
    reads.request(at(100), { kind: "begin-backup", requestId: id, within: 1000 as Micros });
  }
  raft.indexes[2]?.then({ kind: "ready", readId: 0, readIndex: index(10) }, at(100));
  reads.committed(index(10));
  reads.refuseBackups();
  const fault = { code: "not-serving", state: "mending" };
  expect(answers()).toMatchObject([waiting, confirmed].map((id) => ({ requestId: id, fault })));
  expect(reads.takeConfirmed()).toEqual([]);
});
