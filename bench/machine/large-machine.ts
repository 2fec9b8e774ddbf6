// A machine of a gigabyte: two members save it while they take commands, start again from it, and send it
// to the third.

import { readdirSync, statSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { projectFile } from "../../src/adapters/project-files.ts";
import { inBlock, type Row, row, type Size } from "../row.ts";
import { LineCluster, type LineMember, until } from "./members.ts";

/** As many rows of 1 KiB as fit into the largest snapshot. */
const ROWS = 1_044_000;
/** More than a segment, after which a checkpoint is due. */
const FILLER_MB = 80;

export async function measureLargeMachine(size: Size): Promise<Row[]> {
  const rowCount = size === "quick" ? ROWS / 10 : ROWS;
  const stateBytes = 1024 * rowCount;
  const program = fileURLToPath(projectFile("dist/bench/machine/large-member.js"));
  await using cluster = await LineCluster.start(process.execPath, program);
  const first = await cluster.leader();
  const absent = cluster.members.find((member) => member !== first) as LineMember;
  const present = cluster.members.filter((member) => member !== absent);
  const rows: Row[] = [];

  const addCell = (what: string, column: string, value: number): void =>
    void rows.push({ ...row("machine", what, value, ""), column });

  const findTerm = async () => {
    const leader = await cluster.leader(present);
    await leader.ask("rows");
    return Number(await leader.ask("term"));
  };
  async function measure(what: string, members: readonly LineMember[], work: () => Promise<void>) {
    const began = performance.now();
    await work();
    const seconds = (performance.now() - began) / 1000;
    const costs = await Promise.all(members.map((member) => member.ask("cost")));
    const most = (nth: number) => Math.max(...costs.map((cost) => Number(cost.split(" ")[nth])));
    addCell(what, "seconds", seconds);
    addCell(what, "longest step, ms", most(0));
    addCell(what, "memory, times the state", most(1) / stateBytes);
  }
  const countElections = async (what: string, before: number) =>
    addCell(what, "elections", (await findTerm()) - before);

  await absent.kill();
  await first.ask(`grow ${rowCount}`);
  for (const member of present) await member.ask("rows").then(() => member.ask("cost"));
  let term = await findTerm();
  await measure("save", present, async () => {
    await first.ask(`fill ${FILLER_MB}`);
    await until("checkpoints", () => present.every((each) => largestCheckpoint(each) > stateBytes));
  });
  await countElections("save", term);

  // After a large checkpoint the next one may wait for hours, and the trim with it. A start ends that wait.
  await first.ask("trim");
  await Promise.all(present.map((member) => member.kill()));
  await measure("start", present, async () => {
    for (const member of present) member.start();
    for (const member of present) await member.ask("rows");
  });
  for (const member of present)
    await until("a trim", async () => Number(await member.ask("logBytes")) < (FILLER_MB / 2) * 1e6);

  term = await findTerm();
  for (const member of present) await member.ask("cost");
  await measure("catch up", cluster.members, async () => {
    absent.start();
    if (Number(await absent.ask("rows")) !== rowCount)
      throw new Error("the third member lacks rows");
  });
  await countElections("catch up", term);
  if (largestCheckpoint(absent) < stateBytes) throw new Error("the third member got no snapshot");
  return inBlock("large", rows);
}

function largestCheckpoint({ folder }: LineMember): number {
  const files = readdirSync(folder).filter((name) => name.endsWith(".checkpoint"));
  const sizes = files.map(
    (name) => statSync(path.join(folder, name), { throwIfNoEntry: false })?.size ?? 0,
  );
  return Math.max(0, ...sizes);
}
