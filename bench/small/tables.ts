// The CPU time that a new process needs to load a compacted topic as a table, beside a plain read of the
// same records into a Map. Earlier builds have no tables, so only this one is measured.

import { quantile } from "../kafka/report.ts";
import { type Row, row, type Size } from "../row.ts";
import { Nodes } from "./nodes.ts";

export async function measureTables(
  builds: readonly string[],
  shared: string,
  size: Size,
  rounds: number,
): Promise<Row[]> {
  const keys = size === "quick" ? 100_000 : 1_000_000;
  const nodes = await Nodes.start(builds[0] as string, shared, 1);
  const cpuMs = { table: [] as number[], map: [] as number[] };
  try {
    await nodes.run({ kind: "keys", keys });
    const order: (keyof typeof cpuMs)[] = ["table", "map"];
    for (let round = 0; round < rounds; round++, order.reverse())
      for (const into of order)
        cpuMs[into].push(...(await nodes.run({ kind: "load", into, keys })));
  } finally {
    await nodes.stop();
  }
  const what = `table of ${keys.toLocaleString("en-US")} keys, the client's CPU time`;
  const [table, map] = [quantile(cpuMs.table, 0.5), quantile(cpuMs.map, 0.5)];
  return [row("small", what, table, "ms", "a read into a Map", map)];
}
