// `npm run bench -- fetch`: where the leader's CPU time goes while Kafka's Java consumer reads 64 MB
// again and again. The same records are read from the log first, and then from the archive.

import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ProgressBar } from "../../src/terminal/terminal.ts";
import { COSTS, checkPerf, NODE_FLAGS, profiled, removeSymbolMaps } from "../perf.ts";
import { type Row, row } from "../row.ts";
import { cairnBrokers, forAll } from "./brokers.ts";
import { JavaClient, System } from "./systems.ts";

const PARTITIONS = [1, 100, 1000];
const RECORDS = 250_000;
const RECORD_BYTES = 256;
/** All topics fit into the first segment, so they stay in the log until that is full. */
const SEGMENT_BYTES = 256 * 1024 * 1024;
/** The first time, this evicts the topics from the node's cache. The second time, it fills the segment. */
const PADDING = "fill padding-1 140000";
const ARCHIVED_WITHIN_MS = 300_000;

export async function runFetchProfile(isQuick: boolean): Promise<Row[]> {
  checkPerf();
  const [warmUpMs, measuredMs] = isQuick ? [1000, 1000] : [15_000, 5000];
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  const brokers = await cairnBrokers(
    folder,
    1000,
    ["--segment-bytes", `${SEGMENT_BYTES}`],
    NODE_FLAGS,
  );
  const client = new JavaClient();
  const system = new System("Cairn", brokers, client, folder);
  const progress = new ProgressBar("fetch", 2 * PARTITIONS.length, 0);
  const rows: Row[] = [];
  try {
    await Promise.all([client.answer(), forAll(brokers, "start")]);
    for (const count of PARTITIONS) {
      await system.ask(`create old-${count} ${count}`);
      await system.ask(`fill old-${count} ${RECORDS}`);
    }
    const [leader = ""] = await system.ask("create padding-1 1");
    const directory = path.join(
      folder,
      `${brokers.cluster.names[brokers.addresses.indexOf(leader)]}`,
    );
    let done = 0;
    for (const source of ["log", "archive"]) {
      progress.update(done, `moving records to the ${source}`);
      await system.ask(PADDING);
      if (source === "archive") await untilArchived(directory);
      for (const count of PARTITIONS) {
        const what = `${source}, ${count === 1 ? "1 partition" : `${count} partitions`}`;
        progress.update(done++, what);
        await system.ask(`consume old-${count} ${warmUpMs}`);
        const load = () => system.ask(`consume old-${count} ${measuredMs}`);
        const [[records], costs] = await profiled(folder, [brokers.pidOf(leader) ?? 0], load);
        const megabytes = (Number(records) * RECORD_BYTES) / 1e6;
        const times = COSTS.map((cost) => (costs?.get(cost) ?? 0) / megabytes);
        const total = times.reduce((sum, ms) => sum + ms);
        rows.push(
          ...times.map((ms, nth) =>
            row("fetch", `${what}: ${COSTS[nth]}`, ms, "ms/MB", "all costs", total),
          ),
        );
      }
    }
    return rows;
  } finally {
    progress.stop();
    client.process.kill("SIGKILL");
    removeSymbolMaps(brokers.addresses.flatMap((address) => brokers.pidOf(address) ?? []));
    await forAll(brokers, "kill");
    rmSync(folder, { recursive: true, force: true });
  }
}

async function untilArchived(directory: string): Promise<void> {
  for (
    const until = performance.now() + ARCHIVED_WITHIN_MS;
    performance.now() < until;
    await sleep(500)
  )
    if (readdirSync(directory).some((file) => file.endsWith(".archive"))) return;
  throw new Error(`no segment in ${directory} was archived`);
}
