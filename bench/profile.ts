// `npm run bench -- profile`: what a record costs the leader, a follower and the client under each
// load. Linux's perf samples all threads of the three processes, also in the kernel.

import { execFileSync, fork, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { certificateFolder } from "../src/cli/dev/local-cluster.ts";
import { Progress } from "../src/terminal/terminal.ts";
import { type Bed, onBed } from "./cluster-bed.ts";
import { COSTS, samplesByCost } from "./perf-samples.ts";
import { LOADS, type LoadOrder } from "./profiled-client.ts";
import { type Row, row, type Size } from "./row.ts";

const CLIENT_PROGRAM = fileURLToPath(new URL("profiled-client.js", import.meta.url));
/** V8 then names its compiled functions in /tmp/perf-PID.map. "+" makes its log temporary. */
const NODE_FLAGS = ["--perf-basic-prof", "--no-logfile-per-isolate", "--logfile=+"];
const SAMPLES_PER_SECOND = 1000;
const RECORD = ["record", "--quiet", "-g", "-e", "cpu-clock", "-F", `${SAMPLES_PER_SECOND}`];
/** Until perf has attached itself. */
const ATTACH_MS = 500;

export async function runProfileBench(size: Size): Promise<Row[]> {
  if (spawnSync("perf", [...RECORD, "-o", "/dev/null", "true"]).status !== 0) {
    throw new Error("perf cannot record: apt-get install linux-perf, and run this as root");
  }
  const [warmUpMs, measuredMs] = size === "quick" ? [2000, 1000] : [12_000, 4000];
  return onBed(false, (bed) => profileAll(bed, warmUpMs, measuredMs), undefined, NODE_FLAGS);
}

async function profileAll(bed: Bed, warmUpMs: number, measuredMs: number): Promise<Row[]> {
  const { name, address } = await bed.cairn.leader();
  const args = [address, certificateFolder(bed.folder)];
  const client = fork(CLIENT_PROGRAM, args, { execArgv: NODE_FLAGS });
  /** Resolves with the number of records that were appended. */
  const run = (order: LoadOrder): Promise<number> =>
    new Promise((resolve, reject) => {
      client.removeAllListeners("exit").once("exit", () => reject(new Error("the client failed")));
      client.once("message", (records) => resolve(records as number)).send(order);
    });
  const leader = bed.cairn.pidOf(name);
  const follower = bed.cairn.pids.find((pid) => pid !== leader) ?? 0;
  const pids = { leader, follower, client: client.pid ?? 0 };
  const file = path.join(bed.folder, "perf.data");
  const loads = Object.keys(LOADS);
  const progress = new Progress("profile", loads.length, 0);
  const rows: Row[] = [];
  try {
    for (const [done, load] of loads.entries()) {
      progress.update(done, load);
      await run({ load, ms: warmUpMs });
      const perf = spawn("perf", [...RECORD, "-o", file, "-p", Object.values(pids).join()]);
      const recorded = once(perf, "exit");
      await sleep(ATTACH_MS);
      const records = await run({ load, ms: measuredMs }).finally(() => perf.kill("SIGINT"));
      await recorded;
      rows.push(...rowsOf(load, file, pids, records));
    }
    return rows;
  } finally {
    progress.stop();
    client.kill();
    for (const pid of [pids.client, ...bed.cairn.pids])
      rmSync(`/tmp/perf-${pid}.map`, { force: true });
  }
}

function rowsOf(load: string, file: string, pids: Record<string, number>, records: number): Row[] {
  const script = execFileSync("perf", ["script", "-i", file, "-F", "pid,ip,sym,dso"], {
    encoding: "utf8",
    maxBuffer: 500_000_000,
    stdio: ["ignore", "pipe", "ignore"],
  });
  return Object.entries(pids).flatMap(([role, pid]) => {
    const samples = samplesByCost(script, pid);
    return COSTS.map((cost) => {
      const micros = ((samples.get(cost) ?? 0) * 1e6) / SAMPLES_PER_SECOND / records;
      const rounded = Number(micros.toPrecision(2));
      return row("profile", `${load}, ${role}: ${cost}`, rounded, "µs/record");
    });
  });
}
