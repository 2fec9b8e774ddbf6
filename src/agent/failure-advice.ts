// Says what to do after a node has stopped by itself. The node does not know its directory's path.

import { isSingleNode } from "../backup/offline/single-node.ts";
import { START_AGAIN } from "../core/node/node-status.ts";
import type { Stopped } from "../core/node/protocol.ts";
import type { AgentConfig } from "./config/config.ts";

export async function explainFailure(
  { reason, why }: Extract<Stopped, { kind: "failed" }>,
  { dataDir, peers }: AgentConfig,
): Promise<string> {
  if (reason !== "log-damaged") return why;
  const isSingle = (await isSingleNode(dataDir).catch(() => null)) ?? (peers?.length ?? 0) <= 1;
  if (!isSingle) return why;
  const directory = /^[\w./-]+$/.test(dataDir) ? dataDir : `'${dataDir.replaceAll("'", "'\\''")}'`;
  const remedy = `to keep every intact record, run: cairn recover ${directory} --in-place`;
  return `${why.replace(`; ${START_AGAIN}`, "")}; ${remedy}`;
}
