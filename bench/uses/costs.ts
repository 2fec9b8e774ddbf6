// Measures what a load costs this process, the programs that it runs, and some servers. Needs Linux.

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** All but the slowest call are in µs for a record, or for a call. */
export interface Cost {
  readonly client: number;
  readonly server: number;
  readonly wall: number;
  readonly slowestMs: number;
}

export interface Running {
  readonly pid?: number | undefined;
}

export interface Load {
  readonly calls: number;
  /** Default: 1. */
  readonly atOnce?: number;
  /** The records of each call. Default: 1. */
  readonly records?: number;
  /** A third as many calls come first, to warm both sides, unless the call cannot be repeated. */
  readonly isCold?: boolean;
  /** Processes that go on running, and count as the client. */
  readonly helpers?: readonly Running[];
}

const MICROS_PER_TICK = 10_000;
/** A server is quiet if it uses less CPU than this between two looks. */
const QUIET_MICROS = 1500;
const LOOK_MS = 60;
const SETTLE_MS_MAX = 2400;

function readThreadMicros(file: string): number {
  try {
    return Number.parseInt(readFileSync(file, "latin1"), 10) / 1000;
  } catch {
    return 0; // The thread has ended.
  }
}

function readCpuMicros(processes: readonly Running[]): number {
  const files = processes.flatMap(({ pid }) =>
    readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}/schedstat`),
  );
  return files.reduce((sum, file) => sum + readThreadMicros(file), 0);
}

/** Includes the programs that have ended. */
function readOwnMicros(): number {
  const { user, system } = process.cpuUsage();
  const fields = readFileSync("/proc/self/stat", "latin1").split(") ")[1]?.split(" ") ?? [];
  return user + system + (Number(fields[13]) + Number(fields[14])) * MICROS_PER_TICK;
}

/** Waits until the servers are quiet, and returns their CPU time. */
export async function settle(
  servers: readonly Running[],
  msMax: number = SETTLE_MS_MAX,
): Promise<number> {
  let now = readCpuMicros(servers);
  for (let left = servers.length > 0 ? msMax / LOOK_MS : 0; left > 0; left--) {
    await sleep(LOOK_MS);
    const before = now;
    now = readCpuMicros(servers);
    if (now - before < QUIET_MICROS) break;
  }
  return now;
}

/** Returns the time of the slowest call in ms. */
async function repeat(
  first: number,
  end: number,
  atOnce: number,
  call: (nth: number) => Promise<unknown>,
): Promise<number> {
  let [next, slowestMs] = [first, 0];
  const work = async (): Promise<void> => {
    while (next < end) {
      const began = performance.now();
      await call(next++);
      slowestMs = Math.max(slowestMs, performance.now() - began);
    }
  };
  await Promise.all(Array.from({ length: atOnce }, work));
  return slowestMs;
}

/** Each call has its own number. The work that the load leaves to the servers is counted with it. */
export async function measure(
  servers: readonly Running[],
  { calls, atOnce = 1, records = 1, isCold = false, helpers = [] }: Load,
  call: (nth: number) => Promise<unknown>,
): Promise<Cost> {
  const count = Math.ceil(calls);
  const warmUps = isCold ? 0 : Math.ceil(count / 3);
  await repeat(0, warmUps, atOnce, call);
  const readClient = (): number => readOwnMicros() + readCpuMicros(helpers);
  const [serverBefore, clientBefore] = [await settle(servers), readClient()];
  const began = performance.now();
  const slowestMs = await repeat(warmUps, warmUps + count, atOnce, call);
  const [wall, client] = [1000 * (performance.now() - began), readClient() - clientBefore];
  const server = (await settle(servers)) - serverBefore;
  const units = count * records;
  return { client: client / units, server: server / units, wall: wall / units, slowestMs };
}
