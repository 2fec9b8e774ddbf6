// The memory of nodes that have 256 MB, under each of the loads in this folder.

import path from "node:path";
import { REPOSITORY } from "../kafka/brokers.ts";
import { type Row, row, type Size } from "../row.ts";
import { MEMORY_BYTES } from "./agents.ts";
import { runCommands } from "./commands.ts";
import { runEverything } from "./everything.ts";
import { runLargeMessages } from "./large-messages.ts";
import { runTeamLoad } from "./team-load.ts";
import { Trial } from "./trial.ts";

interface Part {
  readonly title: string;
  readonly load: (trial: Trial, size: Size) => Promise<void>;
}

export const FOOTPRINT_PARTS: Readonly<Record<string, Part>> = {
  one: { title: "one node", load: (trial, size) => runTeamLoad(trial, size, 1) },
  three: { title: "largest of three", load: (trial, size) => runTeamLoad(trial, size, 3) },
  everything: { title: "everything on", load: runEverything },
  large: { title: "large messages", load: runLargeMessages },
  commands: { title: "commands", load: runCommands },
};

export interface FootprintFlags {
  readonly against?: string;
  readonly cgroup?: string;
}

export async function runFootprintBench(
  size: Size,
  only: readonly string[] | null,
  { against, cgroup }: FootprintFlags,
): Promise<Row[]> {
  const rows: Row[] = [];
  for (const [part, { title, load }] of Object.entries(FOOTPRINT_PARTS)) {
    if (only !== null && !only.includes(part)) continue;
    const measure = (build: string) => new Trial(build, cgroup).run((trial) => load(trial, size));
    const own = await measure(REPOSITORY);
    const other = against === undefined ? null : await measure(path.resolve(against));
    for (const [nth, [what, value, unit]] of own.entries()) {
      const name = `${title}: ${what}`;
      if (other !== null) rows.push(row("footprint", name, value, unit, against, other[nth]?.[1]));
      else
        rows.push(
          row(
            "footprint",
            name,
            value,
            unit,
            unit === "MiB" ? "the limit" : null,
            MEMORY_BYTES / 2 ** 20,
          ),
        );
    }
  }
  return rows;
}
