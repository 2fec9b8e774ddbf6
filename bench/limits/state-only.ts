// The limits that take 200 GB of objects, or 1,000 running members. This program builds the state alone,
// takes a checkpoint of it and restores that. It prints both costs: `node state-only.js NAME AMOUNT`.

import { EMPTY_BYTES } from "../../src/core/base/encoding/bytes.ts";
import type { MemberId, Offset, PartitionId } from "../../src/core/base/ids.ts";
import { MEMBERS_MAX, NO_MEMBERS } from "../../src/core/entries/cluster-members.ts";
import { TOPIC_SETTINGS } from "../../src/core/entries/topics.ts";
import { OBJECTS_MAX } from "../../src/core/state/offload.ts";
import { encodeStateAt, State } from "../../src/core/state/state.ts";
import { Leader } from "../ageing/leader.ts";
import { checkpointStepMs } from "../steps.ts";
import { readPeakMiB } from "./peak-memory.ts";
import type { Cost } from "./probe.ts";

interface StateCase {
  readonly limit: number;
  build(leader: Leader, amount: number): void;
}

const OBJECT_TOPICS = 100;

export const STATE_CASES: Readonly<Record<string, StateCase>> = {
  objects: {
    limit: OBJECTS_MAX,
    build(leader, count) {
      for (let topic = 0; topic < OBJECT_TOPICS; topic++) {
        const created = { name: `t${topic}`, partitions: 1, settings: TOPIC_SETTINGS };
        leader.change({ kind: "topic", change: { kind: "create", ...created } });
        for (let nth = 1; nth <= count / OBJECT_TOPICS; nth++)
          storeObject(leader, created.name, nth);
      }
    },
  },
  members: {
    limit: MEMBERS_MAX,
    build(leader, count) {
      const ids = Array.from(
        { length: count },
        (_, nth) => `n${nth}/${"0".repeat(32)}` as MemberId,
      );
      const members = ids.sort().map((id) => ({ id, address: "127.0.0.1:8400" }));
      const roles = { voters: ids.slice(0, 3), learners: ids.slice(3) };
      leader.change({ kind: "membership", membership: { ...NO_MEMBERS, ...roles, members } });
    },
  },
};

export function storeObject(leader: Leader, topic: string, nth: number): void {
  const { createdIndex: topicId = 0, partitions = [] } = leader.state.topics.get(topic) ?? {};
  const name = Buffer.from(`${"f".repeat(16)}/${topicId}/${nth}-`.padEnd(80, "0")).toString();
  const sizes = { bytes: 5_000_000, directoryBytes: 1000, directoryCrc: 2 ** 31 + nth };
  const object = { name, keyId: "", ...sizes, newestAt: leader.time };
  const times = { logTime: leader.time, recordTime: leader.time };
  const reach = { id: partitions[0] as PartitionId, endOffset: nth as Offset, ...times };
  const change = {
    kind: "stored",
    topicId,
    address: "s3://b",
    object,
    partitions: [reach],
  } as const;
  leader.change({ kind: "offload", change });
}

function measure(work: () => number): Cost {
  const before = process.cpuUsage();
  const stepMs = work();
  const { user, system } = process.cpuUsage(before);
  return { cpuMs: (user + system) / 1000, stepMs, peakMiB: readPeakMiB() };
}

if (import.meta.main) {
  const [name = "", amount] = process.argv.slice(2);
  const leader = new Leader(1);
  const { state } = leader;
  const load = measure(() => {
    STATE_CASES[name]?.build(leader, Number(amount));
    return checkpointStepMs(state);
  });
  const start = measure(() => {
    const bytes = encodeStateAt(state.stateAt(state.committed.index), EMPTY_BYTES);
    if (State.restore(1, state.committed, bytes) === null) throw new Error("it is not restored");
    return 0;
  });
  process.stdout.write(JSON.stringify({ load, start }));
}
