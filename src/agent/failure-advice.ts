// Says what to do after a node has stopped by itself. The node does not know its directory's path.

import { isSingleNode, recoverCommand } from "../backup/offline/single-node.ts";
import { withoutStartAgain } from "../core/node/explanations.ts";
import type { Stopped } from "../core/node/protocol.ts";
import type { AgentConfig } from "./config/config.ts";

export async function explainFailure(
  { reason, why }: Extract<Stopped, { kind: "failed" }>,
  { dataDir, peers }: AgentConfig,
): Promise<string> {
  if (reason !== "log-damaged") return why;
  const isSingle = (await isSingleNode(dataDir).catch(() => null)) ?? (peers?.length ?? 0) <= 1;
  if (!isSingle) return why;
  const remedy = `to recover the log, run: ${recoverCommand(dataDir)} (add --backup BACKUP if you have one)`;
  return `${withoutStartAgain(why)}; ${remedy}`;
}
