// What a small service sees of a worker: the time from an append to its handler, and the rate of a
// handler that waits. Each system is measured right after its start, and again after single jobs
// have warmed it up. The systems run one after the other.

import { setTimeout as sleep } from "node:timers/promises";

import { type Bed, onBed } from "../cluster-bed.ts";
import { type Row, row } from "../row.ts";
import {
  CONCURRENCY,
  type OpenQueue,
  openBullMq,
  openCairn,
  openJetStream,
  type Queue,
} from "./queues.ts";

const JOB_BYTES = 256;
const HANDLER_MS = 10;
const JOBS_PER_SECOND = 100;
const COMMIT_INTERVAL_MS = 250;
const USUAL = { paced: 500, backlog: 6400, warmUp: 10_000 };
const QUICK = { paced: 20, backlog: 128, warmUp: 50 };

/** Passes the worker's jobs to the current measurement. */
interface Sink {
  handle(job: string): Promise<void>;
}

export async function runWorkersBench(isQuick: boolean): Promise<readonly Row[]> {
  const counts = isQuick ? QUICK : USUAL;
  const resting: OpenQueue = (bed, handle) => openCairn(bed, handle, COMMIT_INTERVAL_MS);
  const rows = await onBed(false, async (bed) => {
    const own = await measure("Cairn", openCairn, bed, counts);
    bed.cairn.local.killAll();
    const others = [
      ...(await measure("BullMQ", openBullMq, bed, counts)),
      ...(await measure("NATS", openJetStream, bed, counts)),
    ];
    return own.flatMap(({ what, value, unit }) => {
      const same = others.filter((other) => other.what === what);
      if (same.length === 0) return [row("workers", what, value, unit)];
      return same.map((other) => row("workers", what, value, unit, other.name, other.value));
    });
  });
  const rested = await onBed(false, (bed) =>
    measure(`commitIntervalMs ${COMMIT_INTERVAL_MS}`, resting, bed, counts),
  );
  return [
    ...rows,
    ...rested.map(({ name, what, value, unit }) => row("workers", `${what}, ${name}`, value, unit)),
  ];
}

async function measure(name: string, open: OpenQueue, bed: Bed, counts: typeof USUAL) {
  const say = (what: string) => process.stderr.write(`${name}: ${what}\n`);
  const sink: Sink = { handle: async () => undefined };
  say("starting");
  const queue = await open(bed, (job) => sink.handle(job));
  if (typeof queue === "string") {
    say(`left out: ${queue}`);
    return [];
  }
  const figures = [];
  try {
    // The first job shows that the worker has started.
    for (const [state, warmUp] of [
      ["cold", 1],
      ["warm", counts.warmUp],
    ] as const) {
      say(state);
      await medianDelayMs(queue, sink, warmUp, Infinity);
      const delayMs = await medianDelayMs(queue, sink, counts.paced, JOBS_PER_SECOND);
      const rate = await backlogRate(queue, sink, counts.backlog);
      figures.push(
        {
          name,
          what: `append to handler, ${JOBS_PER_SECOND} a second, median, ${state}`,
          value: delayMs,
          unit: "ms",
        },
        {
          name,
          what: `handler of ${HANDLER_MS} ms, concurrency ${CONCURRENCY}, ${state}`,
          value: rate,
          unit: "records/s",
        },
      );
    }
  } finally {
    await queue.close();
  }
  return figures;
}

const newJob = () => `${performance.now()}`.padEnd(JOB_BYTES);

async function medianDelayMs(
  queue: Queue,
  sink: Sink,
  count: number,
  perSecond: number,
): Promise<number> {
  const delaysMs: number[] = [];
  sink.handle = async (job) => void delaysMs.push(performance.now() - Number(job));
  for (let nth = 0, began = performance.now(); nth < count; nth++) {
    const waitMs = began + (1000 * nth) / perSecond - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    await queue.add(newJob());
  }
  while (delaysMs.length < count) await sleep(HANDLER_MS);
  return delaysMs.sort((a, b) => a - b)[count >> 1] as number;
}

/** The first calls wait until all jobs are added. */
async function backlogRate(queue: Queue, sink: Sink, count: number): Promise<number> {
  const add = async () => {
    for (let nth = 0; nth < count / CONCURRENCY; nth++) await queue.add(newJob());
  };
  const filled = Promise.all(Array.from({ length: CONCURRENCY }, add));
  let [done, lastAt] = [0, 0];
  sink.handle = async () => {
    await filled;
    await sleep(HANDLER_MS);
    [done, lastAt] = [done + 1, performance.now()];
  };
  await filled;
  const began = performance.now();
  while (done < count) await sleep(100);
  return (1000 * count) / (lastAt - began);
}
