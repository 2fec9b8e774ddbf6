// The memory of nodes that have 256 MB, under each of the loads in this folder.

import { type Row, row, type Size } from "../row.ts";
import { buildsOf, inRound, nameBuild } from "../turns.ts";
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

/** The manual has one table for these parts, with these figures. */
const TEAM_PARTS = ["one", "three"];
const SHOWN = /^resident.* (start|steady load|peak|idle again)$/;

type Figures = Trial["figures"];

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
  const builds = buildsOf(against);
  const isTeamWhole = TEAM_PARTS.every((part) => only?.includes(part) ?? true);
  let done = 0;
  for (const [part, { title, load }] of Object.entries(FOOTPRINT_PARTS)) {
    if (only !== null && !only.includes(part)) continue;
    const figures = new Map<string, Figures>();
    // The builds change places from part to part.
    for (const build of inRound(builds, done++))
      figures.set(build, await new Trial(build, cgroup).run((trial) => load(trial, size)));
    const [own = [], other] = builds.map((build) => figures.get(build));
    for (const [nth, [what, value, unit]] of own.entries()) {
      const name = `${title}: ${what}`;
      const limit = unit === "MiB" ? "the limit" : null;
      if (other !== undefined)
        rows.push(
          row("footprint", name, value, unit, against && nameBuild(against), other[nth]?.[1]),
        );
      else if (isTeamWhole && TEAM_PARTS.includes(part) && SHOWN.test(what))
        rows.push({ ...row("footprint", what, value, unit), block: "team", column: title });
      else rows.push(row("footprint", name, value, unit, limit, MEMORY_BYTES / 2 ** 20));
    }
  }
  return rows;
}
