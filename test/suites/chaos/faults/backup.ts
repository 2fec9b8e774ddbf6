// Takes a backup, restores it as a cluster of one node, and reads that.

import { rm } from "node:fs/promises";
import path from "node:path";
import { checkTransactionsAreWhole } from "../check/checker.ts";
import { TOPICS } from "../check/topics.ts";
import { scan } from "../clients/scan.ts";
import { Stuck, say } from "../findings.ts";
import { addressOf, type NodeName, RESTORED } from "../rig/addresses.ts";
import { SECOND, within } from "../time.ts";
import type { World } from "../world.ts";

export async function backUpAndRead(world: World, node: NodeName, isFinal = false): Promise<void> {
  const { agents, cluster, findings } = world;
  const dueMs = Date.now();
  const backup = path.join(world.setup.folder, `backup-${dueMs}`);
  const source = await backUp(world, node, backup);
  if (source === null) return findings.wrong("backup-failed", "no member gives a backup");

  await agents.wipe(RESTORED);
  const identity = ["--node-name", RESTORED, "--address", addressOf(RESTORED, "grpc")];
  // The copy is only read, and its offsets are compared with the cluster's.
  const flags = [...identity, "--offset-gap", "0"];
  const restore = await cluster.offline("restore", backup, agents.dataOf(RESTORED), ...flags);
  if (!restore.isOk) return findings.wrong("backup-failed", `${backup}: ${restore.output}`);
  agents.start(RESTORED);
  if (!(await within(60 * SECOND, () => cluster.isReady(RESTORED)))) {
    throw new Stuck(`the node that was restored from ${backup} does not get ready`);
  }
  const view = await scan(world, `the backup of ${source}`, { nodes: [RESTORED], dueMs, isFinal });
  await agents.stop([RESTORED]);
  findings.count("restores");
  if (!isFinal) {
    // A restore aborts the open transactions, which the cluster may have committed later.
    checkTransactionsAreWhole(view, findings.wrong);
    for (const part of view.parts.values()) if (TOPICS[part.topic].hasTransactions) part.end = null;
  }
  if (!findings.isWrong) await rm(backup, { recursive: true });
}

/** After an error, the manual says to ask another member. Returns the one that has succeeded. */
async function backUp(world: World, first: NodeName, folder: string): Promise<NodeName | null> {
  for (const node of [first, ...world.cluster.others(first)]) {
    const { isOk, output } = await world.cluster.command(["backup", "--to", folder], node);
    if (isOk) return node;
    world.findings.count("backups refused");
    say(`   no backup from ${node}: ${output}`);
    await rm(folder, { recursive: true, force: true });
  }
  return null;
}
