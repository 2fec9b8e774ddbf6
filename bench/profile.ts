// `npm run bench -- profile`: what a record costs the leader, a follower and the client under each
// load.

import { fork } from "node:child_process";
import { fileURLToPath } from "node:url";

import { certificateFolder } from "../src/cli/dev/local-cluster.ts";
import { ProgressBar } from "../src/terminal/terminal.ts";
import { type Bed, onBed } from "./cluster-bed.ts";
import { COSTS, checkPerf, NODE_FLAGS, profiled, removeSymbolMaps } from "./perf.ts";
import { LOADS, type LoadOrder } from "./profiled-client.ts";
import { type Row, row, type Size } from "./row.ts";

const CLIENT_PROGRAM = fileURLToPath(new URL("profiled-client.ts", import.meta.url));

export async function runProfileBench(size: Size): Promise<Row[]> {
  checkPerf();
  const [warmUpMs, measuredMs] = size === "quick" ? [2000, 1000] : [12_000, 4000];
  return onBed(false, (bed) => profileAll(bed, warmUpMs, measuredMs), undefined, NODE_FLAGS);
}

async function profileAll(bed: Bed, warmUpMs: number, measuredMs: number): Promise<Row[]> {
  const { name, address } = await bed.cairn.leader();
  const args = [address, certificateFolder(bed.folder)];
  const client = fork(CLIENT_PROGRAM, args, { execArgv: [...NODE_FLAGS] });
  /** Resolves with the number of records that were appended. */
  const run = (order: LoadOrder): Promise<number> =>
    new Promise((resolve, reject) => {
      client.removeAllListeners("exit").once("exit", () => reject(new Error("the client failed")));
      client.once("message", (records) => resolve(records as number)).send(order);
    });
  const leader = bed.cairn.pidOf(name);
  const follower = bed.cairn.pids.find((pid) => pid !== leader) ?? 0;
  const pids = { leader, follower, client: client.pid ?? 0 };
  const loads = Object.keys(LOADS);
  const progress = new ProgressBar("profile", loads.length, 0);
  const rows: Row[] = [];
  try {
    for (const [done, load] of loads.entries()) {
      progress.update(done, load);
      await run({ load, ms: warmUpMs });
      const measure = () => run({ load, ms: measuredMs });
      const [records, ...costs] = await profiled(bed.folder, Object.values(pids), measure);
      for (const [nth, role] of Object.keys(pids).entries()) {
        for (const cost of COSTS) {
          const micros = ((1000 * (costs[nth]?.get(cost) ?? 0)) / records).toPrecision(2);
          rows.push(row("profile", `${load}, ${role}: ${cost}`, Number(micros), "µs/record"));
        }
      }
    }
    return rows;
  } finally {
    progress.stop();
    client.kill();
    removeSymbolMaps([pids.client, ...bed.cairn.pids]);
  }
}
