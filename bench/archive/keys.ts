// Compacts a partition with millions of keys, each written twice, while appends go on.

import { setTimeout as sleep } from "node:timers/promises";
import { residentMiB } from "../cluster-bed.ts";
import { type Row, row } from "../row.ts";
import { type ArchiveSizes, fill, MIB, msOf, onCluster, p99Row, settled } from "./bed.ts";

const BATCH_RECORDS = 5000;
const COMPACTION_MS_MAX = 30 * 60_000;

export function measureManyKeys(sizes: ArchiveSizes): Promise<Row[]> {
  const keys = Math.ceil(sizes.keys / BATCH_RECORDS) * BATCH_RECORDS;
  return onCluster(sizes, async (bed, client) => {
    await client.createTopic("keys");
    const topic = client.topic("keys");
    const value = new Uint8Array(8);
    for (let first = 0; first < 2 * keys; first += BATCH_RECORDS) {
      await topic.append(
        Array.from({ length: BATCH_RECORDS }, (_, nth) => ({
          key: String((first + nth) % keys).padStart(16, "0"),
          value,
        })),
      );
    }
    await fill(client, ["default"], sizes.segmentBytes / MIB);
    await settled(bed);
    const memory = () => Math.max(...bed.cairn.pids.map(residentMiB));
    const before = memory();
    let peak = before;
    const appendSome = async (ms: number[], count: number) => {
      for (let left = count; left > 0; left--) {
        ms.push(await msOf(() => client.append([{ value }])));
        peak = Math.max(peak, memory());
        await sleep(20);
      }
    };
    const [idle, busy]: [number[], number[]] = [[], []];
    await appendSome(idle, 500);
    await client.configureTopic("keys", { settings: { cleanup: "compact" } });
    const signal = AbortSignal.timeout(COMPACTION_MS_MAX);
    const firstOffset = async () => {
      for await (const { offset } of topic.read({ signal })) return offset;
      return 0;
    };
    const tookMs = await msOf(async () => {
      while ((await firstOffset()) < keys) await appendSome(busy, 250);
    });
    let left = 0;
    for await (const _ of topic.read()) left++;
    if (left < keys) throw new Error(`only ${left} of ${keys} keys are left`);
    const what = `compacting ${keys.toLocaleString("en-US")} keys`;
    return [
      row("topics", `${what}: until all are done`, tookMs / 1000, "s"),
      row("topics", `${what}: peak memory`, peak, "MiB", "before", before),
      p99Row(`${what}: append p99`, busy, "before", idle),
    ];
  });
}
