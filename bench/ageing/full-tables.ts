// The longest steps of a leader whose producers, transactional ids, groups and offsets are all at
// their limits, and how much its checkpoints write under load.

import { withStandards } from "../../src/core/entries/cluster-settings.ts";
import { FRAME_HEADER_BYTES } from "../../src/core/entries/entry.ts";
import type { LogEvent } from "../../src/core/log/protocol.ts";
import { Checkpoints } from "../../src/core/node/replica/checkpoints.ts";
import type { Storage } from "../../src/core/node/replica/storage.ts";
import { LIMIT_NAMES, largestUsers, usageOf } from "../../src/core/state/limits.ts";
import { type Row, row } from "../row.ts";
import { checkpointStepMs, StepTimer } from "../steps.ts";
import { KAFKA_IDS, Leader } from "./leader.ts";

const PARTITIONS = 100;
const SEGMENT_BYTES = 64 << 20;
/** The load: batches of 16 KiB, 20 MB a second, for 60 segments. */
const [BATCH_BYTES, BYTES_PER_MS, SEGMENTS] = [16_384 + FRAME_HEADER_BYTES, 20_000, 60];

export function runFullTables(isQuick: boolean): Row[] {
  const leader = filled(isQuick ? 50 : 1);
  const { state } = leader;
  const rowOf = (what: string, ms: number) => row("state", `all tables full: ${what}`, ms, "ms");
  const longest = (what: string, work: (lap: () => void) => void): Row => {
    const timer = new StepTimer();
    work(() => timer.lap());
    return rowOf(what, timer.lap());
  };
  leader.change({ kind: "settings", changes: { "offsets-expiry-ms": 7 * 86_400_000 } });
  leader.wait(600_000);
  return [
    rowOf("the first checkpoint", checkpointStepMs(state)),
    rowOf("the next checkpoint", checkpointStepMs(state)),
    longest("metrics of the limits", () => {
      for (const name of LIMIT_NAMES) usageOf(state, name, leader.time, Infinity);
    }),
    longest("the largest users of a limit", (lap) => {
      for (const name of LIMIT_NAMES) if (largestUsers(state, name) !== "") lap();
    }),
    longest("a new producer and a new id", () => leader.transact("new", KAFKA_IDS - 1, 1)),
    shareOfCheckpoints(leader),
    longest("all of it expires", (lap) => leader.wait(8 * 86_400_000, lap)),
    row("state", "all tables full: rows left after that", state.rowCount, "rows"),
    deletion(leader, isQuick ? 200 : state.groups.groupsMax),
  ];
}

function deletion(leader: Leader, groups: number): Row {
  for (let nth = 0; nth < groups; nth++) leader.commit(`report-${nth}`, PARTITIONS);
  const timer = new StepTimer();
  leader.change({ kind: "topic", change: { kind: "delete", name: "t" } });
  return row("state", "deleting the topic of all offsets", timer.lap(), "ms");
}

/** Each producer has as many batches as are remembered. */
function filled(scale: number): Leader {
  const limits = withStandards({});
  const leader = new Leader(PARTITIONS);
  for (let nth = 0; nth < limits["producers-max"] / scale; nth++) {
    const producerId = KAFKA_IDS + ((Math.floor(nth / PARTITIONS) * 7919) % 1009);
    for (let sequence = 0; sequence < 8; sequence++)
      leader.produce(1 + (nth % PARTITIONS), { producerId, sequence });
  }
  for (let nth = 0; nth < limits["transactional-ids-max"] / scale; nth++)
    leader.transact(`sink-${nth}`, KAFKA_IDS + 2000 + ((nth * 7919) % 50_021), 0);
  for (let nth = 0; nth < limits["groups-max"] / scale; nth++)
    leader.commit(`report-${nth}`, PARTITIONS);
  return leader;
}

/** The node's own schedule of checkpoints, in front of a log that only counts. */
function shareOfCheckpoints(leader: Leader): Row {
  let written = 0;
  const replica = {
    state: leader.state,
    now: 0,
    log: { durableIndex: Infinity, room: "plenty" },
    stepLog(_: unknown, event: LogEvent) {
      if (event.kind === "checkpoint") written += event.state.length;
    },
  };
  const checkpoints = new Checkpoints(replica as unknown as Storage, SEGMENT_BYTES, () => 0);
  for (let segment = 0; segment < SEGMENTS; segment++) {
    for (let bytes = 0; bytes < SEGMENT_BYTES; bytes += BATCH_BYTES) leader.produce(1, {});
    const end = replica.now + (1000 * SEGMENT_BYTES) / BYTES_PER_MS;
    checkpoints.sealed();
    checkpoints.maybeTake();
    while (checkpoints.deadline <= end) {
      replica.now = checkpoints.deadline;
      checkpoints.alarm();
      checkpoints.maybeTake();
    }
    replica.now = end;
  }
  const what = "all tables full: written by checkpoints";
  return row("state", what, written / 1e6, "MB", "appended", (SEGMENTS * SEGMENT_BYTES) / 1e6);
}
