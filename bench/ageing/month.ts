// Thirty days of clients that come once and never return, all at the same time. At full scale that is
// 230 million entries, so the rates and the limits are divided by the same number. Times are real.

import { writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { withStandards } from "../../src/core/entries/cluster-settings.ts";
import { plot } from "../archive/plot.ts";
import { type Row, row } from "../row.ts";
import { KAFKA_IDS, Leader } from "./leader.ts";

const DAYS = 30;
const DAY_S = 86_400;
const SAMPLES_A_DAY = 4;
const LIMITS = [
  "producers-max",
  "transactional-ids-max",
  "groups-max",
  "group-offsets-max",
] as const;

/** How often a client comes in a second at full scale, and what it does. `nth` is never repeated. */
const WORKLOADS: readonly (readonly [number, (leader: Leader, nth: number) => void])[] = [
  // Flink with 16 subtasks and 24 partitions takes new ids at each checkpoint, every 10 seconds.
  [1.6, (leader, nth) => leader.transact(`sink-${nth}`, KAFKA_IDS + nth, 24)],
  // Functions that produce once, and consumers with random group ids. One in 300 of these commits.
  [10, (leader, nth) => leader.produce(1 + (nth % 100), { producerId: KAFKA_IDS + nth })],
  [1, (leader, nth) => leader.commit(`viewer-${nth}`, 0)],
  [1 / 300, (leader, nth) => leader.commit(`report-${nth}`, 100)],
  // Fifty producers of a stream processor, with 100 partitions, restart daily.
  [
    50 / DAY_S,
    (leader, nth) => {
      for (let id = 1; id <= 100; id++) leader.produce(id, { producerId: KAFKA_IDS + nth });
    },
  ],
];

export function runMonth(isQuick: boolean, file = path.join(tmpdir(), "cairn-state.svg")): Row[] {
  const scale = isQuick ? 500 : 50;
  const standards = withStandards({});
  const limits = Object.fromEntries(LIMITS.map((name) => [name, standards[name] / scale]));
  // Without an expiry, offsets pile up until their table is full, which takes longer than a month.
  const leader = new Leader(100, { ...limits, "offsets-expiry-ms": 7 * DAY_S * 1000 });
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const heapBytes = () => {
    collect();
    return process.memoryUsage().heapUsed;
  };
  const emptyBytes = heapBytes();
  const samples: { day: number; heap: number; checkpoint: number; groups: number }[] = [];
  const owed = WORKLOADS.map(() => 0);
  let clients = 0;
  for (let second = 10; second <= DAYS * DAY_S; second += 10) {
    leader.wait(10_000);
    for (const [at, [rate, visit]] of WORKLOADS.entries()) {
      let due = (owed[at] ?? 0) + (10 * rate) / scale;
      for (; due >= 1; due--) visit(leader, ++clients);
      owed[at] = due;
    }
    if (second % (DAY_S / SAMPLES_A_DAY) !== 0) continue;
    const checkpoint = leader.state.encodeCommitted().length / 1000;
    const heap = (heapBytes() - emptyBytes) / 1000;
    samples.push({ day: second / DAY_S, heap, checkpoint, groups: leader.state.groups.size });
  }
  const titles = { heap: "heap, kB", checkpoint: "checkpoint, kB", groups: "consumer groups" };
  const names = ["heap", "checkpoint", "groups"] as const;
  const panels = names.map((name) => ({
    title: `${titles[name]}, at 1/${scale} of the rates and limits`,
    points: samples.map((sample) => [sample.day, sample[name]] as const),
  }));
  writeFileSync(file, plot(panels, DAYS, { subject: "The size of the state", unit: "days" }));
  process.stderr.write(`the plot is in ${file}\n`);
  const most = (name: "heap" | "checkpoint", from: number) =>
    Math.max(
      ...samples.filter(({ day }) => day > from && day <= from + 10).map((one) => one[name]),
    );
  return [
    row("state", `30 days at 1/${scale}: refused`, leader.refusals, "requests", "clients", clients),
    ...(["heap", "checkpoint"] as const).map((name) =>
      row("state", `${name}, days 21 to 30`, most(name, 20), "kB", "days 11 to 20", most(name, 10)),
    ),
  ];
}
