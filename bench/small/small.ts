// What a small team feels: the cost of nodes at rest, the delay of one record on cold nodes, and replays
// and tables with Cairn's client. With another build, the two take turns, and each has its own client library.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { certificateFolder, createMissingCertificates } from "../../src/cli/dev/local-cluster.ts";
import { progress } from "../kafka/rounds.ts";
import { inBlock, type Row, type Size } from "../row.ts";
import { buildsOf, inTurns, type TurnFlags } from "../turns.ts";
import type { Pace } from "./client.ts";
import { Nodes } from "./nodes.ts";
import { measureReplays } from "./replays.ts";
import { measureRest } from "./rest.ts";
import { measureTables } from "./tables.ts";

/** `shared` is a folder with certificates. */
type Part = (
  builds: readonly string[],
  shared: string,
  size: Size,
  rounds: number,
) => Promise<Row[]>;

export const SMALL_PARTS: Readonly<Record<string, Part>> = {
  delay: measureDelays,
  replay: measureReplays,
  table: measureTables,
  rest: measureRest,
};

export async function runSmallBench(
  size: Size,
  only: readonly string[] | null,
  { against, rounds = size === "quick" ? 1 : 5 }: TurnFlags,
): Promise<Row[]> {
  const shared = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  try {
    await createMissingCertificates(certificateFolder(shared));
    const rows: Row[] = [];
    for (const [name, measure] of Object.entries(SMALL_PARTS)) {
      if (only !== null && !only.includes(name)) continue;
      progress(name);
      rows.push(...(await measure(buildsOf(against), shared, size, rounds)));
    }
    return rows;
  } finally {
    rmSync(shared, { recursive: true, force: true });
  }
}

/** The paces of a case follow each other on the same nodes. */
const DELAYS: readonly { readonly what: string; readonly count: number; readonly paces: Pace[] }[] =
  [
    { what: "three cold nodes", count: 3, paces: [{ jobs: 500, perSecond: 100 }] },
    {
      what: "one cold node",
      count: 1,
      paces: [
        { jobs: 400, perSecond: 100 },
        { jobs: 40, perSecond: 8 },
      ],
    },
  ];

async function measureDelays(
  builds: readonly string[],
  shared: string,
  _: Size,
  rounds: number,
): Promise<Row[]> {
  const rows = await inTurns("small", builds, rounds, async (build) => {
    const figures: [string, number, string][] = [];
    for (const { what, count, paces } of DELAYS) {
      const nodes = await Nodes.start(build, shared, count);
      const medians = await nodes.run({ kind: "jobs", paces }).finally(() => nodes.stop());
      for (const [at, { perSecond }] of paces.entries())
        figures.push([
          `append to handler, ${what}, ${perSecond} a second`,
          medians[at] as number,
          "ms",
        ]);
    }
    return figures;
  });
  return builds.length === 1 ? inBlock("delay", rows) : rows;
}
